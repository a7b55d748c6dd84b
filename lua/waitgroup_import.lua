-- Restores a wait group that Redis has lost, from its last status: epoch, round and members.
-- KEY: object
-- ARGV: owner labels within delay (field value)* + state (field value)* (+ members|finished|repeated (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: acts only where no such object exists, and restores no epoch that has ended since.
--
-- A *member* is a task that the wait group counts.
-- A *round*, stored as `cycle`, lasts until all members are done.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import attempts: attempts
--@import latch: change, number, store_name
--@import latch_lifecycle: import
--@import waitgroup: WAITGROUP, counter

-- Writes the members, the phase and the last ended round. `lost` has the arguments: the fields of the hash as `state`,
-- and in `lists` the pending members, the finished ones, and the reports that have not counted because their work had
-- counted. Returns the number of pending members, for the history.
local function revive(object, lost)
  for _, part in ipairs({'members', 'finished'}) do
    for _, member in ipairs(lost.lists[part] or {}) do
      call('ZADD', object[part], member.at, member.id)
      store_name(object, member.id, member.name)
      attempts.restore_row(object, member)
    end
  end
  for _, report in ipairs(lost.lists.repeated or {}) do
    local participant = attempts.restore_repeat(object, object.finished, report)
    if participant then
      call('ZADD', object.finished, 'NX', 0, participant.uid) -- as waitgroup_done lists it, without counting it
    end
  end
  if lost.state.failed then
    change(object, 'phase', 'Failed')
  elseif number(object, 'added') > 0 then -- otherwise the group stays Idle
    change(object, 'phase', counter(object) == 0 and 'Done' or 'Waiting')
  end
  local round = number(object, 'cycle')
  local last_ended_round = object.state.phase == 'Done' and round or round - 1
  change(object, 'lastcycle', text(last_ended_round))
  return text(counter(object))
end

operation('waitgroup_import', GROWS, function()
  -- `import` reads the arguments. If the group is missing, it writes the spec and the state, and calls `revive`.
  return import(WAITGROUP, revive)
end)
