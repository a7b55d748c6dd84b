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
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish, next_moment
--@import journal: record
--@import key_lists: key_lists
--@import keys: keys
--@import lost_leases: lost_leases
--@import names: index_key
--@import ownership: is_foreign, is_successor
--@import permits: lifecycle, object_of_key
--@import records: FIELDS, records

-- True if the spec would change what a lease of the object is. That takes a new object.
local function changes_kind(object, spec)
  return keys.changes_keyed(object, spec) or not object.window ~= not spec.window
end

-- Returns a field of the spec in force, or false.
local function stored(object, field)
  if field == 'permits' then
    return text(object.permits)
  elseif field == 'slots' then
    return object.slots and object.slots.list or false
  end
  return call('HGET', object.meta, field)
end

-- True if a spec, with its labels, is not the one in force.
local function differs(object, spec)
  for _, field in ipairs({'labels', unpack(FIELDS.permit_spec)}) do
    if stored(object, field) ~= (spec[field] or false) then
      return true
    end
  end
  return changes_kind(object, spec)
end

-- Stores the spec and the owner, and adds `event` to the history.
local function write(object, owner, spec, event)
  keys.adapt(object, spec)
  spec.owner = owner
  lifecycle.write_spec(object, spec)
  record(object, event, '', '', spec.permits, 'by ' .. owner)
end

-- Starts the epoch of a new object, or of a custom resource that replaces another.
local function create(object, owner, spec, event)
  -- `former` is the first epoch whose leases the new one takes over. None are taken over if the object gains or loses
  -- its window or its keys.
  local former = lifecycle.former_epoch(object)
  if not object.window ~= not spec.window or object.epoch and keys.changes_keyed(object, spec) then
    former = false
  end
  if not former and not lifecycle.drop_leases(object) then
    -- There are more leases than one call may end. The client calls again.
    return UNFINISHED, owner
  end
  if former and spec.keyttl and not object.epoch then
    key_lists.keep_paused(object)
  end
  lifecycle.begin_epoch(object, former)
  lifecycle.end_ttls(object)
  call('SADD', index_key(), object.id)
  write(object, owner, spec, event)
  return CREATED, owner
end

-- Returns the code of the reply, and the object's owner.
local function define(object, owner, spec)
  if not object.epoch then
    return create(object, owner, spec, 'created')
  end
  local current = call('HGET', object.meta, 'owner')
  if is_successor(current, owner) then
    return create(object, owner, spec, 'replaced')
  elseif not differs(object, spec) and (current == owner or is_foreign(current, owner)) then
    return UNCHANGED, owner
  elseif is_foreign(current, owner) then
    return OWNED, current
  elseif changes_kind(object, spec) then
    return FIXED, object.keyed and 'keyed' or ''
  end
  write(object, owner, spec, 'updated')
  return UPDATED, owner
end

operation('permit_define', GROWS, function()
  local spec, lists = records.read(3)
  lost_leases.check(lists.bound)
  spec.labels = ARGV[2]
  local object = object_of_key()
  local code, owner = define(object, ARGV[1], spec)
  if code == UNFINISHED then
    return {code, 0}
  elseif code == CREATED then
    lost_leases.bring_back_bound(object, lists.bound)
  end
  finish()
  if code == CREATED then
    keys.announce_creation(object)
  elseif code == UPDATED then
    keys.wake_waiters(object)
  end
  return {code, until_moment(next_moment(object)), object.epoch, owner}
end)
