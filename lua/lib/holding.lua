-- Requests of a holder that already has a lease: it keeps the lease and its token.

--@import contenders: has_contender
--@import guests: is_uninvited, pod_fields, read_pod
--@import journal: record
--@import leases: moment_for, set_expiry, set_permits, ttl_for
--@import names: alive_key, is_parked, lease_key
--@import permits: end_lease, entry_of, fits, is_too_large
--@import requests: confirm
--@export first_item, is_of_predecessor, keep_all, lease_of

-- Returns the object of the first item that passes a test, or nil.
local function first_item(ask, test)
  for _, item in ipairs(ask.items) do
    if test(item) then
      return item.object
    end
  end
  return nil
end

-- Mutexes and read-write locks do not change the permits of a lease.
local function is_fixed(object)
  return string.sub(object.id, 1, 6) == 'mutex/' or string.sub(object.id, 1, 8) == 'rwmutex/'
end

-- Returns the holder's live lease of an item's object, or nil. A lease that has expired, or lost its hash, is ended.
local function lease_of(ask, item)
  local object = item.object
  local holder = entry_of(object, ask)
  local ends = call('ZSCORE', object.leases, holder)
  if not ends then
    return nil
  end
  local t = call('HMGET', lease_key(object, holder), 'token', 'permits', 'claim', 'request')
  if t[1] and score_of(ends) > NOW then
    local pod, uid = read_pod(lease_key(object, holder))
    return {token = t[1], permits = tonumber(t[2]), claimed = t[3], request = t[4], pod = pod, uid = uid}
  end
  end_lease(object, holder, ends)
  return nil
end

-- True if the lease is that of an earlier pod of the same name which still works, as after a deletion by force.
local function is_of_predecessor(ask, lease)
  return lease and lease.uid and ask.uid ~= '' and lease.uid ~= ask.uid and lease.pod == ask.pod
    and call('PTTL', alive_key(lease.uid)) > 0
end

-- Returns why the lease cannot change to the permits asked for, or nil. It can always shrink, and it never queues.
local function objection(ask, item)
  local object, more = item.object, item.permits - item.lease.permits
  if more ~= 0 and is_fixed(object) then
    return FIXED
  elseif more > 0 and is_uninvited(ask.holder) then
    return UNINVITED
  elseif more > 0 and is_too_large(object, item.permits) then
    return IMPOSSIBLE
  elseif more > 0 and (has_contender(object, ask.holder) or not fits(object, ask.holder, more)) then
    return REFUSED
  end
  return nil
end

-- Continues the holder's lease: to confirm it, to repeat a reply, after a container restart, or to resize it.
local function keep_one(ask, item)
  local object, lease = item.object, item.lease
  item.token = lease.token
  if is_parked(ask.id) then
    return -- the pod itself continues the lease, once it runs
  end
  local holder = entry_of(object, ask)
  local twin = lease_key(object, holder)
  set_expiry(object, holder, moment_for(ask, object))
  call('HSET', twin, 'ttl', text(ttl_for(ask, object)))
  if lease.claimed then
    confirm(object, holder, call('HGET', object.waiting, holder))
  end
  if ask.uid ~= '' then -- this may be a later pod of the same name; the lease must not end with the earlier one
    local pod, uid = pod_fields(ask.holder)
    call('HSET', twin, pod, ask.pod, uid, ask.uid, 'node', ask.node)
  end
  if lease.request ~= ask.id then
    call('HSET', twin, 'request', '') -- two requests rely on the lease now, so cancelling one must not end it
  end
  if item.permits ~= lease.permits then
    set_permits(object, holder, item.permits, lease.permits)
    call('HSET', twin, 'permits', text(item.permits))
    record(object, 'resized', ask.holder, lease.token, text(item.permits), '')
  end
end

-- Continues all leases or none: each is checked before the first is changed.
local function keep_all(ask)
  for _, item in ipairs(ask.items) do
    local code = objection(ask, item)
    if code then
      return code, item.object
    end
  end
  for _, item in ipairs(ask.items) do
    keep_one(ask, item)
  end
  return GRANTED
end
