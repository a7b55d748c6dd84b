-- Lets the keys of a keyed lock or semaphore expire when they are unused. A *key* is one independent copy of a keyed
-- object, its *parent*: `mutex/table/orders` is a key of `mutex/table`. It lives in several Redis keys, which all get
-- the same TTL: the spec's keyTTL, but at least as long as the key is in use. Only the hash of a *lasting* key gets
-- none: see lib/lasting_keys.
--
-- Keeps the field `kept` of the key's hash. These fields of the opened key, `object`, matter here:
--   keyttl     for how many ms an unused key is kept
--   kept       the moment at which its hash expires, or 0
--   wanted     until when a request for several objects needs the key, even from the queue of another object; or 0
--   count      the number of its leases
--   ends       the moment at which its first lease ends, or false if the call has not read that
--   waiters    the number of its waiters
--   own_pause  its pause, if it has one, with the moment `ends`
--   span       the longest TTL that this call has given one of its leases, or nil
-- A *moment* is a time in ms since 1970, and math.huge means never.

--@import journal: set
--@import key_lists: key_lists
--@import keys: keys
--@import lasting_keys: lasting_keys
--@export conclude_key

-- Added to the number of users of a key that never expires, which puts it first among the parent's busy keys.
local WEIGHT_OF_ENDLESS = 2 ^ 40

-- Returns when the last lease of a key ends, or 0 if it has none.
local function last_expiry(object)
  if object.count == 0 then
    return 0
  elseif object.count == 1 and object.ends then
    return object.ends
  end
  local _, last_end = unpack(call('ZRANGE', object.leases, '-1', '-1', 'WITHSCORES'))
  return last_end and score_of(last_end) or 0
end

-- Returns until when a key is in use if no further call comes: by a lease, a waiter or a pause. The second result is
-- until when Redis must keep the key.
local function used_until(object)
  local busy_until = math.max(last_expiry(object), 0, object.wanted)
  if object.waiters > 0 then
    busy_until = math.max(busy_until, NOW + WAITER_TTL) -- a waiter that does not call again is forgotten then
  end
  local ends = busy_until
  if object.own_pause then
    ends = math.max(busy_until, object.own_pause.ends)
  end
  local is_parent_deleted = object.is_orphan
  if ends == math.huge and is_parent_deleted then
    -- A pause without an end would keep the key for ever. One minute, MEMORY_TTL, is enough: if the parent is created
    -- again in that time, it adopts the key with its pause, and after that nobody can. A lease without an end is in
    -- `busy_until`, and still keeps the key.
    return ends, math.max(busy_until, NOW + MEMORY_TTL)
  end
  return ends, ends
end

-- Lets all Redis keys of a key expire after keyTTL, but not before `needed_until`. They are kept `margin` ms longer
-- than that, so that most calls need not renew them.
local function renew_ttls(object, needed_until, margin)
  local expiry = math.max(NOW + object.keyttl, needed_until) + margin
  key_lists.end_parts({
    object.leases, object.weights, object.queue, object.ageing, object.waiting, object.events, object.meta .. ':saved',
  }, expiry)
  object.kept = lasting_keys.includes(object) and math.huge or expiry
  set(object, 'kept', end_of(object.kept))
  key_lists.keep_until(object, object.kept, {object.meta})
  lasting_keys.note_use(object, math.max(NOW, needed_until))
  -- The parent records the longest TTL of any lease. After a loss of data, holders may work for that long.
  keys.note_longest(object, object.span or 0)
end

-- True if `renew_ttls` must run for a key that is needed until `needed_until`.
local function needs_new_ttls(object, needed_until, margin)
  local expiry_if_unused = NOW + object.keyttl
  local is_kept_long_enough = object.kept >= math.max(expiry_if_unused, needed_until)
  -- A key that was kept for a long lease must get a shorter TTL once that lease is released.
  local is_kept_no_longer = object.kept <= expiry_if_unused + margin
  if not is_kept_long_enough or not is_kept_no_longer then
    return true
  end
  -- This call may have created Redis keys, which have no TTL yet: the queue, or the permits of large leases.
  local may_lack_ttls = object.has_new_parts or object.waiters > 0
  -- The parent knows only the spec's `ttl` until `renew_ttls` tells it of a longer lease.
  local has_given_long_lease = (object.span or 0) > object.ttl
  return may_lack_ttls or has_given_long_lease
end

-- Ends a call of a key that has `holders` leases: renews its TTLs where needed, and tells the parent how busy it is.
local function conclude_key(object, holders)
  local ends, needed_until = used_until(object)
  local margin = object.keyttl / 4
  if lasting_keys.includes(object) or needs_new_ttls(object, needed_until, margin) then
    renew_ttls(object, needed_until, margin)
  elseif holders == 1 then
    -- The only lease may be new. Redis deletes an empty sorted set, so the set of leases is then new too, without TTL.
    call('PEXPIREAT', object.leases, text(object.kept))
  end
  local users = holders + object.waiters
  if object.own_pause then
    users = users + 1 -- so that a paused key is listed as busy
  end
  if ends == math.huge then
    users = users + WEIGHT_OF_ENDLESS
  end
  -- A parent with too many keys deletes unused ones; false forbids that. A Once resource runs a task once for each key,
  -- and must keep a key that is `done`, or the task would run again.
  local deletable_at = not object.done and ends
  key_lists.note_use(object, users, deletable_at)
end
