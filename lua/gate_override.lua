-- Opens or closes a gate manually, or returns it to its conditions. They are evaluated in any case.
-- KEY: object
-- ARGV: request override
-- REPLY: code next_change_ms epoch phase
-- GUARANTEE: lasts until it is undone or reset; a retry gets the first reply and changes nothing.
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- `change` sets a field of the object's hash. `finish` ends the call: it saves and announces what has changed.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import gate: GATE, advance, deadline, settle
--@import keys: MAKES
--@import latch: answered, change, finish
--@import latch_lifecycle: latch_for
--@import retries: remember

operation('gate_override', GROWS, function()
  local request, override = ARGV[1], ARGV[2]
  if override ~= 'Open' and override ~= 'Closed' and override ~= '' then
    error('KONDUCTOR argument override must be Open, Closed or empty, got ' .. override)
  end
  local object = latch_for(MAKES, GATE)
  if not object.epoch then
    return {ABSENT, -1, '', ''}
  end
  -- A retry gets the reply that `remember` has stored below.
  local before = answered(object, request)
  if before then
    return before
  end
  advance(object)
  local code = UNCHANGED
  if (object.state.override or '') ~= override then
    code = UPDATED
    change(object, 'override', override)
    -- Sets the phase from the override and the verdict, and tells the waiters.
    settle(object, override ~= '' and 'by hand' or 'by its conditions again')
  end
  local reply = {code, until_moment(deadline(object)), object.epoch, object.state.phase}
  remember(object, request, table.concat(reply, ' '))
  finish(object)
  return reply
end)
