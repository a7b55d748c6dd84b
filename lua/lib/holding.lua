-- Handles the requests of a holder that already has a lease, as after a retry or a container's restart. They keep the
-- lease and its token, and join it as members. A lease grows only if the further permits fit and no waiter goes first.
--
-- Keeps no Redis key of its own, but changes `<object>:lease:<holder>`. Once a second request has joined a lease, the
-- field `request` there is empty, so that cancelling the first one does not end the lease.
--
-- A *client* is one process or pod. The *members* of a lease are the pods, or the single acquires of clients, that
-- share it under one holder name. An *item* is what a request asks of one object. `membership.read` describes the
-- fields of `lease`; it is `claimed` if it was granted to a waiter that has not confirmed it yet with another call. Its
-- `only_client` and `only_member` are their names if it has just one, and `request.member` is the caller's name.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.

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
--@import scripts: scripts
--@export first_item, is_of_predecessor, keep_all, lease_of

-- Returns the object of the first item that passes a test, or nil.
local function first_item(request, test)
  local items = request.items
  for i = 1, #items do -- an acquire runs this loop up to ten times, and `ipairs` would treble its cost
    if test(items[i]) then
      return items[i].object
    end
  end
  return nil
end

-- True for a mutex or read-write lock, which never changes the permits of a lease.
local function has_fixed_permits(object)
  return string.sub(object.id, 1, #'mutex/') == 'mutex/' or string.sub(object.id, 1, #'rwmutex/') == 'rwmutex/'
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

-- True if a lease belongs to an earlier pod with the same name as the pod of a request, as in a StatefulSet.
local function is_of_namesake(request, lease)
  local are_uids_known = lease.uid and request.uid ~= ''
  return are_uids_known and lease.uid ~= request.uid and lease.pod == request.pod
end

-- True if there is a lease, and it is that of an earlier pod of the same name which still works, as after a deletion by
-- force.
local function is_of_predecessor(request, lease)
  if not lease or not is_of_namesake(request, lease) then
    return false
  end
  local is_its_sidecar_running = call('PTTL', alive_key(lease.uid)) > 0
  if is_its_sidecar_running then
    return true
  end
  -- A lease with `grace` has no expiry: its pod counts as working until the controller releases the lease.
  return call('HGET', lease.key, 'grace')
end

-- True if a request says that the only client of a lease has ended. `request.ended` has one such client on each line.
local function has_client_ended(request, lease)
  -- A lease is `adopted` once a caller that is no member has renewed it with its token. That caller may still work.
  if not request.ended or lease.adopted then
    return false
  end
  return string.find('\n' .. request.ended .. '\n', '\n' .. lease.only_client .. '\n', 1, true)
end

-- True if a request takes the place of the lease's only client, and does not join beside it.
local function is_successor(request, lease)
  if not lease.only_client then
    return false
  end
  if is_of_namesake(request, lease) then
    return true
  end
  -- The grant still waits for this very request, or was made before the request's pod was scheduled.
  local is_own_grant = lease.claimed and (lease.request == request.id or is_parked(lease.request))
  return is_own_grant or has_client_ended(request, lease)
end

-- Returns the other clients that hold a lease of the request's holder alone, one on each line, or nil. They may be
-- processes that were killed. Only the asking client can tell that, and then asks again with `request.ended`.
local function predecessors_of(request)
  if scripts.is_script(request.member) then
    return scripts.rivals_of(request)
  end
  local client = client_of(request.member)
  local is_single_acquire = client ~= request.member -- and not a whole pod or client
  if request.ended or not is_single_acquire then
    return nil
  end
  local other_clients = {}
  for _, item in ipairs(request.items) do
    local lease = item.lease
    local is_of_other_client = lease.only_client and lease.only_client ~= client
    if is_of_other_client and not lease.claimed and not is_successor(request, lease) then
      other_clients[#other_clients + 1] = lease.only_client
    end
  end
  if #other_clients == 0 then
    return nil
  end
  return table.concat(other_clients, '\n')
end

-- True if a request may make its lease smaller, because no other client needs the permits. The request of a `with`
-- block may not: an outer block of the same client may need them.
local function may_shrink(request, lease)
  if is_successor(request, lease) then
    return true
  end
  local is_only_client = lease.only_client == client_of(request.member)
  return is_only_client and not request.block
end

-- Returns by how many permits a request would change its lease: above 0 to grow it, and below 0 to shrink it.
local function change_of_permits(request, item)
  local change = item.permits - item.lease.permits
  local must_stay_larger = change < 0 and not may_shrink(request, item.lease)
  -- A reader that meets its holder's write lock is a mistake, and `objection` refuses that change. In a hold, which
  -- all Jobs of a pipeline share, a later Job may well only read.
  if must_stay_larger and (request.is_hold or not has_fixed_permits(item.object)) then
    return 0
  end
  return change
end

-- Returns why a lease cannot grow by `change` permits at once, or nil. To grow, a request never queues.
local function objection_to_growth(request, item, change)
  local object = item.object
  if is_uninvited(request.holder) then -- its namespace may no longer use this one's objects
    return UNINVITED
  elseif is_too_large(object, item.permits) then
    return IMPOSSIBLE
  elseif has_contender(object, request.holder) or not fits(object, request.holder, change) then
    return REFUSED -- a waiter goes first, or the permits are not free
  end
  return nil
end

-- Returns why a request cannot continue the lease of an item, as the code of the reply, or nil.
local function objection(request, item)
  local object, lease = item.object, item.lease
  local change = change_of_permits(request, item)
  if newest.stops(object, lease.token) then -- the mutex's `onConflict` has asked this lease to stop
    return SUPERSEDED
  end
  if membership.is_crowded(lease, request.member) then -- the lease has no room for a further member
    return CROWDED
  end
  -- A lease keeps its token. So it cannot get a further *slot*, a named permit, whose last holder may have had a
  -- greater token.
  if change ~= 0 and (has_fixed_permits(object) or object.slots or lease.slots) then
    return FIXED
  end
  if change > 0 then
    return objection_to_growth(request, item, change)
  end
  return nil
end

-- Replaces the pod and the node in the hash of a lease by those of a request.
local function replace_pod(request, lease)
  local pod_field, uid_field = pod_fields(request.holder) -- a holder from another namespace has fields of its own
  call('HDEL', lease.key, 'pod', 'uid', 'guestpod', 'guestuid', 'node')
  for field, value in pairs({[pod_field] = request.pod, [uid_field] = request.uid, node = request.node}) do
    if value ~= '' then
      call('HSET', lease.key, field, value)
    end
  end
end

-- Makes a request the only member of its lease, which then ends at `moment`.
local function take_over(request, lease, moment)
  set_expiry(lease.object, lease.holder, moment)
  if lease.listed then -- it has had several members, which lib/acquires lists
    acquires.clear(lease)
    call('HDEL', lease.key, 'listed')
  end
  if request.uid ~= '' or lease.only_member ~= request.member then
    replace_pod(request, lease) -- or the controller would end the lease with an earlier pod
  end
  if request.client ~= (lease.client or '') then
    call('HSET', lease.key, 'client', request.client)
  end
  if lease.request ~= request.id then
    call('HSET', lease.key, 'request', '') -- two requests rely on the lease now, so cancelling one must not end it
  end
end

-- Confirms a lease that was granted to a waiter, which may be another request of the same holder.
local function confirm_grant(request, lease)
  local waiter_id = call('HGET', lease.object.waiting, lease.holder)
  confirm(lease.object, lease.holder, waiter_id)
  if waiter_id and waiter_id ~= request.id then
    -- Tell the waiter to ask again: `confirm` has deleted its messages, and its grant may have been among them.
    wake(waiter_id, 'look')
  end
end

-- Gives a lease the permits that an item asks for.
local function resize(request, item)
  local lease = item.lease
  set_permits(item.object, lease.holder, item.permits, lease.permits)
  membership.set(lease, 'permits', text(item.permits))
  record(item.object, 'resized', request.holder, lease.token, text(item.permits), '')
end

-- Continues the holder's lease: to confirm it, to repeat a reply, after a container restart, to resize it, or as a new
-- member.
local function keep_one(request, item)
  local object, lease = item.object, item.lease
  local change = change_of_permits(request, item)
  lease.ttl = ttl_for(request, object)
  if lease.claimed then
    confirm_grant(request, lease)
  end
  if change ~= 0 then
    resize(request, item)
  end
  if lease.only_member == request.member or is_successor(request, lease) then
    take_over(request, lease, moment_for(request, object))
  else
    -- The other members stay. A waiter that has not confirmed its grant may have begun its work, so it too stays, for
    -- the few seconds that it had left to confirm.
    local is_new_client = membership.renew(lease, request.member, moment_for(request, object))
    if is_new_client then
      record(object, 'joined', request.holder, lease.token, '', request.pod)
    end
    if scripts.is_script(request.member) then
      scripts.remove_ended(request, lease)
    end
  end
  membership.set(lease, 'ttl', text(lease.ttl))
end

-- True if one of the leases of a request was granted to this very request.
local function has_own_grant(request)
  for _, item in ipairs(request.items) do
    if item.lease.request == request.id then
      return true
    end
  end
  return false
end

-- Continues all leases or none: each is checked before the first is changed. Returns the code of the reply and, for a
-- refusal, the object that has caused it.
local function keep_all(request)
  request.predecessors = predecessors_of(request)
  if request.predecessors then
    return HELD -- the client checks which of them have ended, and asks again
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
  if is_parked(request.id) and not has_own_grant(request) then
    call('UNLINK', request_key(request.id)) -- it has waited behind another request of its holder, and is done
  end
  return GRANTED
end
