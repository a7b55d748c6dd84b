-- Tells a holder when its lease becomes overdue: `next_change_ms` is 0 once it is, and -1 without a `maxHold`.
-- KEY: object
-- ARGV: holder token
-- REPLY: code next_change_ms max_hold_ms
-- GUARANTEE: renews nothing; a holder is told to stop only if the history and the status say so too.
--
-- A lease is *overdue* once it has lasted longer than the object's `maxHold`.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish
--@import max_hold: max_hold
--@import names: lease_key
--@import permits: object_of_key

operation('permit_time_left', FREES, function()
  local object = object_of_key()
  local is_held = call('HGET', lease_key(object, ARGV[1]), 'token') == ARGV[2]
  local moment = is_held and max_hold.check(object, ARGV[1]) or math.huge
  finish()
  return {is_held and READ or LOST, until_moment(moment), object.features.maxhold or '0'}
end)
