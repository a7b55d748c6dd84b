-- Holds: leases that outlast their pods, until a Job has ended or a barrier has opened. So a pipeline keeps its lock
-- between two Jobs. The controller renews and ends them. This file has the changes of their states, and implements the
-- table in docs/holds.md of what a new pod does in each.
--
-- Keeps the field `hold` of `<object>:lease:<holder>`, and changes the records of lib/hold_records. Nothing here ends a
-- lease that has a living member: the end of a hold only removes `hold`, and the lease then ends with its last member.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *run* is one execution of a pipeline, such as tonight's.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.

--@import hold_pods: hold_pods
--@import hold_records: hold_records
--@import journal: record
--@import legacy: legacy
--@import member_lists: member_name
--@import membership: membership
--@import names: holds_key
--@export holds

-- The outcomes that say more about the work of a hold than the results of its pods do.
local OF_BARRIERS = {Opened = true, Failed = true, Deleted = true}

local holds = {}

-- Lets the lease of an active hold end with its last member.
function holds.let_go(hold, why)
  hold.object.changed = true
  if hold.state == 'active' then
    call('HDEL', hold.lease.key, 'hold')
    hold.lease.is_hold, hold.ended = false, text(NOW)
    if not membership.settle(hold.lease) then
      record(hold.object, 'released', hold.holder, hold.token, '', why)
    end
  end
end

-- Notes the end of a hold's Job or barrier. One that was lost or superseded before stays so.
function holds.finish(hold, outcome, ttl)
  if hold.state == 'active' and OF_BARRIERS[outcome] then
    -- The release cannot carry this, because the lease may last until a pod has left.
    record(hold.object, 'hold-ended', hold.holder, hold.token, '', outcome)
  end
  holds.let_go(hold, 'its hold has ended')
  hold.state, hold.outcome = hold.state == 'active' and 'finished' or hold.state, outcome
  if hold_records.is_complete(hold) then
    hold.overtakenby = nil
  end
  hold_records.tend(hold, nil)
  hold_records.save(hold, ttl)
end

-- Ends a hold that has lost to other work at a mutex with `onConflict`.
function holds.supersede(object, holder, run)
  local hold = hold_records.load(object, holder)
  holds.let_go(hold, 'its hold was superseded')
  hold.state, hold.outcome, hold.token = 'superseded', nil, hold.token or '0'
  hold.run = hold.run or run
  hold_records.tend(hold, legacy.superseded_score())
  hold_records.save(hold)
end

-- Lets a hold that is not active wait for its lock again. If it begins `anew`, it forgets its pods, and who has had the
-- lock in between.
function holds.wait_again(hold, anew)
  if hold_records.is_complete(hold) then
    hold.since, hold.steps, anew = nil, nil, true
  end
  if anew then
    hold.ended, hold.overtakenby, hold.pods, hold.unlisted = nil, nil, nil, nil
  end
  hold.state, hold.outcome, hold.object.changed = 'waiting', nil, true
  hold_records.tend(hold, nil)
end

-- True if a request would continue a run although another holder has had the lock. `Hold.admits` predicts this.
local function is_out_of_turn(hold, request)
  if not hold.overtakenby or (hold.run and hold.run ~= request.run) then
    return false
  end
  local place = request.step ~= '' and hold_pods.place_of(hold, request.step)
  if place == 1 then
    return false
  end
  return hold.run or place -- without a run, a new name may be the next run's first step
end

-- Returns what keeps a request from a hold: a code, and further fields for the reply. Nil if nothing does.
local function obstacle(hold, request)
  local needs_rerun = hold.state ~= 'active' and hold.seen and legacy.read_hold_score(hold.seen) >= request.rerun_at
  if needs_rerun and hold.state == 'superseded' then
    return SUPERSEDED
  elseif is_out_of_turn(hold, request) then
    return LOST, {overtaken_by = hold.overtakenby}
  elseif needs_rerun then
    return LOST
  end
  local predecessor = hold_pods.predecessor(hold, request)
  -- The lease of a hold that has given way, or begins anew, must reach the waiters.
  local is_draining = hold.state == 'waiting' and not hold.ended and hold.lease and hold.lease.token == hold.token
  if predecessor or is_draining then
    hold.asked = text(NOW)
    hold.object.changed = hold_pods.put(hold, request, 'replacing') or hold.object.changed
    hold_records.save(hold)
    return PROBING, {predecessor = predecessor}
  end
  return nil
end

-- Gives each item of a request its `hold_record`. Returns why the request cannot go on: a code, the object, and when to
-- ask again. An object with a window counts starts, and holds nothing.
function holds.objection(request)
  for _, item in ipairs(request.items) do
    if not item.object.window then
      item.hold_record = hold_records.load(item.object, request.holder)
      local code, remarks = obstacle(item.hold_record, request)
      if code then
        request.remarks = remarks
        return code, item.object, code == PROBING and PROBE_WINDOW or nil
      end
    end
  end
  return nil
end

-- Returns the items of a request of which its hold has no lease yet; all if it lacks none.
function holds.lacking(request)
  local items = {}
  for _, item in ipairs(request.items) do
    if not item.hold_record or item.hold_record.state ~= 'active' then
      items[#items + 1] = item
    end
  end
  return #items > 0 and items or request.items
end

-- Notes that a request waits for the lock of its hold.
function holds.queue(hold, request)
  if hold.state ~= 'active' and not hold.lease then
    if hold.state ~= 'waiting' then
      holds.wait_again(hold, false)
    end
    if not hold.ended then
      hold.run = request.run
    end
    hold_records.save(hold)
  end
end

-- Adds the pod of a granted request to its hold, which is active from then on.
function holds.join(hold, request)
  local lease = hold.lease
  if hold.overtakenby or hold_records.is_complete(hold) then -- this is the first step of a run
    hold.since, hold.steps = nil, nil
    if lease.token ~= hold.token then
      hold.pods, hold.unlisted = nil, nil
    end
  end
  if not lease.is_hold then
    membership.share(lease)
    call('HSET', lease.key, 'hold', '1')
    lease.is_hold = true
    membership.settle(lease)
  end
  hold.run = request.run
  hold_pods.add_step(hold, request.job, request.step)
  hold_pods.put(hold, request, 'joined')
  hold_records.activate(hold)
  -- Later than a renewal of the same millisecond, so that a verdict from before this pod ends nothing.
  hold_records.tend(hold, math.max(NOW, (hold.seen or 0) + 1))
  hold_records.save(hold)
end

-- Returns the holder of a hold among the first leases of an object, if the pod of a request is its member.
function holds.of_pod(object, request)
  for _, holder in ipairs(call('ZCARD', holds_key()) > 0 and members(object.leases, 0, PAGE) or {}) do
    local lease = membership.read(object, holder)
    if lease and lease.is_hold
      and membership.has_client(lease, member_name(request.pod, request.uid, request.node)) then
      return holder
    end
  end
  return nil
end
