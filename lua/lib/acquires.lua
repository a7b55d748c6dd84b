-- Lists the *acquires* of one lease, each with its end. If two threads of a client acquire under one holder, each is a
-- member of the lease, and the first release must not end the second one's share. lib/membership decides when to list
-- them: a lease with only one acquire needs no list.
--
-- Keeps two zsets, so that no call reads all acquires:
-- - `<object>:acquires:<holder>`: member -> its end.
-- - `<object>:clients:<holder>`: client, end and member on three lines, all with the score 0, so that they sort as
--   text.
-- Both have the same acquires with the same ends. They count only while the lease's hash has `listed`: a lease that has
-- ended in a format before 5 has left them behind. `lease` is the table that `membership.read` returns, with its
-- `object` and `holder`.
--
-- A member's name is '<uid> <node> <client>/<ID of the acquire> <pod>'. `client_of` returns it without slash and ID.
-- An end is a time in ms, or math.huge for never. The global `end_of` makes a score of it, and `score_of` reads one.

--@import grace: LONGEST_OUTAGE
--@import leases: keep_endless
--@import member_lists: client_of
--@import names: acquire_keys
--@export acquires

local AFTER_ALL_TEXT = '\127' -- sorts after every printable ASCII character

local acquires = {}

-- Returns the entry of an acquire in the list by clients. Ends are padded to one width, so that they sort as text.
local function entry(member, moment)
  local sortable_end = moment == math.huge and 'inf' or string.format('%017.0f', moment)
  return client_of(member) .. '\n' .. sortable_end .. '\n' .. member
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
  -- `weigh` returns the values as they are. It fails a call that has read too much text in all.
  local name, ends = unpack(weigh(call('ZRANGE', by_end, text(rank), text(rank), 'WITHSCORES')))
  return name and {name = name, ends = score_of(ends)}
end

-- Returns the names of the living acquires that end before a moment.
function acquires.before(lease, moment)
  local by_end = acquire_keys(lease.object.meta, lease.holder)
  return members_between(by_end, '(' .. text(NOW), '(' .. end_of(moment), LONGEST_ARGS)
end

-- Returns up to `limit` acquires whose entries in the list by clients begin with a text, each with its `name` and
-- `ends`. Of one client, the last to end comes first.
function acquires.beginning_with(lease, prefix, limit)
  local _, by_client = acquire_keys(lease.object.meta, lease.holder)
  local highest, lowest = '(' .. prefix .. AFTER_ALL_TEXT, '[' .. prefix
  local entries = read_pages(limit, function(from, count)
    return call('ZRANGE', by_client, highest, lowest, 'BYLEX', 'REV', 'LIMIT', from, count)
  end)
  local list = {}
  for _, stored in ipairs(entries) do
    -- An entry is '<client>\n<end>\n<member>'.
    local end_text, name = string.match(stored, '^[^\n]*\n([^\n]*)\n(.*)')
    local ends = score_of(end_text or '')
    if ends then
      list[#list + 1] = {name = name, ends = ends}
    end
  end
  return list
end

-- Returns up to `limit` acquires of a client, each with its `name` and `ends`, the last to end first.
function acquires.of_client(lease, client, limit)
  return acquires.beginning_with(lease, client .. '\n', limit)
end

-- Gives an acquire its end, or without a `moment` removes it. Returns true if it was listed before. The caller must
-- call `acquires.keep` afterwards, which gives the lists their TTL.
function acquires.put(lease, member, moment)
  local by_end, by_client = acquire_keys(lease.object.meta, lease.holder)
  local former_end = acquires.end_of(lease, member)
  if former_end then
    call('ZREM', by_client, entry(member, former_end))
  end
  if moment then
    call('ZADD', by_end, end_of(moment), member)
    call('ZADD', by_client, '0', entry(member, moment))
  elseif former_end then
    call('ZREM', by_end, member)
  end
  return former_end ~= nil
end

-- Gives all acquires of a client an end, or without a `moment` removes them. `acquires.keep` must follow.
function acquires.put_all(lease, client, moment)
  for _, acquire in ipairs(acquires.of_client(lease, client, LONGEST_ARGS)) do
    if may_go_on() then -- false once the call has used up its budget of loop iterations
      acquires.put(lease, acquire.name, moment)
    end
  end
end

-- Sets the TTL of both lists. They outlast their last acquire by the longest outage of Redis after which a pod may
-- still renew an acquire that has ended.
function acquires.keep(lease)
  local last = acquires.at(lease, -1)
  if not last then
    return
  end
  for _, key in ipairs({acquire_keys(lease.object.meta, lease.holder)}) do
    if last.ends == math.huge then
      keep_endless(lease.object, lease.holder, key) -- removes the TTL, unless the object was deleted
    else
      call('PEXPIREAT', key, text(last.ends + LONGEST_OUTAGE))
    end
  end
end
