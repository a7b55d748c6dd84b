-- Creates a lease, and changes its end and its permits. Nothing here checks that the permits are free: callers do.
--
-- Writes `<object>:leases` and `<object>:weights`, which lib/permits describes, and keeps `<object>:lease:<holder>`,
-- the hash with a lease's token, permits and pod.
-- - Each grant gets a fencing token that is greater than the object's field `token`, and becomes that field. It is also
--   at least the server's time in microseconds, so tokens still grow after a loss of data, unless the clock goes back.
-- - A lease keeps its token through renewals, changes of size, and when further pods or clients join it.
-- - The hash expires at the lease's end, so an expired holder in `leases` lacks its hash. Only the deletion or reset of
--   the object gives the hash another TTL.
-- - The hash has `claim` while the waiter that it was granted to has not confirmed the grant: see lib/claims.
--
-- A *lease* is the permits that one holder has of one object.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- A *moment* is a time in ms since 1970, and math.huge means never.

--@import guests: pod_fields
--@import journal: record, set
--@import member_lists: is_pod
--@import names: guest_of, lease_key
--@import permits: entry_of, expect_end
--@import shares: shares
--@import slots: slots
--@export add_lease, describe_lease, grant, keep_endless, moment_after, moment_for, set_expiry, set_permits
--@export ttl_after_deletion, ttl_for

-- Returns when a lease of `ttl` ms ends; 0 means never.
local function moment_after(ttl)
  return ttl == 0 and math.huge or NOW + ttl
end

-- Returns the TTL in ms of a lease that a request gets of an object.
local function ttl_for(request, object)
  if object.window then
    return object.window -- a start counts until it has left the window
  end
  local asks_for_default = request.ttl < 0
  if asks_for_default and object.ttl then -- a key whose parent has a damaged `ttl` has none
    return object.ttl
  end
  return request.ttl
end

-- Returns when a lease ends that is granted now.
local function moment_for(request, object)
  return moment_after(ttl_for(request, object))
end

-- Notes the longest time for which this call gives a lease of a key. Its parent records that, and so knows for how long
-- holders may still work after a loss of data.
local function note_span(object, moment)
  if object.parent then
    object.span = math.max(object.span or 0, moment - NOW)
  end
end

-- Returns for how many ms a holder's lease without an end stays while the object's custom resource is deleted.
local function ttl_after_deletion(object, holder)
  local is_bound_to_pod = call('HGET', lease_key(object, holder), 'grace')
  return is_bound_to_pod and BOUND_LEASE_TTL or MEMORY_TTL
end

-- Removes the TTL of `redis_key`, which belongs to a holder's lease without an end. If the object's custom resource was
-- deleted, it sets a TTL instead, which a resource that replaces the deleted one removes.
-- The keys of a deleted keyed object still count as existing, and their leases get no such TTL: the new resource visits
-- only the leases that the deletion has listed, so others would expire while they are held.
local function keep_endless(object, holder, redis_key)
  local exists = object.epoch
  if exists then
    call('PERSIST', redis_key)
  else
    call('PEXPIRE', redis_key, ttl_after_deletion(object, holder))
  end
end

-- Sets a lease's end: as the TTL of its hash, and as its score in `leases`. The hash comes first, because a server at
-- maxmemory allows PEXPIREAT, and ZADD only after that.
local function set_expiry(object, holder, moment)
  local lease_hash = lease_key(object, holder)
  if moment == math.huge then
    keep_endless(object, holder, lease_hash)
    call('ZADD', object.leases, '+inf', holder)
  else
    call('PEXPIREAT', lease_hash, text(moment))
    call('ZADD', object.leases, text(moment), holder)
    expect_end(object, moment)
  end
  note_span(object, moment)
  object.ends = false -- the first expiry must be read again
  object.changed = true
end

-- Changes the permits of a lease in `weights`, in the object's count, and in that of the holder's namespace. The caller
-- writes the lease's hash.
local function set_permits(object, holder, permits, permits_before)
  if permits == 1 then
    call('HDEL', object.weights, holder)
  else
    call('HSET', object.weights, holder, text(permits))
  end
  object.extra = object.extra + permits - permits_before
  object.has_new_parts = true -- `weights` may be new, and so lack the TTL of its key
  if object.cap then
    shares.add(object, holder, permits - permits_before)
  end
  set(object, 'extra', text(object.extra))
