-- The members of a lease: the pods, and the acquires of clients, that hold it under one name. Each has an end of its
-- own, and the lease lasts until the last of them.
--
-- Earlier releases know only the lease's hash, and take all acquires of a client for one member. So the hash has the
-- last end of each client, where a pod counts as a client, and lib/acquires has the members once they are `listed`.
-- The hash of a lease with one client only names that client and its pod. Once it is `shared`, it names no pod, because
-- controllers of earlier releases would end the lease with that pod.
--
-- Keeps the fields `shared`, `listed` and `member <client>` of `<object>:lease:<holder>`. Members have no permits or
-- tokens of their own: however many there are, the lease counts once. Also keeps `<object>:did:released/<holder>`,
-- followed by a line break and a member, for a minute after that member has left.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- The *grace period* is the time after an outage in which pods may still renew leases that have expired.
-- A lease's *spare copy* is a copy of its hash that outlasts its expiry, for the grace period.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import acquires: acquires
--@import grace: keep_spare, prolong_spare, read_pulse
--@import leases: moment_after, set_expiry
--@import member_lists: MEMBER, MEMBERS_LIMIT, client_of, is_crowded, member_name, read_members
--@import names: lease_key, spare_key
--@import permits: return_lease
--@import retries: recall, remember
--@export membership

local FEW_FIELDS = 50 -- a hash up to this size is read whole whenever a member leaves
local SLACK = 1000 -- ms by which a lease with a larger hash may outlast its last member
local SHOWN_OF_A_CLIENT = 20

local membership = {}

-- Returns a holder's lease as a table, or nil if it has no hash. Most entries are the hash's fields of the same names.
--   key           the Redis key of the hash
--   claimed       set while the grant is not confirmed
--   is_hold       true if the lease outlasts its members: see lib/holds
--   only_client   the name of its one client, or false if the lease is shared
--   only_member   the name of its one member, or false if the lease is shared or its members are listed
function membership.read(object, holder)
  local key = lease_key(object, holder)
  local t = weigh(call('HMGET', key, 'token', 'ttl', 'permits', 'claim', 'request', 'guestpod', 'guestuid', 'pod',
    'uid', 'node', 'client', 'shared', 'hold', 'slots', 'listed', 'adopted'))
  local pod, uid = t[6] or t[8], t[7] or t[9]
  local member = not t[12] and member_name(pod, uid, t[10], t[11])
  return t[1] and {
    object = object, holder = holder, key = key, token = t[1], ttl = tonumber(t[2]), permits = tonumber(t[3]),
    claimed = t[4], request = t[5], pod = pod, uid = uid, client = t[11], is_hold = t[13] and true, slots = t[14],
    listed = t[15], adopted = t[16], only_client = member and client_of(member), only_member = not t[15] and member,
  } or nil
end

-- Sets a field of a lease's hash, or without a value removes it. The spare copy follows.
function membership.set(lease, field, value)
  local spare = spare_key(lease.object, lease.holder)
  for _, key in ipairs({lease.key, try('HGET', spare, 'token') == lease.token and spare or nil}) do
    if value then
      call('HSET', key, field, value)
    else
      call('HDEL', key, field)
    end
  end
end

local function end_of_lease(lease)
  return score_of(call('ZSCORE', lease.object.leases, lease.holder) or '0')
end

-- Returns the end that the hash has for a client, or nil.
local function end_of_client(lease, client)
  if lease.only_client then
    return lease.only_client == client and end_of_lease(lease) or nil
  end
  return score_of(call('HGET', lease.key, MEMBER .. client) or '')
end

-- Returns until when a member or client counts, or 0 without `ends`. A pod that could not renew in an outage has the
-- grace period. Outside pods the uid is empty, so the name begins with a space (byte 32).
local function with_grace(name, ends)
  local is_in_pod = string.byte(name) ~= 32
  return ends and (ends <= NOW and is_in_pod and math.max(read_pulse()) or ends) or 0
end

