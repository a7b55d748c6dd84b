-- Records in an object's history that a holder has lost its lease. The controller reads it there.
-- KEY: object
-- ARGV: request holder token detail
-- REPLY: code next_change_ms
-- GUARANTEE: changes only the history; a retry records nothing.

--@import finish: finish
--@import journal: record
--@import permits: object_of_key
--@import retries: recall_reply, remember

operation('permit_lost', GROWS, function()
  local request_id, holder, token, detail = unpack(ARGV, 1, 4)
  local object = object_of_key() -- the object that KEY names; without an `epoch`, it does not exist
  -- `recall_reply` finds what `remember` has stored if the call is a retry.
  local code = recall_reply(object, request_id)
  if object.epoch and not code then
    code = LOST
    remember(object, request_id, code)
    record(object, 'lost', holder, token, '', detail)
  end
  finish() -- grants free permits to waiters, and saves and announces what has changed
  return {code or ABSENT, -1}
end)
