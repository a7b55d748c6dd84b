-- Stores the present state of the conditions of a failed gate, so that users see whether a reset would help.
-- KEY: object
-- ARGV: epoch conditions checks
-- REPLY: code next_change_ms
-- GUARANTEE: changes no verdict, and prolongs no key; applies only to the epoch and the conditions evaluated.
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- A *key* is one independent copy of a keyed gate: `gate/ready/monday` is a key of `gate/ready`.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import gate: GATE
--@import journal: announce, set
--@import latch: save_and_announce
--@import latch_lifecycle: load_latch

operation('gate_recheck', GROWS, function()
  local epoch, conditions, checks = unpack(ARGV, 1, 3) -- `checks` has the result of each condition, as JSON
  local object = load_latch(GATE)
  local state = object.state -- the fields of the gate's hash
  local is_same_gate = object.epoch == epoch and state.conditions == conditions
  if state.verdict ~= 'Failed' or not is_same_gate then
    save_and_announce(object) -- loading a key may have changed it
    return {UNCHANGED, -1}
  end
  -- `set` writes the field without marking the gate as changed, which would count as a use and prolong a key. So the
  -- controller is told separately, by `announce`.
  set(object, 'presentchecks', checks)
  save_and_announce(object)
  announce(object)
  return {UPDATED, -1}
end)
