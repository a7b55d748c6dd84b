-- Opens and fails barriers. A *cycle* lasts until the barrier opens. A barrier that is not cyclic has one, number 1.
--
-- Keeps the zset `<object>:arrivals`, id -> when it arrived in the current cycle, and the zset `<object>:cycles`,
-- attempt or cyclic arrival -> its last cycle. In the hash, `lastcycle` is the last cycle that has opened.
-- - A barrier opens only from the phase Waiting, and only with at least `target` distinct ids in `arrivals`.
-- - A cyclic barrier that opens stays Waiting, with the next `cycle` and no arrivals.
-- - Any other stays Open until a new epoch, or until a worker of its gang leaves: see barrier_withdraw.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *gang* is a group of pods that wait for each other at a barrier, to start together.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.

--@import coming: coming
--@import failing: failing
--@import journal: record
--@import latch: begin_life, change, clear_fields, is_whole, note_name, number, tell
--@import latch_lifecycle: latch_kind
--@import listeners: end_waits, listening
--@import notes: notes
--@import records: FIELDS
--@export BARRIER, add_arrival, advance, arrived, deadline, is_cyclic, open_if_complete, progress
--@export resume_deadline, set_deadline, target

local CYCLES_LIMIT = 10000
local NAMED_MOST = 3

-- Returns the number of distinct arrivals that opens the barrier.
local function target(object)
  local quorum = number(object, 'quorum')
  return quorum > 0 and quorum or number(object, 'expected')
end

local function is_cyclic(object)
  return object.state.cyclic == '1'
end

local function arrived(object)
  return call('ZCARD', object.arrivals)
end

-- Returns the moment at which a waiting barrier fails, or math.huge.
local function deadline(object)
  local moment = is_whole(object) and 0 or number(object, 'deadline')
  return object.state.phase == 'Waiting' and moment > 0 and moment or math.huge
end

-- Opens the current cycle, and tells the waiters.
local function open(object)
  local cycle, count = object.state.cycle, arrived(object)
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
  tell(object, 'open', cycle, count, target(object))
end

-- Fails a waiting barrier whose deadline has passed.
local function advance(object)
  if object.epoch and deadline(object) <= NOW then
    local reason = 'timeout with ' .. text(arrived(object)) .. '/' .. text(target(object)) .. ' arrived'
    local trouble = coming.trouble(object, object.arrivals)
    reason = trouble and reason .. '; ' .. trouble or reason
    failing.fail(object, object.state.deadline, reason, arrived(object), target(object))
  end
end

local function open_if_complete(object)
  if object.state.phase == 'Waiting' and arrived(object) >= target(object) then
    open(object)
  end
end

-- Sets the deadline of the current cycle. It counts from the start of the epoch, for a cyclic barrier from the first
-- arrival, or from a later reopening. The default `timeout` is that of the spec.
local function set_deadline(object, timeout)
  if object.state.phase == 'Failed' then
    return -- the deadline shows whether it has failed by its timeout
  end
  if object.state.queued then
    clear_fields(object, {'deadline'})
    return
  end
  timeout = timeout or number(object, 'timeout')
  local start = number(object, 'created')
  if is_cyclic(object) then
    local first = call('ZRANGE', object.arrivals, 0, 0, 'WITHSCORES')
    start = tonumber(first[2] or '')
  end
  start = start and math.max(start, number(object, 'reopened'))
  change(object, 'deadline', timeout > 0 and start and not is_whole(object) and text(start + timeout) or '')
end

-- Starts the timeout of a barrier that its gang has left, once somebody waits again.
local function resume_deadline(object)
  if object.state.phase == 'Waiting' and not object.state.deadline and not object.state.queued then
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
    if listening(object.meta) > 0 then
      resume_deadline(object)
    end
  end
end

-- Counts an id that has not arrived in the current cycle.
local function add_arrival(object, id, name)
  call('ZADD', object.arrivals, text(NOW), id)
  note_name(object, id, name)
  record(object, 'arrived', id, '', text(arrived(object)), 'cycle=' .. object.state.cycle, name)
  if is_cyclic(object) then
    call('ZADD', object.cycles, object.state.cycle, id)
    if call('ZCARD', object.cycles) > CYCLES_LIMIT then
      call('ZREMRANGEBYRANK', object.cycles, 0, 0)
    end
    if arrived(object) == 1 then
      set_deadline(object)
    end
  end
end

-- Returns the names of the last few that are missing, or nil if not all of them are known.
local function missing_names(object)
  local left, names = target(object) - arrived(object), {}
  if left < 1 or left > NAMED_MOST then
    return nil
  end
  for i, participant in ipairs(coming.list(object, object.arrivals)) do
    names[i] = participant.name
  end
  return #names == left and table.concat(names, ', ') or nil
end

-- Returns the arrivals, the target, and what waiters are told that they wait for.
local function progress(object)
  local count, note, trouble = arrived(object), missing_names(object), coming.trouble(object, object.arrivals)
  if trouble then
    note = (note or text(target(object) - count) .. ' more') .. '; ' .. trouble
  end
  return count, target(object), note
end

local function begin_epoch(object)
  begin_life(object, 'Waiting', {'lastcycle', 'opened', 'failed', 'reason', 'reopened', 'progress', 'shown', 'repeats'})
  clear_fields(object, {'aborted', 'superseded', 'hold', 'holdsuperseded', 'queued'})
  change(object, 'cycle', '1')
  set_deadline(object)
end

local BARRIER = latch_kind{
  fields = FIELDS.barrier_spec,
  begin = begin_epoch,
  deadline = deadline,
  -- Arrivals of a cyclic barrier are counted differently, so a change of `cyclic` starts a new epoch.
  restarts = function(former, spec) return former.cyclic ~= spec.cyclic end,
  settle = function(object, former)
    if object.state.phase == 'Waiting' and former.timeout ~= object.state.timeout then
      set_deadline(object)
    end
    open_if_complete(object)
    advance(object)
  end,
  counted = 'arrivals',
  advance = advance,
  note_queued = note_queued,
  progress = progress,
  resume = function(object, timeout)
    set_deadline(object, timeout > 0 and timeout or nil)
    open_if_complete(object)
  end,
  take_back = function(object, row, work)
    call('ZREM', object.arrivals, row)
    call('HDEL', object.called, row)
    notes.drop(object, 'present', row)
    if row == work then -- the uid of its attempt stays, which must not count again
      call('ZREM', object.cycles, row)
    end
    if is_cyclic(object) and arrived(object) == 0 then
      set_deadline(object)
    end
  end,
  is_blocked = function(object, lost, living)
    return number(object, 'expected') - lost < target(object) and arrived(object) + living < target(object)
  end,
}
failing.kinds.barrier = BARRIER
