-- Counts a distinct arrival, and opens the barrier if it was the last one needed. With `pod`, the arrival stands
-- while that pod does. The work of a pod that has `ended` also counts at a failed barrier, for its reopening.
-- KEY: object
-- ARGV: request arrival (name|attempt|pool|pod|ended value)*
-- REPLY: code next_change_ms epoch cycle arrived expected target phase reason
-- GUARANTEE: an id counts once a cycle; a retry answers as the first call did; an acknowledged arrival stays.
--
-- A *cycle* lasts until the barrier opens; only a cyclic barrier has more than one.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- `change` sets a field of the object's hash. `finish` ends the call: it saves and announces what has changed.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import barrier: BARRIER, add_arrival, advance, arrived, deadline, open_if_complete, progress, target
--@import coming: coming
--@import keys: MAKES
--@import latch: answered, change, finish, note_name, number, tell_progress
--@import latch_lifecycle: latch_for
--@import notes: notes
--@import participants: participants
--@import retries: remember

-- If `ended` is 'rename', moves an arrival that is stored under the uid of its Job or pod to the id of its work.
-- Earlier releases compare only that id.
local function rename(object, who)
  local at = who.ended == 'rename' and call('ZSCORE', object.arrivals, who.uid)
  if at and call('ZADD', object.arrivals, 'NX', at, who.id) == 1 then
    call('ZREM', object.arrivals, who.uid)
    note_name(object, who.id, who.name)
  end
end

-- Returns ARRIVED if the participant is counted now, ALREADY if its work counts, and OPEN if the barrier no longer
-- waits and has all its `expected` arrivals.
local function count_arrival(object, who)
  -- A pod that has ended counts in one cycle. If an earlier release has counted it in this one, its work is noted.
  local counted_in = who.ended and tonumber(call('ZSCORE', object.cycles, who.uid) or '')
  if counted_in and (counted_in ~= number(object, 'cycle') or notes.get(object, 'tried', who.uid)) then
    return ALREADY
  end
  local is_new = participants.is_new(object, object.arrivals, who)
  if is_new and object.state.phase ~= 'Waiting' and arrived(object) >= number(object, 'expected') then
    return OPEN
  end
  participants.note(object, who, is_new)
  if who.attempt ~= '' then
    call('ZADD', object.cycles, object.state.cycle, who.uid) -- there the controller of any release looks for a pod
  end
  if who.pod then
    notes.put(object, 'present', who.id, who.pod)
  end
  if not is_new then
    rename(object, who)
    change(object, 'repeats', text(number(object, 'repeats') + 1))
    return ALREADY
  end
  add_arrival(object, participants.unused(object.arrivals, who.id), coming.name(object, who.id, who.name))
  return ARRIVED
end

-- Counts the arrival and returns the reply without its last item, the reason.
local function arrive(object, request, who)
  local cycle = object.state.cycle
  local is_refused = object.state.phase == 'Failed' and not who.ended
  local code = is_refused and FAILED or count_arrival(object, who)
  local count, expected, needed = arrived(object), number(object, 'expected'), target(object)
  local next_change = until_moment(deadline(object))
  if code == ARRIVED then
    open_if_complete(object)
    tell_progress(object, progress(object))
  end
  local phase = tonumber(object.state.lastcycle or '0') >= tonumber(cycle) and 'Open' or object.state.phase
  local reply = {code, next_change, object.epoch, cycle, count, expected, needed, phase}
  if code ~= FAILED then
    remember(object, request, table.concat(reply, ' '))
  end
  return reply
end

operation('barrier_arrive', GROWS, function()
  local request, who = ARGV[1], participants.of(ARGV[2], 3)
  local object = latch_for(MAKES, BARRIER)
  -- Fails the barrier if its deadline has passed.
  advance(object)
  if not object.epoch then
    return {ABSENT, -1, '', '0', 0, 0, 0, '', ''}
  end
  -- A retry gets the reply that `arrive` has stored for its request.
  local before = answered(object, request)
  local reply = before or arrive(object, request, who)
  finish(object)
  reply[#reply + 1] = before and '' or object.state.reason or ''
  return reply
end)
