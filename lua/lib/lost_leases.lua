-- Brings back leases that were granted before: from an object's last status, and from the pods that they are bound to.
--
-- Keeps no Redis key of its own, but writes leases as lib/leases does. Here, `lease` is a table of texts from the
-- arguments, with the fields of a lease's hash, and `holder`, `members` (one on each line) and `object`.
-- - A restored lease has its old token, and the object's token becomes at least that, so later grants get greater ones.
-- - It is restored even if it does not fit, because its holder may still be at work.
-- - It is not restored if a *tombstone*, `<object>:did:released/<holder>`, shows that it was released in the last
--   minute.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *bound* lease has no expiry: the controller releases it when its pod has ended.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import binding: binding
--@import early_releases: early_releases
--@import grace: keep_spare
--@import guests: pod_fields
--@import hold_records: hold_records
--@import journal: save, set, wake
--@import keys: MAKES
--@import leases: add_lease, moment_after, set_permits
--@import member_lists: MEMBER, MEMBERS_LIMIT, client_of, is_pod_or_host, member_name, uid_of
--@import membership: membership
--@import names: lease_key, split_id
--@import permits: drop_lease, object_named
--@import records: FIELDS, records
--@import requests: leave_queue
--@import retries: recall
--@import scripts: scripts
--@export lost_leases

local lost_leases = {}

-- Fails if one of a list of leases is incomplete, so call it before the first write. The list may be nil.
function lost_leases.check(leases)
  for _, lease in ipairs(leases or {}) do
    local has_permits = lease.permits and lease.permits ~= '0'
    if not (lease.holder and lease.token and lease.since and lease.ttl and has_permits) then
      error('KONDUCTOR a lease must have a holder, a token, a start, a ttl and permits')
    end
  end
end

-- True if a tombstone shows that the whole lease was released by its holder's name while the object was missing.
local function was_released(object, lease)
  local released_at = tonumber(recall(object, 'released/' .. lease.holder)) or 0
  return released_at >= tonumber(lease.since)
end

-- True if a tombstone shows that a member, or its whole client, has left the lease while the object was missing.
local function has_left(object, lease, member)
  local holder, granted_at, uid = lease.holder, tonumber(lease.since), uid_of(member)
  return membership.left_at(object, holder, member) >= granted_at
    or membership.left_at(object, holder, client_of(member)) >= granted_at
    or (scripts.is_script(member) and membership.left_at(object, holder, scripts.all_of(uid)) >= granted_at)
    or (is_pod_or_host(member) and early_releases.covers(object, holder, uid, lease.token))
end

