-- Restores a barrier that Redis has lost, from its last status: epoch, arrivals and outcome.
-- KEY: object
-- ARGV: owner labels within delay (field value)* + state (field value)* (+ arrivals (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: acts only where no such object exists, and restores no epoch that has ended since.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *cycle* lasts until the barrier opens; only a cyclic barrier has more than one.

--@import barrier: BARRIER, arrival_count, is_cyclic, set_deadline
--@import latch: change, clear_fields, number, store_name
--@import latch_lifecycle: import

-- Writes the arrivals, the last opened cycle and the deadline. `lost` has the arguments: the fields of the hash as
-- `state`, and `lists.arrivals`. Returns the number of arrivals, for the history.
local function revive(object, lost)
  for _, arrival in ipairs(lost.lists.arrivals or {}) do
    call('ZADD', object.arrivals, arrival.at, arrival.id)
    store_name(object, arrival.id, arrival.name)
    if is_cyclic(object) then -- `cycles` has the last cycle in which each id has arrived
      call('ZADD', object.cycles, object.state.cycle, arrival.id)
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
