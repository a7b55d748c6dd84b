-- Starts and ends the epochs of objects that grant permits, and gives them their specs. An *epoch* is one life of an
-- object, from its creation or reset. A *successor* is a custom resource that replaces one of the same name.
--
-- Keeps the spec and the fields `epoch`, `created` and `former` of the object's hash.
-- - `begin_epoch` raises the epoch, and never lowers the token. For a minute after a deletion, it finds both in
--   `<object>:did:last-epoch` and `<object>:did:last-token`. After that it relies on the clock.
-- - A new epoch begins without leases, unless it is a successor's. `former` is then the first epoch whose leases still
--   count.
-- - A hash with `former` but no `epoch` is what a deleted custom resource leaves for a minute, or longer for the leases
--   of pods. It grants nothing.
--
-- A *bound* lease has no expiry: the controller releases it when its pod has ended.
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import competitors: competitors
--@import journal: record, save, wake
--@import key_lists: key_lists
--@import keys: keys
--@import leases: ttl_after_deletion
--@import names: index_key, lease_key
--@import pauses: pauses
--@import permits: drop_lease, in_use, lifecycle
--@import plain: plain
--@import records: FIELDS, records
--@import requests: leave_queue
--@import retries: next_epoch, recall, remember
--@import shares: shares
--@import slots: slots

local BATCH = 500
local ENDLESS_KEPT = 2000 -- each pod without a sidecar has a lease without an end
-- The fields that a successor takes over: whether another namespace has used the object, the newest request for
-- `onConflict`, the pauses, the longest TTL that a lease of a key has had, and when the keys may grant again after a
-- loss of data.
local PASSED_ON = {'shared', 'latest', 'paused', 'slotpauses', 'reach', 'resumes'}
-- For a field of the spec, the field of the state that is deleted with it.
local STATE_OF = {cap = 'several', conflict = 'latest', slots = 'slotpauses'}

-- Runs `command`, PEXPIRE or PERSIST, on each of some Redis keys. `...` is the TTL for PEXPIRE.
local function run_on_each(redis_keys, command, ...)
  for _, key in ipairs(redis_keys) do
    call(command, key, ...)
  end
end

-- Returns the Redis keys that tell who holds an object.
local function holding_parts(object)
  return {object.meta, object.leases, object.weights}
end

-- Returns the Redis keys of an object's queue and history. They also exist while requests wait for a missing object.
local function waiting_parts(object)
  return {object.queue, object.ageing, object.waiting, object.events}
end

-- True if an object is keyed, and is not one of the keys.
local function is_parent(object)
  return object.keyed and not object.parent
end

-- Calls `remove(holder)` until a sorted set is empty. If the steps run out first, saves the object and returns false.
local function drain(object, sorted_set, remove)
  repeat
    local holders = members(sorted_set, 0, BATCH)
    for _, holder in ipairs(holders) do
      if not may_go_on() then
        save(object)
        return false
      end
      remove(holder)
    end
  until #holders == 0
  return true
end

-- Ends all leases without a message to their holders: their next renewal answers `lost`. Returns false if there are
-- more than one call may end; the client then repeats the call.
function lifecycle.drop_leases(object)
  local is_drained = drain(object, object.leases, function(holder)
    drop_lease(object, holder)
    local is_queued = call('ZSCORE', object.queue, holder)
    if not is_queued then
      leave_queue(object, holder) -- if it still had to confirm this lease, it no longer counts as a waiter
    end
  end)
  if not is_drained then
    return false
  end
  if is_parent(object) then
    return key_lists.end_endless(object) -- ends its keys' leases that have no end; the others end with the epoch
  end
  return true
end

-- Empties the queue, and sends each request a message after which it asks again. Returns false if there are more
-- requests than one call may wake.
function lifecycle.dismiss_queue(object, message)
  return drain(object, object.queue, function(holder)
    local request_id = call('HGET', object.waiting, holder)
    leave_queue(object, holder)
    if request_id then
      wake(request_id, message)
    end
  end)
end

-- Returns the holders whose leases have no end, up to ENDLESS_KEPT.
local function endless_holders(object)
  return members_between(object.leases, '+inf', '+inf', ENDLESS_KEPT)
end

