-- The lists that a keyed object, the *parent*, has of its keys, such as `orders` of `mutex/table/orders`. Keeps the
-- zsets `<parent>:keys`, `<parent>:busy` and `<parent>:ends`, which expire with the last key, and the parent's field
-- `newest`, the key that was made last. For each key it keeps the zset `<object>:wanted` and the field `wanted`.
-- lib/lasting_keys describes the zset `<parent>:lasting`, of the keys that do not expire. A deleted parent may also
-- have the zset `<parent>:bound`, of the *bound* leases of its keys: those that last until their pods end.
--
-- - The lists may lag: a key stays in `keys` after Redis has expired it, and in `busy` after its use has ended by
--   itself, until `make_room` or `sweep` removes it.
-- - At the limit, an idle key with permits makes room, but never one with a live lease, a waiter or a pause, or a Once
--   that is done or has failed. The parent's `token` is then at least that key's last token, and every new key
--   continues above the parent's token. Keys of latches, and lasting keys, never make room.
--
-- A *latch* is a barrier, wait group or gate. A *successor* is a custom resource that replaces one of the same name.
-- The parameters `parent` and `meta` are the Redis keys of the hashes of a parent and of a key. A *moment* is a time in
-- milliseconds, or math.huge for never; `score_of` reads one from a score, and `end_of` writes one.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import journal: drop_past, set
--@import names: acquire_keys, meta_of, waiters_key
--@export key_lists

local KEYS_LIMIT = 10000
-- The limit for the kinds in OPENS, whose keys keep their results for at least a week by default, and make no room. A
-- key may last a quarter longer, so a pipeline that runs once a minute needs 12,600.
local RUNS_LIMIT = 20000
local OPENS = {barrier = true, waitgroup = true, gate = true, once = true}
local ENDLESS_BATCH = 100
local SWEEP_BATCH = 500
-- The endings of the Redis keys that a key with permits has.
local PARTS = {'', ':leases', ':weights', ':queue', ':ageing', ':waiting', ':events', ':saved', ':wanted'}

local key_lists = {}

-- The zset of all keys, with the moment at which each is forgotten.
local function keys_key(parent)
  return parent .. ':keys'
end

-- The zset of the keys that are held, waited for or paused, with the number of their holders and waiters.
local function busy_key(parent)
  return parent .. ':busy'
end

-- The zset in which idle keys are found. A key in use has the moment at which its use ends unless a call comes. An idle
-- key has the negative of the moment since which it is idle.
local function ends_key(parent)
  return parent .. ':ends'
end

-- The zset of the keys that do not expire, with the moment of their last use. It has no TTL while the parent exists.
local function lasting_key(parent)
  return parent .. ':lasting'
end

-- The zset of the bound leases to which the parent's deletion has given an expiry, with that expiry. A member has the
-- key and the holder on two lines.
local function bound_key(parent)
  return parent .. ':bound'
end

key_lists.keys_key, key_lists.ends_key, key_lists.lasting_key = keys_key, ends_key, lasting_key
key_lists.bound_key = bound_key

-- The zset of the requests for several objects that name a key, in whichever queue they stand. Each has the moment at
-- which its heartbeat is overdue.
local function wanted_key(object)
  return object.meta .. ':wanted'
end

-- Returns the highest score of a sorted set, or 0 if it is empty.
local function last_score(zset)
  local score = call('ZRANGE', zset, '-1', '-1', 'WITHSCORES')[2]
  return score_of(score or '0')
end

-- Lets a Redis key expire at a moment, or never for math.huge.
local function end_at(key, moment)
  if moment == math.huge then
    call('PERSIST', key)
  else
    call('PEXPIREAT', key, text(moment))
  end
end

-- Lets several Redis keys expire at a moment, or never for math.huge.
local function end_parts(parts, moment)
  for _, part in ipairs(parts) do
    end_at(part, moment)
  end
end

key_lists.end_parts = end_parts

-- Lets the three lists of a parent expire at a moment.
local function end_lists(parent, moment)
  end_at(keys_key(parent), moment)
  end_at(busy_key(parent), moment)
  end_at(ends_key(parent), moment)
