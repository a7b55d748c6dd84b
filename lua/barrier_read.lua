-- Reads one barrier as a snapshot. A deadline that has passed is applied first.
-- KEY: object
-- ARGV: arrivals_limit waiters_limit
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: consistent within itself; the list is bounded, the count is not.
--
-- `finish` ends the call: it saves and announces what has changed.

--@import barrier: BARRIER, advance, arrived
--@import latch: finish
--@import latch_lifecycle: latch_for
--@import snapshot: named_rows, snapshot

operation('barrier_read', FREES, function()
  local limit, waiters_limit = whole(1, 'arrivals_limit', 0, LONGEST_LIST), whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = latch_for(nil, BARRIER)
  if not object.epoch then
    return {ABSENT, -1}
  end
  advance(object)
  finish(object)
  return snapshot(object, BARRIER, waiters_limit, {
    arrived = arrived(object), arrivals = named_rows(object, object.arrivals, limit),
  })
end)
