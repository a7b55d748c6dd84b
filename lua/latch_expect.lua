-- Stores the controller's report on the participants that a barrier or a wait group waits for, in place of the last
-- report. With `onFailure: Fail`, fails the latch if failed participants keep it from opening.
-- KEY: object
-- ARGV: epoch unlisted queued began (+ participants (field value)*)*
-- REPLY: code next_change_ms lost
-- GUARANTEE: a failure stays until its work is tried again or counts; a report on another epoch has no effect.
--
-- `epoch` is the one that the report is about, or empty for any. `unlisted` counts the participants at work that the
-- list leaves out. `queued` is 1 while a Job of the barrier's pods is suspended. `began` is the creation of the oldest
-- Job or pod, or 0.
--
-- A *latch* is a barrier, wait group or gate.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object, its *parent*: `barrier/etl/monday` is a key of `barrier/etl`.
-- `change` sets a field of the object's hash, which `object.state` has. The parameter `counted` is the Redis key of the
-- zset of what has arrived or is done, and `kind` has the functions in which barriers and wait groups differ.
-- The zset `coming` lists the participants that the latch waits for. A *note* is a stored fact about one of them.

--@import coming: coming
--@import failing: failing
--@import journal: record
--@import keys: MAKES, USES
--@import latch: change, number, publish_progress, save_and_announce
--@import notes: notes
--@import participants: participants
--@import records: records

local RECORDED = 50 -- failures of one report that the history gets
local SECOND = 1000 -- Kubernetes rounds the time of a failure down to this
local SCORE_AT_WORK = 1 -- in the zset `coming`

-- Returns the reported participants, and whether one has failed. Each has its `id` and `name`, and `gone` if the latch
-- is no longer to list it. A failed one also has:
--   at            the moment of the failure
--   lost          the number of arrivals that it will not make, from the argument `owed`, as text. A leading 0 says
--                 that the failure may still be repaired: the argument `final` is not 1.
--   sentence      the failure for people; `json` has it for programs
--   description   both of those, as they are stored
local function read_report()
  local reported = records.rows(5, 'participants', {at = true}) -- from ARGV[5] on; `at` must be a whole number
  local has_failure = false
  for _, participant in ipairs(reported) do
    participant.name = participant.name or ''
    if participant.at then
      has_failure = true
      participant.at = tonumber(participant.at)
      participant.lost = coming.lost_text(participant.owed, participant.final == '1')
      participant.description = participant.sentence .. '\n' .. participant.json
    end
  end
  return reported, has_failure
end

-- Stores the failure of a reported participant, unless it is known. If it has not failed, removes a former failure.
-- `rank` is its position in the report, which has the failed participants first.
local function update_failure(object, participant, rank)
  local known = coming.failure(object, participant.id)
  if not participant.at then
    notes.drop(object, 'failure', participant.id)
    if known then
      object.changed = true
    end
    return
  end
  if known and known.sentence .. '\n' .. known.json == participant.description then
    return
  end
  -- A known failure that only has a new description keeps its time. A new one gets the latest time that it may have.
  local is_same_failure = known and math.abs(known.at - participant.at) < SECOND
  local at = is_same_failure and known.at or math.min(NOW, participant.at + SECOND - 1)
  notes.put(object, 'failure', participant.id, text(at) .. ' ' .. participant.lost .. ' ' .. participant.description)
  object.changed = true
  if not is_same_failure and rank <= RECORDED then
    record(object, 'participant-failed', participant.id, '', '', participant.sentence, participant.name)
  end
end

-- Marks as `gone` the participants that failed before the latch last opened: their failures are of an earlier cycle.
local function drop_old_failures(object, reported)
  local last_opened_at = math.max(number(object, 'opened'), number(object, 'done')) -- of a barrier, of a wait group
  for _, participant in ipairs(reported) do
    if participant.at and participant.at < last_opened_at then
      participant.at = nil
      participant.gone = true
    end
  end
end

-- True if a participant's work counts by now. The pods of a Job without indexes arrive one by one, and the note `pool`
-- counts them: although one attempt has failed, it or another may have made all the arrivals that were lost.
local function has_arrived(object, counted, participant)
  local lost_count = tonumber(participant.lost or '') or 0
  if lost_count > 0 and notes.count(object, 'pool', participant.id) >= lost_count then
    return true
  end
  return participants.is_counted(object, counted, participant.id)
end

-- Returns all entries of the zset `coming` as one text, for a comparison.
local function coming_as_text(object)
  return table.concat(members(object.coming, 0, LONGEST_ARGS), '\n')
end

