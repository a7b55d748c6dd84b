-- The lists that a keyed object, the *parent*, has of its keys, such as `orders` of `mutex/table/orders`. Keeps the
-- zsets `<parent>:keys`, `<parent>:busy` and `<parent>:ends`, which expire with the last key, and the parent's field
-- `newest`, the key that was made last. For each key it keeps the zset `<object>:wanted` and the field `wanted`.
--
-- - The lists may lag: a key stays in `keys` after Redis has expired it, and in `busy` after its use has ended by
--   itself, until `make_room` or `sweep` removes it.
-- - At the limit, an idle key with permits makes room, but never one with a live lease, a waiter or a pause, or a Once
--   that is done or has failed. The parent's `token` is then at least that key's last token, and every new key
--   continues above the parent's token. Keys of latches never make room.
--
-- A *latch* is a barrier, wait group or gate.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import journal: drop_past, set
--@import names: acquire_keys, meta_of, waiters_key
--@export key_lists

local KEYS_LIMIT = 10000
-- The keys of kinds that open keep their results for a week by default, and make no room. A run a minute needs 12,600.
local RUNS_LIMIT = 20000
local OPENS = {barrier = true, waitgroup = true, gate = true, once = true}
local ENDLESS_BATCH = 100
local PARTS = {'', ':leases', ':weights', ':queue', ':ageing', ':waiting', ':events', ':saved', ':wanted'}

local key_lists = {}

-- All keys, with the moment at which each is forgotten.
local function keys_key(parent)
  return parent .. ':keys'
end

-- The keys that are held, waited for or paused, with the number of their holders and waiters.
local function busy_key(parent)
  return parent .. ':busy'
end

-- Keys in use, with the moment at which that ends unless a call comes. Idle ones have the negative of the moment since
-- which they are idle.
local function ends_key(parent)
  return parent .. ':ends'
end

-- The requests for several objects that name a key, in whichever queue they stand, with the end of their heartbeat.
local function wanted_key(object)
  return object.meta .. ':wanted'
end

-- Returns the highest score of a sorted set, or 0 if it is empty.
local function last_score(zset)
  return score_of(call('ZRANGE', zset, '-1', '-1', 'WITHSCORES')[2] or '0')
end

-- Lets a Redis key expire at a moment, or never for math.huge.
local function end_at(key, moment)
  if moment == math.huge then
    call('PERSIST', key)
  else
    call('PEXPIREAT', key, text(moment))
  end
end

local function end_lists(parent, moment)
  end_at(keys_key(parent), moment)
  end_at(busy_key(parent), moment)
  end_at(ends_key(parent), moment)
end

local function end_with_last_key(parent)
  end_lists(parent, last_score(keys_key(parent)))
end

-- Keeps the lists of a deleted object for a successor. Its status needs them: a restore knows no other leases.
function key_lists.leave(parent)
  end_lists(parent, NOW + MEMORY_TTL)
end

-- Undoes `leave`, for the successor.
key_lists.take_over = end_with_last_key

function key_lists.clear(parent)
  call('UNLINK', keys_key(parent), busy_key(parent), ends_key(parent))
end

function key_lists.remove(parent, key)
  call('ZREM', keys_key(parent), key)
  call('ZREM', busy_key(parent), key)
  call('ZREM', ends_key(parent), key)
  end_with_last_key(parent)
end

-- Lets the Redis keys `parts` of a key expire at a moment, and lists the key until then. `note_use` must follow.
function key_lists.keep_until(object, moment, parts)
  for _, part in ipairs(parts) do
    end_at(part, moment)
  end
  try('ZADD', keys_key(object.parent), end_of(moment), object.key)
  object.is_relisted = true
end

