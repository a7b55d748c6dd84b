-- Counts the members of a wait group. A *round*, stored as `cycle`, ends each time the counter reaches zero, unless the
-- group has failed. The phase is Idle until the first member is added, then Waiting, and Done between rounds.
--
-- Keeps the zset `<object>:members`, named member that is not done -> when it was added, and the zset
-- `<object>:finished`, member -> when it was done. The field `anonymous` counts the unnamed members that are not done.
-- - The counter is not stored. It is the size of `members` plus `anonymous`, which never goes below zero.
-- - An attempt that does not count is in `finished` with the score 0, so that no release counts it later.
--
-- `object.state` has the fields of the hash as text. `number` reads one as a number or 0, and `change` sets one.
-- `added` counts the members added in this epoch, `lastcycle` is the last round that has ended, and `done` is when.
--
-- A *member* is a task that the wait group counts.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import coming: coming
--@import failing: failing
--@import journal: record
--@import latch: change, clear_fields, number, publish_progress, publish_state, save_and_announce, start_epoch
--@import latch: stored_reply
--@import latch_lifecycle: latch_kind, load_latch
--@import leftovers: leftovers
--@import listeners: end_waits
--@import participants: participants
--@import records: FIELDS
--@import retries: remember
--@export WAITGROUP, begin_round, change_counter, count_repeat, counter, end_round, progress

-- A wait group has no deadline.
local function deadline()
  return math.huge
end

-- Returns the number of members that are not done, named and unnamed.
local function counter(object)
  return number(object, 'anonymous') + call('ZCARD', object.members)
end

-- Starts an epoch: the group is idle in round 1, and the fields that the epoch before has left are cleared.
local function begin_epoch(object)
  start_epoch(object, 'Idle', {'lastcycle', 'anonymous', 'added', 'done', 'progress', 'shown', 'repeats'})
  clear_fields(object, {'failed', 'reason', 'reopened', 'aborted', 'superseded'})
  change(object, 'cycle', '1')
end

-- Counts, for the status, a call that has changed nothing because its member was known.
local function count_repeat(object)
  change(object, 'repeats', text(number(object, 'repeats') + 1))
end

-- Starts a round with the first member added to a group that is idle or done.
local function begin_round(object)
  if object.state.phase == 'Done' then
    change(object, 'cycle', text(number(object, 'cycle') + 1))
  end
  change(object, 'phase', 'Waiting')
end

-- Ends the round, and lets all waiters go.
local function end_round(object)
  local cycle = object.state.cycle
  change(object, 'phase', 'Done')
  change(object, 'done', text(NOW))
  change(object, 'lastcycle', cycle)
  end_waits(object)
  record(object, 'done', '', '', object.state.added, 'round=' .. cycle)
  publish_state(object, 'open', cycle, 0, number(object, 'added'))
end

-- Returns how many members are left, how many were added, and a sentence on one that has failed or nil.
local function progress(object)
  return counter(object), number(object, 'added'), coming.first_failure(object, object.finished)
end

-- Corrects the phase of a group that a user has reopened, and so set to Waiting. It may never have had a member, or the
-- last ones may have finished while it was failed.
local function after_reopening(object)
  if number(object, 'added') == 0 then
    change(object, 'phase', 'Idle')
  elseif counter(object) == 0 then
    end_round(object)
  end
end

-- Makes a finished member pending again, as an unnamed one, because a new attempt does its `work` again. `row` is its
-- entry in `finished`: the id of that work, or the uid of the earlier attempt, which must not count again.
local function take_back(object, row, work)
  if row == work then
    call('ZREM', object.finished, row)
  else
    call('ZADD', object.finished, 0, row)
  end
  change(object, 'anonymous', text(number(object, 'anonymous') + 1))
end

-- True if the round cannot end: `lost` members have failed, and the `at_work` participants are too few to finish all.
local function is_blocked(object, lost, at_work)
  return lost > 0 and at_work < counter(object)
end

local function do_nothing() end

-- What the code that serves all latches needs of a wait group: see lib/latch_lifecycle and lib/failing.
local WAITGROUP = latch_kind{
  fields = FIELDS.waitgroup_spec,
  begin_epoch = begin_epoch,
  deadline = deadline,
  fail_if_overdue = do_nothing,
  needs_new_epoch = function() return false end,
  after_new_spec = do_nothing,
  counted_part = 'finished',
  progress = progress,
  after_reopening = after_reopening,
  is_blocked = is_blocked,
  take_back = take_back,
}
failing.kinds.waitgroup = WAITGROUP

-- Runs waitgroup_add or waitgroup_done, and returns the reply. `apply(object, participant, count)` changes the counter,
-- and returns the reply's code. `use` is MAKES, which creates a missing key of a keyed group, or USES.
-- A retry gets the same reply, unless that was BELOW: the counter would have gone below zero, and nothing was changed.
local function change_counter(use, apply)
  local request, member_id = unpack(ARGV, 1, 2)
  local participant = participants.read(member_id, 4) -- its other fields begin at ARGV[4]
  local count = whole(3, 'count', 1)
  local first_reply = stored_reply(request)
  if first_reply then
    return first_reply
  end
  if leftovers.is_excluded(participant.caller) then -- the uid of the pod that calls or is reported
    return {REFUSED, -1, '', '0', 0, 0, ''}
  end
  local object = load_latch(WAITGROUP, use)
  if not object.epoch then
    return {ABSENT, -1, '', '0', 0, 0, ''}
  end
  local code = apply(object, participant, count)
  local reply = {
    code, -1, object.epoch, object.state.cycle, text(counter(object)), text(number(object, 'anonymous')),
    object.state.phase,
  }
  if code ~= BELOW then
    remember(object, request, table.concat(reply, ' '))
    publish_progress(object, progress(object))
  end
  save_and_announce(object)
  return reply
end
