-- Renews a live lease for a member, or without one for all: it ends `ttl` from now, unless another member's end is
-- later. With its token, this also confirms a grant made to a waiter. A lease that `ends_with_pod` is also renewed
-- long after its `maxHold`: the controller stops that pod, whose grace period may have any length. Such a lease also
-- outlasts the minute after the deletion of its custom resource.
-- `by_name` says that the call is not made for an acquire of the caller's own, as with `koncli mutex renew`.
-- KEY: object
-- ARGV: holder token ttl member? ends_with_pod? by_name?
-- REPLY: code next_change_ms token expires_in_ms permits slots?
-- REPLY: `refused` has the `maxHold` in place of expires_in_ms
-- REPLY: `released` in place of `lost` if a lease that `ends_with_pod` was released by that pod
-- GUARANTEE: never revives a lease that has ended; works at maxmemory.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name. A member's
-- name is '<uid> <node> <client>/<ID of the acquire> <pod>'. `client_of` returns it without the slash and the ID.
-- `membership.read` returns a lease as a table. It is `claimed` while the waiter that it was granted to has not
-- confirmed it, and has an `only_member` if its hash alone names its one member.

--@import early_releases: early_releases
--@import finish: finish
--@import grace: keep_spare
--@import hold_pods: hold_pods
--@import hold_records: hold_records
--@import journal: announce
--@import keys: USES
--@import leases: moment_after, set_expiry
--@import max_hold: max_hold
--@import member_lists: client_of, uid_of
--@import membership: membership
--@import permits: STARTED, conclude, lifecycle, object_for
--@import requests: confirm
--@import scripts: scripts

-- Renews a lease that has only one member until `ends`, and confirms it if it is a grant to a waiter.
local function renew_alone(lease, ttl, ends)
  local object, holder = lease.object, lease.holder
  set_expiry(object, holder, ends)
  if ttl ~= lease.ttl then
    call('HSET', lease.key, 'ttl', text(ttl))
  end
  if lease.claimed then
    confirm(object, holder, lease.request)
  end
  if lease.uid then
    -- A copy of the lease's hash outlasts its expiry, so that the pod can still renew after an outage.
    keep_spare(object, holder, ends)
  end
end

-- True if a member may renew a lease that has other members, which adds it if it is not among them.
local function may_join(lease, member)
  if not membership.has_client(lease, member) then
    local uid = uid_of(member)
    -- The renewer of a script, and the sidecar of a pod, learn only from this call that the other has released.
    local has_released = scripts.is_script(member) or membership.left_at(lease.object, lease.holder, member) > 0
      or early_releases.covers(lease.object, lease.holder, uid, lease.token)
    if has_released then
      return false
    end
    -- A hold is a lease that outlasts its pods. A pod that another has replaced there must not come back.
    if lease.is_hold and hold_pods.is_replaced(hold_records.load(lease.object, lease.holder), uid) then
      return false
    end
  end
  -- The renewal of an acquire may arrive after its release.
  local has_left = client_of(member) ~= member and membership.left_at(lease.object, lease.holder, member) > 0
  return not has_left and not membership.is_crowded(lease, member)
end

-- True if a caller with this token and member, which may be '' and nil, may renew a live lease.
local function may_renew(lease, token, member)
  local needs_token = lease.claimed or token ~= '' -- only the waiter itself may confirm a grant
  if needs_token and token ~= lease.token then
    return false
  end
  return not member or member == lease.only_member or may_join(lease, member)
end

-- Renews a lease for a member, or without one for all, and returns the moment until which it has done so.
local function extend(lease, token, ttl, member, by_name)
  local ends = moment_after(ttl)
  if not member and token ~= '' and not lease.adopted and not lease.claimed then
    -- The caller has the token but is no member, so it may still work when all members have ended.
    membership.set(lease, 'adopted', '1')
    if lease.pod and string.find(lease.pod, '^//process/') then -- the process that has asked may have handed it on
      membership.set(lease, 'pod', nil)
    end
  end
  local is_alone = lease.only_member and (lease.claimed or not member or member == lease.only_member)
  if not member or (by_name and is_alone) then
    -- The caller relies on a member that another has made, so no late retry of a release may end that member now.
    membership.set(lease, 'byname', '1')
  end
  if is_alone then
    renew_alone(lease, ttl, ends)
  elseif member then
    -- This also brings back a member whose own end has passed: the token shows that the lease has lasted meanwhile.
    membership.renew(lease, member, ends)
  else
    membership.renew_all(lease, ends)
  end
  return ends
