-- Changes the states of holds. A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has
-- opened. So a pipeline keeps its lock between its Jobs `deploy` and `test`. The controller renews and ends holds.
--
--   waiting      It waits for its lock.
--   active       It has the lease. Each of its pods joins that lease as a *member*.
--   finished     Its Job or barrier has ended, or maxHold has passed. `hold.outcome` says which.
--   lost         Its lease has ended too early: it expired, or was released by hand.
--   superseded   A mutex's `onConflict` has skipped or cancelled it in favour of other work.
--
-- docs/holds.md has the table of what a new pod does in each state, and lib/hold_records describes the fields of
-- `hold`. A *run* is one execution of a pipeline, such as tonight's, and its *steps* are its Jobs. A hold is *complete*
-- if it has ended and left no run to continue, as when its barrier has opened. The controller *tracks* a hold from its
-- grant until its Job or barrier has ended. Three fields matter throughout:
--   seen          When the lease was last known to be held, negative if the hold is superseded. Nil unless tracked.
--   ended         When the hold was last active. Nil while it is, and while it waits to begin from the start.
--   overtakenby   The first holder that has had the lock since then, and may have changed what the lock protects.
--
-- Keeps the field `hold` of `<object>:lease:<holder>`, and changes the records of lib/hold_records. Nothing here ends a
-- lease that has a living member: the end of a hold only removes `hold`, and the lease then ends with its last member.

--@import hold_pods: hold_pods
--@import hold_records: hold_records
--@import journal: record
--@import member_lists: member_name
--@import membership: membership
--@import names: holds_key
--@export holds

-- The outcomes that a barrier gives a hold. They say more about its work than the results of its pods do.
local BARRIER_OUTCOMES = {Opened = true, Failed = true, Deleted = true}

local holds = {}

-- Turns the lease of an active hold into an ordinary one, which ends with its last member. If no member is left, the
-- lease ends now, and the history gives `reason` for that. It does not change `hold.state`.
function holds.let_go(hold, reason)
  hold.object.changed = true
  if hold.state ~= 'active' then
    return
  end
  call('HDEL', hold.lease.key, 'hold')
  hold.lease.is_hold = false
  hold.ended = text(NOW)
  local lease_lives_on = membership.settle(hold.lease)
  if not lease_lives_on then
    record(hold.object, 'released', hold.holder, hold.token, '', reason)
  end
end

-- Notes that the Job or barrier of a hold has ended with `outcome`, and keeps the record for `record_ttl` ms, or else
-- for a week. An active hold becomes finished. One that was lost or superseded before stays so.
function holds.finish(hold, outcome, record_ttl)
  local was_active = hold.state == 'active'
  if was_active and BARRIER_OUTCOMES[outcome] then
    -- The event `released` cannot carry the outcome, because the lease may last until a pod has left.
    record(hold.object, 'hold-ended', hold.holder, hold.token, '', outcome)
  end
  holds.let_go(hold, 'its hold has ended')
  if was_active then
    hold.state = 'finished'
  end
  hold.outcome = outcome
  if hold_records.is_complete(hold) then
    hold.overtakenby = nil -- no step is left that another holder could have disturbed
  end
  hold_records.untrack(hold)
  hold_records.save(hold, record_ttl)
end

-- Ends a hold that has lost to other work at a mutex with `onConflict`. `run` is for a hold that knows no run yet.
function holds.supersede(object, holder, run)
  local hold = hold_records.load(object, holder)
  holds.let_go(hold, 'its hold was superseded')
  hold.state = 'superseded'
  hold.outcome = nil
  hold.token = hold.token or '0' -- it may never have had a lease
  hold.run = hold.run or run
  -- The controller tracks it until its Job or barrier ends, so that its later pods are superseded too.
  hold_records.track(hold, hold_records.superseded_score()) -- sets `hold.seen` to minus NOW
  hold_records.save(hold)
end

-- Forgets when a hold began and which steps it has had, because its next pod begins another run.
local function forget_run(hold)
  hold.since = nil
  hold.steps = nil
end

-- Forgets which pods a hold has had.
local function forget_pods(hold)
  hold.pods = nil
  hold.unlisted = nil
end

-- Lets a hold that is not active wait for its lock again. With `from_start`, its work begins again at the first step,
-- so it no longer matters who has had the lock in between. The caller saves the record.
function holds.wait_again(hold, from_start)
  local is_complete = hold_records.is_complete(hold)
  if is_complete then
    forget_run(hold)
  end
  if from_start or is_complete then
    hold.ended = nil
    hold.overtakenby = nil
    forget_pods(hold)
  end
  hold.state = 'waiting'
  hold.outcome = nil
  hold.object.changed = true
  hold_records.untrack(hold)
end

-- True if a request would continue a run in the middle, although another holder has had the lock since: the run `v1`
-- would test what `v2` has deployed. `Hold.admits` in models/holds.py predicts this.
local function is_out_of_turn(hold, request)
  local is_other_run = hold.run and hold.run ~= request.run
  if not hold.overtakenby or is_other_run then
    return false
  end
  local step_number = request.step ~= '' and hold_pods.step_number(hold, request.step)
  if step_number == 1 then
    return false -- the run starts over
  end
  if hold.run then
    return true
  end
  -- Without the name of a run, a step that the hold does not know may be the first step of the next run.
  local is_known_step = step_number
  return is_known_step
end

