-- Creates a lease, and changes its end and its permits. Nothing here checks that the permits are free: callers do.
--
-- Writes `<object>:leases` and `<object>:weights`, which lib/permits describes, and keeps `<object>:lease:<holder>`,
-- the hash with a lease's token, permits and pod.
-- - Each grant gets a fencing token that is greater than the object's field `token`, and becomes that field. It is also
--   at least the server's time in microseconds, so tokens still grow after a loss of data, unless the clock goes back.
-- - A lease keeps its token through renewals, changes of size, and new members.
-- - The hash expires at the lease's end, so an expired holder in `leases` lacks its hash. Only the deletion or reset of
--   the object gives the hash another TTL.
-- - The hash has `claim` while the waiter that it was granted to has not confirmed the grant: see lib/claims.
--
-- A *lease* is the permits that one holder has of one object.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.

--@import guests: pod_fields
--@import journal: record, set
--@import names: guest_of, lease_key
--@import permits: entry_of, expect_end
--@import shares: shares
--@import slots: slots
--@export add_lease, describe_lease, grant, keep_endless, moment_after, moment_for, set_expiry, set_permits, ttl_for

-- Returns when a lease of `ttl` ms ends; 0 means never.
local function moment_after(ttl)
  return ttl == 0 and math.huge or NOW + ttl
end

-- Returns the ttl of a lease. A ttl below zero is the object's own. A start counts until it has left the window.
local function ttl_for(request, object)
  return object.window or request.ttl < 0 and object.ttl or request.ttl
end

-- Returns when a lease ends that is granted now.
local function moment_for(request, object)
  return moment_after(ttl_for(request, object))
end

-- Notes the longest time for which this call gives a lease of a key.
local function note_span(object, moment)
  if object.parent then
    object.span = math.max(object.span or 0, moment - NOW)
  end
end

-- Keeps a Redis key of a lease without an end. After the deletion of a custom resource, that Redis key gets a TTL,
-- which a resource that replaces the deleted one removes. A key of a deleted object still has its epoch, and gets no
-- such TTL: the new resource does not visit the leases of its keys, so they would expire while they are held.
local function keep_endless(object, key)
  if object.epoch then
    call('PERSIST', key)
  else
    call('PEXPIRE', key, MEMORY_TTL)
  end
end

-- Sets a lease's end in both places. The hash comes first: PEXPIREAT is allowed at maxmemory, and ZADD after it.
local function set_expiry(object, holder, moment)
  local lease_hash = lease_key(object, holder)
  if moment == math.huge then
    keep_endless(object, lease_hash)
    call('ZADD', object.leases, '+inf', holder)
  else
    call('PEXPIREAT', lease_hash, text(moment))
    call('ZADD', object.leases, text(moment), holder)
    expect_end(object, moment)
  end
  note_span(object, moment)
  object.ends = false
  object.changed = true
end

-- Changes the permits of a lease that had `before`, in `weights` and in the sums. The lease's hash is left to the
-- caller.
local function set_permits(object, holder, permits, before)
  if permits == 1 then
    call('HDEL', object.weights, holder)
  else
    call('HSET', object.weights, holder, text(permits))
  end
  object.extra = object.extra + permits - before
  object.has_new_parts = true
  if object.cap then
    shares.add(object, holder, permits - before)
  end
  set(object, 'extra', text(object.extra))
end

-- Adds a holder to `leases`, with one permit; false if it has a lease already. `describe_lease` completes a grant.
local function add_lease(object, holder, moment)
  if call('ZADD', object.leases, 'NX', end_of(moment), holder) == 0 then
    return false
  end
  object.count = object.count and object.count + 1
  object.ends = object.ends and math.min(object.ends, moment)
  if object.cap then
    shares.add(object, holder, 1)
  end
  if guest_of(holder) then
    set(object, 'shared', '1')
  end
  note_span(object, moment)
  expect_end(object, moment)
  return true
end

-- Returns fields for the hash of a lease: the pod and the client that hold it, where known, and `claim` if the grant is
-- `claimed`, which means that it still needs to be confirmed.
local function owner_fields(request, claimed)
  local fields = claimed and {'claim', '1'} or {}
  local pod, uid = pod_fields(request.holder)
  if request.pod ~= '' then
    fields[#fields + 1], fields[#fields + 2] = pod, request.pod
  end
  if request.uid ~= '' then
    fields[#fields + 1], fields[#fields + 2] = uid, request.uid
  end
  if request.node ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'node', request.node
  end
  if request.client ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'client', request.client
  end
  return fields
end

-- Counts the changes of a Lease object from one holder to another.
local function count_transition(object, holder)
  local m = call('HMGET', object.meta, 'last', 'transitions')
  if m[1] ~= holder then
    set(object, 'last', holder)
    if m[1] then
      set(object, 'transitions', text((tonumber(m[2]) or 0) + 1))
    end
  end
end

-- Returns what the event of a grant has beyond the usual fields. Most pods hold under their own name.
local function grant_fields(request)
  local fields = {}
  if request.pod ~= '' and request.pod ~= request.holder then
    fields[#fields + 1], fields[#fields + 2] = 'pod', request.pod
  end
  if request.since then
    fields[#fields + 1], fields[#fields + 2] = 'waited', text(math.max(0, NOW - request.since))
  end
  return fields
end

-- Gives a lease that `add_lease` has added its token, its permits, its slots and its hash. Returns the token.
local function describe_lease(object, request, permits, moment, claimed)
  object.token = math.max(object.token + 1, NOW_US)
  object.grants = object.grants + 1
  if string.sub(object.id, 1, 6) == 'lease/' then
    count_transition(object, request.holder)
  end
  local holder, token, count = entry_of(object, request), text(object.token), text(permits)
  local ends = end_of(moment)
  if permits ~= 1 then
    set_permits(object, holder, permits, 1)
  end
  local lease_hash = lease_key(object, holder)
  call('HSET', lease_hash, 'token', token, 'permits', count, 'since', text(NOW),
    'ttl', text(ttl_for(request, object)), 'request', request.id, unpack(owner_fields(request, claimed)))
  local named = object.slots and slots.take(object, permits, holder)
  if named then
    call('HSET', lease_hash, 'slots', named)
  end
  if moment ~= math.huge then
    call('PEXPIREAT', lease_hash, ends)
  end
  set(object, 'token', token)
  set(object, 'grants', text(object.grants))
  record(object, 'granted', request.holder, token, count, ends, '', named, grant_fields(request))
  return token
end

-- Grants a lease that ends at `moment` to a holder that has none. Returns the token.
local function grant(object, request, permits, moment, claimed)
  add_lease(object, entry_of(object, request), moment)
  return describe_lease(object, request, permits, moment, claimed)
end
