-- Notes at a barrier whether the run that holds a lock until the barrier opens is superseded. Such a run will never
-- open the barrier.
-- KEY: object
-- ARGV: holder superseded
-- REPLY: code next_change_ms
-- GUARANTEE: creates no key; where holds share a barrier, only the last one that was not superseded counts.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- A *run* is one execution of a pipeline, such as tonight's.
-- A *key* is one independent copy of a keyed object: `barrier/etl/monday` is a key of `barrier/etl`.
-- `change` sets a field of the object's hash, which `object.state` has.

--@import coming: coming
--@import failing: failing
--@import latch: change, save_and_announce

-- Stores the holder of the hold, and whether it is superseded. Returns UPDATED if the latter has changed.
local function note_hold(object, kind, holder, is_superseded)
  if object.state.hold ~= holder then
    call('HSET', object.meta, 'hold', holder) -- no status shows it, so it is not announced as a change
  end
  local flag = is_superseded and '1' or ''
  if (object.state.holdsuperseded or '') == flag then
    return UNCHANGED
  end
  change(object, 'holdsuperseded', flag)
  -- The barrier itself counts as superseded unless a participant has failed for another reason.
  local is_only_cause = is_superseded and not coming.needs_action(object, object[kind.counted_part])
  failing.note_superseded(object, is_only_cause)
  return UPDATED
end

operation('latch_hold', GROWS, function()
  local holder = ARGV[1]
  local is_superseded = ARGV[2] == '1'
  local object, kind = failing.load() -- the barrier, and the functions of its kind
  if not object.epoch then -- the barrier does not exist
    return {ABSENT, -1}
  end
  -- Several holds may end at one barrier. The field `hold` has the last one that was reported as not superseded. That
  -- another one is superseded does not matter.
  local current_holder = object.state.hold or holder
  local is_relevant = not is_superseded or holder == current_holder
  local code = UNCHANGED
  if object.state.phase == 'Waiting' and is_relevant then
    code = note_hold(object, kind, holder, is_superseded)
  end
  save_and_announce(object)
  return {code, -1}
end)