-- Notes how many holders and waiters a key has, and until when it is in use. Without `ends` it never makes room.
function key_lists.note_use(object, count, ends)
  local parent, key, is_new = object.parent, object.key, false
  if count > 0 then
    is_new = try('ZADD', busy_key(parent), text(count), key) == 1
  else
    try('ZREM', busy_key(parent), key)
  end
  if ends then
    local score = (ends > NOW or count > 0) and end_of(ends) or text(-NOW)
    is_new = try('ZADD', ends_key(parent), score, key) == 1 or is_new
  else
    try('ZREM', ends_key(parent), key)
  end
  if is_new or object.is_relisted then
    end_with_last_key(parent)
  end
end

local function note_wanted(object)
  object.wanted = last_score(wanted_key(object))
  set(object, 'wanted', text(object.wanted))
end

-- Keeps a key for a request that names it, until its next heartbeat is overdue.
function key_lists.want(object, request)
  if object.parent and object.epoch then
    drop_past(wanted_key(object))
    call('ZADD', wanted_key(object), text(NOW + WAITER_TTL), request)
    call('PEXPIRE', wanted_key(object), WAITER_TTL)
    object.used = true
    note_wanted(object)
  end
end

-- Undoes `want`.
function key_lists.unwant(object, request)
  if object.wanted > NOW and call('ZREM', wanted_key(object), request) == 1 then
    object.changed = true
    note_wanted(object)
  end
end

