-- Takes back the arrival of one that came to meet the others, and has left: a caller that gave up before the barrier
-- opened, or with `pod` a worker of a gang. Without that worker, an open barrier waits again.
-- KEY: object
-- ARGV: arrival (name|attempt|pool|pod|request value)*
-- REPLY: code next_change_ms
-- GUARANTEE: the arrival of a pod that has replaced this one stays; a retry changes nothing; the arrival of
-- `request` does not count if it is still on its way.
--
-- A *gang* is a group of pods that wait for each other at a barrier, to start together.
-- `change` sets a field of the object's hash, which `object.state` has.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import barrier: BARRIER, arrival_count, deadline, fail_if_overdue, is_cyclic, progress, set_deadline, target
--@import journal: record
--@import keys: USES
--@import latch: change, clear_fields, publish_progress, save_and_announce
--@import latch_lifecycle: load_latch
--@import notes: notes
--@import participants: participants
--@import retries: memory_key, remember

-- A `participant` has these fields from the arguments:
--   id        the id under which it has arrived
--   name      the name that people see, or ''
--   uid       the uid of its Job or pod, or else its id
--   pod       the uid of the gang's worker that has left, or nil
--   request   the id of a call of barrier_arrive that got no reply, or nil

-- A reply of barrier_arrive, as it is stored for retries, that says that nothing was counted.
local REPLY_WITHOUT_ARRIVAL = ABSENT .. ' -1 0 0 0 0 0 -'

-- True if the participant has an arrival that it may take back. A pod takes back only one that is noted as its own, and
-- not that of a pod that has replaced it. Any other caller takes one back only before the opening.
local function may_withdraw(object, participant)
  if participant.pod then
    return notes.get(object, 'present', participant.id) == participant.pod
  end
  return object.state.phase ~= 'Open' and call('ZSCORE', object.arrivals, participant.id)
end

-- Removes the participant's arrival. An open barrier that is below its target then waits again.
local function withdraw(object, participant)
  local id = participant.id
  local was_counted = call('ZREM', object.arrivals, id) == 1
  -- Remove what else is stored about it: its last cycle, its name, its pod, and the notes on its Job.
  call('ZREM', object.cycles, id, participant.uid)
  call('HDEL', object.called, id)
  notes.drop(object, 'present', id)
  participants.forget(object, participant, was_counted)
  record(object, 'withdrawn', id, '', text(arrival_count(object)), 'cycle=' .. object.state.cycle, participant.name)

  if object.state.phase == 'Open' and arrival_count(object) < target(object) then
    clear_fields(object, {'lastcycle', 'opened', 'deadline'}) -- the timeout starts again with the next waiter
    change(object, 'phase', 'Waiting')
    change(object, 'reopened', text(NOW))
    record(object, 'reopened', '', '', '', 'without ' .. participant.name)
  elseif is_cyclic(object) and arrival_count(object) == 0 then
    set_deadline(object) -- a cycle without arrivals has none
  end
  publish_progress(object, progress(object))
end

operation('barrier_withdraw', FREES, function()
  local arrival_id = ARGV[1]
  local participant = participants.read(arrival_id, 2) -- its other fields begin at ARGV[2]
  local object = load_latch(BARRIER, USES)
  if not object.epoch then -- the barrier does not exist
    -- Redis may have lost it, and barrier_import must not bring this arrival back.
    remember(object, 'withdrawn/' .. participant.id, participant.pod or '')
    return {ABSENT, -1}
  end
  fail_if_overdue(object)
  local code = UNCHANGED
  if may_withdraw(object, participant) then
    withdraw(object, participant)
    code = LEFT
  end
  if participant.request then
    -- Stores a reply for that request, unless it has one. If its barrier_arrive comes late, it is taken for a retry,
    -- and counts nothing.
    try('SET', memory_key(object, participant.request), REPLY_WITHOUT_ARRIVAL, 'NX', 'PX', MEMORY_TTL)
  end
  save_and_announce(object)
  return {code, until_moment(deadline(object))}
end)
