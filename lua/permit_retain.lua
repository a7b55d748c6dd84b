-- Keeps the leases of a pod that has not ended from going to others. The controller calls this at intervals.
-- - With `may_bind`, it binds a lease of which the pod's share has only a third of its TTL left. The pod's sidecar
--   renews at two thirds, so it has missed a renewal, and the pod may be cut off and still at work.
-- - If the object's custom resource was deleted, it keeps what a successor takes over for at least another minute.
-- KEY: any of the namespace
-- ARGV: member grace installation may_bind holders object*
-- REPLY: code next_change_ms
-- REPLY: `absent` if an object does not exist; `next_change_ms` is when to call again
-- GUARANTEE: never grants, revives or confirms a lease; changes only those of `member`; works at maxmemory.
--
-- `holders` has the names under which the pod may hold, one on each line. lib/binding describes `grace` and
-- `installation`. A *bound* lease has no expiry, until the sidecar renews it or the controller releases it.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *key* is one independent copy of a keyed object, its *parent*. It `is_orphan` if the parent's resource was deleted.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import binding: binding
--@import finish: finish
--@import membership: membership
--@import permits: check_count, lifecycle, object_named

local FIRST_OBJECT = 6 -- its position in ARGV
local MOST_HOLDERS = 3
local BIND_AT = 1 / 3 -- the part of the TTL that is left when a lease is bound
-- The part that is left at the next call. It is below BIND_AT, so that the call comes after the second renewal from
-- now, and not just before it.
local CHECK_AT = 0.3

-- Returns the ms after which a lease with `left` ms of its `ttl` may have to be bound.
local function until_check(left, ttl)
  return math.ceil(left - ttl * CHECK_AT)
end

-- Returns the confirmed lease that a member has under a holder name, or nil.
local function lease_of(object, holder, member)
  local lease = call('ZSCORE', object.leases, holder) and membership.read(object, holder)
  -- A lease is `claimed` until a waiter confirms it, or a pod takes it over from the controller.
  if lease and not lease.claimed and membership.has_client(lease, member) then
    return lease
  end
  return nil
end

-- Keeps the lease of an orphaned key for another minute. Without an expiry, the key would stay in Redis for ever if
-- no successor comes.
local function prolong(lease, pod)
  local moment = NOW + MEMORY_TTL
  if not lease.only_client and membership.end_of(lease, pod.member) < moment then
    membership.renew(lease, pod.member, moment)
  end
  membership.prolong(lease, moment)
end

-- Returns the shortest TTL that a member of a lease is likely to have, or 0 for none. The members of a shared lease
-- have TTLs of their own, and the lease has that of the last to join.
local function ttl_of(lease)
  local default_ttl = lease.object.ttl
  if lease.only_client or default_ttl == 0 then
    return lease.ttl
  end
  return lease.ttl > 0 and math.min(lease.ttl, default_ttl) or default_ttl
end

-- Binds or prolongs a lease if it needs that. Returns the ms until it may need that again.
local function retain(lease, pod)
  local object = lease.object
  local is_bound = call('HGET', lease.key, 'grace')
  local may_expire = not pod.may_bind and not is_bound
  if may_expire then
    return math.huge
  elseif object.is_orphan then
    prolong(lease, pod)
    return math.huge
  end

  local ttl = ttl_of(lease)
  local left = membership.end_of(lease, pod.member) - NOW
  if left < math.huge and ttl > 0 and left > ttl * BIND_AT then
    return until_check(left, ttl)
  end
  -- While its object is deleted, even a lease without an end has a hash that expires.
  if left < math.huge or not is_bound or not object.epoch then
    binding.bind(lease, pod.member, pod.grace, pod.installation)
  end
  return ttl > 0 and until_check(ttl, ttl) or math.huge -- a renewal may restore the TTL at any time
end

-- Retains the pod's leases of one object. Returns the ms until the next call.
local function retain_at(object, pod)
  local next_check, has_lease = math.huge, false
  for _, holder in ipairs(pod.holders) do
    local lease = lease_of(object, holder, pod.member)
    if lease then
      has_lease = true
      next_check = math.min(next_check, retain(lease, pod))
      lifecycle.keep_left_leases(object, membership.end_of(lease, pod.member))
    end
  end
  if not has_lease and pod.may_bind and object.ttl > 0 then
    next_check = until_check(object.ttl, object.ttl) -- the pod may get its lease at any time
  end
  return next_check
end

operation('permit_retain', FREES, function()
  local member, _, installation, may_bind, holder_lines = unpack(ARGV, 1, FIRST_OBJECT - 1)
  local pod = {
    member = member, grace = whole(2, 'grace', 1), installation = installation, may_bind = may_bind == '1',
    holders = {},
  }
  for holder in string.gmatch(holder_lines, '[^\n]+') do
    if #pod.holders == MOST_HOLDERS then
      error('KONDUCTOR a pod has at most ' .. MOST_HOLDERS .. ' holder names', 0)
    end
    table.insert(pod.holders, holder)
  end
  check_count(#ARGV - FIRST_OBJECT + 1) -- fails for too many objects

  local code, next_check = RENEWED, math.huge
  for i = FIRST_OBJECT, #ARGV do
    local object = object_named(ARGV[i])
    if not object.window then -- a rate limit only counts starts
      next_check = math.min(next_check, retain_at(object, pod))
    end
    if not object.epoch or object.is_orphan then
      code = ABSENT
    end
  end
  finish()
  return {code, next_check < math.huge and next_check or -1}
end)
