-- Takes back the arrivals of work that a new attempt does again. Each has the `id` of the work, the `attempt`, and
-- when that was `created`: in whole seconds, as Kubernetes has it.
-- KEY: object
-- ARGV: (+ repeats (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: what has opened stays open; the attempt's own arrival stays, as does any made since its creation.
--
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import failing: failing
--@import journal: record
--@import keys: USES
--@import latch: publish_progress, save_and_announce
--@import participants: participants
--@import records: records

local SECOND = 1000

-- Returns the new attempts in the arguments. Each has the `id` of its work, its `attempt`, and the moment `before`
-- which an arrival is that of an earlier attempt.
local function read_retries()
  local retries = records.rows(1, 'repeats', {created = true}) -- `created` must be a whole number
  for _, retry in ipairs(retries) do
    retry.attempt = retry.attempt or ''
    -- `created` is rounded down to a second, so an arrival up to the end of that second counts as earlier.
    retry.before = tonumber(retry.created) + SECOND
  end
  return retries
end

-- Takes back the earlier arrivals of the work that the `retries` do again. Returns true if there were any.
local function take_back_arrivals(object, kind, retries)
  local counted = object[kind.counted_part] -- the zset of a barrier's arrivals, or of a wait group's finished members
  local has_taken_back = false
  for _, retry in ipairs(retries) do
    for _, row in ipairs(participants.rows_done_again(object, counted, retry)) do -- members of `counted`
      has_taken_back = true
      kind.take_back(object, row, retry.id)
      participants.note_taken_back(object, row, retry.id)
      local count = kind.progress(object)
      record(object, 'withdrawn', row, '', text(count), 'its work is done again', retry.id)
    end
  end
  return has_taken_back
end

operation('latch_repeat', FREES, function()
  local retries = read_retries()
  local object, kind = failing.load(USES) -- a barrier or a wait group, and the functions of its kind
  if not object.epoch then -- it does not exist
    return {ABSENT, -1}
  end
  local code = UNCHANGED
  local is_shut = object.state.phase == 'Waiting' or object.state.phase == 'Failed'
  if is_shut and take_back_arrivals(object, kind, retries) then
    code = LEFT
    publish_progress(object, kind.progress(object))
  end
  save_and_announce(object)
  return {code, until_moment(kind.deadline(object))}
end)
