-- Answers whether the awaited round has ended, and counts the waiter until it has.
-- KEY: object
-- ARGV: request cycle allow_idle who
-- REPLY: code next_change_ms epoch cycle counter added open_for_ms reason
-- GUARANTEE: a waiter that subscribed before this call misses nothing after it.
--
-- A *member* is a task that the wait group counts.
-- A *round*, stored as `cycle`, lasts until all members are done.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import keys: MAKES
--@import latch: await_creation, ms_since_opening, number, publish_progress, register_waiter, save_and_announce
--@import latch: unregister_waiter
--@import latch_lifecycle: load_latch
--@import waitgroup: WAITGROUP, progress

-- Returns the code of the reply for a waiter of `round`. A group is Idle until its first member is added, and that ends
-- a wait only with `allow_idle`.
local function code_for(object, round, allow_idle)
  local phase = object.state.phase
  local has_round_ended = phase == 'Done' or number(object, 'lastcycle') >= round
  if has_round_ended or (phase == 'Idle' and allow_idle) then
    return OPEN
  elseif phase == 'Failed' then
    return FAILED
  end
  return WAITING
end

operation('waitgroup_wait', GROWS, function()
  local request = ARGV[1] -- `register_waiter` reads `who`
  local asked_round = whole(2, 'cycle', 0) -- 0 for the current one
  local allow_idle = ARGV[3] == '1'
  local object = load_latch(WAITGROUP, MAKES)
  if not object.epoch then -- the wait group does not exist
    await_creation(object, request)
    return {ABSENT, -1, '', 0, 0, 0, -1, ''}
  end
  local round = asked_round > 0 and asked_round or number(object, 'cycle')
  local code = code_for(object, round, allow_idle)
  if code == OPEN then
    unregister_waiter(object, request)
  elseif code == WAITING then
    register_waiter(object, request)
  end
  -- `failure_sentence` is about the first member that has failed, or nil.
  local pending_count, added_count, failure_sentence = progress(object)
  publish_progress(object, pending_count, added_count, failure_sentence)
  save_and_announce(object)

  local open_ms = -1
  local reason = failure_sentence or ''
  if code == OPEN then
    open_ms = ms_since_opening(object, 'done')
  elseif code == FAILED then
    reason = object.state.reason or reason
  end
  return {code, -1, object.epoch, round, pending_count, added_count, open_ms, reason}
end)
