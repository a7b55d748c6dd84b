-- Reads a page of the keys of a keyed object, each as the operation of its kind reads it. The list is `busy`, with the
-- most holders and waiters first, or `latest`, with those used last first.
-- KEY: object
-- ARGV: list rank limit (an argument of the kind's operation)*
-- REPLY: code next_change_ms now_ms keys busy longest_ttl_ms next_rank (key reply)*
-- GUARANTEE: makes no key; a page is short, also of large keys, and the counts are of all.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import key_lists: key_lists
--@import names: id_of

-- A page ends after so many keys, or once the replies of its keys have more than so many values.
local KEYS_AT_ONCE = 20
local VALUES_AT_ONCE = 2000

-- Returns the earlier of two times in ms until a next change; -1 means never.
local function earlier(one, other)
  if one < 0 or other < 0 then
    return math.max(one, other)
  end
  return math.min(one, other)
end

-- Returns the number of values in a reply, with those of the lists in it.
local function count_values(reply)
  local count = 0
  for _, value in ipairs(reply) do
    count = count + (type(value) == 'table' and #value or 1)
  end
  return count
end

-- Reads one key of `parent` with the operation `read`, and adds it to the `page`. Returns false, and takes the key off
-- the parent's lists, if it has ended.
local function add_key(page, read, parent, key)
  -- `read` finds its object in these globals, as if a client had called it for this key.
  KEY = parent .. '/' .. key
  OBJECTS = {} -- the objects that the call has opened
  local reply = read()
  local code, next_change = unpack(reply, 1, 2)
  page.value_count = page.value_count + count_values(reply)
  if code ~= READ then
    key_lists.remove(parent, key)
    return false
  end
  table.insert(page.keys_and_replies, key)
  table.insert(page.keys_and_replies, reply)
  page.next_change = earlier(page.next_change, next_change)
  return true
end

operation('keys_read', FREES, function()
  local of_busy = ARGV[1] == 'busy'
  local rank, limit = whole(2, 'rank', 0), whole(3, 'limit', 0)
  local parent = KEY
  -- The operation of the kind: 'barrier/etl' -> barrier_read. All kinds with permits have permit_read.
  local kind_name = string.match(id_of(parent), '^%a+')
  local read = OPERATIONS[kind_name .. '_read'] or OPERATIONS.permit_read
  ARGV = {unpack(ARGV, 4)} -- the arguments for `read`

  local listed_keys = key_lists.page(parent, of_busy, rank, math.min(limit, KEYS_AT_ONCE))
  -- The first page of `latest` begins with the key that was made last, which the custom resource shows.
  local is_first_of_latest = not of_busy and rank == 0 and #listed_keys > 0
  local newest_key = is_first_of_latest and call('HGET', parent, 'newest')
  -- `reach` is the longest TTL that a lease of a key has had, if that exceeds the spec's.
  local reach, ttl = unpack(call('HMGET', parent, 'reach', 'ttl'), 1, 2)
  local longest_ttl = end_of(math.max(score_of(reach or '0') or 0, tonumber(ttl) or 0))

  local page = {keys_and_replies = {}, value_count = 0, next_change = -1}
  if newest_key then
    add_key(page, read, parent, newest_key)
  end
  local next_rank = rank
  for _, key in ipairs(listed_keys) do
    -- A key that has ended has left the list, so the next page begins one rank earlier.
    local is_still_listed = key == newest_key or add_key(page, read, parent, key)
    if is_still_listed then
      next_rank = next_rank + 1
    end
    if page.value_count > VALUES_AT_ONCE or not may_go_on() then
      break
    end
  end
  local key_count, busy_count = key_lists.counts(parent)
  return {
    READ, page.next_change, text(NOW), key_count, busy_count, longest_ttl, next_rank, unpack(page.keys_and_replies),
  }
end)