-- True if a hold is lost or superseded, and the request is from no `koncli rerun` that came after that.
-- `request.rerun_at` is when that command made the pod's Job, or 0.
local function needs_rerun(hold, request)
  local is_tracked = hold.seen
  if hold.state == 'active' or not is_tracked then
    return false
  end
  local last_held_at = hold_records.read_score(hold.seen)
  return last_held_at >= request.rerun_at
end

-- True if a hold waits to begin again from the start, but pods still keep its former lease alive. A new pod must not
-- join that lease: its permits must reach the object's waiters first.
local function has_former_lease(hold)
  local begins_from_start = hold.state == 'waiting' and not hold.ended
  return begins_from_start and hold.lease and hold.lease.token == hold.token
end

-- Notes that the pod of a request waits for an earlier pod of the hold to end.
local function note_replacement(hold, request)
  hold.asked = text(NOW)
  local has_changed = hold_pods.put(hold, request, 'replacing')
  if has_changed then
    hold.object.changed = true
  end
  hold_records.save(hold)
end

-- Returns why a request may not join or queue for a hold: the code of the reply, and maybe a table of further fields
-- for it. Returns nil if the request may go on. PROBING means "not yet: ask again soon".
local function obstacle(hold, request)
  local is_waiting_for_rerun = needs_rerun(hold, request)
  if is_waiting_for_rerun and hold.state == 'superseded' then
    return SUPERSEDED
  elseif is_out_of_turn(hold, request) then
    return LOST, {overtaken_by = hold.overtakenby}
  elseif is_waiting_for_rerun then
    return LOST
  end
  -- The name of an earlier pod that still does the same work, such as one that is being evicted.
  local predecessor = hold_pods.predecessor(hold, request)
  if predecessor or has_former_lease(hold) then
    note_replacement(hold, request)
    return PROBING, {predecessor = predecessor}
  end
  return nil
end

-- Gives each *item* of a request, which is what it asks of one object, the hold at that object as `hold_record`.
-- Returns nil if the request may go on. Otherwise returns the code of the reply, the object that is the cause, and for
-- PROBING the ms after which to ask again; further fields for the reply are then in `request.remarks`.
function holds.objection(request)
  for _, item in ipairs(request.items) do
    local is_rate_limit = item.object.window -- a rate limit counts starts, and has nothing to hold
    if not is_rate_limit then
      item.hold_record = hold_records.load(item.object, request.holder)
      local code, remarks = obstacle(item.hold_record, request)
      if code then
        request.remarks = remarks
        local ask_again_after = code == PROBING and PROBE_WINDOW or nil
        return code, item.object, ask_again_after
      end
    end
  end
  return nil
end

-- Returns the items that a request must acquire: those at whose object its hold is not active. If the hold is active at
-- all of them, it returns all, because the request then only joins their leases.
function holds.lacking(request)
  local lacking = {}
  for _, item in ipairs(request.items) do
    local is_held = item.hold_record and item.hold_record.state == 'active'
    if not is_held then
      lacking[#lacking + 1] = item
    end
  end
  if #lacking == 0 then
    return request.items
  end
  return lacking
end

-- Notes that a request stands in the queue for the lock of its hold, unless the hold still has a lease.
function holds.queue(hold, request)
  if hold.state == 'active' or hold.lease then
    return
  end
  if hold.state ~= 'waiting' then
    holds.wait_again(hold, false)
  end
  -- An interrupted run keeps its name, which `is_out_of_turn` still needs.
  local has_interrupted_run = hold.ended
  if not has_interrupted_run then
    hold.run = request.run
  end
  hold_records.save(hold)
end

-- Turns an ordinary lease into that of a hold.
local function make_hold(lease)
  membership.share(lease) -- so that it no longer ends with its first pod
  call('HSET', lease.key, 'hold', '1')
  lease.is_hold = true
  membership.settle(lease) -- gives it at least one TTL from now
end

-- Adds the pod of a granted request to its hold, which is active from then on.
function holds.join(hold, request)
  local lease = hold.lease
  -- `obstacle` admits only the first step of a run to a hold that was overtaken.
  local begins_run = hold.overtakenby or hold_records.is_complete(hold)
  if begins_run then
    forget_run(hold)
    local is_new_lease = lease.token ~= hold.token -- otherwise pods of the run before are still its members
    if is_new_lease then
      forget_pods(hold)
    end
  end
  if not lease.is_hold then
    make_hold(lease)
  end
  hold.run = request.run
  hold_pods.add_step(hold, request.job, request.step)
  hold_pods.put(hold, request, 'joined')
  hold_records.activate(hold)
  -- The controller ends a hold only if `seen` is what it last read. So that must change even in the millisecond of a
  -- renewal, or a decision from before this pod would end the hold.
  hold_records.track(hold, math.max(NOW, (hold.seen or 0) + 1))
  hold_records.save(hold)
end

-- Returns the holder of a hold at an object of which the pod of a request is a member, or nil. The reply to a
-- blocked pod names that hold only as a hint, so this reads only the first PAGE leases.
function holds.of_pod(object, request)
  local namespace_has_holds = call('ZCARD', holds_key()) > 0
  if not namespace_has_holds then
    return nil
  end
  local pod_as_member = member_name(request.pod, request.uid, request.node)
  for _, holder in ipairs(members(object.leases, 0, PAGE)) do
    local lease = membership.read(object, holder)
    if lease and lease.is_hold and membership.has_client(lease, pod_as_member) then
      return holder
    end
  end
  return nil
end
