-- Takes back the arrival of one that came to meet the others, and has left: a caller that gave up before the barrier
-- opened, or with `pod` a worker of a gang. Without that worker, an open barrier waits again.
-- KEY: object
-- ARGV: arrival (name|attempt|pool|pod|request value)*
-- REPLY: code next_change_ms
-- GUARANTEE: the arrival of a pod that has replaced this one stays; a retry changes nothing; the arrival of
-- `request` does not count if it is still on its way.
--
-- A *gang* is a group of pods that wait for each other at a barrier, to start together.
-- `change` sets a field of the object's hash. `finish` ends the call: it saves and announces what has changed.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import barrier: BARRIER, advance, arrived, deadline, is_cyclic, progress, set_deadline, target
--@import journal: record
--@import keys: USES
--@import latch: change, clear_fields, finish, tell_progress
--@import latch_lifecycle: latch_for
--@import notes: notes
--@import participants: participants
--@import retries: memory_key

-- Removes the arrival of the participant `who`. An open barrier that is below its target then waits again.
local function withdraw(object, who)
  local was_counted = call('ZREM', object.arrivals, who.id) == 1
  call('ZREM', object.cycles, who.id, who.uid)
  call('HDEL', object.called, who.id)
  notes.drop(object, 'present', who.id)
  participants.forget(object, who, was_counted)
  record(object, 'withdrawn', who.id, '', text(arrived(object)), 'cycle=' .. object.state.cycle, who.name)
  if object.state.phase == 'Open' and arrived(object) < target(object) then
    clear_fields(object, {'lastcycle', 'opened', 'deadline'})
    change(object, 'phase', 'Waiting')
    change(object, 'reopened', text(NOW))
    record(object, 'reopened', '', '', '', 'without ' .. who.name)
  elseif is_cyclic(object) and arrived(object) == 0 then
    set_deadline(object)
  end
  tell_progress(object, progress(object))
end

operation('barrier_withdraw', FREES, function()
  local who = participants.of(ARGV[1], 2)
  local object = latch_for(USES, BARRIER)
  if not object.epoch then
    return {ABSENT, -1}
  end
  advance(object)
  -- A pod takes back only an arrival that is noted as its own. Any other caller takes one back only before the opening.
  local is_present = who.pod and notes.get(object, 'present', who.id) == who.pod
    or not who.pod and object.state.phase ~= 'Open' and call('ZSCORE', object.arrivals, who.id)
  if is_present then
    withdraw(object, who)
  end
  if who.request then
    -- Stores a reply for that request, unless it has one. If its barrier_arrive comes late, it is taken for a retry,
    -- and counts nothing.
    try('SET', memory_key(object, who.request), ABSENT .. ' -1 0 0 0 0 0 -', 'NX', 'PX', MEMORY_TTL)
  end
  finish(object)
  return {is_present and LEFT or UNCHANGED, until_moment(deadline(object))}
end)
