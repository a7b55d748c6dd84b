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

local KEYS_AT_ONCE = 20
local VALUES_AT_ONCE = 2000

-- Returns the earlier of two next changes; -1 means never.
local function earlier(one, other)
  return (one < 0 or other < 0) and math.max(one, other) or math.min(one, other)
end

operation('keys_read', FREES, function()
  local of_busy, rank, limit = ARGV[1] == 'busy', whole(2, 'rank', 0), whole(3, 'limit', 0)
  local parent = KEY
  -- The operation of the kind: 'barrier/etl' -> barrier_read. All kinds with permits have permit_read.
  local read = OPERATIONS[string.match(id_of(parent), '^%a+') .. '_read'] or OPERATIONS.permit_read
  local chosen = key_lists.page(parent, of_busy, rank, math.min(limit, KEYS_AT_ONCE))
  local newest = not of_busy and rank == 0 and #chosen > 0 and call('HGET', parent, 'newest')
  local longest = call('HGET', parent, 'reach') or call('HGET', parent, 'ttl') or '0'
  local reply, values = {READ, -1, text(NOW), 0, 0, longest, 0}, 0
  ARGV = {unpack(ARGV, 4)}

  -- Appends a key to the reply; false if it has ended.
  local function append(key)
    -- `read` finds its object and its arguments in the globals, as if a client had called it for this key.
    KEY, OBJECTS = parent .. '/' .. key, {}
    local row = read()
    for _, value in ipairs(row) do
      values = values + (type(value) == 'table' and #value or 1)
    end
    if row[1] ~= READ then
      key_lists.remove(parent, key)
      return false
    end
    reply[#reply + 1], reply[#reply + 2] = key, row
    reply[2] = earlier(reply[2], row[2])
    return true
  end

  if newest then
    append(newest)
  end
  for _, key in ipairs(chosen) do
    -- A key that has ended has left the list, so the next page begins one rank earlier.
    rank = rank + ((key == newest or append(key)) and 1 or 0)
    if values > VALUES_AT_ONCE or not may_go_on() then
      break
    end
  end
  reply[4], reply[5] = key_lists.counts(parent)
  reply[7] = rank
  return reply
end)
