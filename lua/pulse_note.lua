-- Notes that a controller reaches Redis. After a silence, this starts the grace period of the namespace.
-- KEY: pulse
-- ARGV: moving_ms
-- REPLY: code next_change_ms grace_ms
-- GUARANTEE: never shortens a grace period; with `moving_ms`, no renewed lease of a pod expires for that long.
--
-- The *grace period* is the time after an outage in which pods may still renew leases that have expired.

--@import grace: read_pulse, write_pulse

operation('pulse_note', FREES, function()
  local moving_ms = whole(1, 'moving_ms', 0)
  -- Two moments: the end of the grace period, and until when pods may still use the address of another server.
  local grace, moving = read_pulse()
  moving = math.max(moving, moving_ms > 0 and NOW + moving_ms or 0)
  write_pulse(grace, moving)
  return {RENEWED, -1, until_moment(math.max(grace, moving))}
end)
