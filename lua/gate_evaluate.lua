-- Stores the evaluation of a gate's conditions, made by the controller or a local run.
-- KEY: object
-- ARGV: epoch conditions verdict met reason checks superseded superseded_checks
-- REPLY: code next_change_ms epoch phase
-- GUARANTEE: applies only to the epoch and the conditions evaluated; a verdict is final; no-op if equal.
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- `change` sets a field of the object's hash. `finish` ends the call: it saves and announces what has changed.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import gate: GATE, advance, deadline, decide
--@import journal: set
--@import keys: USES
--@import latch: change, finish, number, tell_progress
--@import latch_lifecycle: latch_for
--@import names: evaluated_key

local EVALUATED_TTL = 5000

-- Stores the `fields` of an evaluation, and its verdict unless that is Waiting. Returns UPDATED or UNCHANGED.
local function note(object, verdict, fields)
  local code, reason = UNCHANGED, fields.reason
  for field, value in pairs(fields) do
    if (object.state[field] or '') ~= value then
      change(object, field, value)
      code = UPDATED
    end
  end
  set(object, 'evaluated', text(NOW))
  -- Shows the waiters of the namespace's other gates that gates are being evaluated.
  call('SET', evaluated_key(), object.meta, 'PX', EVALUATED_TTL)
  set(object, 'asked', '')
  if verdict ~= 'Waiting' then
    decide(object, verdict, text(NOW), reason)
    code = UPDATED
  end
  tell_progress(object, number(object, 'met'), number(object, 'total'), reason)
  return code
end

operation('gate_evaluate', GROWS, function()
  local epoch, conditions, met = ARGV[1], ARGV[2], text(whole(4, 'met', 0))
  local object = latch_for(USES, GATE)
  if not object.epoch then
    return {ABSENT, -1, '', ''}
  end
  -- Fails the gate if its deadline has passed.
  advance(object)
  local code = UNCHANGED
  if epoch ~= object.epoch or conditions ~= object.state.conditions then
    code = RESET
  elseif object.state.verdict == 'Waiting' then
    code = note(object, ARGV[3], {
      met = met, reason = ARGV[5], checks = ARGV[6], superseded = ARGV[7] or '', supersededchecks = ARGV[8] or '',
    })
  end
  finish(object)
  return {code, until_moment(deadline(object)), object.epoch, object.state.phase}
end)