-- Returns the clients that count, each with its `name` and `ends`. This reads the whole hash.
local function living_clients(lease)
  local clients = {}
  for _, field in ipairs(read_members(lease.key)) do
    local ends = with_grace(field.name, score_of(field.value) or 0)
    clients[#clients + 1] = ends > NOW and {name = field.name, ends = ends} or nil
  end
  return clients
end

local function last_acquire_end(lease, client)
  local last = acquires.of_client(lease, client, 1)[1]
  return last and last.ends
end

-- Returns the end of a client, or nil. If an earlier release or the grace period has changed that in the hash, all
-- acquires of the client get it. A client without listed acquires is a member under its own name.
local function reconcile(lease, client)
  local ends, last = end_of_client(lease, client), last_acquire_end(lease, client)
  if ends == last then
    return ends
  elseif last then
    acquires.put_all(lease, client, ends)
  else
    acquires.put(lease, client, ends)
  end
  acquires.keep(lease)
  return ends
end

-- Moves the acquires that the hash names, as after a grant or a restore, to the lists.
local function list_acquires(lease)
  if lease.listed then
    return
  end
  acquires.clear(lease) -- an earlier release leaves the lists behind when it ends a lease
  if lease.only_member then
    acquires.put(lease, lease.only_member, end_of_lease(lease))
    -- A client's name is '<uid> <node> <client> <pod>'.
    call('HSET', lease.key, 'client', string.match(lease.only_client, '^%S* %S* (%S*)') or '')
  end
  for _, field in ipairs(lease.only_member and {} or read_members(lease.key)) do
    local client, ends = client_of(field.name), score_of(field.value) or 0
    if client ~= field.name then
      acquires.put(lease, field.name, ends)
      call('HDEL', lease.key, field.field)
      call('HSET', lease.key, MEMBER .. client, end_of(math.max(ends, end_of_client(lease, client) or 0)))
    end
  end
  -- From now on, cancelling its request does not end the lease.
  call('HSET', lease.key, 'listed', '1', 'request', '')
  lease.listed, lease.only_member = true, false
  acquires.keep(lease)
  if lease.uid or not lease.only_client then
    keep_spare(lease.object, lease.holder, end_of_lease(lease))
  end
end

-- Makes a lease `shared`: its only client becomes a `member` field, and the hash names no pod any more.
function membership.share(lease)
  if lease.only_client then
    list_acquires(lease)
    local ends = end_of_lease(lease)
    call('HDEL', lease.key, 'pod', 'uid', 'guestpod', 'guestuid', 'node', 'client')
    call('HSET', lease.key, 'shared', '1', MEMBER .. lease.only_client, end_of(ends))
    lease.only_client = false
    keep_spare(lease.object, lease.holder, ends)
  end
end

-- Returns the client of a shared lease that ends last, or nil if none counts. Only the hash is certain, because the
-- lists lack the clients of earlier releases. But a large hash is not read if the last listed client, or the moment
-- `floor`, is within SLACK of the lease's end. That client is returned then, and true: the lease need not become
-- shorter.
local function last_client(lease, floor)
  local last = call('HLEN', lease.key) > FEW_FIELDS and acquires.at(lease, -1)
  if last then
    local name = client_of(last.name)
    local ends = with_grace(name, reconcile(lease, name))
    if ends > NOW and math.max(ends, floor) + SLACK >= end_of_lease(lease) then
      return {name = name, ends = ends}, true
    end
  end
  last = nil
  for _, client in ipairs(living_clients(lease)) do
    last = last and last.ends >= client.ends and last or client
  end
  return last, false
end

-- Keeps a shared lease at least until a moment.
function membership.prolong(lease, moment)
  if moment > end_of_lease(lease) then
    set_expiry(lease.object, lease.holder, moment)
    prolong_spare(lease.object, lease.holder, moment)
  end
end

-- Lets a shared lease end with its last member, or one TTL from now if it belongs to a hold. Ends it and returns false
-- if it has neither.
function membership.settle(lease)
  local floor = lease.is_hold and moment_after(lease.ttl) or 0
  local last, is_close = last_client(lease, floor)
  local moment = math.max(floor, last and last.ends or 0)
  if moment <= NOW then
    return_lease(lease.object, lease.holder)
    return false
  elseif is_close then
    membership.prolong(lease, moment)
  else
    set_expiry(lease.object, lease.holder, moment)
    keep_spare(lease.object, lease.holder, moment)
  end
  return true
end

-- Gives a client the end of its last acquire, and adjusts the lease's end. `before` is the client's former end, or nil.
-- Returns false if that ends the lease.
local function update_client(lease, client, before)
  local ends = last_acquire_end(lease, client)
  acquires.keep(lease)
  if not lease.only_client then
    membership.set(lease, MEMBER .. client, ends and end_of(ends))
    if ends and ends >= (before or 0) then
      membership.prolong(lease, ends)
      return true
    end
    return membership.settle(lease)
  end
  ends = with_grace(client, ends)
  if ends <= NOW then
    return not return_lease(lease.object, lease.holder)
  end
  set_expiry(lease.object, lease.holder, ends)
  if lease.uid then
    keep_spare(lease.object, lease.holder, ends)
  end
  return true
end

-- Removes the first member if it has ended. Each new member does that, so that ended members do not pile up.
local function forget_ended(lease)
  local first = acquires.at(lease, 0)
  if first and with_grace(first.name, first.ends) <= NOW then
    local client = client_of(first.name)
    reconcile(lease, client)
    if with_grace(client, acquires.end_of(lease, first.name)) <= NOW then
      acquires.put(lease, first.name, nil)
    end
    if not last_acquire_end(lease, client) then
      membership.set(lease, MEMBER .. client, nil)
    end
  end
end

-- Gives a member its end. Returns true if its client is new.
function membership.renew(lease, member, moment)
  local client = client_of(member)
  list_acquires(lease)
  if client ~= lease.only_client then
    membership.share(lease)
  end
  local before = reconcile(lease, client)
  local was_listed = acquires.put(lease, member, moment)
  update_client(lease, client, before)
  if not lease.only_client then
    prolong_spare(lease.object, lease.holder, end_of_lease(lease)) -- it is due another grace period, whatever its end
  end
  if not was_listed then
    lease.object.changed = true
    forget_ended(lease)
  end
  return not before
end

-- Lets no living member of a lease end before a moment.
function membership.renew_all(lease, moment)
  for _, name in ipairs(lease.listed and acquires.before(lease, moment) or {}) do
    if may_go_on() then
      acquires.put(lease, name, moment)
    end
  end
  acquires.keep(lease)
  for _, client in ipairs(living_clients(lease)) do
    membership.set(lease, MEMBER .. client.name, end_of(math.max(moment, client.ends)))
  end
  membership.prolong(lease, moment)
end

-- Removes a member, or with `whole_client` all acquires of its client. The name of a client stands for all of them.
-- Returns whether the lease lives on, and whether it had such a member.
function membership.leave(lease, member, whole_client)
  local client = client_of(member)
  whole_client = whole_client or client == member
  if member == lease.only_member or whole_client and client == lease.only_client then
    return not return_lease(lease.object, lease.holder), true
  elseif lease.only_member or lease.only_client and client ~= lease.only_client then
    return true, false
  end
  list_acquires(lease)
  local before = reconcile(lease, client)
  if not before or not whole_client and not acquires.put(lease, member, nil) then
    return true, false
  elseif whole_client then
    acquires.put_all(lease, client, nil)
  end
  lease.object.changed = true
  return update_client(lease, client, before), true
end

-- Removes the clients of a pod from a shared lease. Returns what `leave` does. Those that only the hash has are
-- removed by the first call that finds none in the lists.
function membership.leave_pod(lease, uid)
  list_acquires(lease)
  local found = acquires.beginning_with(lease, uid .. ' ', LONGEST_ARGS)
  local has_left, is_done = false, {}
  for _, member in ipairs(#found > 0 and call('HLEN', lease.key) > FEW_FIELDS and found or read_members(lease.key)) do
    local client = client_of(member.name)
    if string.match(client, '^%S*') == uid and not is_done[client] then
      is_done[client], has_left = true, true
      acquires.put_all(lease, client, nil)
      membership.set(lease, MEMBER .. client, nil)
    end
  end
  acquires.keep(lease)
  return not has_left or membership.settle(lease), has_left
end

-- Notes for a minute that a member has left, so that no renewal that is still on its way, and no restore, lists it.
function membership.note_left(object, holder, member)
  remember(object, 'released/' .. holder .. '\n' .. member, text(NOW))
end

-- Returns when a member has left, or 0 if that is not noted.
function membership.left_at(object, holder, member)
  return tonumber(recall(object, 'released/' .. holder .. '\n' .. member) or '') or 0
end

-- True if the client of a member holds the lease.
function membership.has_client(lease, member)
  local client = client_of(member)
  return with_grace(client, end_of_client(lease, client)) > NOW
end

-- Returns the set of the uids of the pods that hold a lease.
function membership.pods(lease)
  local uids = {}
  for _, client in ipairs(lease.only_client and {{name = lease.only_client}} or living_clients(lease)) do
    uids[string.match(client.name, '^%S*')] = true
  end
  return uids
end

-- Returns the name of one living client, or nil for a hold without members.
function membership.any_client(lease)
  local last = not lease.only_client and last_client(lease, math.huge)
  return lease.only_client or last and last.name or nil
end

-- True if a lease has no room for the client of a member. The acquires of one client are not limited.
function membership.is_crowded(lease, member)
  return not lease.only_client and is_crowded(lease.key, client_of(member), function(field)
    if with_grace(field.name, score_of(field.value) or 0) <= NOW then
      membership.set(lease, field.field, nil)
      return true
    end
    return false
  end)
end

-- Returns the names of the living members for a status. A client with too many to show is named in their place.
function membership.list(lease)
  local clients = lease.only_client and {{name = lease.only_client}} or living_clients(lease)
  local names, room = {}, MEMBERS_LIMIT - #clients
  for _, client in ipairs(clients) do
    local listed = lease.listed and may_go_on() and acquires.of_client(lease, client.name, SHOWN_OF_A_CLIENT + 1) or {}
    local living = {}
    for _, acquire in ipairs(listed) do
      living[#living + 1] = with_grace(acquire.name, acquire.ends) > NOW and acquire.name or nil
    end
    if #living == 0 or #living > math.min(SHOWN_OF_A_CLIENT, room + 1) then
      living = {client.name}
    end
    room = room - (#living - 1)
    names[#names + 1] = table.concat(living, '\n')
  end
  return names
end
