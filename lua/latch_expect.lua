-- Notes the participants that a barrier or a wait group waits for, in place of those noted before. One that has failed
-- has `at`, `owed`, `final`, a `sentence` and `json`. One that is `gone` is removed. `unlisted` more are at work.
-- `queued` is 1 while a Job of a barrier's gang is suspended. `began` is the creation of the oldest Job or pod, or 0.
-- KEY: object
-- ARGV: epoch unlisted queued began (+ participants (field value)*)*
-- REPLY: code next_change_ms lost
-- GUARANTEE: a failure stays until its work is tried again or counts; a report on another epoch has no effect.
--
-- A *latch* is a barrier, wait group or gate.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- A *gang* is a group of pods that wait for each other at a barrier, to start together.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object, its *parent*: `barrier/etl/monday` is a key of `barrier/etl`.
-- `change` sets a field of the object's hash. `finish` ends the call: it saves and announces what has changed.
-- If the call names a missing key, MAKES creates it, and USES does not.

--@import coming: coming
--@import failing: failing
--@import journal: record
--@import keys: MAKES, USES
--@import latch: change, finish, number, tell_progress
--@import legacy: legacy
--@import notes: notes
--@import participants: participants
--@import records: records

local RECORDED = 50 -- failures of one report that the history gets

-- Returns the participants of the arguments, and whether one has failed.
local function read_arguments()
  local list, has_failure = records.rows(5, 'participants', {at = true}), false
  for _, row in ipairs(list) do
    row.name = row.name or ''
    if row.at then
      has_failure = true
      row.at, row.lost = tonumber(row.at), legacy.owed_text(row.owed, row.final == '1')
      row.rest = row.sentence .. '\n' .. row.json
    end
  end
  return list, has_failure
end

-- Stores the failure of a participant, unless it is known; or removes a former one.
local function note_failure(object, who, rank)
  local known = coming.failure(object, who.id)
  if not who.at then
    notes.drop(object, 'failure', who.id)
    object.changed = object.changed or known ~= nil
  elseif not known or known.sentence .. '\n' .. known.json ~= who.rest then
    local is_same = known and math.abs(known.at - who.at) < 1000 -- Kubernetes has the time in seconds
    local at = is_same and known.at or math.min(NOW, who.at + 999)
    notes.put(object, 'failure', who.id, text(at) .. ' ' .. who.lost .. ' ' .. who.rest)
    object.changed = true
    if not is_same and rank <= RECORDED then
      record(object, 'participant-failed', who.id, '', '', who.sentence, who.name)
    end
  end
end

-- Writes `coming` anew from a list of participants. Failed ones that the list leaves out stay, and work that counts is
-- left out.
local function replace(object, counted, list)
  local before, given = table.concat(members(object.coming, 0, LONGEST_ARGS), '\n'), {}
  for _, who in ipairs(list) do
    given[who.id] = true
    if who.at and who.at < math.max(number(object, 'opened'), number(object, 'done')) then -- in an earlier cycle
      who.at, who.gone = nil, true
    end
  end
  for _, who in ipairs(coming.list(object, counted, LONGEST_ARGS)) do
    list[#list + 1] = who.failure and not given[who.id] and who or nil
  end
  call('UNLINK', object.coming)
  for rank, who in ipairs(list) do
    local owed = given[who.id] and tonumber(who.lost or '') or 0
    -- True if the attempts at this work have by now done all the pieces that it owes, although one has failed.
    local is_paid = owed > 0 and notes.count(object, 'pool', who.id) >= owed
    if not is_paid and not participants.has(object, counted, who.id) then
      if given[who.id] then
        note_failure(object, who, rank)
      end
      if not who.gone then
        -- Failed participants get a score of 0 or less, in the order of the list, and so come before the others.
        call('ZADD', object.coming, (who.at or who.failure) and rank - #list or 1, who.id .. '\n' .. who.name)
      end
    end
  end
  object.changed = object.changed or before ~= table.concat(members(object.coming, 0, LONGEST_ARGS), '\n')
end

-- Sums up the participants: those at work, the arrivals that are lost for good, and the first final failure. `urgent`
-- of these arrivals need action. `dropped` ones are missing because of superseded work, with or without a Job.
local function tally(object, kind, unlisted)
  local sum = {living = unlisted, lost = 0, urgent = 0, dropped = 0}
  for _, who in ipairs(coming.list(object, object[kind.counted], LONGEST_ARGS)) do
    local failure = who.failure
    if not failure then
      sum.living = sum.living + 1
    elseif failure.needs_action then
      sum.urgent, sum.needs_action = sum.urgent + failure.lost, true
    else
      sum.dropped = sum.dropped + math.max(1, failure.lost)
    end
    if failure and failure.lost > 0 then
      sum.lost = sum.lost + failure.lost
      sum.cause = sum.cause or failure.is_final and failure.at > number(object, 'reopened') and failure.sentence
    end
  end
  return sum
end

-- True if the latch has failed or cannot open only because of superseded work. `sum` is from `tally`.
local function is_superseded(object, kind, sum)
  local state = object.state
  if sum.needs_action then
    return false
  elseif state.holdsuperseded == '1' or state.phase == 'Failed' and state.superseded == '1' then
    return true
  end
  return kind.is_blocked(object, sum.dropped, sum.living)
end

-- Returns the lost arrivals that need action if the latch cannot open, else 0. Fails it if its spec says so.
local function judge(object, kind, unlisted)
  local phase = object.state.phase
  if phase ~= 'Waiting' and phase ~= 'Failed' then
    failing.note_superseded(object, false)
    return 0
  end
  local sum = tally(object, kind, unlisted)
  failing.note_superseded(object, is_superseded(object, kind, sum))
  if not kind.is_blocked(object, sum.lost, sum.living) then
    return 0
  elseif phase == 'Waiting' and sum.cause and failing.is_eager(object) then
    failing.fail(object, text(NOW), sum.cause, kind.progress(object))
  end
  return sum.urgent
end

operation('latch_expect', GROWS, function()
  local epoch, unlisted, began = ARGV[1], whole(2, 'unlisted', 0), whole(4, 'began', 0)
  local list, has_failure = read_arguments()
  -- Only the report of a failure that names no epoch creates a missing key.
  local object, kind = failing.latch(has_failure and epoch == '' and MAKES or USES)
  if not object.epoch or epoch ~= '' and epoch ~= object.epoch then
    finish(object)
    return {ABSENT, -1, 0}
  end
  replace(object, object[kind.counted], list)
  local lost = judge(object, kind, unlisted)
  if object.parent and began > 0 and not object.state.began then
    change(object, 'began', text(began))
  end
  if kind.note_queued then
    kind.note_queued(object, ARGV[3] == '1')
  end
  if has_failure and object.changed then
    change(object, 'progress', '0') -- waiters hear of a failure at once
    tell_progress(object, kind.progress(object))
  end
  finish(object)
  if object.parent and not object.changed then -- the list is a new key in Redis
    call('PEXPIRE', object.coming, math.max(1, call('PTTL', object.meta)))
  end
  return {UPDATED, -1, lost}
end)
