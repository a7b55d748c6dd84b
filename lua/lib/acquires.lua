-- Lists the *acquires* of one lease, each with its end. If two threads of a client acquire under one holder, each is a
-- member of the lease, and the first release must not end the second one's share. lib/membership decides when to list
-- them: a lease with only one acquire needs no list.
--
-- Keeps two zsets, so that no call reads all acquires:
-- - `<object>:acquires:<holder>`: member -> its end.
-- - `<object>:clients:<holder>`: client, end and member on three lines, all with the score 0, so that they sort as
--   text.
-- Both have the same acquires with the same ends. They count only while the lease's hash has `listed`, because earlier
-- releases leave them behind. `lease` is the table that `membership.read` returns.
--
-- The *grace period* is the time after an outage in which pods may still renew leases that have expired.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import grace: LONGEST_OUTAGE
--@import leases: keep_endless
--@import member_lists: client_of
--@import names: acquire_keys
--@export acquires

local acquires = {}

-- Returns the entry of an acquire in the list by clients. Ends have one width, so that they sort as text.
local function entry(member, moment)
  return client_of(member) .. '\n' .. (moment == math.huge and 'inf' or string.format('%017.0f', moment)) .. '\n'
    .. member
end

function acquires.clear(lease)
  call('UNLINK', acquire_keys(lease.object.meta, lease.holder))
end

-- Returns the end of an acquire, or nil if it is not listed.
function acquires.end_of(lease, member)
  local by_end = acquire_keys(lease.object.meta, lease.holder)
  return score_of(call('ZSCORE', by_end, member) or '')
end

-- Returns the acquire at a rank, with its `name` and `ends`: 0 ends first, and -1 last. Nil if there is none.
function acquires.at(lease, rank)
  local by_end = acquire_keys(lease.object.meta, lease.holder)
  local row = weigh(call('ZRANGE', by_end, text(rank), text(rank), 'WITHSCORES'))
  return row[1] and {name = row[1], ends = score_of(row[2])}
end

-- Returns the names of the living acquires that end before a moment.
function acquires.before(lease, moment)
  local by_end = acquire_keys(lease.object.meta, lease.holder)
  return members_between(by_end, '(' .. text(NOW), '(' .. end_of(moment), LONGEST_ARGS)
end

-- Returns up to `limit` acquires whose entries begin with a text. Of one client, the last to end comes first.
function acquires.beginning_with(lease, prefix, limit)
  local _, by_client = acquire_keys(lease.object.meta, lease.holder)
  local entries = read_pages(limit, function(from, count)
    return call('ZRANGE', by_client, '(' .. prefix .. '\127', '[' .. prefix, 'BYLEX', 'REV', 'LIMIT', from, count)
  end)
  local list = {}
  for _, stored in ipairs(entries) do
    -- An entry is '<client>\n<end>\n<member>'.
    local ends, name = string.match(stored, '^[^\n]*\n([^\n]*)\n(.*)')
    list[#list + 1] = score_of(ends or '') and {name = name, ends = score_of(ends)} or nil
  end
  return list
end

-- Returns up to `limit` acquires of a client, each with its `name` and `ends`, the last to end first.
function acquires.of_client(lease, client, limit)
  return acquires.beginning_with(lease, client .. '\n', limit)
end

-- Gives an acquire its end, or without a `moment` removes it. Returns true if it was listed. `keep` must follow.
function acquires.put(lease, member, moment)
  local by_end, by_client = acquire_keys(lease.object.meta, lease.holder)
  local before = acquires.end_of(lease, member)
  if before then
    call('ZREM', by_client, entry(member, before))
  end
  if moment then
    call('ZADD', by_end, end_of(moment), member)
    call('ZADD', by_client, '0', entry(member, moment))
  elseif before then
    call('ZREM', by_end, member)
  end
  return before ~= nil
end

-- Gives all acquires of a client an end, or without a `moment` removes them. `keep` must follow.
function acquires.put_all(lease, client, moment)
  for _, acquire in ipairs(acquires.of_client(lease, client, LONGEST_ARGS)) do
    if may_go_on() then
      acquires.put(lease, acquire.name, moment)
    end
  end
end

-- Keeps the lists as long as the grace period may revive their last acquire.
function acquires.keep(lease)
  local last = acquires.at(lease, -1)
  for _, key in ipairs({acquire_keys(lease.object.meta, lease.holder)}) do
    if last and last.ends == math.huge then
      keep_endless(lease.object, key)
    elseif last then
      call('PEXPIREAT', key, text(last.ends + LONGEST_OUTAGE))
    end
  end
end
