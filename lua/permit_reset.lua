-- Starts a new epoch at once: every lease ends, counters start at zero, and waiters are served.
-- KEY: object
-- ARGV: request detail
-- REPLY: code next_change_ms epoch
-- GUARANTEE: no lease of the old epoch can be renewed or confirmed afterwards; a retry does not reset again.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *lease* is the permits that one holder has of one object.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish, next_moment
--@import journal: broadcast, record
--@import keys: keys
--@import permits: lifecycle, object_for
--@import retries: recall_reply, remember

operation('permit_reset', FREES, function()
  local request_id, detail = unpack(ARGV, 1, 2)
  local object = object_for()
  -- A retry finds the epoch that `remember` has stored below.
  local epoch_in_first_reply = recall_reply(object, request_id)
  if epoch_in_first_reply then
    finish()
    return {RESET, until_moment(next_moment(object)), epoch_in_first_reply}
  elseif not object.epoch then
    finish() -- opening the object may have ended leases that a deleted custom resource has left
    return {ABSENT, -1, ''}
  end
  if not lifecycle.drop_leases(object) then
    -- There are more leases than one call may end. The client calls again.
    return {UNFINISHED, 0}
  end
  -- If the object is keyed, the waiters of its keys must ask again. Wake them now: the new epoch forgets the keys.
  keys.wake_waiters(object)
  lifecycle.begin_epoch(object)
  remember(object, request_id, object.epoch)
  record(object, 'reset', '', '', '', detail)
  finish()
  broadcast(object, 'reset ' .. object.epoch)
  return {RESET, until_moment(next_moment(object)), object.epoch}
end)
