-- Deletes an object and ends its leases. Those of a custom resource stay for a minute, for one that replaces it. Its
-- waiters are told, and continue to wait for a new one.
-- KEY: object
-- ARGV: request owner
-- REPLY: code next_change_ms owner
-- GUARANTEE: leaves no Redis key without a TTL; only the owner may delete; a retry spares an object created since.
--
-- A *lease* is the permits that one holder has of one object.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import competitors: competitors
--@import finish: finish
--@import journal: announce, broadcast, record
--@import keys: keys
--@import ownership: may_delete
--@import permits: lifecycle, object_for
--@import retries: recall, remember

-- Deletes the object and tells its waiters. Returns false if there is more to end than one call may; the client then
-- calls again.
local function delete(object, request, owner)
  if not lifecycle.dismiss_queue(object, 'deleted') then
    return false
  elseif owner == 'cli' or object.parent or not lifecycle.leave_leases(object) then
    if not lifecycle.drop_leases(object) then
      return false
    end
    call('UNLINK', object.meta, object.weights)
    competitors.clear(object)
    keys.unlist(object)
  end
  call('UNLINK', object.queue, object.ageing, object.waiting, object.meta .. ':saved')
  remember(object, request, owner)
  remember(object, 'last-epoch', object.epoch)
  remember(object, 'last-token', text(object.token))
  object.fields = {}
  record(object, 'deleted', '', '', '', 'by ' .. owner)
  call('PEXPIRE', object.events, WAITER_TTL)
  announce(object)
  broadcast(object, 'deleted ' .. object.epoch)
  return true
end

operation('permit_delete', FREES, function()
  local request, owner = ARGV[1], ARGV[2]
  local object = object_for()
  local current = call('HGET', object.meta, 'owner')
  -- A retry finds the owner that `delete` has stored, and deletes nothing. The three returns below still call `finish`,
  -- because opening the object may have ended expired leases.
  local before = recall(object, request)
  if before then
    finish()
    return {DELETED, -1, before}
  elseif not object.epoch then
    finish()
    return {ABSENT, -1, ''}
  elseif not may_delete(current, owner) and not object.parent then
    finish()
    return {OWNED, -1, current}
  end
  if not delete(object, request, owner) then
    return {UNFINISHED, 0}
  end
  return {DELETED, -1, current}
end)