-- Returns for how many ms a deleted object must stay for its leases that have an expiry, and for those of its keys.
local function ttl_of_remains(object)
  if call('ZCARD', key_lists.bound_key(object.meta)) > 0 then
    return BOUND_LEASE_TTL
  end
  -- Under `maxHold`, the lease of a script in a pod is not bound. It expires a minute after that limit, and nothing
  -- renews it until then.
  local max_hold = tonumber(object.features.maxhold)
  local _, busy_key_count = key_lists.counts(object.meta)
  if max_hold and in_use(object) + busy_key_count > 0 then
    return math.min(max_hold + MEMORY_TTL, BOUND_LEASE_TTL)
  end
  return MEMORY_TTL
end

-- Replaces the hash of an object by one without an epoch, which has only what its holders and a successor need.
local function strip_hash(object)
  local former = lifecycle.former_epoch(object)
  local passed_values = call('HMGET', object.meta, unpack(PASSED_ON))
  call('UNLINK', object.meta)
  local fields = {'former', former, 'ttl', text(object.ttl), 'extra', text(object.extra)}
  if object.window then
    records.append(fields, {window = text(object.window)})
  end
  call('HSET', object.meta, unpack(fields))
  for i, field in ipairs(PASSED_ON) do
    if passed_values[i] then
      call('HSET', object.meta, field, passed_values[i])
    end
  end
end

-- Deletes the object of a custom resource, except for its leases, its pause and the lists of its keys. A successor
-- takes them over if it is created within a minute, or within a day if a lease is bound. Until then, holders can renew
-- and release. Returns false, without deleting the object, if it has too many leases without an end.
function lifecycle.leave_leases(object)
  local holders = endless_holders(object)
  if #holders >= ENDLESS_KEPT then
    return false
  end
  if object.keyed and not key_lists.end_endless(object, true) then
    return false
  end
  local ttl = ttl_of_remains(object)
  for _, holder in ipairs(holders) do
    local lease_ttl = ttl_after_deletion(object, holder)
    key_lists.end_lease_parts(object.meta, holder, NOW + lease_ttl)
    ttl = math.max(ttl, lease_ttl)
  end
  strip_hash(object)
  run_on_each(holding_parts(object), 'PEXPIRE', text(ttl))
  call('SREM', index_key(), object.id)
  key_lists.leave(object.meta, NOW + ttl)
  return true
end

-- Keeps what `leave_leases` has left of an object, or of a key's parent, for a pod whose lease ends at `lease_end`:
-- until then, and for at least another minute. Does nothing unless the custom resource was deleted.
function lifecycle.keep_left_leases(object, lease_end)
  if object.epoch and not object.is_orphan then
    return
  end
  local moment = math.max(NOW + MEMORY_TTL, lease_end < math.huge and lease_end or 0)
  if object.is_orphan then
    call('PEXPIREAT', object.parent, text(moment), 'GT')
    key_lists.leave(object.parent, NOW + call('PTTL', object.parent))
  elseif not object.parent then
    run_on_each(holding_parts(object), 'PEXPIREAT', text(moment), 'GT')
  end
end

-- Returns the first of the epochs whose leases a new one would take over, or false if there is none.
function lifecycle.former_epoch(object)
  return call('HGET', object.meta, 'former') or object.epoch
end

-- Keeps the leases of the epochs since `former`. A key keeps its own at its next use: see `keys.follow`.
local function take_over_leases(object, former)
  for _, holder in ipairs(endless_holders(object)) do
    if call('HGET', lease_key(object, holder), 'token') then
      key_lists.end_lease_parts(object.meta, holder, math.huge)
    else
      drop_lease(object, holder) -- its hash has expired after its minute, while a pod's lease kept the object
    end
  end
  run_on_each(holding_parts(object), 'PERSIST')
  key_lists.end_with_last_key(object.meta)
  call('HSET', object.meta, 'former', former)
end

-- Ends the leases and pauses of earlier epochs, and forgets who has asked for the mutex under `onConflict`.
local function discard_leases_and_pauses(object)
  lifecycle.drop_leases(object)
  call('UNLINK', object.leases, object.weights)
  call('HDEL', object.meta, 'former', 'latest', 'paused', 'slotpauses', 'resumes')
  slots.define(object, object.slots and object.slots.list) -- reads its named permits again, now free and unpaused
  competitors.clear(object)
  pauses.load(object, false)
  object.count, object.extra = 0, 0
  object.ends, object.newest = false, nil
end

