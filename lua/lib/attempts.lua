-- Records which Job or pod has made each arrival, shows that in a status, and brings it back in a restore. If a barrier
-- came back with only the ids, the second pod of a Job without indexes would pass for the first, and never count.
--
-- *Work* has an id that retries share, such as a Job's name, and an *attempt* is one Job or pod that does it. The pods
-- of a Job without indexes are the pieces of a *pool*, which counts as many as its best attempt has done.
-- A *row* is a member of the zset of what has arrived or is done. A *repeat* is a report that has made no row, because
-- an earlier attempt had done its work. A `participant` has the `id` of its work, its `attempt`, its `pool` and its
-- `uid`, as `participants.read` describes them.
--
-- Keeps no Redis key of its own, only these notes of lib/notes:
--   row       row -> the attempt, the pool and the id of its participant, on three lines
--   repeat    a number from 1 on -> the same of a repeat; and 'count' -> the last number

--@import notes: notes
--@export attempts

local MOST_REPEATS = 1000 -- of one cycle

local attempts = {}

local function encode(participant)
  return participant.attempt .. '\n' .. participant.pool .. '\n' .. participant.id
end

-- Returns the attempt, the pool and the id in a note. Returns nil without a note.
function attempts.decode(note)
  return string.match(note or '', '^([^\n]+)\n([^\n]*)\n(.*)$')
end

-- Notes that a participant has made a row.
function attempts.note_row(object, row, participant)
  if participant.attempt ~= '' then
    notes.put(object, 'row', row, encode(participant))
  end
end

-- Notes that the first report of a participant has made no row.
function attempts.note_repeat(object, participant)
  local number = notes.count(object, 'repeat', 'count') + 1
  if number <= MOST_REPEATS then
    notes.put(object, 'repeat', 'count', text(number))
    notes.put(object, 'repeat', text(number), encode(participant))
  end
end

-- Returns up to `limit` repeats that were not withdrawn. Each has `id`, `attempt` and `pool`, and as `poduid` the pod
-- that takes it back when it leaves, or nil.
function attempts.repeats(object, limit)
  local repeats = {}
  for number = 1, math.min(notes.count(object, 'repeat', 'count'), limit, MOST_REPEATS) do
    local attempt, pool, id = attempts.decode(notes.get(object, 'repeat', text(number)))
    local uid = pool ~= '' and id or attempt
    if attempt and notes.get(object, 'tried', uid) then
      repeats[#repeats + 1] = {id = id, attempt = attempt, pool = pool, poduid = notes.get(object, 'present', id)}
    end
  end
  return repeats
end

-- Returns the participant of an arrival, member or repeat in a status. Returns nil if that names no attempt, because it
-- was made by hand or is stored in a format before 11.
local function participant_of(listed)
  if not listed.attempt then
    return nil
  end
  local id = listed.work or listed.id
  return {id = id, attempt = listed.attempt, pool = listed.pool or '', uid = listed.pool and id or listed.attempt}
end

-- Notes that a participant was reported, unless that is noted.
local function restore_report(object, participant)
  if notes.get(object, 'tried', participant.uid) then
    return
  end
  notes.put(object, 'tried', participant.uid, '')
  if participant.pool ~= '' then
    notes.put(object, 'counted', participant.id, participant.pool)
    notes.add(object, 'attempt', participant.attempt, 1)
  end
end

local function restore_counted(object, row, participant)
  restore_report(object, participant)
  attempts.note_row(object, row, participant)
  if participant.pool ~= '' then
    notes.add(object, 'pool', participant.pool, 1)
  else
    notes.put(object, 'counted', participant.id, participant.uid)
  end
end

-- Writes the notes of lib/participants on the row that a status has `listed`. Returns its participant, or nil.
function attempts.restore_row(object, listed)
  local participant = participant_of(listed)
  if participant then
    restore_counted(object, listed.id, participant)
  end
  return participant
end

-- Writes the notes of lib/participants on the repeat that a status has `listed`. Returns its participant, or nil.
-- `counted` is the Redis key of the zset of rows, which must have been restored.
function attempts.restore_repeat(object, counted, listed)
  local participant = participant_of(listed)
  if not participant or notes.get(object, 'tried', participant.uid) then
    return participant
  end
  -- The report may have made no row because its own uid had one, without notes, as in formats 1 and 2.
  local has_own_row = (tonumber(call('ZSCORE', counted, participant.uid) or '') or 0) > 0
  if has_own_row then
    restore_counted(object, participant.uid, participant)
  else
    restore_report(object, participant)
    attempts.note_repeat(object, participant)
  end
  return participant
end
