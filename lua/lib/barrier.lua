-- Opens and fails barriers. A *cycle* lasts until the barrier opens. A barrier that is not cyclic has one, number 1.
--
-- Keeps the zset `<object>:arrivals`, id -> when it arrived in the current cycle, and the zset `<object>:cycles`,
-- attempt or cyclic arrival -> its last cycle. In the hash, `lastcycle` is the last cycle that has opened.
-- - A barrier opens only from the phase Waiting, and only with at least `target` distinct ids in `arrivals`.
-- - A cyclic barrier that opens stays Waiting, with the next `cycle` and no arrivals.
-- - Any other stays Open until a new epoch, or until a worker of its gang leaves: see barrier_withdraw.
--
-- `object.state` has the fields of the hash as text. `number` reads one as a number or 0, and `change` sets one.
--   expected, quorum   the number of participants, and the number that opens the barrier if that is not 0
--   timeout, deadline  the ms for which a cycle may wait, and the moment at which the current one fails. `deadline` is
--                      empty if there is none, and missing while the timeout is suspended.
--   created, reopened  the start of the epoch, and the last moment from which the timeout counts anew
--   queued             '1' while a Job of the gang is suspended
--   shown              the progress that was last published to the waiters
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *gang* is a group of pods that wait for each other at a barrier, to start together.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- A keyed barrier is only the *parent* of its keys, such as `barrier/etl/monday`, and has no deadline itself.

--@import coming: coming
--@import failing: failing
--@import journal: record
--@import latch: change, clear_fields, is_parent, number, publish_state, start_epoch, store_name
--@import latch_lifecycle: latch_kind
--@import listeners: end_waits, listening
--@import notes: notes
--@import records: FIELDS
--@export BARRIER, add_arrival, arrival_count, deadline, fail_if_overdue, is_cyclic, open_if_complete, progress
--@export resume_deadline, set_deadline, target

local CYCLES_LIMIT = 10000 -- members of `cycles`
local MOST_MISSING_NAMED = 3 -- if more are missing, waiters are told only their number

-- Returns the number of distinct arrivals that opens the barrier.
local function target(object)
  local quorum = number(object, 'quorum')
  return quorum > 0 and quorum or number(object, 'expected')
end

local function is_cyclic(object)
  return object.state.cyclic == '1'
end

local function arrival_count(object)
  return call('ZCARD', object.arrivals)
end

-- Returns the moment at which a waiting barrier fails, or math.huge.
local function deadline(object)
  if is_parent(object) or object.state.phase ~= 'Waiting' then
    return math.huge
  end
  local moment = number(object, 'deadline')
  return moment > 0 and moment or math.huge
end

-- Opens the current cycle, and tells the waiters.
local function open(object)
  local cycle, count = object.state.cycle, arrival_count(object)
  change(object, 'opened', text(NOW))
  change(object, 'lastcycle', cycle)
  if is_cyclic(object) then
    change(object, 'cycle', text(tonumber(cycle) + 1))
    change(object, 'deadline', '')
    change(object, 'shown', '0')
    call('UNLINK', object.arrivals)
  else
    change(object, 'phase', 'Open')
  end
  end_waits(object)
  record(object, 'opened', '', '', text(count), 'cycle=' .. cycle)
  publish_state(object, 'open', cycle, count, target(object))
end

-- Fails a waiting barrier whose deadline has passed.
local function fail_if_overdue(object)
  if object.epoch and deadline(object) <= NOW then
    local reason = 'timeout with ' .. text(arrival_count(object)) .. '/' .. text(target(object)) .. ' arrived'
    local failure_sentence = coming.first_failure(object, object.arrivals)
    if failure_sentence then
      reason = reason .. '; ' .. failure_sentence
    end
    failing.fail(object, object.state.deadline, reason, arrival_count(object), target(object))
  end
end

local function open_if_complete(object)
  if object.state.phase == 'Waiting' and arrival_count(object) >= target(object) then
    open(object)
  end
end

-- Returns the moment from which the timeout of the current cycle counts: the start of the epoch, for a cyclic barrier
-- the first arrival, or a later reopening. Returns nil for a cyclic barrier without arrivals.
local function timeout_start(object)
  local start = number(object, 'created')
  if is_cyclic(object) then
    local first_arrived_at = call('ZRANGE', object.arrivals, 0, 0, 'WITHSCORES')[2]
    start = tonumber(first_arrived_at or '')
  end
  return start and math.max(start, number(object, 'reopened'))
end

-- Sets the deadline of the current cycle. The default `timeout` is that of the spec, and 0 means none.
local function set_deadline(object, timeout)
  if object.state.phase == 'Failed' then
    return -- the old deadline stays, to show whether the barrier has failed by its timeout
  end
  if object.state.queued then
    clear_fields(object, {'deadline'})
    return
  end
  timeout = timeout or number(object, 'timeout')
  local start = timeout_start(object)
  local has_deadline = timeout > 0 and start and not is_parent(object)
  change(object, 'deadline', has_deadline and text(start + timeout) or '')
end

-- Starts the timeout anew if it was suspended, because the gang had left or was queued. Call it when somebody waits.
local function resume_deadline(object)
  local is_timeout_suspended = object.state.phase == 'Waiting' and not object.state.deadline
  if is_timeout_suspended and not object.state.queued then
    change(object, 'reopened', text(NOW))
    set_deadline(object)
  end
