-- Answers whether the gate is open, counts the waiter until it is, and requests an evaluation of its conditions.
-- KEY: object
-- ARGV: request who
-- REPLY: code next_change_ms epoch cycle met total deadline_ms|decided_for_ms reason phase unattended
-- GUARANTEE: a waiter that subscribed before this call misses nothing after it.
--
-- `finish` ends the call: it saves and announces what has changed.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import gate: GATE, advance, ask, deadline
--@import keys: MAKES
--@import latch: await_creation, finish, look_again, number, open_for, register, tell_progress, unregister
--@import latch_lifecycle: latch_for

-- Counts the waiter. Returns when it should ask again, and 1 if its request for an evaluation is not answered.
local function stay(object, request)
  register(object, request)
  -- `asked` is the moment of the first request for an evaluation that is not answered, or math.huge.
  local asked = ask(object)
  local next_change = look_again(object, deadline(object), request)
  if asked + UNATTENDED_AFTER <= NOW then
    return next_change, 1
  elseif asked < math.huge then
    local moment = until_moment(asked + UNATTENDED_AFTER)
    next_change = next_change < 0 and moment or math.min(next_change, moment)
  end
  return next_change, 0
end

operation('gate_wait', GROWS, function()
  local request = ARGV[1]
  local object = latch_for(MAKES, GATE)
  if not object.epoch then
    await_creation(object, request)
    return {ABSENT, -1, '', 0, 0, 0, -1, '', '', 0}
  end
  advance(object)
  local code = ({Open = OPEN, Failed = FAILED})[object.state.phase] or WAITING
  local next_change, unattended = -1, 0
  if code == WAITING then
    next_change, unattended = stay(object, request)
  else
    unregister(object, request)
  end
  tell_progress(object, number(object, 'met'), number(object, 'total'), object.state.reason)
  finish(object)
  -- For the reply: the ms until the deadline, or since the gate has opened or failed.
  local span = until_moment(deadline(object))
  if code == OPEN then
    span = open_for(object, 'opened')
  elseif code == FAILED then
    span = math.max(0, NOW - number(object, 'failed'))
  end
  return {
    code, next_change, object.epoch, 1, number(object, 'met'), number(object, 'total'), span,
    object.state.reason or '', object.state.phase, unattended,
  }
end)
