-- Records in an object's history that a holder has lost its lease. The controller reads it there.
-- KEY: object
-- ARGV: request holder token detail
-- REPLY: code next_change_ms
-- GUARANTEE: changes only the history; a retry records nothing.
--
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish
--@import journal: record
--@import permits: object_of_key
--@import retries: recall, remember

operation('permit_lost', GROWS, function()
  local request, holder, token, detail = ARGV[1], ARGV[2], ARGV[3], ARGV[4]
  local object = object_of_key()
  -- `recall` finds what `remember` has stored if the call is a retry.
  if object.epoch and not recall(object, request) then
    remember(object, request, LOST)
    record(object, 'lost', holder, token, '', detail)
  end
  finish()
  return {object.epoch and LOST or ABSENT, -1}
end)