-- Takes the keys whose use has ended by itself off the busy ones, a batch in each call. Returns false if more are left.
local function sweep(parent)
  local ended = members_between(ends_key(parent), '0', text(NOW), 500, 'WITHSCORES')
  local names, idle = {}, {}
  for i = 1, #ended, 2 do
    names[#names + 1] = ended[i]
    idle[i], idle[i + 1] = '-' .. ended[i + 1], ended[i]
  end
  if #names > 0 then
    call('ZREM', busy_key(parent), unpack(names))
    call('ZADD', ends_key(parent), unpack(idle))
  end
  return #names < 500
end

-- Removes a key if it is idle and remembers nothing: no lease or start, no waiter, no pause, no run of a once. The
-- parent keeps its last token, so that a later key of that name continues above it.
local function evict(object, key)
  local id = object.parent_id .. '/' .. key
  local meta = meta_of(id)
  local m = call('HMGET', meta, 'token', 'wanted', 'done', 'failures', 'paused')
  -- The field `paused` begins with the end of the pause.
  local used_until = math.max(tonumber(m[2]) or 0, score_of(string.match(m[5] or '', '^%S*')) or 0)
  if OBJECTS[id] or m[3] or m[4] or math.max(used_until, last_score(meta .. ':leases')) > NOW
    or call('HLEN', meta .. ':waiting') > 0 or last_score(waiters_key(meta)) > NOW then
    return false
  end
  local parts = {}
  for i, part in ipairs(PARTS) do
    parts[i] = meta .. part
  end
  call('UNLINK', unpack(parts))
  key_lists.remove(object.parent, key)
  if (tonumber(m[1]) or 0) > (tonumber(call('HGET', object.parent, 'token')) or 0) then
    call('HSET', object.parent, 'token', m[1])
  end
  return true
end

-- Removes the key that has been idle for longest; false if none is. Keys that an earlier release has used last are only
-- in the list of all.
local function evict_one(object)
  local ends = ends_key(object.parent)
  sweep(object.parent)
  while may_go_on() do
    local key = call('ZRANGE', ends, '(0', '-inf', 'BYSCORE', 'REV', 'LIMIT', 0, 1)[1]
    if not key then
      break
    elseif evict(object, key) then
      return true
    end
    call('ZREM', ends, key)
  end
  for _, key in ipairs(members(keys_key(object.parent), 0, PAGE)) do
    if evict(object, key) then
      return true
    end
  end
  return false
end

-- Finds room for a new key; false if there is none. Keys of latches remember arrivals and verdicts, so only those with
-- permits are removed. A full server refuses the HSET, unless a key has made room.
function key_lists.make_room(object)
  local parent = object.parent
  local limit = KEYS_LIMIT
  if OPENS[string.match(object.id, '^%a+')] then
    limit = RUNS_LIMIT
  end
  local is_full = call('ZCOUNT', keys_key(parent), text(NOW), '+inf') >= limit
  if is_full and not (object.leases and evict_one(object)) then
    return false
  end
  call('HSET', parent, 'newest', object.key)
  repeat
    local past = drop_past(keys_key(parent))
    if #past > 0 then
      call('ZREM', busy_key(parent), unpack(past))
      call('ZREM', ends_key(parent), unpack(past))
    end
    STEPS = STEPS - #past
  until #past == 0 or STEPS < 0
  object.token = object.token and math.max(object.token, tonumber(call('HGET', parent, 'token')) or 0)
  return true
end

-- Returns up to `limit` keys from a rank on: the busiest, or those that were used last. Returns none while the list of
-- busy keys is not up to date.
function key_lists.page(parent, of_busy, rank, limit)
  if not sweep(parent) then
    return {}
  end
  end_with_last_key(parent)
  return members(of_busy and busy_key(parent) or keys_key(parent), rank, limit, 'REV')
end

-- Returns how many keys an object has, and how many are busy.
function key_lists.counts(parent)
  return call('ZCOUNT', keys_key(parent), text(NOW), '+inf'), call('ZCARD', busy_key(parent))
end

-- Returns up to ENDLESS_BATCH members of a sorted set that have no end.
local function endless(zset)
  return members_between(zset, '+inf', '+inf', ENDLESS_BATCH)
end

-- Removes the TTLs that the deletion of an object has given to the keys that are paused without an end. A successor
-- needs that: such a key may not be used for a long time, and would expire with its pause.
function key_lists.keep_paused(object)
  for _, key in ipairs(members_between(ends_key(object.meta), '+inf', '+inf', KEYS_LIMIT)) do
    local meta = meta_of(object.id .. '/' .. key)
    -- The field `paused` begins with the end of the pause.
    local pause_end = score_of(string.match(call('HGET', meta, 'paused') or '', '^%S*'))
    if pause_end == math.huge then
      -- The hash has the sum of the weights, so the leases and their weights must last as long as the hash.
      for _, part in ipairs({'', ':leases', ':weights', ':events'}) do
        call('PERSIST', meta .. part)
      end
      call('HSET', meta, 'kept', '+inf')
      call('ZADD', keys_key(object.meta), '+inf', key)
    end
  end
end

-- Ends some leases of the key at `meta` that have no end.
local function end_leases(meta, holders)
  for _, holder in ipairs(holders) do
    -- A lease that is bound to its pod stays for a minute, for a resource that replaces the object.
    local is_bound = call('HGET', meta .. ':lease:' .. holder, 'grace')
    call('ZADD', meta .. ':leases', text(is_bound and NOW + WAITER_TTL or NOW), holder)
    call('PEXPIRE', meta .. ':lease:' .. holder, WAITER_TTL)
    call('UNLINK', acquire_keys(meta, holder))
  end
  -- Until the moment `calm`, no call would look for expired leases, and these would still count as held.
  call('HDEL', meta, 'calm')
end

-- Gives an end to a key that had none. Its other leases may go on under a resource that replaces the object, so the key
-- lasts, and stays listed, until they have expired.
local function end_key(parent, key, meta)
  local last_expiry = math.max(NOW, last_score(meta .. ':leases'))
  for _, part in ipairs(PARTS) do
    call('PEXPIREAT', meta .. part, text(last_expiry + WAITER_TTL))
  end
  call('ZADD', keys_key(parent), text(last_expiry), key)
end

-- Ends the leases without an end of all keys: these would stay for ever once their object has ended. Returns false if
-- there are more than one call may end.
function key_lists.end_endless(object)
  repeat
    local list = endless(keys_key(object.meta))
    for _, key in ipairs(list) do
      local meta = meta_of(object.id .. '/' .. key)
      local holders = endless(meta .. ':leases')
      if #holders > 0 then
        end_leases(meta, holders)
      else
        end_key(object.meta, key, meta)
      end
      STEPS = STEPS - #holders
      if not may_go_on() then
        return false
      end
    end
  until #list == 0
  return true
end
