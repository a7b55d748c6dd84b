-- Creates or updates an object that grants permits. Growing wakes waiters; shrinking never revokes a lease.
-- KEY: object
-- ARGV: owner labels (field value)* (+ bound (field value)*)*
-- REPLY: code next_change_ms epoch owner, or if its kind of leases cannot change, 'keyed' or ''
-- GUARANTEE: no-op if equal; only its custom resource may change an owned object; a new uid starts a new epoch, which
-- takes over the living leases, and gets the `bound` ones of running pods.
--
-- A *lease* is the permits that one holder has of one object.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *bound* lease has no expiry: the controller releases it when its pod has ended.
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`. A spec is keyed if it
-- has `keyttl`. The *owner* of an object is 'cli', for koncli and the library, or the custom resource 'cr/<uid>'.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish, next_moment
--@import journal: record, save
--@import key_lists: key_lists
--@import keys: keys
--@import lasting_keys: lasting_keys
--@import lost_leases: lost_leases
--@import names: index_key
--@import ownership: is_foreign, is_successor
--@import permits: lifecycle, object_of_key
--@import records: FIELDS, records

-- True if a spec would turn an object into a rate limit, or the reverse. A rate limit has a `window`.
local function changes_window(object, spec)
  local is_rate_limit, would_be_rate_limit = object.window ~= nil, spec.window ~= nil
  return is_rate_limit ~= would_be_rate_limit
end

-- True if the spec would change what a lease of the object is. That takes a new object.
local function changes_kind(object, spec)
  return keys.changes_keyed(object, spec) or changes_window(object, spec)
end

-- Returns a field of the spec in force, or false. The hash may hide the real `permits` and `slots`: see lib/limits.
local function field_in_force(object, field)
  if field == 'permits' then
    return text(object.permits)
  elseif field == 'slots' then
    return object.slots ~= nil and object.slots.list
  end
  return call('HGET', object.meta, field)
end

-- True if a spec, with its labels, is not the one in force.
local function differs(object, spec)
  for _, field in ipairs({'labels', unpack(FIELDS.permit_spec)}) do
    if field_in_force(object, field) ~= (spec[field] or false) then
      return true
    end
  end
  return changes_kind(object, spec)
end

-- Stores the spec and the owner, and adds `event` to the history.
local function write(object, owner, spec, event)
  keys.adapt(object, spec) -- each key will copy a keyed spec at its next use; any other spec ends all keys
  if spec.keyttl then
    keys.note_former_ttl(object, tonumber(spec.ttl))
    lasting_keys.follow_spec(object, spec)
  end
  spec.owner = owner
  lifecycle.write_spec(object, spec)
  record(object, event, '', '', spec.permits, 'by ' .. owner)
end

-- Returns the first of the epochs whose leases a new epoch takes over, or false if it takes over none. That is so if
-- there was no earlier object, or if the object gains or loses its window or its keys.
local function first_kept_epoch(object, spec)
  local former = lifecycle.former_epoch(object)
  -- What is left of a deleted object does not say whether it was keyed.
  local changes_keyed = object.epoch and keys.changes_keyed(object, spec)
  if changes_window(object, spec) or changes_keyed then
    return false
  end
  return former
end

-- Starts the epoch of a new object, or of a custom resource that replaces another, and records `event` in the history.
-- Returns the code of the reply, and the owner.
local function create(object, owner, spec, event)
  local former = first_kept_epoch(object, spec)
  if not former and not lifecycle.drop_leases(object) then
    -- There are more leases than one call may end. The client calls again.
    return UNFINISHED, owner
  end
  if not former then
    keys.wake_waiters(object) -- of a replaced object's keys, which the new epoch forgets
  end
  if former and spec.keyttl and not key_lists.keep_bound(object.meta) then
    -- The epoch begins only in the last call, so that a client that dies now leaves the rest to the next definition.
    save(object)
    return UNFINISHED, owner
  end
  local follows_deleted_resource = former and not object.epoch
  if follows_deleted_resource and spec.keyttl then
    key_lists.keep_paused(object) -- paused keys would otherwise expire a minute after the deletion
  end
  lifecycle.begin_epoch(object, former)
  lifecycle.end_ttls(object) -- its Redis keys had TTLs while it was missing
  call('SADD', index_key(), object.id)
  write(object, owner, spec, event)
  return CREATED, owner
end

-- Creates or updates the object for the caller `owner`. Returns the code and the last field of the reply.
local function define(object, owner, spec)
  if not object.epoch then
    return create(object, owner, spec, 'created')
  end
  local present_owner = call('HGET', object.meta, 'owner')
  if is_successor(present_owner, owner) then -- a custom resource with the same name, and another uid
    return create(object, owner, spec, 'replaced')
  end
  if is_foreign(present_owner, owner) then -- koncli or the library, at the object of a custom resource
    spec.defaultkeyttl = object.features.defaultkeyttl -- the same keyTTL agrees, whichever of the two has written it
    if not differs(object, spec) then
      return UNCHANGED, owner
    end
    return OWNED, present_owner
  end
  if present_owner == owner and not differs(object, spec) then
    return UNCHANGED, owner
  end
  if changes_kind(object, spec) then
    return FIXED, object.keyed and 'keyed' or ''
  end
  write(object, owner, spec, 'updated')
  return UPDATED, owner
end

operation('permit_define', GROWS, function()
  local caller, labels = unpack(ARGV, 1, 2)
  local spec, lists = records.read(3) -- the arguments from the third on
  lost_leases.check(lists.bound) -- fails for an incomplete lease, before the first write
  spec.labels = labels
  local object = object_of_key()
  local code, owner = define(object, caller, spec)
  if code == UNFINISHED then
    return {code, 0}
  elseif code == CREATED then
    lost_leases.bring_back_bound(object, lists.bound)
  end
  finish()
  -- `finish` has served only this object's queue. Other waiters, such as those of its keys, must ask again.
  if code == CREATED then
    keys.announce_creation(object)
  end
  if code == CREATED or code == UPDATED then
    keys.wake_waiters(object)
  end
  return {code, until_moment(next_moment(object)), object.epoch, owner}
end)
