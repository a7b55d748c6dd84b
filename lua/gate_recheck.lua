-- Stores the present state of the conditions of a failed gate, so that users see whether a reset would help.
-- KEY: object
-- ARGV: epoch conditions checks
-- REPLY: code next_change_ms
-- GUARANTEE: changes no verdict, and prolongs no key; applies only to the epoch and the conditions evaluated.
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- A *key* is one independent copy of a keyed gate: `gate/ready/monday` is a key of `gate/ready`.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- `finish` ends the call: it saves and announces what has changed.

--@import gate: GATE
--@import journal: announce, set
--@import latch: finish
--@import latch_lifecycle: latch_for

operation('gate_recheck', GROWS, function()
  local object = latch_for(nil, GATE)
  local state = object.state
  if state.verdict ~= 'Failed' or object.epoch ~= ARGV[1] or state.conditions ~= ARGV[2] then
    finish(object)
    return {UNCHANGED, -1}
  end
  set(object, 'presentchecks', ARGV[3]) -- `change` would count as a use of the key
  finish(object)
  announce(object)
  return {UPDATED, -1}
end)
