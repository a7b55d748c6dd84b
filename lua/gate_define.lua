-- Creates or updates a gate. New conditions discard its verdict, but not those of its keys.
-- The field `respells` has the text of stored conditions that mean the same as the new ones.
-- KEY: object
-- ARGV: owner labels (field value)*
-- REPLY: code next_change_ms epoch owner
-- GUARANTEE: no-op if equal; only its custom resource may change an owned object; a new uid starts a new epoch.
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- A *key* is one independent copy of a keyed gate: `gate/ready/monday` is a key of `gate/ready`.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import gate: GATE
--@import latch_lifecycle: define

operation('gate_define', GROWS, function()
  -- `define` is the same for barriers, wait groups and gates: it reads the arguments, and builds the reply.
  return define(GATE)
end)
