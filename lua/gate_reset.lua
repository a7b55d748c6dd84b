-- Starts a new epoch at once: no verdict, no override, a new deadline. Waiters continue to wait.
-- KEY: object
-- ARGV: request detail
-- REPLY: code next_change_ms epoch
-- GUARANTEE: nothing is carried over; a retry does not reset again.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.

--@import gate: GATE
--@import latch_lifecycle: reset

operation('gate_reset', FREES, function()
  -- `reset` is the same for barriers, wait groups and gates: it reads the arguments, and builds the reply.
  return reset(GATE)
end)