-- Returns the members of a shared lease that have not left it. Those that the call has no steps left to check stay.
local function remaining_members(object, lease)
  local remaining = {}
  for member in string.gmatch(lease.members or '', '[^\n]+') do
    if #remaining == MEMBERS_LIMIT then
      break
    end
    local is_gone = may_go_on() and has_left(object, lease, member)
    if not is_gone then
      remaining[#remaining + 1] = member
    end
  end
  return remaining
end

-- True unless a lease was released, or all its members have left. Prepares a shared lease for `bring_back`: it gets
-- `remaining_members`, and names no single pod.
function lost_leases.is_in_use(object, lease)
  if was_released(object, lease) then
    return false
  end
  local is_shared = lease.members or lease.hold
  if not is_shared then
    local only_member = member_name(lease.pod, lease.uid, lease.node, lease.client)
    return not has_left(object, lease, only_member)
  end
  lease.pod, lease.uid, lease.node, lease.client = nil, nil, nil, nil
  lease.remaining_members = remaining_members(object, lease)
  return lease.hold or #lease.remaining_members > 0
end

-- Takes a waiter with the name of a restored lease out of the queue. It asks again, and continues with that lease.
local function call_off_wait(object, lease)
  local request_id = call('HGET', object.waiting, lease.holder)
  if request_id then
    leave_queue(object, lease.holder)
    wake(request_id, 'look')
  end
end

-- Returns when a member of a restored lease ends, whose name begins with the uid of its pod, if it has one.
local function end_of_member(lease, member)
  -- A status does not say which members of a bound lease have no end, and nothing renews those of scripts. So no member
  -- in a pod gets an end, until it renews.
  if lease.grace and string.find(member, '^%S') then
    return math.huge
  end
  return moment_after(tonumber(lease.ttl))
end

-- Writes the hash of a restored lease, without a TTL. Returns when the lease ends.
local function write_hash(lease_hash, lease)
  -- With an empty `request`, cancelling a request cannot end the lease. A `shared` lease has a field for each member.
  local fields = {request = '', shared = lease.remaining_members and '1'}
  for _, field in ipairs(FIELDS.holder) do
    fields[field] = lease[field]
  end
  local pod_field, uid_field = pod_fields(lease.holder) -- a holder from another namespace has fields of its own
  fields.holder, fields.pod, fields.uid = nil, nil, nil
  fields[pod_field], fields[uid_field], fields.node = lease.pod or '', lease.uid or '', lease.node or ''
  call('UNLINK', lease_hash)
  records.write(lease_hash, fields)
  local moment = end_of_member(lease, lease.uid or '')
  for _, member in ipairs(lease.remaining_members or {}) do
    local member_ends = end_of_member(lease, member)
    call('HSET', lease_hash, MEMBER .. member, end_of(member_ends))
    moment = math.max(moment, member_ends)
  end
  return moment
end

-- Restores a lease for one more TTL, or if it is bound, without an end. The caller stores `object.token`.
function lost_leases.bring_back(object, lease)
  local lease_hash = lease_key(object, lease.holder)
  local moment = write_hash(lease_hash, lease)
  local longest_lease_before = object.span
  call_off_wait(object, lease)
  add_lease(object, lease.holder, moment)
  if lease.permits ~= '1' then
    set_permits(object, lease.holder, tonumber(lease.permits), 1)
  end
  if lease.hold then
    hold_records.track({lock = object.id, holder = lease.holder}, NOW) -- so that the controller renews it
  end
  if moment ~= math.huge then
    call('PEXPIREAT', lease_hash, text(moment))
  end
  local may_have_pod = (lease.uid or '') ~= '' or lease.remaining_members
  if may_have_pod then
    -- With this copy, the pod can still renew after an outage of Redis that begins before its next renewal.
    keep_spare(object, lease.holder, moment)
  end
  local is_bound = lease.grace -- only a bound lease has this field
  if is_bound then
    -- `add_lease` has raised `span`, which says for how long a keyed object must grant nothing after a loss of data. A
    -- bound lease needs no such wait, because it is restored from its pod.
    object.span = longest_lease_before
  end
  object.token = math.max(object.token, tonumber(lease.token))
end

-- True if a bound lease is one of a new object or of its keys, such as `orders` in `mutex/table/orders`. It is not if
-- the new resource is keyed and the old one was not, or the reverse.
local function belongs_to(new_object, lease)
  local object_id = lease.object or ''
  if new_object.keyed then
    local parent_id = split_id(object_id)
    return parent_id == new_object.id
  end
  return object_id == new_object.id
end

-- Gives an object a bound lease in place of the present lease of its holder, which may be older and have an expiry. If
-- that is the same lease and is shared, as with a script of the pod, it stays: the script's unlock must end only its
-- own share.
local function put_bound(object, lease)
  local present = call('ZSCORE', object.leases, lease.holder) and membership.read(object, lease.holder)
  if present and present.token == lease.token and not present.only_client then
    binding.bind(present, member_name(lease.pod, lease.uid), tonumber(lease.grace), lease.installation)
  else
    drop_lease(object, lease.holder)
    lost_leases.bring_back(object, lease)
  end
end

-- Gives an object that was just created, or its keys, the bound leases of running pods, before it serves its waiters.
function lost_leases.bring_back_bound(new_object, leases)
  local is_rate_limit = new_object.window
  if not leases or is_rate_limit then
    return
  end
  save(new_object) -- a key reads its spec from the hash
  for _, lease in ipairs(leases) do
    if belongs_to(new_object, lease) then
      local object = object_named(lease.object, MAKES) -- creates a missing key
      if lost_leases.is_in_use(object, lease) then
        put_bound(object, lease)
        set(object, 'token', text(object.token))
        object.changed = true
      end
    end
  end
end
