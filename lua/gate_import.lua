-- Restores a gate that Redis has lost, from its last status: epoch, verdict and manual override.
-- KEY: object
-- ARGV: owner labels within delay (field value)* + state (field value)*
-- REPLY: code next_change_ms
-- GUARANTEE: acts only where no such object exists, and restores no epoch that has ended since.
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import gate: GATE, set_deadline
--@import latch_lifecycle: import

-- Sets the deadline from the restored fields. Returns the count for the history, which a gate does not have.
local function revive(object)
  set_deadline(object)
  return ''
end

operation('gate_import', GROWS, function()
  -- `import` reads the arguments. If the gate is missing, it writes the spec and the state, and calls `revive`.
  return import(GATE, revive)
end)