end

-- Lets the three lists expire when the last key is forgotten.
local function end_with_last_key(parent)
  end_lists(parent, last_score(keys_key(parent)))
end

-- Keeps the lists of a deleted object until a moment. A successor needs them to show the leases of the keys in its
-- status, and only the leases in the status can be restored after a loss of data.
function key_lists.leave(parent, moment)
  end_lists(parent, moment)
  end_at(lasting_key(parent), moment)
end

-- Also undoes `leave`, for the successor.
key_lists.end_with_last_key = end_with_last_key

function key_lists.clear(parent)
  call('UNLINK', keys_key(parent), busy_key(parent), ends_key(parent), lasting_key(parent), bound_key(parent))
end

function key_lists.remove(parent, key)
  call('ZREM', keys_key(parent), key)
  call('ZREM', busy_key(parent), key)
  call('ZREM', ends_key(parent), key)
  call('ZREM', lasting_key(parent), key)
  end_with_last_key(parent)
end

-- Lets the Redis keys `parts` of a key expire at a moment, and lists the key until then. `note_use` must follow: it
-- finds `is_relisted`, and renews the TTLs of the lists.
function key_lists.keep_until(object, moment, parts)
  end_parts(parts, moment)
  try('ZADD', keys_key(object.parent), end_of(moment), object.key)
  object.is_relisted = true
end

-- Notes the `count` of a key's holders and waiters, and the moment `ends` until which it is in use. A key without
-- `ends` never makes room.
function key_lists.note_use(object, count, ends)
  local parent, key = object.parent, object.key
  local is_newly_busy, has_new_end = false, false
  if count > 0 then
    is_newly_busy = try('ZADD', busy_key(parent), text(count), key) == 1
  else
    try('ZREM', busy_key(parent), key)
  end
  if ends then
    local score
    if ends > NOW or count > 0 then
      score = end_of(ends)
    else
      score = text(-NOW) -- idle from now on
    end
    has_new_end = try('ZADD', ends_key(parent), score, key) == 1
  else
    try('ZREM', ends_key(parent), key)
  end
  -- A new entry may have created its list, which then has no TTL yet.
  if has_new_end or object.is_relisted then
    end_with_last_key(parent)
  elseif is_newly_busy then
    end_at(busy_key(parent), last_score(keys_key(parent)))
  end
end

-- Stores in the field `wanted` until when any request for several objects needs the key.
local function note_wanted(object)
  object.wanted = last_score(wanted_key(object))
  set(object, 'wanted', text(object.wanted))
end

-- Keeps a key for a request that names it, until its next heartbeat is overdue. Does nothing for any other object.
function key_lists.want(object, request_id)
  local is_existing_key = object.parent and object.epoch
  if is_existing_key then
    drop_past(wanted_key(object)) -- removes the requests whose heartbeat is overdue
    call('ZADD', wanted_key(object), text(NOW + WAITER_TTL), request_id)
    call('PEXPIRE', wanted_key(object), WAITER_TTL)
    object.used = true -- so that the call renews the key's TTL
    note_wanted(object)
  end
end

-- Undoes `want`. Once the moment `object.wanted` has passed, no request is left to remove.
function key_lists.unwant(object, request_id)
  if object.wanted > NOW and call('ZREM', wanted_key(object), request_id) == 1 then
    object.changed = true
    note_wanted(object)
  end
end

