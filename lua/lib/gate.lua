-- Decides the phase of gates. The controller or a local run evaluates the conditions, and gate_evaluate stores the
-- result.
--
-- Keeps only fields of the hash `<object>`, and reads `<namespace>:evaluated`, the gate that was evaluated last.
-- - `phase` is the manual `override` if there is one, and else the `verdict` of the conditions.
-- - A verdict of Open or Failed is final for the conditions and the cluster that gave it. Only a new epoch, new
--   conditions or a move to another cluster discard it. `revised` is the moment of the last move or change of
--   conditions, and `moved` that of the last move.
--
-- `object.state` has the fields of the hash as text. `number` reads one as a number or 0, and `change` sets one.
--   met, total        how many conditions the last evaluation found met, and how many there are
--   reason            what the last evaluation found missing, or why the gate has failed
--   evaluated, asked  the moments of the last evaluation, and of the first request for one since then
--   outdated          '1' in a key whose verdict is about conditions that its parent no longer has
--
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed gate, its *parent*: `gate/ready/monday` is a key of `gate/ready`.
-- In a *takeover*, another cluster continues with the data in Redis.

--@import journal: broadcast, record
--@import latch: change, clear_fields, is_parent, number, publish_state, start_epoch
--@import latch_lifecycle: latch_kind
--@import listeners: end_waits
--@import names: evaluated_key
--@import ownership: INHERITED
--@import records: FIELDS, records
--@export GATE, change_cluster, deadline, fail_if_overdue, request_evaluation, set_deadline, store_verdict, update_phase

local EVALUATION_REST = 1000 -- ms after an evaluation in which no other is requested

-- The fields that an evaluation leaves, and those that only a gate with a verdict has.
local EVALUATION = {'met', 'checks', 'reason', 'evaluated', 'asked', 'superseded', 'supersededchecks'}
local DECISION = {'opened', 'failed', 'outdated', 'presentchecks'}

-- For each phase, the event that the history gets when the gate enters it.
local EVENTS = {Open = 'opened', Failed = 'failed', Closed = 'closed', Waiting = 'waiting'}
local ONLY_CYCLE = '1' -- barriers and wait groups may open several times, and count that; a gate does not

-- Returns when a gate fails if its conditions are still undecided, with or without a manual override; or math.huge.
local function deadline(object)
  if is_parent(object) or object.state.verdict ~= 'Waiting' then
    return math.huge
  end
  local moment = number(object, 'deadline')
  return moment > 0 and moment or math.huge
end

-- Sets the deadline from the spec's timeout, where 0 means none. Of a keyed gate, only the keys have deadlines.
local function set_deadline(object)
  local timeout = is_parent(object) and 0 or number(object, 'timeout')
  local start = math.max(number(object, 'created'), number(object, 'revised'))
  change(object, 'deadline', timeout > 0 and text(start + timeout) or '')
end

-- Returns the fields that a key needs of its parent; none for any other gate, or while the parent is being restored.
local function parent_fields(object)
  if not object.parent then
    return {}
  end
  return records.load(object.parent, {'total', 'revised', 'moved'})
end

-- Starts an epoch: the gate waits, without an evaluation, a verdict or an override.
local function begin_epoch(object)
  start_epoch(object, 'Waiting', {'override', 'progress', 'shown', 'revised', 'moved'})
  clear_fields(object, EVALUATION)
  clear_fields(object, DECISION)
  local parent = parent_fields(object)
  -- A key takes these from its parent: if it was `outdated`, its own `total` is that of earlier conditions.
  for _, field in ipairs({'total', 'revised'}) do
    if parent[field] then
      change(object, field, parent[field])
    end
  end
  change(object, 'verdict', 'Waiting')
  change(object, 'cycle', ONLY_CYCLE)
  set_deadline(object)
end

-- Returns a text such as '1/3 met'.
local function how_far(object)
  return text(number(object, 'met')) .. '/' .. text(number(object, 'total')) .. ' met'
end

-- Sets the phase from override and verdict. If that changes it, the history gets an event with the text `why`, and the
-- waiters are told. If the gate stays shut, they only ask again.
local function update_phase(object, why)
  local override = object.state.override or ''
  local phase = override ~= '' and override or object.state.verdict
  if phase == object.state.phase then
    return
  end
  change(object, 'phase', phase)
  if phase == 'Open' or phase == 'Failed' then
    end_waits(object)
  end
  record(object, EVENTS[phase], '', '', '', why)
  local met, total = number(object, 'met'), number(object, 'total')
  if phase == 'Open' then
    publish_state(object, 'open', ONLY_CYCLE, met, total)
  elseif phase == 'Failed' then
    publish_state(object, 'failed', ONLY_CYCLE, met, total, object.state.reason)
  else
    broadcast(object, 'look ' .. object.epoch)
  end
end

