-- Answers whether the awaited cycle has opened, and counts the waiter until it has.
-- KEY: object
-- ARGV: request holder cycle epoch who
-- REPLY: code next_change_ms epoch cycle arrived target deadline_ms|open_for_ms reason
-- GUARANTEE: a waiter that subscribed before misses nothing; one bound to an epoch repeats an arrival that was lost.
--
-- A *cycle* lasts until the barrier opens; only a cyclic barrier has more than one.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- `finish` ends the call: it saves and announces what has changed.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import barrier: BARRIER, add_arrival, advance, deadline, is_cyclic, open_if_complete, progress, resume_deadline
--@import keys: MAKES
--@import latch: await_creation, finish, look_again, number, open_for, register, tell_progress, unregister
--@import latch_lifecycle: latch_for
--@import participants: participants

-- Returns the cycle asked for, else the last one the holder arrived in, else the current one.
local function awaited(object, holder, cycle)
  if not is_cyclic(object) then
    return 1
  elseif cycle > 0 then
    return cycle
  end
  return tonumber(call('ZSCORE', object.cycles, holder) or object.state.cycle)
end

-- Counts an arrival again that a failover has lost. Returns the cycle to wait for.
local function arrive_again(object, holder, wanted)
  local current = tonumber(object.state.cycle)
  if object.state.phase ~= 'Waiting' or wanted < current or participants.has(object, object.arrivals, holder) then
    return wanted
  end
  add_arrival(object, holder, '')
  open_if_complete(object)
  return current
end

local function state_of(object, wanted)
  if number(object, 'lastcycle') >= wanted then
    return OPEN
  end
  return object.state.phase == 'Failed' and FAILED or WAITING
end

operation('barrier_wait', GROWS, function()
  local request, holder, cycle, epoch = ARGV[1], ARGV[2], whole(3, 'cycle', 0), ARGV[4]
  local object = latch_for(MAKES, BARRIER)
  if not object.epoch then
    await_creation(object, request)
    return {ABSENT, -1, '', 0, 0, 0, -1, ''}
  end
  -- Fails the barrier if its deadline has passed.
  advance(object)
  local wanted, code = awaited(object, holder, cycle), RESET
  -- A waiter that names an epoch has arrived in it. If the barrier has another epoch now, the code stays RESET.
  if epoch == '' or epoch == object.epoch then
    wanted = epoch ~= '' and arrive_again(object, holder, wanted) or wanted
    code = state_of(object, wanted)
  end
  if code == WAITING then
    register(object, request)
    resume_deadline(object)
  else
    unregister(object, request)
  end
  local present, needed, missing = progress(object)
  tell_progress(object, present, needed, missing)
  finish(object)
  local count = code == OPEN and is_cyclic(object) and needed or present
  return {
    code, code == WAITING and look_again(object, deadline(object), request) or -1, object.epoch, wanted, count,
    needed, code == OPEN and open_for(object, 'opened') or until_moment(deadline(object)),
    object.state.reason or missing or '',
  }
end)
