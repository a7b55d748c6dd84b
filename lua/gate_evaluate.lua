-- Stores the evaluation of a gate's conditions, made by the controller or a local run.
-- KEY: object
-- ARGV: epoch conditions verdict met reason checks superseded superseded_checks
-- REPLY: code next_change_ms epoch phase
-- GUARANTEE: applies only to the epoch and the conditions evaluated; a verdict is final; no-op if equal.
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- `change` sets a field of the object's hash, which `object.state` has.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import gate: GATE, deadline, fail_if_overdue, store_verdict
--@import journal: set
--@import keys: USES
--@import latch: change, number, publish_progress, save_and_announce
--@import latch_lifecycle: load_latch
--@import names: evaluated_key

local EVALUATED_TTL = 5000 -- ms

-- Stores the `fields` of an evaluation, and its verdict unless that is Waiting. Returns UPDATED or UNCHANGED.
local function store_evaluation(object, verdict, fields)
  local code = UNCHANGED
  for field, value in pairs(fields) do
    if (object.state[field] or '') ~= value then
      change(object, field, value)
      code = UPDATED
    end
  end
  -- Unlike `change`, `set` does not mark the gate as changed, so an equal evaluation is not announced.
  set(object, 'evaluated', text(NOW))
  set(object, 'asked', '') -- a waiter's request for an evaluation is answered
  -- Shows the waiters of the namespace's other gates that gates are being evaluated.
  call('SET', evaluated_key(), object.meta, 'PX', EVALUATED_TTL)
  if verdict ~= 'Waiting' then
    store_verdict(object, verdict, text(NOW), fields.reason)
    code = UPDATED
  end
  publish_progress(object, number(object, 'met'), number(object, 'total'), fields.reason)
  return code
end

operation('gate_evaluate', GROWS, function()
  -- `met` counts the conditions that are met, and `checks` has the result of each as JSON. The last two arguments are
  -- about conditions on Jobs that a mutex's `onConflict` has skipped or cancelled. These four decide nothing here.
  local epoch, conditions, verdict, _, reason, checks, superseded, superseded_checks = unpack(ARGV, 1, 8)
  local met = text(whole(4, 'met', 0))
  local object = load_latch(GATE, USES)
  if not object.epoch then
    return {ABSENT, -1, '', ''}
  end
  fail_if_overdue(object)
  local code = UNCHANGED
  local is_outdated = epoch ~= object.epoch or conditions ~= object.state.conditions
  if is_outdated then
    code = RESET
  elseif object.state.verdict == 'Waiting' then
    code = store_evaluation(object, verdict, {
      met = met, reason = reason, checks = checks, superseded = superseded or '',
      supersededchecks = superseded_checks or '',
    })
  end
  save_and_announce(object)
  return {code, until_moment(deadline(object)), object.epoch, object.state.phase}
end)
