-- Removes an ended pod from the members of a lease. If it was the last, the permits go to the next waiters.
-- KEY: object
-- ARGV: holder token uid
-- REPLY: code next_change_ms
-- GUARANTEE: ends only the lease that was looked at; one of another pod, or a later grant, stays.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.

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

-- Records that a pod has left a lease, or that the lease has ended with it.
local function record_end(lease, uid, lives_on)
  local why = uid ~= '' and 'pod ' .. uid .. ' has ended' or 'its pod has ended'
  if lives_on then
    record(lease.object, 'left', lease.holder, lease.token, '', why)
  else
    record(lease.object, 'reclaimed', lease.holder, lease.token, '', why)
  end
end

-- Takes a pod out of the holder's lease, if that still has the token. Returns true if the pod was a member.
local function reclaim(object, holder, token, uid)
  local lease = membership.read(object, holder)
  if not lease or lease.token ~= token then
    return false
  elseif object.window then
    return false -- a rate limit goes on counting a grant when its pod has ended
  end
  local lives_on, was_member = remove_pod(lease, uid)
  if not was_member then
    return false
  end
  record_end(lease, uid, lives_on)
  -- An unconfirmed grant still counts as a waiter. Remove that entry, unless it is of a request in the queue.
  if not call('ZSCORE', object.queue, holder) then
    forget_waiter(object, holder)
  end
  return true
end

operation('permit_reclaim', FREES, function()
  local holder, token, uid = unpack(ARGV, 1, 3)
  local object = object_of_key() -- the object that KEY names
  local code = reclaim(object, holder, token, uid) and RELEASED or NOT_HELD
  finish() -- grants free permits to waiters, and saves and announces what has changed
  return {code, until_moment(next_moment(object))}
end)
