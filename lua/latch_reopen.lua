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
  local request, _, detail = unpack(ARGV, 1, 3) -- `detail` is for the history
  local timeout = whole(2, 'timeout', 0) -- 0 for that of the spec
  -- `failing.run_once` loads the latch, runs the function unless the call is a retry, and builds the reply.
  return failing.run_once(request, USES, function(object, kind)
    local phase = object.state.phase
    local moves_deadline = phase == 'Waiting' and timeout > 0
    if phase == 'Failed' or moves_deadline then
      record(object, 'reopened', '', '', '', detail)
      clear_fields(object, {'failed', 'reason', 'aborted', 'superseded', 'holdsuperseded'})
      change(object, 'phase', 'Waiting')
      change(object, 'reopened', text(NOW))
      kind.after_reopening(object, timeout) -- sets a barrier's deadline, and opens the latch if all work is done
      return UPDATED
    end
    if phase == 'Waiting' and failing.has_fail_policy(object) then
      -- The latch has `onFailure: Fail`, and the controller may be about to report a failure that the user has already
      -- seen. No participant that has failed before `reopened` makes the latch fail.
      change(object, 'reopened', text(NOW))
    end
    return UNCHANGED
  end)
end)
