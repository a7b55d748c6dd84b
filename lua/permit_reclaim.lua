-- Removes an ended pod from the members of a lease. If it was the last, the permits go to the next waiters.
-- KEY: object
-- ARGV: holder token uid
-- REPLY: code next_change_ms
-- GUARANTEE: ends only the lease that was looked at; one of another pod, or a later grant, stays.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish, next_moment
--@import journal: record
--@import membership: membership
--@import permits: object_of_key, return_lease
--@import requests: forget_waiter

-- Returns whether the lease lives on, and whether the pod was a member.
local function remove_pod(lease, uid)
  -- A lease with a single client, the usual case, has that client's pod as its `uid`, or none outside Kubernetes.
  -- Among several members, only a uid can tell which of them belong to the pod.
  if lease.only_client then
    local has_ended = (lease.uid or '') == uid and return_lease(lease.object, lease.holder)
    return not has_ended, has_ended
  elseif uid == '' then
    return true, false
  end
  return membership.leave_pod(lease, uid)
end

operation('permit_reclaim', FREES, function()
  local holder, token, uid = ARGV[1], ARGV[2], ARGV[3]
  local object = object_of_key()
  local lease, lives_on, has_left = membership.read(object, holder), true, false
  -- A rate limit (`window`) counts starts, which stay counted when their pods end.
  if not object.window and lease and lease.token == token then
    lives_on, has_left = remove_pod(lease, uid)
  end
  if has_left then
    local why = uid ~= '' and 'pod ' .. uid .. ' has ended' or 'its pod has ended'
    if lives_on then
      record(object, 'left', holder, token, '', why)
    else
      record(object, 'reclaimed', holder, token, '', why)
    end
    -- An unconfirmed grant still counts as a waiter. Remove that entry, unless it is of a request in the queue.
    if not call('ZSCORE', object.queue, holder) then
      forget_waiter(object, holder)
    end
  end
  finish()
  return {has_left and RELEASED or NOT_HELD, until_moment(next_moment(object))}
end)