end

-- Returns the reply. If the call has confirmed a grant, also returns the new end of that lease. `ttl` is -1 for the TTL
-- that the lease has.
local function renew(object, holder, token, ttl, member, ends_with_pod, by_name)
  -- True if the lease has exceeded `maxHold` for so long that it is not renewed any more.
  local is_refused = max_hold.is_out_of_time(object, holder) and not ends_with_pod
  local expiry = call('ZSCORE', object.leases, holder)
  if not expiry then
    return {object.epoch and LOST or ABSENT, -1, '', 0, 0} -- an object without an epoch does not exist
  end
  local lease = membership.read(object, holder)
  if not lease then
    return {LOST, -1, '', 0, 0}
  elseif score_of(expiry) <= NOW or not may_renew(lease, token, member) then
    return {LOST, -1, lease.token, 0, 0}
  elseif is_refused then
    return {REFUSED, -1, lease.token, object.features.maxhold, 0}
  end
  if ttl < 0 and lease.ttl then
    ttl = lease.ttl
  end
  local ends = extend(lease, token, ttl, member, by_name)
  if ends_with_pod then
    lifecycle.keep_left_leases(object, ends) -- if its custom resource was deleted
  end
  local reply = {RENEWED, -1, lease.token, until_moment(ends), lease.permits, lease.slots or nil}
  if lease.claimed then
    return reply, ends
  end
  call('HINCRBY', object.meta, 'renewals', 1)
  return reply
end

-- True if the confirmation of a lease that now lasts until `ends` changes nothing for the waiters: no permit has become
-- free, and nothing happens earlier than they expect.
local function leaves_queue_alone(object, ends)
  -- The first expiry at the beginning of this call. It may be nil if nobody waited then. That is possible despite the
  -- unconfirmed grant: a custom resource that replaces a deleted one keeps such a grant, but not its waiter.
  local first_expiry = object.expiry_before
  return first_expiry and first_expiry > NOW and ends >= first_expiry
    and not object.has_new_spec and not object.features.maxhold
end

-- Completes the reply to the sidecar of a pod, which renews a lease of the pod's annotations.
local function answer_sidecar(reply, object, holder, token, member)
  local uid = uid_of(member)
  if reply[1] == RENEWED then
    early_releases.forget(object, holder, uid)
  elseif early_releases.covers(object, holder, uid, token) then
    reply[1] = RELEASED
  end
end

operation('permit_renew', FREES, function()
  local holder, token, _, member, pod_flag, by_name = unpack(ARGV, 1, 6)
  local ttl = whole(3, 'ttl', -1)
  local ends_with_pod = pod_flag and pod_flag ~= ''
  local object = object_for(USES) -- with USES, naming a missing key of a keyed object does not create it
  if object.window then
    -- A rate limit counts each grant until it has left the window, so there is nothing to renew. STARTED says so.
    finish() -- opening the object may have ended older grants
    local token_or_zero = token ~= '' and token or '0' -- clients read a number, and no grant has the token 0
    return {RENEWED, -1, token_or_zero, STARTED, 1}
  end
  local reply, confirmed_until = renew(object, holder, token, ttl, member, ends_with_pod, by_name)
  if ends_with_pod then
    answer_sidecar(reply, object, holder, token, member)
  end
  if confirmed_until and leaves_queue_alone(object, confirmed_until) then
    conclude(object) -- only saves it
    announce(object)
  else
    finish() -- grants free permits to waiters, and saves and announces what has changed
  end
  return reply
end)
