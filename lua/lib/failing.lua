-- Shared by the latches that participants can fail: barriers and wait groups. Writes the fields `phase`, `failed`,
-- `reason` and `superseded` of the latch's hash, and keeps no Redis key of its own. A failure removes no finished work,
-- so a reopened latch continues where it was.
--
-- Each kind adds its table of lib/latch_lifecycle to `failing.kinds`, with these further entries:
--   counted                            the name of the zset of finished work
--   progress(object)                   returns the count, the target, and a note for waiters
--   resume(object, timeout)            continues after a reopening
--   is_blocked(object, lost, living)   true if it cannot open, with so many arrivals lost and participants at work
--   take_back(object, row, work)       removes a row from the finished work
--   note_queued(object, is_queued)     only barriers: notes whether a Job of the gang is suspended
--
-- A *latch* is a barrier, wait group or gate.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- A *gang* is a group of pods that wait for each other at a barrier, to start together.
-- A *key* is one independent copy of a keyed object, its *parent*: `barrier/etl/monday` is a key of `barrier/etl`.

--@import journal: record
--@import latch: answered, change, finish, tell
--@import latch_lifecycle: latch_for
--@import listeners: end_waits
--@import names: id_of
--@import retries: remember
--@export failing

local failing = {kinds = {}}

-- Returns the latch that the call is routed by, up to date, and its kind.
function failing.latch(use)
  -- 'barrier/etl' -> 'barrier'
  local kind = failing.kinds[string.match(id_of(KEY), '^%a+')]
  if not kind then
    error('KONDUCTOR the key must be that of a barrier or a wait group, got ' .. KEY)
  end
  local object = latch_for(use, kind)
  kind.advance(object)
  return object, kind
end

-- Fails the latch, and ends all waits with a reason. `moment` is text.
function failing.fail(object, moment, reason, count, target)
  change(object, 'phase', 'Failed')
  change(object, 'failed', moment)
  change(object, 'reason', reason)
  end_waits(object)
  record(object, 'failed', '', '', text(count), reason)
  tell(object, 'failed', object.state.cycle, count, target, reason)
end

-- Stores whether the latch has failed or cannot open only because of superseded work. It has not if a user failed it.
function failing.note_superseded(object, is_superseded)
  local flag = is_superseded and not object.state.aborted and '1' or ''
  if (object.state.superseded or '') ~= flag then
    change(object, 'superseded', flag)
  end
end

-- True if the latch fails when it cannot open any more. A key that an earlier release has made lacks the field.
function failing.is_eager(object)
  return call('HGET', object.parent or object.meta, 'onfailure') == 'Fail'
end

-- Runs `act`, which returns a code, once for the request in ARGV[1]. Returns the reply.
function failing.once(use, act)
  local object, kind = failing.latch(use)
  if not object.epoch then
    return {ABSENT, -1, '', ''}
  end
  -- A retry gets the code that `remember` has stored, and `act` does not run.
  local code = (answered(object, ARGV[1]) or {})[1] or act(object, kind)
  remember(object, ARGV[1], code)
  finish(object)
  local phase = object.state.phase
  return {code, until_moment(kind.deadline(object)), phase, phase == 'Failed' and object.state.reason or ''}
end
