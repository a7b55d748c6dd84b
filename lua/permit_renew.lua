-- Renews a live lease for a member, or without one for all: it ends `ttl` from now, unless another member's end is
-- later. With its token, this also confirms a grant made to a waiter. A lease that `ends_with_pod` is also renewed
-- long after its `maxHold`: the controller stops that pod, whose grace period may have any length.
-- A member renews `by_name` unless the call is made for a client's own acquire.
-- KEY: object
-- ARGV: holder token ttl member? ends_with_pod? by_name?
-- REPLY: code next_change_ms token expires_in_ms permits slots?
-- REPLY: `refused` has the `maxHold` in place of expires_in_ms
-- GUARANTEE: never revives a lease that has ended; works at maxmemory.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *claim* is a grant that its waiter has not confirmed yet.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A lease is *overdue* once it has lasted longer than the object's `maxHold`.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- An object is *calm* while nobody waits and no lease is due to expire.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import finish: finish
--@import grace: keep_spare
--@import hold_pods: hold_pods
--@import hold_records: hold_records
--@import journal: announce
--@import keys: USES
--@import leases: moment_after, set_expiry
--@import max_hold: max_hold
--@import member_lists: client_of
--@import membership: membership
--@import permits: STARTED, conclude, object_for
--@import requests: confirm

-- Renews a lease for its only member.
local function renew_alone(lease, member, ttl, moment)
  local object, holder = lease.object, lease.holder
  set_expiry(object, holder, moment)
  if ttl ~= lease.ttl then
    call('HSET', lease.key, 'ttl', text(ttl))
  end
  if lease.claimed then
    confirm(object, holder, lease.request)
    if member and member ~= lease.only_member then -- functions of earlier releases grant without the client
      -- A member is '<uid> <node> <client> <pod>'.
      call('HSET', lease.key, 'client', string.match(member, '^%S* %S* (%S*)') or '')
    end
  end
  if lease.uid then
    -- A copy of the lease's hash outlasts its expiry, so that the pod can still renew after an outage.
    keep_spare(object, holder, moment)
  end
end

-- True unless the lease is full, or the member is an acquire that has left it, or a pod that was replaced in its hold.
local function may_join(lease, member)
  if lease.is_hold and not membership.has_client(lease, member)
    and hold_pods.is_replaced(hold_records.load(lease.object, lease.holder), string.match(member, '^%S*')) then
    return false
  end
  local has_left = client_of(member) ~= member and membership.left_at(lease.object, lease.holder, member) > 0
  return not has_left and not membership.is_crowded(lease, member)
end

-- Returns the reply, and whether the call has only confirmed a grant without bringing the next expiry closer. `asked`
-- is the TTL, or -1 for that of the lease.
local function renew(object, holder, token, asked, member, ends_with_pod, by_name)
  -- True if the lease has been overdue for so long that it is not renewed any more.
  local is_refused = max_hold.is_out_of_time(object, holder) and not ends_with_pod
  local held = call('ZSCORE', object.leases, holder)
  if not held then
    return {object.epoch and LOST or ABSENT, -1, '', 0, 0}
  end
  local lease = membership.read(object, holder)
  if not lease or score_of(held) <= NOW or ((lease.claimed or token ~= '') and token ~= lease.token)
    or member and member ~= lease.only_member and not may_join(lease, member) then
    return {LOST, -1, lease and lease.token or '', 0, 0}
  elseif is_refused then
    return {REFUSED, -1, lease.token, object.features.maxhold, 0}
  end
  local ttl = asked < 0 and lease.ttl or asked
  local moment = moment_after(ttl)
  if not member and token ~= '' and not lease.adopted and not lease.claimed then
    membership.set(lease, 'adopted', '1') -- the caller is no member, so the end of the members proves nothing now
  end
  local is_alone = lease.only_member and (lease.claimed or not member or member == lease.only_member)
  if not member or by_name and is_alone then
    membership.set(lease, 'byname', '1') -- the caller relies on another's member, which no late retry may end now
  end
  if is_alone then
    renew_alone(lease, member, ttl, moment)
  elseif member then
    membership.renew(lease, member, moment) -- the token shows that the lease has lasted, even if this member has not
  else
    membership.renew_all(lease, moment)
  end
  if not lease.claimed then
    call('HINCRBY', object.meta, 'renewals', 1)
  end
  -- A replaced custom resource keeps an unconfirmed grant without its waiter, so the object may be calm.
  local only_confirms = lease.claimed and object.expiry_before and moment >= object.expiry_before
  return {RENEWED, -1, lease.token, until_moment(moment), lease.permits, lease.slots or nil}, only_confirms
end

operation('permit_renew', FREES, function()
  local ttl, object = whole(3, 'ttl', -1), object_for(USES)
  if object.window then
    finish() -- opening the object may have ended starts
    local token = ARGV[2] ~= '' and ARGV[2] or '0' -- clients read a number, and no grant has the token 0
    return {RENEWED, -1, token, STARTED, 1} -- a start needs no renewal
  end
  local ends_with_pod = ARGV[5] ~= '' and ARGV[5]
  local reply, only_confirms = renew(object, ARGV[1], ARGV[2], ttl, ARGV[4], ends_with_pod, ARGV[6])
  -- After a confirmation, nothing has become free, and no end is earlier.
  if only_confirms and object.expiry_before > NOW and not object.has_new_spec and not object.features.maxhold then
    conclude(object)
    announce(object)
    return reply
  end
  finish()
  return reply
end)
