-- Starts a new epoch at once: idle, with no members. Waiters continue to wait.
-- KEY: object
-- ARGV: request detail
-- REPLY: code next_change_ms epoch
-- GUARANTEE: nothing is carried over; a retry does not reset again.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *member* is a task that the wait group counts.

--@import latch_lifecycle: reset
--@import waitgroup: WAITGROUP

operation('waitgroup_reset', FREES, function()
  -- `reset` is the same for barriers, wait groups and gates: it reads the arguments, and builds the reply.
  return reset(WAITGROUP)
end)
