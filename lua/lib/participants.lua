-- Lets a barrier or a wait group count work once, however often it is attempted. If the Job `extract` arrives, is
-- created again and arrives again, a barrier for two must still wait for `load`.
--
-- *Work* has an id that retries share, such as a Job's name, and an *attempt* is one Job or pod that does it. The pods
-- of a Job without indexes have no such ids. They are the *pieces* of a *pool*, which counts as many as its best
-- attempt has done: if a Job finishes 3 pods and its repeat 4, the pool counts 4.
--
-- The parameter `counted` is the Redis key of the zset of what has arrived or is done, scored by time. Its members are
-- called *rows*. A row is the id of some work, or a uid: in pools, in wait groups, and in formats 1 and 2.
--
-- Keeps no Redis key of its own, only these notes of lib/notes. Each lasts for one *cycle*, which ends when a barrier
-- opens or a wait group is done.
--   tried       uid -> nothing: this attempt, or this pod of a pool, has been reported
--   counted     work -> the uid of the attempt that counts, or 'adopted' (see `adopt`); or a uid -> its pool
--   pool        pool -> how many of its pieces count
--   attempt     attempt -> how many pieces of its pool it has done
--   withdrawn   work -> nothing: its row was taken back, because the work is done again
--
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import attempts: attempts
--@import latch: number
--@import notes: notes
--@import records: records
--@export participants

-- The indexes of two values among the names and values of an event in the history.
local HOLDER_INDEX, NAME_INDEX = 4, 12

local UID = '^%x%x%x%x%x%x%x%x%-%x%x%x%x%-%x%x%x%x%-%x%x%x%x%-%x%x%x%x%x%x%x%x%x%x%x%x'
local SUFFIX_LENGTH = 6 -- of a generated name of a pod: '-x7k2p'
local GENERATED_SUFFIX = '^%-[bcdfghj-np-tvwxz24-9]+$' -- the characters that Kubernetes uses there

local participants = {}

-- True if a row begins with the uid of a Job or pod.
local function is_uid(row)
  return string.match(row, UID)
end