end

-- Notes whether a Job of the barrier's gang is suspended. Its workers cannot come, so the barrier has no deadline then.
local function note_queued(object, is_queued)
  local was_queued = object.state.queued == '1'
  if is_queued == was_queued then
    return
  end
  if is_queued then
    change(object, 'queued', '1')
  else
    clear_fields(object, {'queued'})
  end
  if object.state.phase == 'Waiting' then
    clear_fields(object, {'deadline'})
    change(object, 'reopened', text(NOW)) -- else a restore would count the timeout from the start of the epoch
    local has_waiters = listening(object.meta) > 0
    if has_waiters then
      resume_deadline(object)
    end
  end
end

-- Counts an id that has not arrived in the current cycle. `name` is what people see, or ''.
local function add_arrival(object, id, name)
  call('ZADD', object.arrivals, text(NOW), id)
  store_name(object, id, name)
  record(object, 'arrived', id, '', text(arrival_count(object)), 'cycle=' .. object.state.cycle, name)
  if is_cyclic(object) then
    call('ZADD', object.cycles, object.state.cycle, id)
    if call('ZCARD', object.cycles) > CYCLES_LIMIT then
      call('ZREMRANGEBYRANK', object.cycles, 0, 0) -- one from the oldest cycle
    end
    if arrival_count(object) == 1 then -- the timeout of a cycle begins with its first arrival
      set_deadline(object)
    end
  end
end

-- Returns the names of the last few participants that are missing, or nil if not all of them are known.
local function missing_names(object)
  local missing_count = target(object) - arrival_count(object)
  if missing_count < 1 or missing_count > MOST_MISSING_NAMED then
    return nil
  end
  local names = {}
  for i, participant in ipairs(coming.list(object, object.arrivals)) do -- those that are expected and have not arrived
    names[i] = participant.name
  end
  return #names == missing_count and table.concat(names, ', ') or nil
end

-- Returns the number of arrivals, the target, and a note for the waiters on who is missing or has failed, or nil.
local function progress(object)
  local count = arrival_count(object)
  local note = missing_names(object)
  local failure_sentence = coming.first_failure(object, object.arrivals)
  if failure_sentence then
    local missing = note or text(target(object) - count) .. ' more'
    note = missing .. '; ' .. failure_sentence
  end
  return count, target(object), note
end

-- Starts an epoch: the barrier waits in cycle 1, and the fields that the epoch before has left are cleared.
local function begin_epoch(object)
  start_epoch(object, 'Waiting', {
    'lastcycle', 'opened', 'failed', 'reason', 'reopened', 'progress', 'shown', 'repeats',
  })
  clear_fields(object, {'aborted', 'superseded', 'hold', 'holdsuperseded', 'queued'})
  change(object, 'cycle', '1')
  set_deadline(object)
end

-- Arrivals of a cyclic barrier are counted differently, so a change of `cyclic` starts a new epoch.
local function needs_new_epoch(former_spec, spec)
  return former_spec.cyclic ~= spec.cyclic
end

-- Applies a new spec: a lower target may open the barrier, and a shorter timeout may fail it.
local function after_new_spec(object, former_spec)
  if object.state.phase == 'Waiting' and former_spec.timeout ~= object.state.timeout then
    set_deadline(object)
  end
  open_if_complete(object)
  fail_if_overdue(object)
end

-- Continues after a user has reopened the barrier, with a new `timeout`, or 0 for that of the spec. The last arrivals
-- may have come while it was failed.
local function after_reopening(object, timeout)
  set_deadline(object, timeout > 0 and timeout or nil)
  open_if_complete(object)
end

-- Removes the arrival `row`, because a new attempt does its `work` again. `row` is the id of that work, or the uid of
-- the earlier attempt. Such a uid stays in `cycles`, so that the earlier attempt does not count again.
local function take_back(object, row, work)
  call('ZREM', object.arrivals, row)
  call('HDEL', object.called, row) -- its name
  notes.drop(object, 'present', row) -- the pod that has made the arrival
  if row == work then
    call('ZREM', object.cycles, row)
  end
  if is_cyclic(object) and arrival_count(object) == 0 then
    set_deadline(object)
  end
end

-- True if the barrier cannot open: failures have cost `lost` arrivals, so that too few of the expected ones remain, and
-- the `at_work` participants that may still arrive are too few as well.
local function is_blocked(object, lost, at_work)
  return number(object, 'expected') - lost < target(object) and arrival_count(object) + at_work < target(object)
end

-- What the code that serves all latches needs of a barrier: see lib/latch_lifecycle and lib/failing.
local BARRIER = latch_kind{
  fields = FIELDS.barrier_spec,
  begin_epoch = begin_epoch,
  deadline = deadline,
  fail_if_overdue = fail_if_overdue,
  needs_new_epoch = needs_new_epoch,
  after_new_spec = after_new_spec,
  counted_part = 'arrivals',
  progress = progress,
  after_reopening = after_reopening,
  is_blocked = is_blocked,
  take_back = take_back,
  note_queued = note_queued,
}
failing.kinds.barrier = BARRIER
