-- Deletes an object and ends its leases. Those of a custom resource stay for one that replaces it: for a minute, or
-- for a day if they are bound to a pod. Its waiters are told, and continue to wait for a new one. `is_mirror` says that
-- a user has deleted the custom resource that showed an object of koncli or the library.
-- KEY: object
-- ARGV: request owner is_mirror?
-- REPLY: code next_change_ms owner
-- GUARANTEE: leaves no Redis key without a TTL; only the owner may delete; a retry spares an object created since.
--
-- A *lease* is the permits that one holder has of one object.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- The *owner* is 'cli', for koncli and the library, or a custom resource. An object with a `parent` is a *key*: one
-- copy of a keyed object, such as `mutex/table/orders`.

--@import competitors: competitors
--@import finish: finish
--@import journal: announce, broadcast, record
--@import keys: keys
--@import ownership: may_delete
--@import permits: lifecycle, object_for
--@import retries: recall_reply, remember

-- Ends the leases of an object and deletes its hash, or leaves the leases for a resource that replaces it. Returns
-- false if there are more leases than one call may end.
local function remove_leases(object, had_resource)
  local may_be_replaced = had_resource and not object.parent
  if may_be_replaced and lifecycle.leave_leases(object) then
    return true
  end
  if STEPS < 0 then
    return false -- `leave_leases` has only run out of steps, perhaps at its last key, and succeeds in a later call
  end
  if not lifecycle.drop_leases(object) then
    return false
  end
  keys.wake_waiters(object) -- so that the waiters of its keys wait for a new object, whose creation wakes them
  call('UNLINK', object.meta, object.weights)
  competitors.clear(object) -- what `onConflict` remembers
  keys.unlist(object) -- from the index of the namespace, or from the lists of its keyed object
  return true
end

-- Deletes the object and tells its waiters. Returns false if there is more to end than one call may; the client then
-- calls again.
local function delete(object, owner, is_mirror)
  local had_resource = owner ~= 'cli' or is_mirror
  if not lifecycle.dismiss_queue(object, 'deleted') or not remove_leases(object, had_resource) then
    return false
  end
  -- The first three are the queue, and `saved` has copies of older events of the history.
  call('UNLINK', object.queue, object.ageing, object.waiting, object.meta .. ':saved')

  -- For a minute: what a new object needs so that its epoch and its tokens are greater.
  remember(object, 'last-epoch', object.epoch)
  remember(object, 'last-token', text(object.token))

  object.fields = {} -- unsaved changes must not bring the hash back
  record(object, 'deleted', '', '', '', 'by ' .. owner)
  call('PEXPIRE', object.events, WAITER_TTL)
  announce(object) -- to the controller
  broadcast(object, 'deleted ' .. object.epoch) -- to the waiters that stand in no queue
  return true
end

operation('permit_delete', FREES, function()
  local request_id, owner, is_mirror = unpack(ARGV, 1, 3)
  local object = object_for()
  local present_owner = call('HGET', object.meta, 'owner')
  local is_key = object.parent -- anybody may delete a key
  -- A retry finds the owner that `remember` has stored, and deletes nothing. The three returns below still call
  -- `finish`, because opening the object may have ended expired leases.
  local owner_in_first_reply = recall_reply(object, request_id)
  if owner_in_first_reply then
    finish()
    return {DELETED, -1, owner_in_first_reply}
  elseif not object.epoch then
    finish()
    return {ABSENT, -1, ''}
  elseif not may_delete(present_owner, owner) and not is_key then
    finish()
    return {OWNED, -1, present_owner}
  end
  if not delete(object, owner, is_mirror) then
    return {UNFINISHED, 0}
  end
  remember(object, request_id, present_owner or '')
  return {DELETED, -1, present_owner}
end)
