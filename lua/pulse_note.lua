-- Notes that a controller reaches Redis. After a silence, this starts the grace period of the namespace.
-- `moving_ms` is 0, or after a change of Redis' address for how long pods may still use the former one.
-- KEY: pulse
-- ARGV: moving_ms
-- REPLY: code next_change_ms grace_ms
-- GUARANTEE: never shortens a grace period; with `moving_ms`, no renewed lease of a pod expires for that long.
--
-- The *grace period* is the time after an outage in which pods may still renew leases that have expired.

--@import grace: read_pulse, write_pulse

operation('pulse_note', FREES, function()
  local moving_ms = whole(1, 'moving_ms', 0)
  -- If the last note is more than a few seconds old, `read_pulse` returns the end of a grace period that begins now.
  local grace_until, moving_until = read_pulse()
  if moving_ms > 0 then -- the address has changed
    moving_until = math.max(moving_until, NOW + moving_ms)
  end
  write_pulse(grace_until, moving_until) -- stores both moments, and the time of this note
  return {RENEWED, -1, until_moment(math.max(grace_until, moving_until))}
end)
