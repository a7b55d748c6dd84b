-- Answers whether the awaited cycle has opened, and counts the waiter until it has.
-- KEY: object
-- ARGV: request holder cycle epoch who
-- REPLY: code next_change_ms epoch cycle arrived target deadline_ms|open_for_ms reason
-- GUARANTEE: a waiter that subscribed before misses nothing; one that names an epoch repeats an arrival that was lost.
--
-- `holder` is the id under which the waiter has arrived, if it has.
-- A *cycle* lasts until the barrier opens; only a cyclic barrier has more than one.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import barrier: BARRIER, add_arrival, deadline, fail_if_overdue, is_cyclic, open_if_complete, progress
--@import barrier: resume_deadline
--@import keys: MAKES
--@import latch: await_creation, ms_since_opening, ms_until_next_poll, number, publish_progress, register_waiter
--@import latch: save_and_announce, unregister_waiter
--@import latch_lifecycle: load_latch
--@import participants: participants

-- Returns the cycle to wait for: `asked_cycle` unless that is 0, else the last one in which the holder has arrived,
-- else the current one.
local function cycle_to_await(object, holder, asked_cycle)
  if not is_cyclic(object) then
    return 1
  elseif asked_cycle > 0 then
    return asked_cycle
  end
  return tonumber(call('ZSCORE', object.cycles, holder) or object.state.cycle)
end

-- Counts the holder's arrival in `cycle` again if a failover of Redis has lost it. Returns the cycle to wait for: the
-- failover may also have taken the barrier back to an earlier one.
local function arrive_again_if_lost(object, holder, cycle)
  local current_cycle = tonumber(object.state.cycle)
  local is_cycle_over = object.state.phase ~= 'Waiting' or cycle < current_cycle
  if is_cycle_over or participants.is_counted(object, object.arrivals, holder) then
    return cycle
  end
  add_arrival(object, holder, '')
  open_if_complete(object)
  return current_cycle
end

-- Returns the code of the reply, and the cycle that it is about. A waiter that names an `epoch` has arrived in it.
local function decide(object, holder, asked_cycle, epoch)
  local cycle = cycle_to_await(object, holder, asked_cycle)
  if epoch ~= '' then
    if epoch ~= object.epoch then
      return RESET, cycle
    end
    cycle = arrive_again_if_lost(object, holder, cycle)
  end
  if number(object, 'lastcycle') >= cycle then -- the last cycle that has opened
    return OPEN, cycle
  elseif object.state.phase == 'Failed' then
    return FAILED, cycle
  end
  return WAITING, cycle
end

operation('barrier_wait', GROWS, function()
  local request, holder, _, epoch = unpack(ARGV, 1, 4) -- `register_waiter` reads `who`
  local asked_cycle = whole(3, 'cycle', 0)
  local object = load_latch(BARRIER, MAKES)
  if not object.epoch then
    await_creation(object, request)
    return {ABSENT, -1, '', 0, 0, 0, -1, ''}
  end
  fail_if_overdue(object)
  local code, cycle = decide(object, holder, asked_cycle, epoch)
  if code == WAITING then
    register_waiter(object, request)
    resume_deadline(object) -- starts a timeout that was suspended while nobody waited
  else
    unregister_waiter(object, request)
  end
  local count, needed, missing_note = progress(object) -- the note says who is missing or has failed, or is nil
  publish_progress(object, count, needed, missing_note)
  save_and_announce(object)

  local next_change = -1
  local deadline_or_open_ms = until_moment(deadline(object))
  if code == WAITING then
    next_change = ms_until_next_poll(object, deadline(object), request)
  elseif code == OPEN then
    deadline_or_open_ms = ms_since_opening(object, 'opened')
    if is_cyclic(object) then
      count = needed -- the arrivals that the barrier has now are those of a later cycle
    end
  end
  local reason = object.state.reason or missing_note or ''
  return {code, next_change, object.epoch, cycle, count, needed, deadline_or_open_ms, reason}
end)
