-- Opens or closes a gate manually, or returns it to its conditions. They are evaluated in any case.
-- KEY: object
-- ARGV: request override
-- REPLY: code next_change_ms epoch phase
-- GUARANTEE: lasts until it is undone or reset; a retry gets the first reply and changes nothing.
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- `change` sets a field of the object's hash, which `object.state` has.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import gate: GATE, deadline, fail_if_overdue, update_phase
--@import keys: MAKES
--@import latch: change, save_and_announce, stored_reply
--@import latch_lifecycle: load_latch
--@import retries: remember

operation('gate_override', GROWS, function()
  local request, override = unpack(ARGV, 1, 2)
  if override ~= 'Open' and override ~= 'Closed' and override ~= '' then
    error('KONDUCTOR argument override must be Open, Closed or empty, got ' .. override)
  end
  -- A retry gets the reply that `remember` has stored below.
  local first_reply = stored_reply(request)
  if first_reply then
    return first_reply
  end
  local object = load_latch(GATE, MAKES)
  if not object.epoch then -- the gate does not exist
    return {ABSENT, -1, '', ''}
  end
  fail_if_overdue(object)
  local code = UNCHANGED
  if (object.state.override or '') ~= override then
    code = UPDATED
    change(object, 'override', override)
    -- Sets the phase from the override and the verdict, and tells the waiters. The text is for the history.
    update_phase(object, override ~= '' and 'by hand' or 'by its conditions again')
  end
  local reply = {code, until_moment(deadline(object)), object.epoch, object.state.phase}
  remember(object, request, table.concat(reply, ' '))
  save_and_announce(object)
  return reply
end)
