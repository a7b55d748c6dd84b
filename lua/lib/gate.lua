-- Decides the phase of gates. The controller or a local run evaluates the conditions, and gate_evaluate stores the
-- result.
--
-- Keeps only fields of the hash `<object>`, and reads `<namespace>:evaluated`, the gate that was evaluated last.
-- - `phase` is the manual `override` if there is one, and else the `verdict` of the conditions.
-- - A verdict of Open or Failed is final for the conditions and the cluster that gave it. Only a new epoch, new
--   conditions or a move to another cluster discard it. `revised` is the moment of the last move or change of
--   conditions, and `moved` that of the last move.
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed gate, its *parent*: `gate/ready/monday` is a key of `gate/ready`.
-- In a *takeover*, another cluster continues with the data in Redis.

--@import journal: broadcast, record
--@import latch: begin_life, change, clear_fields, is_whole, number, tell
--@import latch_lifecycle: latch_kind
--@import listeners: end_waits
--@import names: evaluated_key
--@import ownership: INHERITED
--@import records: FIELDS, records
--@export GATE, advance, ask, change_cluster, deadline, decide, set_deadline, settle

local EVALUATION_REST = 1000

-- The fields that an evaluation leaves, and those that only a gate with a verdict has.
local EVALUATION = {'met', 'checks', 'reason', 'evaluated', 'asked', 'superseded', 'supersededchecks'}
local DECISION = {'opened', 'failed', 'outdated', 'presentchecks'}

-- Returns when a gate fails if its conditions are still undecided, with or without a manual override; or math.huge.
local function deadline(object)
  local moment = is_whole(object) and 0 or number(object, 'deadline')
  return object.state.verdict == 'Waiting' and moment > 0 and moment or math.huge
end

local function set_deadline(object)
  local timeout = is_whole(object) and 0 or number(object, 'timeout')
  local start = math.max(number(object, 'created'), number(object, 'revised'))
  change(object, 'deadline', timeout > 0 and text(start + timeout) or '')
end

-- Returns what a key needs to know of its parent; nothing for any other gate, or while the parent is being restored.
local function parent_of(object)
  if not object.parent then
    return {}
  end
  return records.load(object.parent, {'total', 'revised', 'moved'})
end

local function begin_epoch(object)
  begin_life(object, 'Waiting', {'override', 'progress', 'shown', 'revised', 'moved'})
  clear_fields(object, EVALUATION)
  clear_fields(object, DECISION)
  local parent = parent_of(object)
  for _, field in ipairs({'total', 'revised'}) do -- an outdated key has had the total of earlier conditions
    if parent[field] then
      change(object, field, parent[field])
    end
  end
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

-- Stores a verdict. No later evaluation changes it.
local function decide(object, verdict, moment, reason)
  clear_fields(object, DECISION) -- a reset by an earlier release leaves the fields that it does not know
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

-- Discards the verdict and the last evaluation, and starts the timeout again at `moment`. An override stays.
local function judge_anew(object, moment, why)
  clear_fields(object, EVALUATION)
  clear_fields(object, DECISION)
  change(object, 'verdict', 'Waiting')
  change(object, 'revised', text(moment))
  set_deadline(object)
  settle(object, why)
end

-- Discards the verdict after a takeover, because it is about the objects of the former cluster.
local function change_cluster(object)
  change(object, 'moved', text(NOW))
  judge_anew(object, NOW, 'in another cluster')
end

-- Applies to a key the changes of conditions or cluster that its parent has had since the key's last use.
local function follow_parent(object)
  local parent = parent_of(object)
  local revised, moved = tonumber(parent.revised) or 0, tonumber(parent.moved) or 0
  -- A key that an earlier release has created lacks `revised`, so its creation counts too.
  local unseen_from = math.max(number(object, 'revised') + 1, number(object, 'created'))
  if moved >= unseen_from then
    judge_anew(object, revised, 'in another cluster')
  elseif revised >= unseen_from then
    if deadline(object) <= revised then
      advance(object)
    end
    if object.state.verdict == 'Waiting' then
      judge_anew(object, revised, 'with other conditions')
    else
      change(object, 'outdated', '1')
    end
  end
end

-- Discards a verdict that will not hold under a new spec.
local function prepare(object, spec, is_new)
  local respells = spec.respells
  spec.respells = nil
  if is_new then
    return
  end
  local state = object.state
  if object.parent then
    follow_parent(object)
    if state.outdated and state.verdict ~= 'Waiting' then
      spec.total = nil -- `met` counts the earlier conditions, and so must `total`
    end
  elseif state.owner == INHERITED then
    change_cluster(object) -- again: nothing has evaluated the gate since the takeover, and its timeout may have passed
  elseif state.conditions ~= spec.conditions and state.conditions ~= respells then
    judge_anew(object, NOW, 'with other conditions')
  end
end

local function is_another_evaluated(object)
  local latest = try('GET', evaluated_key())
  return type(latest) == 'string' and latest ~= object.meta
end

-- Requests an evaluation of the conditions, unless there was one a second ago. Returns the moment of the first request
-- that is not answered, or math.huge if there is none. A waiter's heartbeat changes nothing and only tests that gates
-- are evaluated, so any gate's evaluation answers it.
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
  prepare = prepare,
  restarts = function() return false end,
  settle = function(object, former)
    if object.state.verdict ~= 'Waiting' then
      return
    end
    if former.conditions and former.conditions ~= object.state.conditions then
      for _, field in ipairs(EVALUATION) do
        change(object, field, '')
      end
    end
    set_deadline(object)
    advance(object)
  end,
}
