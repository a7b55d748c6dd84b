-- Evaluates gates. A manual override wins over the verdict of the conditions, which is final.

--@import journal: broadcast, record
--@import latch: begin_life, change, is_whole, number, tell
--@import latch_lifecycle: latch_kind
--@import listeners: end_waits
--@import names: evaluated_key
--@import records: FIELDS
--@export GATE, advance, ask, deadline, decide, set_deadline, settle

local EVALUATION_REST = 1000

-- The moment at which a gate fails if its conditions are still undecided, with or without a manual override.
local function deadline(object)
  local moment = is_whole(object) and 0 or number(object, 'deadline')
  return object.state.verdict == 'Waiting' and moment > 0 and moment or math.huge
end

local function set_deadline(object)
  local timeout = is_whole(object) and 0 or number(object, 'timeout')
  change(object, 'deadline', timeout > 0 and text(number(object, 'created') + timeout) or '')
end

local function begin_epoch(object)
  begin_life(object, 'Waiting', {
    'override', 'opened', 'failed', 'reason', 'met', 'checks', 'evaluated', 'asked', 'progress', 'shown',
    'superseded', 'supersededchecks',
  })
  change(object, 'verdict', 'Waiting')
  change(object, 'cycle', '1')
  set_deadline(object)
end

local function how_far(object)
  return text(number(object, 'met')) .. '/' .. text(number(object, 'total')) .. ' met'
end

local EVENTS = {Open = 'opened', Failed = 'failed', Closed = 'closed', Waiting = 'waiting'}

-- Sets the phase from override and verdict. Waiters are notified; if the gate stays shut, they only ask again.
local function settle(object, why)
  local override = object.state.override or ''
  local phase = override ~= '' and override or object.state.verdict
  if phase == object.state.phase then
    return
  end
  change(object, 'phase', phase)
  local ends_waits = phase == 'Open' or phase == 'Failed'
  if ends_waits then
    end_waits(object)
  end
  record(object, EVENTS[phase], '', '', '', why)
  if ends_waits then
    tell(object, phase == 'Open' and 'open' or 'failed', '1', number(object, 'met'), number(object, 'total'),
      phase == 'Failed' and object.state.reason or nil)
  else
    broadcast(object, 'look ' .. object.epoch)
  end
end

-- Stores a verdict. It is final until a reset.
local function decide(object, verdict, moment, reason)
  change(object, 'verdict', verdict)
  change(object, verdict == 'Open' and 'opened' or 'failed', moment)
  change(object, 'reason', reason)
  if (object.state.override or '') ~= '' then
    record(object, 'decided', '', '', '', verdict .. ', but ' .. object.state.override .. ' by hand')
  end
  settle(object, reason ~= '' and reason or how_far(object))
end

-- Fails a gate whose deadline has passed before its conditions were decided.
local function advance(object)
  if object.epoch and deadline(object) <= NOW then
    local missing = object.state.reason or ''
    decide(object, 'Failed', object.state.deadline,
      'timeout with ' .. how_far(object) .. (missing ~= '' and ' (' .. missing .. ')' or ''))
  end
end

local function is_another_evaluated(object)
  local latest = try('GET', evaluated_key())
  return type(latest) == 'string' and latest ~= object.meta
end

-- Requests an evaluation of the conditions, unless there was one a second ago. Returns the time of the first request.
-- A waiter's heartbeat changes nothing and only tests that gates are evaluated, so any gate's evaluation answers it.
local function ask(object)
  if object.state.verdict ~= 'Waiting' or number(object, 'total') == 0 then
    return math.huge
  end
  local asked, evaluated = number(object, 'asked'), number(object, 'evaluated')
  if asked > 0 then
    return asked
  elseif NOW - evaluated < EVALUATION_REST then
    return math.huge
  elseif evaluated > 0 and not object.changed and is_another_evaluated(object) then
    return math.huge
  end
  change(object, 'asked', text(NOW))
  return NOW
end

local GATE = latch_kind{
  fields = FIELDS.gate_spec,
  advance = advance,
  begin = begin_epoch,
  deadline = deadline,
  restarts = function() return false end,
  settle = function(object, former)
    if object.state.verdict ~= 'Waiting' then
      return
    end
    if former.conditions and former.conditions ~= object.state.conditions then
      for _, field in ipairs({'met', 'checks', 'reason', 'evaluated', 'asked', 'superseded', 'supersededchecks'}) do
        change(object, field, '')
      end
    end
    set_deadline(object)
    advance(object)
  end,
}
