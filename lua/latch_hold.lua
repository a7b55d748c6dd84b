-- Notes whether the hold that a barrier ends is superseded. Its run will not open the barrier then.
-- KEY: object
-- ARGV: holder superseded
-- REPLY: code next_change_ms
-- GUARANTEE: creates no key; where holds share a barrier, only the last one that went on counts.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- A *run* is one execution of a pipeline, such as tonight's.
-- A *key* is one independent copy of a keyed object: `barrier/etl/monday` is a key of `barrier/etl`.
-- `change` sets a field of the object's hash. `finish` ends the call: it saves and announces what has changed.

--@import coming: coming
--@import failing: failing
--@import latch: change, finish

operation('latch_hold', GROWS, function()
  local holder, superseded = ARGV[1], ARGV[2] == '1' and '1' or ''
  local object, kind = failing.latch(nil)
  if not object.epoch then
    return {ABSENT, -1}
  end
  local state, code = object.state, UNCHANGED
  -- `state.hold` is the last hold that went on. That another one is superseded does not matter.
  local is_relevant = superseded == '' or (state.hold or holder) == holder
  if state.phase == 'Waiting' and is_relevant then
    if state.hold ~= holder then -- no status shows it, so it is not announced
      call('HSET', object.meta, 'hold', holder)
    end
    if (state.holdsuperseded or '') ~= superseded then
      change(object, 'holdsuperseded', superseded)
      failing.note_superseded(object, superseded == '1' and not coming.needs_action(object, object[kind.counted]))
      code = UPDATED
    end
  end
  finish(object)
  return {code, -1}
end)
