-- Requests of a holder that already has a lease: they keep the lease and its token, and join it as members.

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
  local lease = score_of(ends) > NOW and membership.read(object, holder)
  if lease then
    return lease
  end
  end_lease(object, holder, ends)
  return nil
end

-- True if the lease is that of an earlier pod of the same name which still works, as after a deletion by force.
local function is_of_predecessor(ask, lease)
  return lease and lease.uid and ask.uid ~= '' and lease.uid ~= ask.uid and lease.pod == ask.pod
    and call('PTTL', alive_key(lease.uid)) > 0
end

-- True if a request takes the place of the lease's only client: of an earlier pod of its name, of a pod that was not
-- scheduled yet, or of a client that the request knows to have `ended`.
local function is_successor(ask, lease)
  if not lease.only_client then
    return false
  end
  return lease.uid and ask.uid ~= '' and lease.uid ~= ask.uid and lease.pod == ask.pod
    or lease.claimed and (lease.request == ask.id or is_parked(lease.request))
    or ask.ended and not lease.adopted
    and string.find('\n' .. ask.ended .. '\n', '\n' .. lease.only_client .. '\n', 1, true)
end

-- Returns the other clients that hold the leases of a request alone, one on each line. Only the client that asks can
-- tell whether they have ended. Returns nil if it has told that, or if there are none.
local function predecessors_of(ask)
  local client, names = client_of(ask.member), {}
  if ask.ended or client == ask.member then
    return nil
  end
  for _, item in ipairs(ask.items) do
    local lease = item.lease
    if lease.only_client and lease.only_client ~= client and not lease.claimed and not is_successor(ask, lease) then
      names[#names + 1] = lease.only_client
    end
  end
  return names[1] and table.concat(names, '\n')
end

-- True if a request may make its lease smaller. A client decides that for its own acquires, but not by a block.
local function may_shrink(ask, lease)
  return is_successor(ask, lease) or lease.only_client == client_of(ask.member) and not ask.block
end

-- Returns by how many permits a request changes its lease. Other members may need what it does not.
local function growth(ask, item)
  local more = item.permits - item.lease.permits
  local is_covered = more < 0 and not may_shrink(ask, item.lease) and (ask.hold or not is_fixed(item.object))
  return is_covered and 0 or more
end

-- Returns why a request cannot continue the lease, or nil. To grow, it never queues.
local function objection(ask, item)
  local object, more = item.object, growth(ask, item)
  if newest.stops(object, item.lease.token) then
    return SUPERSEDED
  elseif membership.is_crowded(item.lease, ask.member) then
    return CROWDED
  elseif more ~= 0 and (is_fixed(object) or object.slots or item.lease.slots) then -- a slot's tokens must grow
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

-- Makes a request the only member of its lease.
local function take_over(ask, lease, moment)
  set_expiry(lease.object, lease.holder, moment)
  if lease.listed then
    acquires.clear(lease)
    call('HDEL', lease.key, 'listed')
  end
  if ask.uid ~= '' or lease.only_member ~= ask.member then -- the lease must not end with an earlier pod
    local pod, uid = pod_fields(ask.holder)
    call('HDEL', lease.key, 'pod', 'uid', 'guestpod', 'guestuid', 'node')
    for field, value in pairs({[pod] = ask.pod, [uid] = ask.uid, node = ask.node}) do
      if value ~= '' then
        call('HSET', lease.key, field, value)
      end
    end
  end
  if ask.client ~= (lease.client or '') then
    call('HSET', lease.key, 'client', ask.client)
  end
  if lease.request ~= ask.id then
    call('HSET', lease.key, 'request', '') -- two requests rely on the lease now, so cancelling one must not end it
  end
end

-- Continues the holder's lease: to confirm it, to repeat a reply, after a container restart, to resize it, or as a new
-- member. A waiter may have begun with its grant, so it stays a member for the rest of its claim window.
local function keep_one(ask, item)
  local object, lease, more = item.object, item.lease, growth(ask, item)
  local waiter = lease.claimed and call('HGET', object.waiting, lease.holder)
  lease.ttl = ttl_for(ask, object)
  if lease.claimed then
    confirm(object, lease.holder, waiter)
  end
  if waiter and waiter ~= ask.id then
    wake(waiter, 'look') -- its grant may have been among the messages that are gone now
  end
  if more ~= 0 then
    set_permits(object, lease.holder, item.permits, lease.permits)
    membership.set(lease, 'permits', text(item.permits))
    record(object, 'resized', ask.holder, lease.token, text(item.permits), '')
  end
  if lease.only_member == ask.member or is_successor(ask, lease) then
    take_over(ask, lease, moment_for(ask, object))
  elseif membership.renew(lease, ask.member, moment_for(ask, object)) then
    record(object, 'joined', ask.holder, lease.token, '', ask.pod)
  end
  membership.set(lease, 'ttl', text(lease.ttl))
end

-- Continues all leases or none: each is checked before the first is changed.
local function keep_all(ask)
  ask.predecessors = predecessors_of(ask)
  if ask.predecessors then
    return HELD
  end
  for _, item in ipairs(ask.items) do
    local code = objection(ask, item)
    if code then
      return code, item.object
    end
  end
  for _, item in ipairs(ask.items) do
    item.token = item.lease.token
    if not is_parked(ask.id) then -- the pod itself continues the lease, once it runs
      keep_one(ask, item)
    end
  end
  if is_parked(ask.id) and not first_item(ask, function(item) return item.lease.request == ask.id end) then
    call('UNLINK', request_key(ask.id)) -- it has followed another request
  end
  return GRANTED
end
