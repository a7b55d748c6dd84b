-- Handles the requests of a holder that already has a lease, as after a retry or a container's restart. They keep the
-- lease and its token, and join it as members. A lease grows only if the further permits fit and no waiter goes first.
--
-- Keeps no Redis key of its own, but changes `<object>:lease:<holder>`. Once a second request has joined a lease, the
-- field `request` there is empty, so that cancelling the first one does not end the lease.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *claim* is a grant that its waiter has not confirmed yet.
-- A *bound* lease has no expiry: the controller releases it when its pod has ended.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- A *slot* is a permit with a name, such as that of a test database.

--@import acquires: acquires
--@import contenders: has_contender
--@import guests: is_uninvited, pod_fields
--@import journal: record, wake
--@import leases: moment_for, set_expiry, set_permits, ttl_for
--@import member_lists: client_of
--@import membership: membership
--@import names: alive_key, is_parked, request_key
--@import newest: newest
--@import permits: end_lease, entry_of, fits, is_too_large
--@import requests: confirm
--@export first_item, is_of_predecessor, keep_all, lease_of

-- Returns the object of the first item that passes a test, or nil.
local function first_item(request, test)
  for _, item in ipairs(request.items) do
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
local function lease_of(request, item)
  local object = item.object
  local holder = entry_of(object, request)
  local ends = call('ZSCORE', object.leases, holder)
  if not ends then
    return nil
  end
  local lease = score_of(ends) > NOW and membership.read(object, holder)
  if lease then
    return lease
  end
  end_lease(object, holder, ends)
  return nil
end

-- True if the lease is that of an earlier pod of the same name which still works, as after a deletion by force. The pod
-- of a bound lease counts as working until the controller releases the lease.
local function is_of_predecessor(request, lease)
  return lease and lease.uid and request.uid ~= '' and lease.uid ~= request.uid and lease.pod == request.pod
    and (call('PTTL', alive_key(lease.uid)) > 0 or call('HGET', lease.key, 'grace'))
end

-- True if a request takes the place of the lease's only client: of an earlier pod of its name, of a pod that was not
-- scheduled yet, or of a client that the request knows to have `ended`.
local function is_successor(request, lease)
  if not lease.only_client then
    return false
  end
  return lease.uid and request.uid ~= '' and lease.uid ~= request.uid and lease.pod == request.pod
    or lease.claimed and (lease.request == request.id or is_parked(lease.request))
    or request.ended and not lease.adopted
    and string.find('\n' .. request.ended .. '\n', '\n' .. lease.only_client .. '\n', 1, true)
end

-- Returns the other clients that hold the leases of a request alone, one on each line. Only the client that asks can
-- tell whether they have ended. Returns nil if it has told that, or if there are none.
local function predecessors_of(request)
  local client, names = client_of(request.member), {}
  if request.ended or client == request.member then
    return nil
  end
  for _, item in ipairs(request.items) do
    local lease = item.lease
    if lease.only_client and lease.only_client ~= client and not lease.claimed and not is_successor(request, lease) then
      names[#names + 1] = lease.only_client
    end
  end
  return names[1] and table.concat(names, '\n')
end

-- True if a request may make its lease smaller. A client decides that for its own acquires, but not with the option
-- `block`.
local function may_shrink(request, lease)
  return is_successor(request, lease) or lease.only_client == client_of(request.member) and not request.block
end

-- Returns by how many permits a request changes its lease. Other members may need what it does not.
local function growth(request, item)
  local more = item.permits - item.lease.permits
  local is_covered = more < 0 and not may_shrink(request, item.lease) and (request.is_hold or not is_fixed(item.object))
  return is_covered and 0 or more
end

-- Returns why a request cannot continue the lease, or nil. To grow, it never queues.
local function objection(request, item)
  local object, more = item.object, growth(request, item)
  if newest.stops(object, item.lease.token) then
    return SUPERSEDED
  elseif membership.is_crowded(item.lease, request.member) then
    return CROWDED
  elseif more ~= 0 and (is_fixed(object) or object.slots or item.lease.slots) then -- a slot's tokens must grow
    return FIXED
  elseif more > 0 and is_uninvited(request.holder) then
    return UNINVITED
  elseif more > 0 and is_too_large(object, item.permits) then
    return IMPOSSIBLE
  elseif more > 0 and (has_contender(object, request.holder) or not fits(object, request.holder, more)) then
    return REFUSED
  end
  return nil
end

-- Makes a request the only member of its lease.
local function take_over(request, lease, moment)
  set_expiry(lease.object, lease.holder, moment)
  if lease.listed then
    acquires.clear(lease)
    call('HDEL', lease.key, 'listed')
  end
  if request.uid ~= '' or lease.only_member ~= request.member then -- the lease must not end with an earlier pod
    local pod, uid = pod_fields(request.holder)
    call('HDEL', lease.key, 'pod', 'uid', 'guestpod', 'guestuid', 'node')
    for field, value in pairs({[pod] = request.pod, [uid] = request.uid, node = request.node}) do
      if value ~= '' then
        call('HSET', lease.key, field, value)
      end
    end
  end
  if request.client ~= (lease.client or '') then
    call('HSET', lease.key, 'client', request.client)
  end
  if lease.request ~= request.id then
    call('HSET', lease.key, 'request', '') -- two requests rely on the lease now, so cancelling one must not end it
  end
end

-- Continues the holder's lease: to confirm it, to repeat a reply, after a container restart, to resize it, or as a new
-- member. A waiter may have begun with its grant, so it stays a member for the rest of its claim window.
local function keep_one(request, item)
  local object, lease, more = item.object, item.lease, growth(request, item)
  local waiter = lease.claimed and call('HGET', object.waiting, lease.holder)
  lease.ttl = ttl_for(request, object)
  if lease.claimed then
    confirm(object, lease.holder, waiter)
  end
  if waiter and waiter ~= request.id then
    wake(waiter, 'look') -- its grant may have been among the messages that are gone now
  end
  if more ~= 0 then
    set_permits(object, lease.holder, item.permits, lease.permits)
    membership.set(lease, 'permits', text(item.permits))
    record(object, 'resized', request.holder, lease.token, text(item.permits), '')
  end
  if lease.only_member == request.member or is_successor(request, lease) then
    take_over(request, lease, moment_for(request, object))
  elseif membership.renew(lease, request.member, moment_for(request, object)) then
    record(object, 'joined', request.holder, lease.token, '', request.pod)
  end
  membership.set(lease, 'ttl', text(lease.ttl))
end

-- Continues all leases or none: each is checked before the first is changed. Returns the code of the reply and, for a
-- refusal, the object that has caused it.
local function keep_all(request)
  request.predecessors = predecessors_of(request)
  if request.predecessors then
    return HELD
  end
  for _, item in ipairs(request.items) do
    local code = objection(request, item)
    if code then
      return code, item.object
    end
  end
  for _, item in ipairs(request.items) do
    item.token = item.lease.token
    if not is_parked(request.id) then -- the pod itself continues the lease, once it runs
      keep_one(request, item)
    end
  end
  if is_parked(request.id) and not first_item(request, function(item) return item.lease.request == request.id end) then
    call('UNLINK', request_key(request.id)) -- it has followed another request
  end
  return GRANTED
end
