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
--@import latch: read_latch
--@import listeners: drop_listeners
--@import ownership: may_delete
--@import retries: recall_reply, remember

operation('latch_delete', FREES, function()
  local request, owner = unpack(ARGV, 1, 2)
  local object = read_latch()
  local current_owner = object.state.owner
  -- A retry finds the owner that `remember` has stored below, and deletes nothing.
  local remembered_owner = recall_reply(object, request)
  if remembered_owner then
    return {DELETED, -1, remembered_owner}
  end
  if not object.epoch then
    return {ABSENT, -1, ''}
  end
  -- Anybody may delete one key of a keyed latch, such as `barrier/etl/monday`. Only such a key has a `parent`.
  if not may_delete(current_owner, owner) and not object.parent then
    return {OWNED, -1, current_owner}
  end
  call('UNLINK', object.meta, unpack(object.parts)) -- the hash, and the arrivals or members
  drop_listeners(object.meta)
  keys.unlist(object) -- removes it from the namespace's index, or a key from the lists of its parent
  remember(object, request, current_owner)
  -- So that the next epoch is greater, and no restore brings this one back.
  remember(object, 'last-epoch', object.epoch)
  record(object, 'deleted', '', '', '', 'by ' .. owner)
  call('PEXPIRE', object.events, WAITER_TTL) -- the history outlasts the latch only briefly
  announce(object)
  broadcast(object, 'deleted ' .. object.epoch)
  return {DELETED, -1, current_owner}
end)