-- Returns the id of the work of a row that is a uid, and is shown as `name`. For an index of a Job, '<uid>/2' and
-- 'extract-2' give 'extract/2'. Otherwise the id is the name.
local function work_of(uid, name)
  local index_suffix = string.match(uid, UID .. '(/%d+)$')
  if not index_suffix then
    return name
  end
  local job_name = string.sub(name, 1, -#index_suffix - 1)
  return job_name .. index_suffix
end

-- Returns the Job in the generated name of a pod: 'extract-x7k2p' -> 'extract'. Returns '' for any other name.
local function pool_of(name)
  local suffix = string.sub(name, -SUFFIX_LENGTH)
  if not string.match(suffix, GENERATED_SUFFIX) then
    return ''
  end
  return string.sub(name, 1, -SUFFIX_LENGTH - 1)
end

-- Returns the participant of a call, given its `id`, with the names and values from ARGV[first] on. It has:
--   id        the id of its work; in a pool, the uid of its pod
--   name      the name that people see, or ''
--   attempt   the uid of its Job or pod, or '' for a caller outside Kubernetes
--   pool      the name of its pool, or ''
--   uid       the id of this one attempt, or of this one pod of a pool. Formats 1 and 2 have it as the row.
function participants.read(id, first)
  local participant = records.read(first, {})
  participant.id = id
  participant.name = participant.name or ''
  participant.attempt = participant.attempt or ''
  participant.pool = participant.pool or ''
  local is_id_unique = participant.pool ~= '' or participant.attempt == ''
  participant.uid = is_id_unique and id or participant.attempt
  return participant
end

-- Returns the moment after which rows belong to the current cycle. A wait group keeps the rows of earlier cycles, and
-- stores the end of the last one as `done`. A barrier keeps none, and the result is 0.
local function cycle_start(object)
  return number(object, 'done')
end

-- Returns when a row was counted, or 0 if it is missing or does not count.
local function counted_at(counted, row)
  return tonumber(call('ZSCORE', counted, row) or '') or 0
end

-- Returns the name that is stored for a row, such as that of its Job, or false.
local function stored_name(object, row)
  local name = call('HGET', object.called, row)
  weigh({name})
  return name
end

-- Returns the name of a row that was counted at the moment `at`, or ''. Formats 1 and 2 have the name of a wait
-- group's finished member only in the history, in an event of about that moment.
local function find_name(object, row, at)
  local name = stored_name(object, row)
  if name then
    return name
  end
  for _, event in ipairs(call('XRANGE', object.events, text(at - 1), '+', 'COUNT', PAGE)) do
    local _, fields = unpack(event, 1, 2)
    weigh(fields)
    if fields[HOLDER_INDEX] == row then
      name = fields[NAME_INDEX] or name
    end
  end
  return name or ''
end

-- Writes the missing notes on the rows that are uids: formats 1 and 2 have none, and neither has a restore from a
-- status in a format before 11.
-- The work and the pool of such a row are derived from its name. The note `adopted` has the score up to which earlier
-- calls have read.
local function adopt(object, counted)
  local from = notes.get(object, 'adopted', 'until') or '(' .. text(cycle_start(object))
  local rows_and_scores = members_between(counted, from, '+inf', LONGEST_ARGS, 'WITHSCORES')
  for i = 1, #rows_and_scores, 2 do
    local row, score = rows_and_scores[i], rows_and_scores[i + 1]
    if is_uid(row) and may_go_on() then
      local has_notes = notes.get(object, 'tried', row) or notes.get(object, 'counted', row)
      if not has_notes then
        local name = find_name(object, row, tonumber(score))
        local pool = pool_of(name)
        notes.put(object, 'counted', row, pool)
        notes.put(object, 'counted', work_of(row, name), 'adopted')
        notes.add(object, 'pool', pool, 1)
      end
    end
  end
  local last_score = rows_and_scores[#rows_and_scores]
  if last_score then
    notes.put(object, 'adopted', 'until', last_score)
  end
end

-- Returns the id in a row, without the '+' that `participants.unused_row` may have put before it.
local function id_in(row)
  return string.match(row, '^%+?(.*)')
end

-- Returns the pool of a row that is a uid. Without one, returns the id of the work that the row's name shows.
local function work_behind(object, row)
  local uid = id_in(row)
  local pool = notes.get(object, 'counted', uid) or ''
  if pool ~= '' then
    return pool
  end
  return work_of(uid, stored_name(object, row) or '')
end

-- Returns a table that lists, for each work, its rows of the current cycle that are uids. They are read once in a call.
local function uid_rows_by_work(object, counted)
  if object.rows_by_work then
    return object.rows_by_work
  end
  local rows_by_work = {}
  for _, row in ipairs(members_between(counted, '(' .. text(cycle_start(object)), '+inf', LONGEST_ARGS)) do
    if is_uid(id_in(row)) then
      local work = work_behind(object, row)
      rows_by_work[work] = rows_by_work[work] or {}
      table.insert(rows_by_work[work], row)
    end
  end
  object.rows_by_work = rows_by_work
  return rows_by_work
end

-- Returns the rows that stand for some work in the current cycle.
local function rows_of(object, counted, work)
  -- Most work has one row: its own id, or the uid in its note. That note may also be nil, or 'adopted'.
  local noted_uid = notes.get(object, 'counted', work)
  for _, row in ipairs({work, noted_uid}) do
    if counted_at(counted, row) > cycle_start(object) then
      return {row}
    end
  end
  -- The rows of a pool, and of adopted work, have to be searched.
  local has_rows = noted_uid or notes.count(object, 'pool', work) > 0
  if not has_rows then
    return {}
  end
  return uid_rows_by_work(object, counted)[work] or {}
end

-- Returns the rows of earlier attempts whose work a new attempt does again. `retry` has the `id` of the work, the new
-- `attempt`, and the moment `before` which a row is of an earlier one. A pool keeps as many rows as the new attempt has
-- done pieces.
function participants.rows_done_again(object, counted, retry)
  if notes.get(object, 'tried', retry.attempt) then
    return {} -- the new attempt has arrived already
  end
  if not object.has_adopted then
    object.has_adopted = true -- once in a call is enough
    adopt(object, counted)
  end
  local rows = rows_of(object, counted, retry.id)
  local pieces_done = notes.count(object, 'attempt', retry.attempt)
  local earlier_rows = {}
  for i = 1, #rows - pieces_done do
    local at = counted_at(counted, rows[i])
    if at > 0 and at < retry.before then
      earlier_rows[#earlier_rows + 1] = rows[i]
    end
  end
  return earlier_rows
end

-- Notes that the row of an earlier attempt no longer stands for its work.
function participants.note_taken_back(object, row, work)
  local is_piece_of_pool = notes.get(object, 'counted', id_in(row)) == work
  if is_piece_of_pool then
    notes.add(object, 'pool', work, -1)
  end
  notes.drop(object, 'counted', work)
  notes.drop(object, 'row', row)
  notes.put(object, 'withdrawn', work, '')
end

-- True if the work with this id has a row of that id, or a note that it counts in the current cycle.
function participants.is_counted(object, counted, id)
  return call('ZSCORE', counted, id) or notes.get(object, 'counted', id)
end

-- Returns how many of `count` further pieces by the participant's attempt go beyond those that its pool counts.
function participants.new_pieces(object, participant, count)
  local pieces_of_attempt = notes.count(object, 'attempt', participant.attempt) + count
  local pieces_of_pool = notes.count(object, 'pool', participant.pool)
  return math.max(0, math.min(count, pieces_of_attempt - pieces_of_pool))
end

-- Notes that the participant's attempt has done `count` more pieces, of which `new_count` are new to its pool.
function participants.add_pieces(object, participant, count, new_count)
  notes.add(object, 'attempt', participant.attempt, count)
  notes.add(object, 'pool', participant.pool, new_count)
end

-- True if any attempt at the work of a participant without a pool counts in the current cycle.
local function is_work_counted(object, counted, participant)
  local work = participant.id
  if counted_at(counted, work) > cycle_start(object) or notes.get(object, 'counted', work) then
    return true
  end
  -- In a row without notes, this attempt or another one with the same name may count under its uid.
  if call('ZSCORE', counted, participant.uid) then
    return true
  end
  if notes.get(object, 'counted', work_of(participant.uid, participant.name)) == 'adopted' then
    return true
  end
  -- In an earlier format, a Job of one pod counts as a pool if the Job has no `completions`.
  local has_pool_of_other_attempt =
    notes.count(object, 'attempt', participant.attempt) == 0 and notes.count(object, 'pool', work) > 0
  return has_pool_of_other_attempt and #rows_of(object, counted, work) > 0
end

-- True if a pod of a pool takes its attempt beyond the pieces that the pool counts.
local function is_new_piece(object, counted, participant)
  local pod_uid, pool = participant.id, participant.pool
  if notes.get(object, 'tried', participant.uid) then
    return false
  end
  -- The pod may have a row that `adopt` could not assign to this pool by its name. The pool counts that row first.
  local is_missing_in_pool = call('ZSCORE', counted, pod_uid) and notes.get(object, 'counted', pod_uid) ~= pool
  if is_missing_in_pool then
    notes.put(object, 'counted', pod_uid, pool)
    notes.add(object, 'pool', pool, 1)
  end
  return participants.new_pieces(object, participant, 1) > 0
end

-- True if the participant's work does not count yet. It may add notes on rows that have none.
function participants.is_new(object, counted, participant)
  if participant.attempt == '' then
    return not participants.is_counted(object, counted, participant.id)
  end
  adopt(object, counted)
  if participant.pool == '' then
    return not is_work_counted(object, counted, participant)
  end
  return is_new_piece(object, counted, participant)
end

-- Notes that a participant has arrived or is done. `is_new` is the result of `participants.is_new`. The caller adds the
-- row. Only the first report of a Job or pod is noted.
function participants.note(object, participant, is_new)
  if participant.attempt == '' or notes.get(object, 'tried', participant.uid) then
    return
  end
  if participant.pool ~= '' then
    participants.add_pieces(object, participant, 1, is_new and 1 or 0)
    notes.put(object, 'tried', participant.uid, '')
    notes.put(object, 'counted', participant.id, participant.pool)
  else
    notes.put(object, 'tried', participant.uid, '')
    -- The note keeps the attempt that counts: a repeat does not replace it.
    if is_new or not notes.get(object, 'counted', participant.id) then
      notes.put(object, 'counted', participant.id, participant.uid)
    end
  end
  notes.drop(object, 'withdrawn', participant.id)
  if not is_new then
    attempts.note_repeat(object, participant)
  end
end

-- Undoes `participants.note`. `was_counted` is true if the participant had a row.
function participants.forget(object, participant, was_counted)
  if participant.pool ~= '' then
    participants.add_pieces(object, participant, -1, was_counted and -1 or 0)
  end
  notes.drop(object, 'tried', participant.uid)
  notes.drop(object, 'counted', participant.id)
  notes.drop(object, 'row', participant.id)
end

-- Returns the row for new work: its id, with a '+' before it if that row is taken. Example: `adopt` has found the
-- row of pod A, which is a pool's one piece. Pod B of that Job is reported first, and passes for that piece. Pod A is
-- then the second piece, and needs a second row.
function participants.unused_row(counted, id)
  local is_taken = call('ZSCORE', counted, id)
  return is_taken and '+' .. id or id
end
