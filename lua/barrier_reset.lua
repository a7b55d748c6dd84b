-- Starts a new epoch at once: no arrivals, a new deadline. Waiters continue to wait.
-- KEY: object
-- ARGV: request detail
-- REPLY: code next_change_ms epoch
-- GUARANTEE: nothing is carried over; a retry does not reset again.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import barrier: BARRIER
--@import latch_lifecycle: reset

operation('barrier_reset', FREES, function()
  -- `reset` is the same for barriers, wait groups and gates: it reads the arguments, and builds the reply.
  return reset(BARRIER)
end)
