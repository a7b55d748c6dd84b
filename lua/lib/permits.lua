-- Objects that grant permits: the permits in use, the next expiry, the head of the queue.

--@import grace: prolong_for_grace
--@import journal: check_types, record, save, set
--@import key_lists: key_lists
--@import keys: MENTIONS, keys
--@import limits: limits
--@import names: acquire_keys, id_of, lease_key, meta_of, spare_key
--@import plain: plain
--@import retries: forget, remember
--@import shares: shares
--@import slots: slots
--@export STARTED, check_count, conclude, drop_lease, end_lease, entry_of, expect_end, fits, head_of, in_use
--@export is_too_large, lifecycle, next_expiry, object_for, object_named, object_of_key, return_lease, terms_of

local EXPIRY_BATCHES = 200
local LONGEST_CALM = 3600000
local OBJECTS_LIMIT = 100
local WEIGHT_OF_ENDLESS = 2 ^ 40

local TYPES = {
  leases = 'zset', weights = 'hash', queue = 'zset', ageing = 'zset', waiting = 'hash', events = 'stream',
}

-- The functions that create, update and clear an object. lib/permit_lifecycle and lib/max_hold add them.
local lifecycle = {}

-- In place of the time to a lease's end: the request counts as a start, which is neither renewed nor released.
local STARTED = -2

-- Returns the name under which an object lists a request in its queue and its leases: the holder. An object with a
-- window counts every request, so there each has a name of its own.
local function entry_of(object, request)
  return object.window and request.holder .. '#' .. (request.reserved or request.id) or request.holder
end

local function in_use(object)
  object.count = object.count or call('ZCARD', object.leases)
  return object.count + object.extra
end

