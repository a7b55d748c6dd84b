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
  -- `failing.once` opens the latch, runs the function unless the call is a retry, and builds the reply.
  return failing.once(MAKES, function(object, kind)
    local phase = object.state.phase
    if phase == 'Open' or phase == 'Done' then
      return OPEN
    elseif phase == 'Failed' then
      return UNCHANGED
    end
    if object.state.superseded ~= '1' then -- else the user only ends the waits for superseded work
      change(object, 'aborted', '1')
    end
    failing.fail(object, text(NOW), ARGV[2] or '', kind.progress(object))
    return UPDATED
  end)
end)
