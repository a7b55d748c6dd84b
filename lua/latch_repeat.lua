-- Takes back the arrivals of work that a new attempt does again. Each has the `id` of the work, the `attempt`, and
-- when that was `created`: in whole seconds, as Kubernetes has it.
-- KEY: object
-- ARGV: (+ repeats (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: what has opened stays open; the attempt's own arrival stays, as does any made since its creation.
--
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- `finish` ends the call: it saves and announces what has changed.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import failing: failing
--@import journal: record
--@import keys: USES
--@import latch: finish, tell_progress
--@import participants: participants
--@import records: records

operation('latch_repeat', FREES, function()
  local repeats = records.rows(1, 'repeats', {created = true})
  for _, who in ipairs(repeats) do
    -- `created` is rounded down to a second, so an arrival up to the end of that second counts as earlier.
    who.attempt, who.before = who.attempt or '', tonumber(who.created) + 1000
  end
  local object, kind = failing.latch(USES)
  if not object.epoch then
    return {ABSENT, -1}
  end
  local code, counted = UNCHANGED, object[kind.counted]
  for _, who in ipairs((object.state.phase == 'Waiting' or object.state.phase == 'Failed') and repeats or {}) do
    for _, row in ipairs(participants.repeated(object, counted, who)) do
      code = LEFT
      kind.take_back(object, row, who.id)
      participants.forget_earlier(object, row, who.id)
      record(object, 'withdrawn', row, '', text((kind.progress(object))), 'its work is done again', who.id)
    end
  end
  if code == LEFT then
    tell_progress(object, kind.progress(object))
  end
  finish(object)
  return {code, until_moment(kind.deadline(object))}
end)
