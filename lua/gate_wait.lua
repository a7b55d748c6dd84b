-- Answers whether the gate is open, counts the waiter until it is, and requests an evaluation of its conditions.
-- KEY: object
-- ARGV: request who
-- REPLY: code next_change_ms epoch cycle met total deadline_ms|decided_for_ms reason phase unattended
-- GUARANTEE: a waiter that subscribed before this call misses nothing after it.
--
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import gate: GATE, deadline, fail_if_overdue, request_evaluation
--@import keys: MAKES
--@import latch: await_creation, ms_since_opening, ms_until_next_poll, number, publish_progress, register_waiter
--@import latch: save_and_announce, unregister_waiter
--@import latch_lifecycle: load_latch

local ONLY_CYCLE = 1 -- the reply has the form of barrier_wait's, but a gate has no cycles
local CODE_OF_PHASE = {Open = OPEN, Failed = FAILED} -- in any other phase, the wait goes on

-- Counts the waiter, and requests an evaluation. Returns in how many ms the waiter should ask again, or -1; and whether
-- the gate is *unattended*: no controller has answered such a request for UNATTENDED_AFTER ms.
local function keep_waiting(object, request)
  register_waiter(object, request)
  -- `asked_at` is the moment of the first request for an evaluation that is not answered, or math.huge.
  local asked_at = request_evaluation(object)
  local unattended_at = asked_at + UNATTENDED_AFTER
  local next_change = ms_until_next_poll(object, deadline(object), request)
  if unattended_at <= NOW then
    return next_change, true
  end
  if asked_at < math.huge then
    local ms_until_unattended = until_moment(unattended_at)
    if next_change < 0 or ms_until_unattended < next_change then
      next_change = ms_until_unattended
    end
  end
  return next_change, false
end

-- Returns the ms since the gate has opened or failed, or else those until its deadline.
local function deadline_or_decided_ms(object, code)
  if code == OPEN then
    return ms_since_opening(object, 'opened')
  elseif code == FAILED then
    return math.max(0, NOW - number(object, 'failed'))
  end
  return until_moment(deadline(object))
end

operation('gate_wait', GROWS, function()
  local request = ARGV[1] -- `register_waiter` reads `who`
  local object = load_latch(GATE, MAKES)
  if not object.epoch then -- the gate does not exist
    await_creation(object, request)
    return {ABSENT, -1, '', 0, 0, 0, -1, '', '', 0}
  end
  fail_if_overdue(object)
  local code = CODE_OF_PHASE[object.state.phase] or WAITING
  local next_change, is_unattended = -1, false
  if code == WAITING then
    next_change, is_unattended = keep_waiting(object, request)
  else
    unregister_waiter(object, request)
  end
  local met, total = number(object, 'met'), number(object, 'total') -- both count conditions
  publish_progress(object, met, total, object.state.reason)
  save_and_announce(object)
  return {
    code, next_change, object.epoch, ONLY_CYCLE, met, total, deadline_or_decided_ms(object, code),
    object.state.reason or '', object.state.phase, is_unattended and 1 or 0,
  }
end)