-- Stores the next epoch, with its counters at zero and without the result of a Once. The epoch and the token still grow
-- after a deletion, even if the clock has gone back.
local function write_next_epoch(object)
  object.epoch = next_epoch(object)
  local token_before_deletion = tonumber(recall(object, 'last-token') or '0')
  object.token = math.max(object.token, token_before_deletion)
  object.grants, object.expiries, object.calm = 0, 0, 0
  object.done = false
  object.kept = 0 -- so that a key is listed again: the end of its parent's epoch has emptied the lists
  call('HDEL', object.meta, 'refusals', 'timeouts', 'waited', 'longest', 'renewals', 'last', 'transitions',
    'calm', 'done', 'executor', 'sealed', 'result', 'failures', 'failed', 'failer', 'reason')
  call('HSET', object.meta, 'epoch', object.epoch, 'created', text(NOW), 'token', text(object.token),
    'extra', text(object.extra), 'grants', '0', 'expiries', '0')
  object.fields = {} -- unsaved changes belong to the epoch before
end

-- Starts a new epoch. If `former` is given, the leases of the epochs since that one stay; otherwise nothing is held.
-- Waiters continue to wait.
function lifecycle.begin_epoch(object, former)
  object.is_new = not object.epoch
  if former then
    take_over_leases(object, former)
  else
    discard_leases_and_pauses(object)
  end
  write_next_epoch(object)
  if object.cap then
    shares.forget(object)
  end
  object.changed = true
  if is_parent(object) and not former then
    keys.end_all(object)
  end
end

-- Ends the epoch of an object that does not exist any more. Its waiters continue to wait for a new one.
function lifecycle.clear(object)
  lifecycle.drop_leases(object)
  call('UNLINK', unpack(holding_parts(object)))
  run_on_each(waiting_parts(object), 'PEXPIRE', WAITER_TTL)
  remember(object, 'last-epoch', object.epoch)
  remember(object, 'last-token', text(object.token))
  object.epoch, object.keyed, object.done = false, false, false
  object.permits = 0
  object.fields = {}
  pauses.load(object, false)
end

-- Removes the TTLs of a new object. Its hash has one if a deleted custom resource has left it, and its queue and its
-- history have one if requests waited for it.
function lifecycle.end_ttls(object)
  call('PERSIST', object.meta)
  run_on_each(waiting_parts(object), 'PERSIST')
end

-- Deletes the fields that a new spec does not have, with the state that belongs to them.
local function delete_unset_fields(object, spec)
  local unset = {'narrowed'} -- see lib/limits
  for _, field in ipairs(FIELDS.permit_spec) do
    if not spec[field] then
      unset[#unset + 1] = field
      if STATE_OF[field] then
        unset[#unset + 1] = STATE_OF[field]
      end
    end
  end
  call('HDEL', object.meta, unpack(unset))
end

-- Gives an object a spec, which includes its owner and labels: in Redis, and in the opened object.
function lifecycle.write_spec(object, spec)
  records.write(object.meta, spec)
  delete_unset_fields(object, spec)
  plain.note_spec(object, spec)
  object.permits, object.ttl = tonumber(spec.permits), tonumber(spec.ttl)
  object.terms = nil -- to be read again
  slots.define(object, spec.slots)
  object.is_hidden = false -- the hash has the real `permits` again, where lib/limits may have put 0
  local gains_or_loses_cap = (not object.cap) ~= (not spec.cap)
  if gains_or_loses_cap then
    shares.forget(object) -- the permits by namespace, which are counted only under `maxPerNamespace`
  end
  object.keyttl, object.window = tonumber(spec.keyttl), tonumber(spec.window)
  object.cap, object.conflict = tonumber(spec.cap), spec.conflict
  object.has_new_spec = true -- for `serve`: ejecting waiters here would open objects while this one is being opened
end

-- `keys.follow` keeps a key in step with its parent: it copies these `fields` of the parent's spec, and calls
-- `lifecycle.update`, `create` or `clear`.
lifecycle.fields = {}
for i = 1, #FIELDS.permit_spec do -- `ipairs` does not exist while the library is loaded
  local field = FIELDS.permit_spec[i]
  local is_inherited_by_keys = field ~= 'overrides' and field ~= 'slots'
  if is_inherited_by_keys then
    lifecycle.fields[#lifecycle.fields + 1] = field
  end
end

lifecycle.update = lifecycle.write_spec

-- Creates an object with a spec, and records that in its history.
function lifecycle.create(object, spec)
  lifecycle.begin_epoch(object)
  lifecycle.write_spec(object, spec)
  record(object, 'created', '', '', spec.permits, 'by ' .. spec.owner)
end
