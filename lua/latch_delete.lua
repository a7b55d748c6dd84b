-- Deletes a latch. Its waiters are told, and continue to wait for a new one.
-- KEY: object
-- ARGV: request owner
-- REPLY: code next_change_ms owner
-- GUARANTEE: leaves no Redis key without a TTL; only the owner may delete; a retry spares an object created since.
--
-- A *latch* is a barrier, wait group or gate.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import journal: announce, broadcast, record
--@import keys: keys
--@import latch: latch
--@import listeners: drop_listeners
--@import ownership: may_delete
--@import retries: recall, remember

operation('latch_delete', FREES, function()
  local request, owner = ARGV[1], ARGV[2]
  local object = latch()
  local current = object.state.owner
  -- A retry finds the owner that `remember` has stored below, and deletes nothing.
  local before = recall(object, request)
  if before then
    return {DELETED, -1, before}
  elseif not object.epoch then
    return {ABSENT, -1, ''}
  elseif not may_delete(current, owner) and not object.parent then
    return {OWNED, -1, current}
  end
  call('UNLINK', object.meta, unpack(object.parts))
  drop_listeners(object.meta)
  keys.unlist(object)
  remember(object, request, current)
  -- So that the next epoch is greater, and no restore brings this one back.
  remember(object, 'last-epoch', object.epoch)
  record(object, 'deleted', '', '', '', 'by ' .. owner)
  call('PEXPIRE', object.events, WAITER_TTL)
  announce(object)
  broadcast(object, 'deleted ' .. object.epoch)
  return {DELETED, -1, current}
end)