local function fits(object, holder, permits)
  return object.epoch and not object.done and not object.pause and object.permits - in_use(object) >= permits
    and (not object.cap or shares.allow(object, holder, permits))
    and (not object.slots or #slots.idle(object) >= permits)
end

-- True if so many permits can never be granted. An object without permits may get any number.
local function is_too_large(object, permits)
  return object.permits > 0 and permits > math.min(object.permits, object.cap or permits)
end

-- Records that a lease ends at `moment`. The object is calm until then at the latest.
local function expect_end(object, moment)
  if moment < object.calm then
    object.calm = moment
    set(object, 'calm', text(moment))
  end
end

-- Returns when the first lease ends; read once until a lease changes. The ranks are text, because Redis formats a
-- numeric argument with 17 digits, which takes as long as a whole command.
local function next_expiry(object)
  if not object.ends then
    local first = call('ZRANGE', object.leases, '0', '0', 'WITHSCORES')
    object.ends = first[2] and score_of(first[2]) or math.huge
  end
  return object.ends
end

-- Returns the head of the queue, or false; read once until the queue changes. Grants to be confirmed are marked in
-- `waiting` too, so an empty queue may still have marks.
local function head_of(object)
  if object.waiters <= object.offers then
    return false
  elseif object.head == nil then
    object.head = call('ZRANGE', object.queue, '0', '0')[1] or false
  end
  return object.head
end

-- Removes a lease from every key that has it; false if there is none.
local function drop_lease(object, holder)
  if call('ZREM', object.leases, holder) == 0 then
    return false
  end
  call('UNLINK', lease_key(object, holder), spare_key(object, holder), acquire_keys(object.meta, holder))
  object.count = object.count and object.count - 1
  object.ends = false
  object.changed = true
  local permits = object.extra > 0 and call('HGET', object.weights, holder)
  if permits then
    call('HDEL', object.weights, holder)
    object.extra = object.extra - (tonumber(permits) - 1)
    set(object, 'extra', text(object.extra))
  end
  if object.cap then
    shares.add(object, holder, -tonumber(permits or 1))
  end
  if object.slots then
    slots.note_end(object)
  end
  return true
end

-- Ends a lease before its expiry; false if there is none. An earlier one that expired must not be reported any more.
local function return_lease(object, holder)
  if not drop_lease(object, holder) then
    return false
  end
  if object.expiries > 0 then
    forget(object, 'expired/' .. holder)
  end
  return true
end

-- Ends an expired lease. If it was a grant that its waiter never confirmed, the waiter leaves the queue. Its request
-- keeps the sequence number, in case the waiter returns.
local function end_lease(object, holder, expiry)
  drop_lease(object, holder)
  local request = object.waiters > 0 and call('HGET', object.waiting, holder)
  if request then
    call('HDEL', object.waiting, holder)
    object.waiters = object.waiters - 1
    object.lapsed = true
    record(object, 'lapsed', holder, '', '', expiry)
  elseif not object.window then
    object.expiries = object.expiries + 1
    set(object, 'expiries', text(object.expiries))
    remember(object, 'expired/' .. holder, object.epoch or '')
    record(object, 'expired', holder, '', '', expiry)
  end
end

-- Frees expired leases, at most 5,000 per call. The rest counts as in use until the next call.
local function expire(object)
  for _ = 1, EXPIRY_BATCHES do
    local due = members_between(object.leases, '-inf', text(NOW), PAGE, 'WITHSCORES')
    for i = 1, #due, 2 do
      if not may_go_on() then
        return
      end
      if object.window or not prolong_for_grace(object, due[i], due[i + 1]) then
        end_lease(object, due[i], due[i + 1])
      end
    end
    if #due < 2 * PAGE then
      break
    end
  end
end

-- Reads the number of waiters and the next expiry, frees expired leases, and records until when the object is calm:
-- without waiters and without an expiry, so that functions can skip both.
local function look(object)
  object.waiters = call('HLEN', object.waiting)
  if object.waiters == 0 then
    check_types(object, TYPES)
  elseif object.cap then
    shares.load_queued(object)
  end
  object.expiry_before = next_expiry(object)
  object.head_before = head_of(object)
  if object.expiry_before <= NOW then
    expire(object)
  end
  if object.epoch and object.waiters == 0 then
    object.calm = math.min(next_expiry(object), NOW + LONGEST_CALM)
    set(object, 'calm', text(object.calm))
  end
end

-- Returns until when a key is in use if no call comes: the end of its last lease, of a wait, or of its pause.
local function used_until(object)
  local last = object.count ~= 0 and call('ZRANGE', object.leases, '-1', '-1', 'WITHSCORES')[2]
  return math.max(score_of(last or '0'), object.waiters > 0 and NOW + WAITER_TTL or 0, object.wanted,
    object.own_pause and object.own_pause.ends or 0)
end

-- Lets the parts of a key end by themselves when it is unused, but not before `ends`. They are kept longer than that by
-- `spare`, so that most calls need not renew them.
local function renew_ttls(object, ends, spare)
  object.kept = math.max(NOW + object.keyttl, ends) + spare
  set(object, 'kept', end_of(object.kept))
  key_lists.keep_until(object, object.kept, {
    object.meta, object.leases, object.weights, object.queue, object.ageing, object.waiting, object.events,
  })
  keys.note_longest(object, object.span or 0)
end

-- Ends a call of a key: renews its TTLs where needed, and counts its holders and waiters. A pause counts as one.
local function keep(object)
  local holders = in_use(object) - object.extra
  local ttl, ends = object.keyttl, used_until(object)
  local spare = ttl / 4
  local is_kept = object.kept >= math.max(NOW + ttl, ends) and object.kept <= NOW + ttl + spare
  if not is_kept or object.has_new_parts or object.waiters > 0 or (object.span or 0) > object.ttl then
    renew_ttls(object, ends, spare)
  elseif holders == 1 then
    call('PEXPIREAT', object.leases, text(object.kept)) -- this may be the first lease since a while
  end
  local count = holders + object.waiters + (object.own_pause and 1 or 0)
    + (object.kept == math.huge and WEIGHT_OF_ENDLESS or 0)
  key_lists.note_use(object, count, not object.done and ends)
end

-- True if a key's object exists. A call that follows the key's object knows it.
local function has_parent(object)
  return object.used ~= nil or call('HGET', object.parent, 'epoch')
end

-- Saves what the call changed.
local function conclude(object)
  if (object.limit or object.paused or object.pause or object.slots) and object.epoch then
    limits.save(object)
  end
  if object.parent and object.epoch and (object.changed or object.used) and has_parent(object) then
    keep(object)
  end
  if object.cap and object.epoch then
    shares.save(object)
  end
  save(object)
end

-- Returns the settings that matter only to waiters, read once when needed.
local function terms_of(object)
  if not object.terms then
    local m = call('HMGET', object.meta, 'policy', 'bypass', 'watched', 'waited', 'longest', 'offered',
      'guarded', 'several')
    object.terms = {
      policy = m[1], bypass = tonumber(m[2]) or 0, watched = tonumber(m[3]) or 0, waited = tonumber(m[4]) or 0,
      longest = tonumber(m[5]) or 0, offered = tonumber(m[6]) or 0, guarded = tonumber(m[7]) or 0,
      several = m[8],
    }
  end
  return object.terms
end

local read_hash = plain.reader{
  'epoch', 'permits', 'ttl', 'token', 'extra', 'grants', 'expiries', 'calm', 'keyed', 'kept', 'wanted', 'shares',
}

-- Opens an object and brings it up to date: expired leases end, and a key gets its parent's spec. No function reads an
-- object in another way. For a calm object, only its hash is read. `use` is that of `keys.follow`.
local function open(id, meta, use)
  local values, features = read_hash(meta)
  local epoch, permits, ttl, token, extra, grants, expiries, calm, keyed, kept, wanted, sums = unpack(values)
  local object = {
    id = id, meta = meta, leases = meta .. ':leases', weights = meta .. ':weights', queue = meta .. ':queue',
    ageing = meta .. ':ageing', waiting = meta .. ':waiting', events = meta .. ':events', epoch = epoch,
    permits = tonumber(permits) or 0, ttl = tonumber(ttl) or 0, token = tonumber(token) or 0,
    extra = tonumber(extra) or 0, grants = tonumber(grants) or 0, expiries = tonumber(expiries) or 0,
    calm = tonumber(calm) or 0, keyed = keyed, kept = score_of(kept or '0') or 0, wanted = tonumber(wanted) or 0,
    features = features, done = features.done or false, conflict = features.conflict, cap = tonumber(features.cap),
    keyttl = tonumber(features.keyttl) or WAITER_TTL, window = tonumber(features.window),
    waiters = 0, changed = false, fields = {}, count = false, ends = false, offers = 0, skipped = 0,
    has_new_spec = false,
  }
  keys.note_parent(object)
  OBJECTS[#OBJECTS + 1] = object
  OBJECTS[id] = object
  if features.limit or features.paused or object.parent then
    limits.load(object, features.limit, features.paused)
  end
  if object.cap then
    shares.load(object, sums, token)
  end
  if object.calm <= NOW then
    look(object)
  end
  keys.follow(object, use, lifecycle)
  if features.maxhold and object.epoch then
    lifecycle.review_leases(object)
  end
  return object
end

-- Fails if a request names more objects than one call can look after.
local function check_count(objects)
  if objects > OBJECTS_LIMIT then
    error('KONDUCTOR a request may name ' .. OBJECTS_LIMIT .. ' objects, got ' .. objects, 0)
  end
end

-- Returns the object that the call is routed by. `use` says what the call does with a key.
local function object_for(use)
  return open(id_of(KEY), KEY, use)
end

-- Returns that object for a call that is never refused.
local function object_of_key()
  return object_for(MENTIONS)
end

-- Returns an object that a request names.
local function object_named(id, use)
  return OBJECTS[id] or open(id, meta_of(id), use or MENTIONS)
end
