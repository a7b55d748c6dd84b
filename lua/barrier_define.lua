-- Creates or updates a barrier. Lowering `expected` to the arrivals so far opens it. Once open, it stays open.
-- KEY: object
-- ARGV: owner labels (field value)*
-- REPLY: code next_change_ms epoch owner
-- GUARANTEE: no-op if equal; only its custom resource may change an owned object; a new uid starts a new epoch.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import barrier: BARRIER
--@import latch_lifecycle: define

operation('barrier_define', GROWS, function()
  -- `define` is the same for barriers, wait groups and gates: it reads the arguments, and builds the reply.
  return define(BARRIER)
end)
