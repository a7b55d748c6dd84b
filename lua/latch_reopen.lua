-- Lets a failed barrier or wait group wait again. A timeout also moves the deadline of a barrier that still waits.
-- KEY: object
-- ARGV: request timeout detail
-- REPLY: code next_change_ms phase reason
-- GUARANTEE: the epoch and all finished work stay; no participant that failed before makes it fail again.
--
-- A *latch* is a barrier, wait group or gate.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import failing: failing
--@import journal: record
--@import keys: USES
--@import latch: change, clear_fields

operation('latch_reopen', GROWS, function()
  local timeout = whole(2, 'timeout', 0)
  -- `failing.once` opens the latch, runs the function unless the call is a retry, and builds the reply.
  return failing.once(USES, function(object, kind)
    local phase = object.state.phase
    if phase == 'Failed' or phase == 'Waiting' and timeout > 0 then
      record(object, 'reopened', '', '', '', ARGV[3])
      clear_fields(object, {'failed', 'reason', 'aborted', 'superseded', 'holdsuperseded'})
      change(object, 'phase', 'Waiting')
      change(object, 'reopened', text(NOW))
      kind.resume(object, timeout)
      return UPDATED
    elseif phase == 'Waiting' and failing.is_eager(object) then
      -- The latch has `onFailure: Fail`. No participant that has failed before this moment makes it fail.
      change(object, 'reopened', text(NOW)) -- the controller may not have reported the failure yet
    end
    return UNCHANGED
  end)
end)
