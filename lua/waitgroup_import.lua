-- Restores a wait group that Redis has lost, from its last status: epoch, round and members.
-- KEY: object
-- ARGV: owner labels within delay (field value)* + state (field value)* (+ members|finished (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: acts only where no such object exists, and restores no epoch that has ended since.
--
-- A *member* is a task that the wait group counts.
-- A *round*, stored as `cycle`, lasts until all members are done.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import latch: change, note_name, number
--@import latch_lifecycle: import
--@import waitgroup: WAITGROUP, counter

-- Writes the members, the phase and the last ended round from `lost`, the arguments. Returns the counter, for the
-- history.
local function revive(object, lost)
  for _, part in ipairs({'members', 'finished'}) do
    for _, member in ipairs(lost.lists[part] or {}) do
      call('ZADD', object[part], member.at, member.id)
      note_name(object, member.id, member.name)
    end
  end
  if lost.state.failed then
    change(object, 'phase', 'Failed')
  elseif number(object, 'added') > 0 then
    change(object, 'phase', counter(object) == 0 and 'Done' or 'Waiting')
  end
  local round = number(object, 'cycle')
  change(object, 'lastcycle', text(object.state.phase == 'Done' and round or round - 1))
  return text(counter(object))
end

operation('waitgroup_import', GROWS, function()
  return import(WAITGROUP, revive)
end)
