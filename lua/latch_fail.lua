-- Fails a barrier or a wait group, and so ends all waits with a reason.
-- KEY: object
-- ARGV: request reason
-- REPLY: code next_change_ms phase reason
-- GUARANTEE: what is open stays open; the first reason stays; a retry does not undo a reopening.
--
-- A *latch* is a barrier, wait group or gate.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import failing: failing
--@import keys: MAKES
--@import latch: change

operation('latch_fail', GROWS, function()
  local request, reason = unpack(ARGV, 1, 2)
  -- `failing.run_once` loads the latch, runs the function unless the call is a retry, and builds the reply.
  return failing.run_once(request, MAKES, function(object, kind)
    local phase = object.state.phase
    if phase == 'Open' or phase == 'Done' then
      return OPEN
    elseif phase == 'Failed' then
      return UNCHANGED
    end
    -- `aborted` marks a failure as a user's. If superseded work already kept the latch from opening, that stays the
    -- cause, and the user only ends the waits.
    if object.state.superseded ~= '1' then
      change(object, 'aborted', '1')
    end
    local count, target = kind.progress(object) -- such as 2 of 3 arrivals
    failing.fail(object, text(NOW), reason or '', count, target)
    return UPDATED
  end)
end)
