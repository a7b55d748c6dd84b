-- Answers whether the awaited round has ended, and counts the waiter until it has.
-- KEY: object
-- ARGV: request cycle allow_idle who
-- REPLY: code next_change_ms epoch cycle counter added open_for_ms reason
-- GUARANTEE: a waiter that subscribed before this call misses nothing after it.
--
-- A *member* is a task that the wait group counts.
-- A *round*, stored as `cycle`, lasts until all members are done.
-- `finish` ends the call: it saves and announces what has changed.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import keys: MAKES
--@import latch: await_creation, finish, number, open_for, register, tell_progress, unregister
--@import latch_lifecycle: latch_for
--@import waitgroup: WAITGROUP, progress

operation('waitgroup_wait', GROWS, function()
  local request, cycle, allow_idle = ARGV[1], whole(2, 'cycle', 0), ARGV[3] == '1'
  local object = latch_for(MAKES, WAITGROUP)
  if not object.epoch then
    await_creation(object, request)
    return {ABSENT, -1, '', 0, 0, 0, -1, ''}
  end
  local phase = object.state.phase
  local wanted = cycle > 0 and cycle or number(object, 'cycle')
  local code = WAITING
  if phase == 'Done' or number(object, 'lastcycle') >= wanted or (phase == 'Idle' and allow_idle) then
    code = OPEN
    unregister(object, request)
  elseif phase == 'Failed' then
    code = FAILED
  else
    register(object, request)
  end
  -- `trouble` is a sentence on the first member that has failed, or nil.
  local left, added, trouble = progress(object)
  tell_progress(object, left, added, trouble)
  finish(object)
  local open_ms = code == OPEN and open_for(object, 'done') or -1
  local reason = code == FAILED and object.state.reason or trouble or ''
  return {code, -1, object.epoch, wanted, left, added, open_ms, reason}
end)