-- Marks the keys whose use has ended without a call as idle, a batch at a time. Returns false if more may be left.
local function sweep(parent)
  local rows = members_between(ends_key(parent), '0', text(NOW), SWEEP_BATCH, 'WITHSCORES')
  local idle_keys, zadd_args = {}, {}
  for i = 1, #rows, 2 do
    local key, idle_since = rows[i], rows[i + 1]
    idle_keys[#idle_keys + 1] = key
    zadd_args[i], zadd_args[i + 1] = '-' .. idle_since, key
  end
  if #idle_keys > 0 then
    call('ZREM', busy_key(parent), unpack(idle_keys))
    call('ZADD', ends_key(parent), unpack(zadd_args))
  end
  return #idle_keys < SWEEP_BATCH
end

-- Returns the moment at which a pause ends, or nil without one. The field `paused` begins with that moment.
local function end_of_pause(paused)
  return score_of(string.match(paused or '', '^%S*'))
end

-- True if a key has a live lease or a waiter, or if the moment `needed_until` is still ahead.
local function is_in_use(meta, needed_until)
  local last_expiry = last_score(meta .. ':leases')
  return math.max(needed_until, last_expiry) > NOW
    or call('HLEN', meta .. ':waiting') > 0
    or last_score(waiters_key(meta)) > NOW -- those who wait until a Once is done
end

-- Removes `key`, a sibling of the key `object`, if nothing would be lost: no lease, no grant that a rate limit still
-- counts, no waiter, no pause, no run of a Once. Returns whether it was removed.
local function evict(object, key)
  local id = object.parent_id .. '/' .. key
  local meta = meta_of(id)
  local token, wanted_until, done_at, failures, paused =
    unpack(call('HMGET', meta, 'token', 'wanted', 'done', 'failures', 'paused'), 1, 5)
  local is_opened_by_call = OBJECTS[id] -- OBJECTS has the objects that this call works on
  local has_run_once = done_at or failures
  local needed_until = math.max(tonumber(wanted_until) or 0, end_of_pause(paused) or 0)
  if is_opened_by_call or has_run_once or is_in_use(meta, needed_until) then
    return false
  end
  local parts = {}
  for i, part in ipairs(PARTS) do
    parts[i] = meta .. part
  end
  call('UNLINK', unpack(parts))
  key_lists.remove(object.parent, key)
  -- The parent keeps the key's last fencing token, so that a later key of that name continues above it.
  local parent_token = tonumber(call('HGET', object.parent, 'token')) or 0
  if (tonumber(token) or 0) > parent_token then
    call('HSET', object.parent, 'token', token)
  end
  return true
end

-- Removes the sibling of a key that has been idle for longest; false if none is idle.
local function evict_one(object)
  local ends_list = ends_key(object.parent)
  sweep(object.parent)
  while may_go_on() do
    -- The negative score that is closest to 0 is that of the key that became idle first.
    local key = call('ZRANGE', ends_list, '(0', '-inf', 'BYSCORE', 'REV', 'LIMIT', 0, 1)[1]
    if not key then
      break
    end
    if evict(object, key) then
      return true
    end
    call('ZREM', ends_list, key) -- it must stay, so the next round tries another key
  end
  -- Keys in format 2 are only in the list of all keys.
  for _, key in ipairs(members(keys_key(object.parent), 0, PAGE)) do
    if evict(object, key) then
      return true
    end
  end
  return false
end

-- Removes the keys that Redis has expired from the three lists, as far as the call's steps allow.
local function unlist_expired(parent)
  repeat
    local expired_keys = drop_past(keys_key(parent))
    if #expired_keys > 0 then
      call('ZREM', busy_key(parent), unpack(expired_keys))
      call('ZREM', ends_key(parent), unpack(expired_keys))
    end
    STEPS = STEPS - #expired_keys
  until #expired_keys == 0 or STEPS < 0
end

-- Finds room for the new key `object`; false if there is none. Only with `may_evict` does an idle key make room.
function key_lists.make_room(object, may_evict)
  local parent = object.parent
  local kind_name = string.match(object.id, '^%a+')
  local limit = OPENS[kind_name] and RUNS_LIMIT or KEYS_LIMIT
  local is_full = call('ZCOUNT', keys_key(parent), text(NOW), '+inf') >= limit
  if is_full then
    local has_made_room = may_evict and evict_one(object)
    if not has_made_room then
      return false
    end
  end
  call('HSET', parent, 'newest', object.key) -- a server at maxmemory refuses this, unless a key has made room
  unlist_expired(parent)
  if object.token then
    -- An evicted key of the same name may have handed out fencing tokens up to the parent's.
    local parent_token = tonumber(call('HGET', parent, 'token')) or 0
    object.token = math.max(object.token, parent_token)
  end
  return true
end

-- Returns the key at a rank of a sorted set, counted from the highest score, and its score; or nil past the end.
local function key_at(zset, rank)
  local key, score = unpack(weigh(call('ZRANGE', zset, rank, rank, 'REV', 'WITHSCORES')))
  return key, score and score_of(score)
end

-- Returns how many of the `count` keys that were used last are lasting keys, by bisection. Any other key expires
-- `lifetime` ms after its use.
local function lasting_among_latest(parent, count, lifetime)
  local least, most = 0, math.min(count, call('ZCARD', lasting_key(parent)))
  while least < most do
    local middle = math.ceil((least + most) / 2)
    local _, used_at = key_at(lasting_key(parent), middle - 1)
    local later_count = call('ZCOUNT', keys_key(parent), '(' .. end_of(used_at + lifetime), '(+inf')
    if middle + later_count <= count then
      least = middle
    else
      most = middle - 1
    end
  end
  return least
end

-- Returns up to `limit` of the keys that were used last, from a rank on, for a parent with lasting keys. The list of
-- all keys has those with equal scores, so their order comes from their own list, and the two are merged.
local function merged_page(parent, rank, limit)
  local lifetime = math.floor((tonumber(call('HGET', parent, 'keyttl')) or 0) * 1.25) -- lib/key_ttls adds a quarter
  local lasting_rank = lasting_among_latest(parent, rank, lifetime)
  local expiring_rank = call('ZCOUNT', keys_key(parent), '+inf', '+inf') + rank - lasting_rank
  local page = {}
  while #page < limit do
    local lasting, used_at = key_at(lasting_key(parent), lasting_rank)
    local expiring, expiry = key_at(keys_key(parent), expiring_rank)
    if lasting and (not expiring or used_at + lifetime >= expiry) then
      page[#page + 1], lasting_rank = lasting, lasting_rank + 1
    elseif expiring then
      page[#page + 1], expiring_rank = expiring, expiring_rank + 1
    else
      break
    end
  end
  return page
end

-- Returns up to `limit` keys from a rank on: with `of_busy` the busiest, and otherwise those that were used last.
-- Returns none while the list of busy keys is not up to date.
function key_lists.page(parent, of_busy, rank, limit)
  if not sweep(parent) then
    return {}
  end
  end_with_last_key(parent)
  if not of_busy and call('ZCARD', lasting_key(parent)) > 0 then
    return merged_page(parent, rank, limit)
  end
  local list = of_busy and busy_key(parent) or keys_key(parent)
  return members(list, rank, limit, 'REV')
end

-- Returns how many keys an object has, and how many are busy.
function key_lists.counts(parent)
  return call('ZCOUNT', keys_key(parent), text(NOW), '+inf'), call('ZCARD', busy_key(parent))
end

-- Returns up to ENDLESS_BATCH members of a sorted set that have no end.
local function endless(zset)
  return members_between(zset, '+inf', '+inf', ENDLESS_BATCH)
end

-- Removes the TTLs that the deletion of its parent has given to a key that is in use without an end.
local function keep_key(parent, key)
  local meta = parent .. '/' .. key
  -- The hash has the sum of the weights, so the leases and their weights must last as long as the hash.
  end_parts({meta, meta .. ':leases', meta .. ':weights', meta .. ':events'}, math.huge)
  call('HSET', meta, 'kept', '+inf') -- the moment at which Redis forgets the key
  call('ZADD', keys_key(parent), '+inf', key)
  call('ZADD', ends_key(parent), 'XX', '+inf', key)
end

-- Removes the TTLs that the deletion of an object has given to the keys that are paused without an end. A successor
-- needs that: such a key may not be used for a long time, and would expire with its pause.
function key_lists.keep_paused(object)
  for _, key in ipairs(members_between(ends_key(object.meta), '+inf', '+inf', KEYS_LIMIT)) do
    local meta = meta_of(object.id .. '/' .. key)
    if end_of_pause(call('HGET', meta, 'paused')) == math.huge then
      keep_key(object.meta, key)
    end
  end
end

-- Lets the hash of a lease, and the lists of the pods and clients that share it, expire at a moment. `meta` names the
-- hash of its key, or of an object without keys.
function key_lists.end_lease_parts(meta, holder, moment)
  end_parts({meta .. ':lease:' .. holder, acquire_keys(meta, holder)}, moment)
end

-- Removes the expiry that the deletion of an object has given to the bound leases of its keys, for a successor. Returns
-- false if more may be left than one call handles.
function key_lists.keep_bound(parent)
  local rows = members(bound_key(parent), 0, ENDLESS_BATCH, 'WITHSCORES')
  for i = 1, #rows, 2 do
    local entry, given_expiry = rows[i], rows[i + 1]
    call('ZREM', bound_key(parent), entry)
    local key, holder = string.match(entry, '^([^\n]*)\n?(.*)')
    local meta = parent .. '/' .. key
    -- A lease with another expiry has been renewed since, or the member that was bound has left it.
    if call('ZSCORE', meta .. ':leases', holder) == given_expiry then
      key_lists.end_lease_parts(meta, holder, math.huge)
      call('ZADD', meta .. ':leases', '+inf', holder)
      keep_key(parent, key)
    end
  end
  return #rows < 2 * ENDLESS_BATCH
end

-- Gives an expiry to the leases of some `holders` of a key, which had none. They end at once, but with
-- `may_be_replaced`, the bound ones stay for a successor.
local function end_leases(parent, key, holders, may_be_replaced)
  local meta = parent .. '/' .. key
  for _, holder in ipairs(holders) do
    local expiry = NOW
    if may_be_replaced and call('HGET', meta .. ':lease:' .. holder, 'grace') then -- only a bound lease has this field
      expiry = NOW + BOUND_LEASE_TTL
      call('ZADD', bound_key(parent), text(expiry), key .. '\n' .. holder)
      end_at(bound_key(parent), expiry)
    end
    key_lists.end_lease_parts(meta, holder, expiry)
    call('ZADD', meta .. ':leases', text(expiry), holder)
  end
  -- Until the moment `calm`, no call would look for expired leases, and these would still count as held.
  call('HDEL', meta, 'calm')
end

-- Gives a TTL to a key that had none. Its leases may go on under a successor, so the key lasts, and stays listed, until
-- a minute after they have expired and its pause is over. `keep_paused` looks after a pause without an end, and
-- lib/lasting_keys after a key that must not expire.
local function end_key(parent, key, meta)
  local needed_until = math.max(NOW, last_score(meta .. ':leases'))
  local pause_end = end_of_pause(call('HGET', meta, 'paused'))
  if pause_end and pause_end < math.huge then
    needed_until = math.max(needed_until, pause_end)
  end
  local expiry = text(needed_until + WAITER_TTL)
  for _, part in ipairs(PARTS) do
    call('PEXPIREAT', meta .. part, expiry)
  end
  call('ZADD', keys_key(parent), expiry, key)
end

-- Ends the leases without an end of all keys, and gives the lasting keys a TTL: both would stay for ever once their
-- object has ended. Returns false if there are more than one call may end. `may_be_replaced` is that of `end_leases`.
function key_lists.end_endless(object, may_be_replaced)
  repeat
    -- A key stays among these until it has no lease without an end left, and `end_key` has given it a TTL.
    local endless_keys = endless(keys_key(object.meta))
    for _, key in ipairs(endless_keys) do
      local meta = meta_of(object.id .. '/' .. key)
      local holders = endless(meta .. ':leases')
      if #holders > 0 then
        end_leases(object.meta, key, holders, may_be_replaced)
      else
        end_key(object.meta, key, meta)
        STEPS = STEPS - #PARTS -- a command for each
      end
      STEPS = STEPS - #holders
      if not may_go_on() then
        return false
      end
    end
  until #endless_keys == 0
  return true
end
