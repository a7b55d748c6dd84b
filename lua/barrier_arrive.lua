-- Counts a distinct arrival, and opens the barrier if it was the last one needed. A failed barrier counts only
-- the work of pods that have `ended`: they cannot arrive again if it is reopened.
-- KEY: object
-- ARGV: request arrival (name|attempt|pool|pod|ended|caller value)*
-- REPLY: code next_change_ms epoch cycle arrived expected target phase reason
-- GUARANTEE: an id counts once a cycle; a retry answers as the first call did; an acknowledged arrival stays.
--
-- A *cycle* lasts until the barrier opens; only a cyclic barrier has more than one.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- `change` sets a field of the object's hash, which `object.state` has.
-- A *note* is a fact about a participant, stored under a topic for the current cycle.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import attempts: attempts
--@import barrier: BARRIER, add_arrival, arrival_count, deadline, fail_if_overdue, open_if_complete, progress, target
--@import coming: coming
--@import keys: MAKES
--@import latch: change, number, publish_progress, save_and_announce, stored_reply
--@import latch_lifecycle: load_latch
--@import leftovers: leftovers
--@import notes: notes
--@import participants: participants
--@import retries: remember

-- A `participant` has these fields from the arguments:
--   id        the id of its work, under which it is counted
--   name      the name that people see, or ''
--   attempt   the uid of its Job or pod, or '' for any other caller
--   uid       the id of this one attempt
--   pod       the uid of a running pod, which takes the arrival back if it leaves; or nil
--   ended     set if the call reports a pod that has ended, or else nil
--   caller    the uid of the pod that calls or is reported, or nil

-- True if a pod that has ended was counted before: it counts in only one cycle, however often it is reported. The zset
-- `cycles` has that cycle, and the note `tried` marks a reported attempt. Formats 1 and 2 have no notes. For a pod that
-- is counted in the current cycle without that note, the result is false, so that the caller writes the notes.
local function was_reported_before(object, participant)
  local counted_cycle = tonumber(call('ZSCORE', object.cycles, participant.uid) or '')
  if not counted_cycle then
    return false
  end
  return counted_cycle ~= number(object, 'cycle') or notes.get(object, 'tried', participant.uid)
end

-- Returns ARRIVED if the participant is counted now, ALREADY if its work counts, and OPEN if the barrier no longer
-- waits and has all its `expected` arrivals.
local function count_arrival(object, participant)
  if participant.ended and was_reported_before(object, participant) then
    return ALREADY
  end
  local is_new = participants.is_new(object, object.arrivals, participant) -- no attempt at its work counts yet
  -- Late arrivals count up to `expected`, as when a quorum has opened the barrier early.
  local is_late = is_new and object.state.phase ~= 'Waiting'
  if is_late and arrival_count(object) >= number(object, 'expected') then
    return OPEN
  end

  -- Remember the attempt, also if its work counts already.
  participants.note(object, participant, is_new)
  if participant.attempt ~= '' then
    call('ZADD', object.cycles, object.state.cycle, participant.uid) -- for `was_reported_before`
  end
  if participant.pod then
    notes.put(object, 'present', participant.id, participant.pod) -- for barrier_withdraw
  end

  if not is_new then
    change(object, 'repeats', text(number(object, 'repeats') + 1)) -- only for the status
    return ALREADY
  end
  local arrival_id = participants.unused_row(object.arrivals, participant.id) -- the id, made unique if it is taken
  add_arrival(object, arrival_id, coming.display_name(object, participant.id, participant.name))
  attempts.note_row(object, arrival_id, participant)
  return ARRIVED
end

-- Counts the arrival, and returns the reply without its last item, the reason. Stores that reply for a retry.
local function arrive(object, request, participant)
  local code = FAILED
  if object.state.phase ~= 'Failed' or participant.ended then
    code = count_arrival(object, participant)
  end
  -- The reply is about the cycle of the arrival, so read these before a cyclic barrier opens and begins the next one.
  local cycle = object.state.cycle
  local count, expected, needed = arrival_count(object), number(object, 'expected'), target(object)
  local next_change = until_moment(deadline(object))
  if code == ARRIVED then
    open_if_complete(object)
    publish_progress(object, progress(object))
  end
  local has_cycle_opened = tonumber(object.state.lastcycle or '0') >= tonumber(cycle)
  local phase = has_cycle_opened and 'Open' or object.state.phase
  local reply = {code, next_change, object.epoch, cycle, count, expected, needed, phase}
  if code ~= FAILED then
    remember(object, request, table.concat(reply, ' '))
  end
  return reply
end

operation('barrier_arrive', GROWS, function()
  local request, arrival_id = unpack(ARGV, 1, 2)
  local participant = participants.read(arrival_id, 3) -- its other fields begin at ARGV[3]
  local first_reply = stored_reply(request)
  if first_reply then -- the call is a retry
    first_reply[#first_reply + 1] = '' -- the reason, which only a failed arrival has
    return first_reply
  end
  if leftovers.is_excluded(participant.caller) then
    return {REFUSED, -1, '', '0', 0, 0, 0, '', ''}
  end
  local object = load_latch(BARRIER, MAKES)
  fail_if_overdue(object)
  if not object.epoch then -- the barrier does not exist
    return {ABSENT, -1, '', '0', 0, 0, 0, '', ''}
  end
  local reply = arrive(object, request, participant)
  save_and_announce(object)
  reply[#reply + 1] = object.state.reason or ''
  return reply
end)