-- Stores the verdict Open or Failed as of `moment`, which is text. No later evaluation changes it.
local function store_verdict(object, verdict, moment, reason)
  clear_fields(object, DECISION) -- a gate that was reset in an earlier format may still have some of them
  change(object, 'verdict', verdict)
  change(object, verdict == 'Open' and 'opened' or 'failed', moment)
  change(object, 'reason', reason)
  local override = object.state.override or ''
  if override ~= '' then
    record(object, 'decided', '', '', '', verdict .. ', but ' .. override .. ' by hand')
  end
  update_phase(object, reason ~= '' and reason or how_far(object))
end

-- Fails a gate whose deadline has passed before its conditions were decided.
local function fail_if_overdue(object)
  if object.epoch and deadline(object) <= NOW then
    local reason = 'timeout with ' .. how_far(object)
    local missing = object.state.reason or ''
    if missing ~= '' then
      reason = reason .. ' (' .. missing .. ')'
    end
    store_verdict(object, 'Failed', object.state.deadline, reason)
  end
end

-- Discards the verdict and the last evaluation, and starts the timeout again at `moment`. An override stays. `why` is
-- for the history.
local function discard_verdict(object, moment, why)
  clear_fields(object, EVALUATION)
  clear_fields(object, DECISION)
  change(object, 'verdict', 'Waiting')
  change(object, 'revised', text(moment))
  set_deadline(object)
  update_phase(object, why)
end

-- Discards the verdict after a takeover, because it is about the objects of the former cluster.
local function change_cluster(object)
  change(object, 'moved', text(NOW))
  discard_verdict(object, NOW, 'in another cluster')
end

-- Applies to a key the changes of conditions or cluster that its parent has had since the key's last use. A takeover
-- discards any verdict. New conditions restart only a key that was still undecided when they came.
local function follow_parent(object)
  local parent = parent_fields(object)
  local revised_at, moved_at = tonumber(parent.revised) or 0, tonumber(parent.moved) or 0
  -- The key has not seen the changes from this moment on. A key in a format before 6 lacks `revised`, so its creation
  -- counts too.
  local unseen_from = math.max(number(object, 'revised') + 1, number(object, 'created'))
  if moved_at >= unseen_from then
    discard_verdict(object, revised_at, 'in another cluster')
  elseif revised_at >= unseen_from then
    if deadline(object) <= revised_at then -- the key had timed out before, and no call has noticed
      fail_if_overdue(object)
    end
    if object.state.verdict == 'Waiting' then
      discard_verdict(object, revised_at, 'with other conditions')
    else
      change(object, 'outdated', '1')
    end
  end
end

-- Discards a verdict that will not hold under a new spec. `is_new` is true if the spec begins an epoch anyway.
local function before_new_spec(object, spec, is_new)
  -- The client sets `respells` to the stored conditions if they are only another spelling of the new ones.
  local equivalent_conditions = spec.respells
  spec.respells = nil -- it is not stored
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
    -- This is the gate's first custom resource after a takeover. Nothing has evaluated the gate since the takeover, and
    -- its timeout may have passed, so it starts once more.
    change_cluster(object)
  elseif state.conditions ~= spec.conditions and state.conditions ~= equivalent_conditions then
    discard_verdict(object, NOW, 'with other conditions')
  end
end

-- Applies a new spec to a gate that is undecided: other conditions void its evaluation, and its timeout may differ.
local function after_new_spec(object, former_spec)
  if object.state.verdict ~= 'Waiting' then
    return
  end
  -- Unlike `before_new_spec`, this also acts on conditions that are only spelled differently.
  if former_spec.conditions and former_spec.conditions ~= object.state.conditions then
    for _, field in ipairs(EVALUATION) do
      change(object, field, '')
    end
  end
  set_deadline(object)
  fail_if_overdue(object)
end

-- True if the last evaluation in the namespace was of another gate, and was only seconds ago.
local function is_another_evaluated(object)
  local last_gate = try('GET', evaluated_key()) -- false if it has expired, and a table for an error
  return type(last_gate) == 'string' and last_gate ~= object.meta
end

-- Requests an evaluation of the conditions for a waiter, unless none is needed. Returns the moment of the first request
-- that is not answered, or math.huge if there is none.
local function request_evaluation(object)
  if object.state.verdict ~= 'Waiting' or number(object, 'total') == 0 then
    return math.huge
  end
  local asked_at, evaluated_at = number(object, 'asked'), number(object, 'evaluated')
  if asked_at > 0 then
    return asked_at
  end
  if NOW - evaluated_at < EVALUATION_REST then
    return math.huge
  end
  -- A waiter that is already counted leaves `object.changed` unset. Its heartbeat only tests that gates are evaluated
  -- at all, so a recent evaluation of another gate answers it.
  local is_only_heartbeat = evaluated_at > 0 and not object.changed
  if is_only_heartbeat and is_another_evaluated(object) then
    return math.huge
  end
  change(object, 'asked', text(NOW))
  return NOW
end

-- What the code that serves all latches needs of a gate: see lib/latch_lifecycle.
local GATE = latch_kind{
  fields = FIELDS.gate_spec,
  begin_epoch = begin_epoch,
  deadline = deadline,
  fail_if_overdue = fail_if_overdue,
  before_new_spec = before_new_spec,
  needs_new_epoch = function() return false end,
  after_new_spec = after_new_spec,
}