end

-- Adds a holder to `leases`, with one permit; false if it has a lease already. `describe_lease` completes a grant.
local function add_lease(object, holder, moment)
  if call('ZADD', object.leases, 'NX', end_of(moment), holder) == 0 then
    return false
  end
  -- The number of leases and the first expiry are known only if this call has read them.
  if object.count == 0 then
    object.ends = moment
  elseif object.ends then
    object.ends = math.min(object.ends, moment)
  end
  if object.count then
    object.count = object.count + 1
  end
  if object.cap then
    shares.add(object, holder, 1)
  end
  if guest_of(holder) then
    set(object, 'shared', '1') -- a holder from another namespace has used the object
  end
  note_span(object, moment)
  expect_end(object, moment)
  return true
end

-- Returns names and values for the hash of a lease: the pod and the client that hold it, where known, and `claim` if
-- the waiter still has to confirm the grant.
local function owner_fields(request, is_unconfirmed)
  local fields = is_unconfirmed and {'claim', '1'} or {}
  local pod_field, uid_field = pod_fields(request.holder) -- a holder from another namespace has fields of its own
  if request.pod ~= '' then
    fields[#fields + 1], fields[#fields + 2] = pod_field, request.pod
  end
  if request.uid ~= '' then
    fields[#fields + 1], fields[#fields + 2] = uid_field, request.uid
  end
  if request.node ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'node', request.node
  end
  if request.client ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'client', request.client
  end
  return fields
end

-- Counts the changes of a Lease resource from one holder to another.
local function count_transition(object, holder)
  local last_holder, transitions = unpack(call('HMGET', object.meta, 'last', 'transitions'))
  if last_holder == holder then
    return
  end
  set(object, 'last', holder)
  if last_holder then
    set(object, 'transitions', text((tonumber(transitions) or 0) + 1))
  end
end

-- Returns further names and values for the event of a grant: the pod, unless it holds under its own name as most do,
-- and for how long the request has waited.
local function grant_fields(request)
  local fields = {}
  if is_pod(request.pod) and request.pod ~= request.holder then
    fields[#fields + 1], fields[#fields + 2] = 'pod', request.pod
  end
  if request.since then
    fields[#fields + 1], fields[#fields + 2] = 'waited', text(math.max(0, NOW - request.since))
  end
  return fields
end

-- Completes a lease that `add_lease` has added, and that ends at `moment`: gives it its token, its permits and its
-- hash, and records the grant. Returns the token. `is_unconfirmed` is for a grant that a waiter has to confirm.
local function describe_lease(object, request, permits, moment, is_unconfirmed)
  object.token = math.max(object.token + 1, NOW_US)
  object.grants = object.grants + 1
  local is_lease_resource = string.sub(object.id, 1, #'lease/') == 'lease/'
  if is_lease_resource then
    count_transition(object, request.holder)
  end
  local holder = entry_of(object, request)
  local token, permits_text, ends = text(object.token), text(permits), end_of(moment)
  if permits ~= 1 then
    set_permits(object, holder, permits, 1)
  end

  local lease_hash = lease_key(object, holder)
  call('HSET', lease_hash, 'token', token, 'permits', permits_text, 'since', text(NOW),
    'ttl', text(ttl_for(request, object)), 'request', request.id, unpack(owner_fields(request, is_unconfirmed)))
  local slot_names = object.slots and slots.take(object, permits, holder) -- slots are permits with names
  if slot_names then
    call('HSET', lease_hash, 'slots', slot_names)
  end
  if moment ~= math.huge then
    call('PEXPIREAT', lease_hash, ends)
  end

  set(object, 'token', token)
  set(object, 'grants', text(object.grants))
  record(object, 'granted', request.holder, token, permits_text, ends, '', slot_names, grant_fields(request))
  return token
end

-- Grants a lease that ends at `moment` to a holder that has none. Returns the token.
local function grant(object, request, permits, moment, is_unconfirmed)
  add_lease(object, entry_of(object, request), moment)
  return describe_lease(object, request, permits, moment, is_unconfirmed)
end
