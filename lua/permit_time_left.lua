-- Tells a holder when its lease becomes overdue: `next_change_ms` is 0 once it is, and -1 without a `maxHold`.
-- KEY: object
-- ARGV: holder token
-- REPLY: code next_change_ms max_hold_ms renewable_ms
-- REPLY: `renewable_ms` is for how long the lease can still be renewed, and -1 without a `maxHold`
-- GUARANTEE: renews nothing; a holder is told to stop only if the history and the status say so too.
--
-- A lease is *overdue* once it has lasted longer than the object's `maxHold`.

--@import finish: finish
--@import max_hold: max_hold
--@import names: lease_key
--@import permits: object_of_key

operation('permit_time_left', FREES, function()
  local holder, token = unpack(ARGV, 1, 2)
  local object = object_of_key() -- the object that KEY names
  local code, overdue_at = LOST, math.huge
  if call('HGET', lease_key(object, holder), 'token') == token then
    code = READ
    overdue_at = max_hold.check(object, holder) -- also marks the lease and records the event, if that is now
  end
  finish() -- grants free permits to waiters, and saves and announces what has changed
  local renewable_ms = until_moment(max_hold.renewable_until(overdue_at))
  return {code, until_moment(overdue_at), object.features.maxhold or '0', renewable_ms}
end)
