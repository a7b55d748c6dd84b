-- Restores an object that Redis has lost, from the last status of its custom resource. It never overwrites an object
-- that exists, and brings back no epoch that `<object>:did:last-epoch` shows to have ended. It keeps no Redis key of
-- its own.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.

--@import journal: broadcast
--@import records: records
--@import retries: recall
--@export is_lost, read_lost, restore

-- Returns the arguments of an operation that restores an object, such as permit_import. All are checked before the
-- first write. The result has:
--   spec     the fields of the spec, with `owner` and `labels`
--   state    the other fields of the object's hash
--   lists    lists of further records by name, such as `holders`
--   within   the epoch of the parent, if the object is a key
--   delay    the ms for which no key and no named permit is granted: holders that the status lacks may be at work
local function read_lost()
  local owner, labels, parent_epoch = unpack(ARGV, 1, 3)
  -- From ARGV[5] on, names and values alternate: `permits 2 + state epoch 17 + holders holder a`. The spec comes first,
  -- and each `+ <list>` begins a record of that list.
  local spec, lists = records.read(5)
  spec.owner, spec.labels = owner, labels
  local state = lists.state[1]
  if not string.match(state.epoch, '^%d+$') then
    error('KONDUCTOR argument epoch must be a whole number, got ' .. state.epoch)
  end
  local delay = whole(4, 'delay', 0)
  return {spec = spec, within = parent_epoch, delay = delay, state = state, lists = lists}
end

-- True if an object is missing, and no deletion has ended the epoch in `lost`, the result of `read_lost`.
local function is_lost(object, lost)
  -- A deletion leaves the object's last epoch here for a minute. Epochs only grow.
  local deleted_epoch = tonumber(recall(object, 'last-epoch') or '') or 0
  return not object.epoch and deleted_epoch < tonumber(lost.state.epoch)
end

-- Restores an object from `lost`, the result of `read_lost`, unless the object exists or that epoch has ended. Returns
-- RESTORED or UNCHANGED. The caller gives two functions:
--   revive(object, lost)   writes the object
--   conclude(object)       saves and announces what the call has changed. It runs even if nothing is restored, because
--                          opening the object may have changed it, for example by ending expired leases.
local function restore(object, lost, revive, conclude)
  if not is_lost(object, lost) then
    conclude(object)
    return UNCHANGED
  end
  revive(object, lost)
  conclude(object)
  broadcast(object, 'defined ' .. object.epoch) -- waiters that found the object missing ask again
  return RESTORED
end