-- Writes the zset `coming` anew from the `list` of reported participants, without those that have arrived. Failed
-- participants that the report leaves out stay: they are appended to the list, each with its stored `failure`.
local function replace_coming(object, counted, list)
  local text_before = coming_as_text(object)
  local is_reported = {}
  for _, participant in ipairs(list) do
    is_reported[participant.id] = true
  end
  drop_old_failures(object, list)
  for _, participant in ipairs(coming.list(object, counted, LONGEST_ARGS)) do
    if participant.failure and not is_reported[participant.id] then
      list[#list + 1] = participant
    end
  end

  call('UNLINK', object.coming)
  for rank, participant in ipairs(list) do
    if not has_arrived(object, counted, participant) then
      if is_reported[participant.id] then
        update_failure(object, participant, rank)
      end
      if not participant.gone then
        -- Failed participants get a score of 0 or less, in the order of the list, and so come before the others.
        local has_failed = participant.at or participant.failure
        local score = has_failed and rank - #list or SCORE_AT_WORK
        call('ZADD', object.coming, score, participant.id .. '\n' .. participant.name)
      end
    end
  end
  object.changed = object.changed or text_before ~= coming_as_text(object)
end

-- Returns a summary of the participants that have not arrived:
--   at_work           how many have not failed, with the `unlisted` ones
--   lost              the arrivals that the failed ones will not make
--   needs_action      true if one has failed for another reason than superseded work
--   lost_to_failure   the arrivals that are lost for such a reason
--   lost_superseded   the arrivals that are lost to superseded work, with or without a Job: at least one for each
--   cause             the sentence of the first failure that is final, loses arrivals, and came after any reopening
local function summarize(object, kind, unlisted)
  local summary = {at_work = unlisted, lost = 0, lost_to_failure = 0, lost_superseded = 0}
  for _, participant in ipairs(coming.list(object, object[kind.counted_part], LONGEST_ARGS)) do
    local failure = participant.failure
    if not failure then
      summary.at_work = summary.at_work + 1
    elseif failure.needs_action then
      summary.needs_action = true
      summary.lost_to_failure = summary.lost_to_failure + failure.lost
    else
      summary.lost_superseded = summary.lost_superseded + math.max(1, failure.lost)
    end
    if failure and failure.lost > 0 then
      summary.lost = summary.lost + failure.lost
      if not summary.cause and failure.is_final and failure.at > number(object, 'reopened') then
        summary.cause = failure.sentence
      end
    end
  end
  return summary
end

-- True if the latch has failed or cannot open only because of superseded work. `kind.is_blocked` is true if it cannot
-- open with so many arrivals lost and so many participants at work.
local function is_superseded(object, kind, summary)
  if summary.needs_action then
    return false
  end
  local state = object.state
  local is_run_superseded = state.holdsuperseded == '1' -- the pipeline that would open the barrier: see latch_hold
  local has_failed_as_superseded = state.phase == 'Failed' and state.superseded == '1'
  if is_run_superseded or has_failed_as_superseded then
    return true
  end
  return kind.is_blocked(object, summary.lost_superseded, summary.at_work)
end

-- Checks whether the latch can still open, and fails it if it cannot and its spec says so. Returns 0 if it can, and
-- otherwise the arrivals that are lost for other reasons than superseded work.
local function check_can_open(object, kind, unlisted)
  local phase = object.state.phase
  if phase ~= 'Waiting' and phase ~= 'Failed' then
    failing.note_superseded(object, false)
    return 0
  end
  local summary = summarize(object, kind, unlisted)
  failing.note_superseded(object, is_superseded(object, kind, summary))
  if not kind.is_blocked(object, summary.lost, summary.at_work) then
    return 0
  end
  if phase == 'Waiting' and summary.cause and failing.has_fail_policy(object) then
    failing.fail(object, text(NOW), summary.cause, kind.progress(object))
  end
  return summary.lost_to_failure
end

-- Stores what the report says about all Jobs together. A key keeps the first `began`, by which it is compared with the
-- keys of later runs. A barrier has no deadline while a Job is suspended.
local function note_run(object, kind, began, is_queued)
  if object.parent and began > 0 and not object.state.began then
    change(object, 'began', text(began))
  end
  if kind.note_queued then -- only barriers
    kind.note_queued(object, is_queued)
  end
end

operation('latch_expect', GROWS, function()
  local epoch = ARGV[1]
  local unlisted = whole(2, 'unlisted', 0)
  local is_queued = ARGV[3] == '1'
  local began = whole(4, 'began', 0)
  local reported, has_failure = read_report()
  -- Only the report of a failure that names no epoch creates a missing key.
  local creates_missing_key = has_failure and epoch == ''
  local object, kind = failing.load(creates_missing_key and MAKES or USES)
  local is_of_other_epoch = epoch ~= '' and epoch ~= object.epoch
  if not object.epoch or is_of_other_epoch then
    save_and_announce(object)
    return {ABSENT, -1, 0}
  end
  replace_coming(object, object[kind.counted_part], reported)
  local lost = check_can_open(object, kind, unlisted)
  note_run(object, kind, began, is_queued)
  if has_failure and object.changed then
    -- `progress` is when the waiters were last told. With 0, they hear of the failure at once.
    change(object, 'progress', '0')
    publish_progress(object, kind.progress(object))
  end
  save_and_announce(object)
  if object.parent and not object.changed then
    -- `coming` was written anew, and has no TTL. Without a change, `save_and_announce` may not have renewed the TTLs.
    call('PEXPIRE', object.coming, math.max(1, call('PTTL', object.meta)))
  end
  return {UPDATED, -1, lost}
end)
