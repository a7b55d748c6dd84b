-- Brings back leases that were granted before: from an object's last status, and from the pods that they are bound to.
--
-- Keeps no Redis key of its own, but writes leases as lib/leases does. Here, `lease` is a record from the arguments.
-- - A restored lease has its old token, and the object's token becomes at least that, so later grants get greater ones.
-- - It is restored even if it does not fit, because its holder may still be at work.
-- - It is not restored if a *tombstone*, `<object>:did:released/<holder>`, shows that it was released in the last
--   minute.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *bound* lease has no expiry: the controller releases it when its pod has ended.
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import guests: pod_fields
--@import hold_records: hold_records
--@import journal: save, set, wake
--@import keys: MAKES
--@import leases: add_lease, moment_after, set_permits
--@import member_lists: MEMBER, MEMBERS_LIMIT, client_of, member_name
--@import membership: membership
--@import names: lease_key, split_id
--@import permits: drop_lease, object_named
--@import records: FIELDS, records
--@import requests: leave_queue
--@import retries: recall
--@export lost_leases

local lost_leases = {}

-- Fails for an incomplete lease, so call it before the first write.
function lost_leases.check(leases)
  for _, lease in ipairs(leases or {}) do
    if not (lease.holder and lease.token and lease.since and lease.ttl) or (lease.permits or '0') == '0' then
      error('KONDUCTOR a lease must have a holder, a token, a start, a ttl and permits')
    end
  end
end

-- True if the holder, or one of its members, released the lease while the object was missing; that left a tombstone.
local function was_released(object, lease, member)
  local since = tonumber(lease.since)
  if not member then
    return (tonumber(recall(object, 'released/' .. lease.holder) or '') or 0) >= since
  end
  return membership.left_at(object, lease.holder, member) >= since
    or membership.left_at(object, lease.holder, client_of(member)) >= since
end

-- True unless a lease was released. A shared one gets `left`, the list of its members that remain.
function lost_leases.is_in_use(object, lease)
  if was_released(object, lease) then
    return false
  elseif not lease.members and not lease.hold then
    return not was_released(object, lease, member_name(lease.pod, lease.uid, lease.node, lease.client))
  end
  lease.left, lease.pod, lease.uid, lease.node, lease.client = {}, nil, nil, nil, nil -- a shared lease names no pod
  for member in string.gmatch(lease.members or '', '[^\n]+') do
    if #lease.left == MEMBERS_LIMIT then
      break
    end
    lease.left[#lease.left + 1] = not (may_go_on() and was_released(object, lease, member)) and member or nil
  end
  return lease.hold or #lease.left > 0
end

-- Sends a waiter with the name of a restored lease to ask again; it continues with that lease.
local function call_off_wait(object, lease)
  local request = call('HGET', object.waiting, lease.holder)
  if request then
    leave_queue(object, lease.holder)
    wake(request, 'look')
  end
end

-- Restores a lease for one more TTL. The caller stores `object.token`.
function lost_leases.bring_back(object, lease)
  local moment, lease_hash = moment_after(tonumber(lease.ttl)), lease_key(object, lease.holder)
  local span = object.span
  call_off_wait(object, lease)
  add_lease(object, lease.holder, moment)
  if lease.permits ~= '1' then
    set_permits(object, lease.holder, tonumber(lease.permits), 1)
  end
  local fields = {request = '', shared = lease.left and '1'}
  for _, field in ipairs(FIELDS.holder) do
    fields[field] = lease[field]
  end
  local pod, uid = pod_fields(lease.holder)
  fields.holder, fields.pod, fields.uid = nil, nil, nil
  fields[pod], fields[uid], fields.node = lease.pod or '', lease.uid or '', lease.node or ''
  call('UNLINK', lease_hash)
  records.write(lease_hash, fields)
  for _, member in ipairs(lease.left or {}) do
    call('HSET', lease_hash, MEMBER .. member, end_of(moment))
  end
  if lease.hold then
    hold_records.tend({lock = object.id, holder = lease.holder}, NOW)
  end
  if moment ~= math.huge then
    call('PEXPIREAT', lease_hash, text(moment))
  end
  if lease.grace then
    object.span = span -- as in permit_bind
  end
  object.token = math.max(object.token, tonumber(lease.token))
end

-- Gives an object that was just created the leases of running pods, before it serves its waiters. Each lease names
-- its `object`, which may be a key. It replaces what is there of its holder, which may be older and have an expiry.
function lost_leases.bring_back_bound(parent, leases)
  if not leases or parent.window then
    return
  end
  save(parent) -- a key reads its spec from the hash
  for _, lease in ipairs(leases) do
    local id = lease.object or ''
    if parent.keyed then
      id = split_id(id)
    end
    if id == parent.id then -- else the new resource is keyed and the old one was not, or the reverse
      local object = object_named(lease.object, MAKES)
      if lost_leases.is_in_use(object, lease) then
        drop_lease(object, lease.holder)
        lost_leases.bring_back(object, lease)
        set(object, 'token', text(object.token))
        object.changed = true
      end
    end
  end
end
