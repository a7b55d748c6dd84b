-- Restores a barrier that Redis has lost, from its last status: epoch, arrivals and outcome.
-- KEY: object
-- ARGV: owner labels within delay (field value)* + state (field value)* (+ arrivals|repeated (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: acts only where no such object exists, restores no arrival withdrawn and no epoch ended since.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *cycle* lasts until the barrier opens; only a cyclic barrier has more than one.

--@import attempts: attempts
--@import barrier: BARRIER, arrival_count, is_cyclic, set_deadline
--@import latch: change, clear_fields, number, store_name
--@import latch_lifecycle: import
--@import notes: notes
--@import retries: recall

-- True if barrier_withdraw was called for an arrival while the barrier was missing, and would have taken it back. A pod
-- takes back only its own arrival. An open barrier keeps its arrivals here, and the controller withdraws a pod's again.
local function was_withdrawn(object, arrival)
  local pod_uid = object.state.phase ~= 'Open' and recall(object, 'withdrawn/' .. arrival.id)
  return pod_uid == '' or pod_uid == arrival.poduid
end

-- Writes what only a barrier keeps of an arrival or a repeat: the pod that takes it back when it leaves, and the cycle
-- in which its Job or pod has counted. `participant` is nil if the status names no such Job or pod.
local function restore_pod(object, arrival, participant)
  if arrival.poduid then
    notes.put(object, 'present', arrival.id, arrival.poduid)
  end
  if participant then
    call('ZADD', object.cycles, object.state.cycle, participant.uid)
  end
end

local function restore_arrival(object, arrival)
  call('ZADD', object.arrivals, arrival.at, arrival.id)
  store_name(object, arrival.id, arrival.name)
  if is_cyclic(object) then -- `cycles` has the last cycle in which each id has arrived
    call('ZADD', object.cycles, object.state.cycle, arrival.id)
  end
  restore_pod(object, arrival, attempts.restore_row(object, arrival))
end

-- Writes the arrivals, the last opened cycle and the deadline. `lost` has the arguments: the fields of the hash as
-- `state`, `lists.arrivals`, and in `lists.repeated` the reports that have not counted because their work had counted.
-- Returns the number of arrivals, for the history.
local function revive(object, lost)
  for _, arrival in ipairs(lost.lists.arrivals or {}) do
    if not was_withdrawn(object, arrival) then
      restore_arrival(object, arrival)
    end
  end
  for _, report in ipairs(lost.lists.repeated or {}) do
    if not was_withdrawn(object, report) then
      restore_pod(object, report, attempts.restore_repeat(object, object.arrivals, report))
    end
  end
  if object.state.phase == 'Open' then
    change(object, 'lastcycle', '1')
  elseif number(object, 'cycle') > 1 then -- each cycle before the current one has opened
    change(object, 'lastcycle', text(number(object, 'cycle') - 1))
  end
  -- The spec may have another timeout by now. But a reopening may have had a timeout of its own, so a reopened barrier
  -- keeps the deadline of the status, or its lack of one.
  if object.state.phase == 'Waiting' and not lost.state.reopened then
    set_deadline(object)
  elseif not lost.state.deadline then
    clear_fields(object, {'deadline'})
  end
  return text(arrival_count(object))
end

operation('barrier_import', GROWS, function()
  -- `import` reads the arguments. If the barrier is missing, it writes the spec and the state, and calls `revive`.
  return import(BARRIER, revive)
end)
