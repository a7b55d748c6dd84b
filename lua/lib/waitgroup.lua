-- Counts the members of a wait group. A *round*, stored as `cycle`, ends each time the counter reaches zero, unless the
-- group has failed. The phase is Idle until the first member is added, then Waiting, and Done between rounds.
--
-- Keeps the zset `<object>:members`, named member that is not done -> when it was added, and the zset
-- `<object>:finished`, member -> when it was done. The field `anonymous` counts the unnamed members that are not done.
-- - The counter is not stored. It is the size of `members` plus `anonymous`, which never goes below zero.
-- - An attempt that does not count is in `finished` with the score 0, so that no release counts it later.
--
-- A *member* is a task that the wait group counts.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import coming: coming
--@import failing: failing
--@import journal: record
--@import latch: answered, begin_life, change, clear_fields, finish, number, tell, tell_progress
--@import latch_lifecycle: latch_for, latch_kind
--@import listeners: end_waits
--@import participants: participants
--@import records: FIELDS
--@import retries: remember
--@export WAITGROUP, begin_round, change_counter, counter, end_round, progress, repeated

-- A wait group has no deadline.
local function deadline()
  return math.huge
end

-- Returns the number of members that are not done, named and unnamed.
local function counter(object)
  return number(object, 'anonymous') + call('ZCARD', object.members)
end

local function begin_epoch(object)
  begin_life(object, 'Idle', {'lastcycle', 'anonymous', 'added', 'done', 'progress', 'shown', 'repeats'})
  clear_fields(object, {'failed', 'reason', 'reopened', 'aborted', 'superseded'})
  change(object, 'cycle', '1')
end

-- Counts a call that has changed nothing because its member was known, and returns its code.
local function repeated(object)
  change(object, 'repeats', text(number(object, 'repeats') + 1))
  return ALREADY
end

-- Starts a round with the first member added to a group that is idle or done.
local function begin_round(object)
  if object.state.phase == 'Done' then
    change(object, 'cycle', text(number(object, 'cycle') + 1))
  end
  change(object, 'phase', 'Waiting')
end

local function end_round(object)
  local cycle = object.state.cycle
  change(object, 'phase', 'Done')
  change(object, 'done', text(NOW))
  change(object, 'lastcycle', cycle)
  end_waits(object)
  record(object, 'done', '', '', object.state.added, 'round=' .. cycle)
  tell(object, 'open', cycle, 0, number(object, 'added'))
end

-- Returns the members that are left, those that were added, and a sentence on one that has failed.
local function progress(object)
  return counter(object), number(object, 'added'), coming.trouble(object, object.finished)
end

local WAITGROUP = latch_kind{
  fields = FIELDS.waitgroup_spec,
  begin = begin_epoch,
  deadline = deadline,
  restarts = function() return false end,
  settle = function() end,
  counted = 'finished',
  advance = function() end,
  progress = progress,
  resume = function(object)
    if number(object, 'added') == 0 then
      change(object, 'phase', 'Idle')
    elseif counter(object) == 0 then
      end_round(object)
    end
  end,
  take_back = function(object, row, work)
    if row == work then
      call('ZREM', object.finished, row)
    else
      call('ZADD', object.finished, 0, row)
    end
    change(object, 'anonymous', text(number(object, 'anonymous') + 1))
  end,
  is_blocked = function(object, lost, living) return lost > 0 and living < counter(object) end,
}
failing.kinds.waitgroup = WAITGROUP

-- Runs waitgroup_add or waitgroup_done, whose `step(object, who, count)` changes the counter and returns a code.
-- Returns the reply. A retry gets the same reply, unless that was BELOW.
local function change_counter(use, step)
  local request, who, count = ARGV[1], participants.of(ARGV[2], 4), whole(3, 'count', 1)
  local object = latch_for(use, WAITGROUP)
  if not object.epoch then
    return {ABSENT, -1, '', '0', 0, 0, ''}
  end
  -- A retry gets the reply that `remember` has stored below.
  local before = answered(object, request)
  if before then
    return before
  end
  local code = step(object, who, count)
  local reply = {
    code, -1, object.epoch, object.state.cycle, text(counter(object)), text(number(object, 'anonymous')),
    object.state.phase,
  }
  if code ~= BELOW then
    remember(object, request, table.concat(reply, ' '))
    tell_progress(object, progress(object))
  end
  finish(object)
  return reply
end
