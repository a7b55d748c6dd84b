-- The members of a lease: the pods, and the acquires of clients, that hold it under one name. Each has an end of its
-- own, and the lease lasts until the last of them.
--
-- A member's name is '<uid> <node> <client>/<ID of the acquire> <pod>', where any part may be empty. Without the slash
-- and the ID, that is the name of its *client*: see `client_of`.
--
-- The lease's hash has the last end of each client, where a pod counts as a client. Format 4 has only that hash.
-- lib/acquires also keeps *lists* of the members, once the lease is `listed`.
-- The hash of a lease with one client only names that client and its pod. Once it is `shared`, it names no pod: in the
-- stored format, a lease ends with the pod that its hash names.
--
-- Keeps the fields `shared`, `listed` and `member <client>` of `<object>:lease:<holder>`. Members have no permits or
-- tokens of their own: however many there are, the lease counts once. Also keeps `<object>:did:released/<holder>`,
-- followed by a line break and a member, for a minute after that member has left.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- The *grace period* is the time after an outage in which pods may still renew leases that have expired.
-- A lease's *spare copy* is a copy of its hash that outlasts its expiry, for the grace period.
-- An end is a time in ms, or math.huge for never. `end_of` makes the stored text of it, and `score_of` reads that.
-- `may_go_on` is false once the call has used up its budget of loop iterations, which keeps it from blocking Redis.

--@import acquires: acquires
--@import grace: keep_spare, prolong_spare, read_pulse
--@import leases: moment_after, set_expiry
--@import member_lists: MEMBER, MEMBERS_LIMIT, client_of, is_crowded, member_name, read_members, uid_of
--@import names: lease_key, spare_key
--@import permits: return_lease
--@import retries: recall, remember
--@export membership

local FEW_FIELDS = 50 -- a hash up to this size is read whole whenever a member leaves
local SLACK = 1000 -- ms by which a lease with a larger hash may outlast its last member
local SHOWN_OF_A_CLIENT = 20 -- the most acquires of one client that a status lists
local SPACE = 32 -- the byte of ' '

local membership = {}

-- Returns a holder's lease as a table, or nil if it has no hash. What the hash lacks is false or nil.
--   object, holder   the arguments
--   key              the Redis key of the hash
--   token            the fencing token, as text
--   ttl, permits     the length of the lease in ms, or 0 for no end, and its number of permits
--   slots            the names of its permits, if the object has named ones
--   request          the id of the request that it was granted to; '' once another has joined, and after a restore
--   pod, uid         the name and the uid of its pod, unless the lease is shared
--   client           the part <client> of its member's name, with the ID until it is listed; none if it is shared
--   claimed          set while the waiter that it was granted to has not confirmed the grant
--   is_hold          true if the lease outlasts its members: see lib/holds
--   listed           set once lib/acquires has its members
--   adopted          set once a caller that is no member has renewed it with its token
--   only_client      the name of its one client, or false if the lease is shared
--   only_member      the name of its one member, or false if the lease is shared or its members are listed
function membership.read(object, holder)
  local key = lease_key(object, holder)
  -- `weigh` returns the values as they are. It fails a call that has read too much text in all.
  local token, ttl, permits, claimed, request_id, guest_pod, guest_uid, pod,
    uid, node, client, is_shared, is_hold, slots, listed, adopted =
    unpack(weigh(call('HMGET', key, 'token', 'ttl', 'permits', 'claim', 'request', 'guestpod', 'guestuid', 'pod',
      'uid', 'node', 'client', 'shared', 'hold', 'slots', 'listed', 'adopted')))
  if not token then
    return nil
  end
  pod, uid = guest_pod or pod, guest_uid or uid -- a pod of another namespace has fields of its own
  local member = not is_shared and member_name(pod, uid, node, client)
  return {
    object = object, holder = holder, key = key, token = token, ttl = tonumber(ttl), permits = number_in(permits),
    claimed = claimed, request = request_id, pod = pod, uid = uid, client = client, is_hold = is_hold and true,
    slots = slots, listed = listed, adopted = adopted,
    only_client = member and client_of(member), only_member = not listed and member,
  }
end

local function set_or_remove(key, field, value)
  if value then
    call('HSET', key, field, value)
  else
    call('HDEL', key, field)
  end
end

-- Sets a field of a lease's hash and of its spare copy, or without a value removes it.
function membership.set(lease, field, value)
  local spare = spare_key(lease.object, lease.holder)
  local has_spare = try('HGET', spare, 'token') == lease.token
  set_or_remove(lease.key, field, value)
  if has_spare then
    set_or_remove(spare, field, value)
  end
end

local function end_of_lease(lease)
  return score_of(call('ZSCORE', lease.object.leases, lease.holder) or '0')
end

-- Returns the end that the hash has for a client, or nil. A lease's only client ends with the lease.
local function end_of_client(lease, client)
  if not lease.only_client then
    return score_of(call('HGET', lease.key, MEMBER .. client) or '')
  elseif lease.only_client == client then
    return end_of_lease(lease)
  end
  return nil
end

-- Returns until when a member or client with the end `ends` counts, or 0 without `ends`. A pod whose end has passed may
-- have been unable to renew in an outage, so it counts until the end of the grace period.
local function with_grace(name, ends)
  if not ends then
    return 0
  end
  local is_in_pod = string.byte(name) ~= SPACE -- outside pods, the uid at the beginning of the name is empty
  if ends <= NOW and is_in_pod then
    local grace_until, moving_until = read_pulse() -- after an outage, and after a change of Redis' address
    return math.max(grace_until, moving_until)
  end
  return ends
end

-- Returns the clients of a shared lease that still count, each with its `name` and `ends`. This reads the whole hash.
local function living_clients(lease)
  local clients = {}
  for _, stored in ipairs(read_members(lease.key)) do
    local ends = with_grace(stored.name, score_of(stored.value) or 0)
    if ends > NOW then
      clients[#clients + 1] = {name = stored.name, ends = ends}
    end
  end
  return clients
end

-- Returns the clients that hold any lease, shared or not, each with its `name`.
function membership.clients(lease)
  if lease.only_client then
    return {{name = lease.only_client}}
  end
  return living_clients(lease)
end

-- Returns when the last listed acquire of a client ends, or nil if none is listed.
local function last_acquire_end(lease, client)
  local last = acquires.of_client(lease, client, 1)[1]
  return last and last.ends
end

-- Makes the listed acquires of a client agree with the client's end in the hash, and returns that end, or nil. The two
-- differ if the grace period has changed the hash, or the client has last written it in format 4, without the lists.
local function reconcile(lease, client)
  local ends = end_of_client(lease, client)
  local listed_end = last_acquire_end(lease, client)
  if ends == listed_end then
    return ends
  end
  if listed_end then
    acquires.put_all(lease, client, ends)
  else
    acquires.put(lease, client, ends) -- a client without listed acquires is a member under its own name
  end
  acquires.keep(lease) -- renews the TTL of the lists
  return ends
end

-- Lists the one acquire of a lease that is not shared. The hash then names only the client of that acquire.
local function list_only_acquire(lease)
  acquires.put(lease, lease.only_member, end_of_lease(lease))
  local client_part = string.match(lease.only_client, '^%S* %S* (%S*)') -- of '<uid> <node> <client> <pod>'
  call('HSET', lease.key, 'client', client_part or '')
end

-- Lists the acquires that are `member` fields of a shared lease. The hash gets a field for their client instead.
local function list_shared_acquires(lease)
  for _, stored in ipairs(read_members(lease.key)) do
    local client = client_of(stored.name)
    local is_acquire = client ~= stored.name
    if is_acquire then
      local ends = score_of(stored.value) or 0
      acquires.put(lease, stored.name, ends)
      call('HDEL', lease.key, stored.field)
      local client_ends = math.max(ends, end_of_client(lease, client) or 0)
      call('HSET', lease.key, MEMBER .. client, end_of(client_ends))
    end
  end
end

-- Makes a lease `listed`: moves the acquires that its hash names, as after a grant or a restore, to lib/acquires.
local function list_acquires(lease)
  if lease.listed then
    return
  end
  acquires.clear(lease) -- a lease that has ended in a format before 5 has left the lists behind
  if lease.only_member then
    list_only_acquire(lease)
  else
    list_shared_acquires(lease)
  end
  -- From now on, cancelling its request does not end the lease.
  call('HSET', lease.key, 'listed', '1', 'request', '')
  lease.listed, lease.only_member = true, false
  acquires.keep(lease)
  local may_have_pod = lease.uid or not lease.only_client -- only pods get the grace period
  if may_have_pod then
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

-- Returns the client whose listed acquire ends last, if it lives and the lease need not become shorter; or else nil.
-- The lease lasts until `earliest_end` even without members. So it can keep its end if that moment, or the client's
-- end, is at most SLACK earlier.
local function listed_client_near_end(lease, earliest_end)
  local last_acquire = acquires.at(lease, -1)
  if not last_acquire then
    return nil
  end
  local client = client_of(last_acquire.name)
  local ends = with_grace(client, reconcile(lease, client))
  if ends > NOW and math.max(ends, earliest_end) + SLACK >= end_of_lease(lease) then
    return {name = client, ends = ends}
  end
  return nil
end

-- Returns the living client of a shared lease that ends last, or nil, and whether that is only an estimate. Only the
-- hash is certain, because the lists lack the clients that are stored in format 4. But a large hash is not read if
-- the lists show that the lease can keep its end. `earliest_end` is a moment until which the lease lasts even without
-- members.
local function last_client(lease, earliest_end)
  local is_large = call('HLEN', lease.key) > FEW_FIELDS
  local estimate = is_large and listed_client_near_end(lease, earliest_end)
  if estimate then
    return estimate, true
  end
  local last
  for _, client in ipairs(living_clients(lease)) do
    if not last or client.ends > last.ends then
      last = client
    end
  end
  return last, false
end

-- Keeps a lease at least until a moment.
function membership.prolong(lease, moment)
  if moment > end_of_lease(lease) then
    set_expiry(lease.object, lease.holder, moment)
    prolong_spare(lease.object, lease.holder, moment)
  end
end

-- Lets a shared lease end with its last member, and that of a hold no sooner than one TTL from now. Returns whether the
-- lease lives on: one without members and without a hold ends at once.
function membership.settle(lease)
  local earliest_end = lease.is_hold and moment_after(lease.ttl) or 0
  local last, is_estimate = last_client(lease, earliest_end)
  local moment = math.max(earliest_end, last and last.ends or 0)
  if moment <= NOW then
    return_lease(lease.object, lease.holder)
    return false
  elseif is_estimate then
    membership.prolong(lease, moment) -- never shortens it, because an unlisted client may end later
  else
    set_expiry(lease.object, lease.holder, moment)
    keep_spare(lease.object, lease.holder, moment)
  end
  return true
end

-- Lets a lease that is not shared end with its client's last acquire, at `last_end`, which is nil if none is left.
-- Returns whether the lease lives on. If it does not, `return_lease` frees its permits.
local function update_only_client(lease, client, last_end)
  local ends = with_grace(client, last_end)
  if ends <= NOW then
    local has_ended = return_lease(lease.object, lease.holder)
    return not has_ended
  end
  set_expiry(lease.object, lease.holder, ends)
  if lease.uid then
    keep_spare(lease.object, lease.holder, ends)
  end
  return true
end

-- Gives a client the end of its last acquire, and adjusts the lease's end. `former_end` is nil for a new client.
-- Returns whether the lease lives on.
local function update_client(lease, client, former_end)
  local ends = last_acquire_end(lease, client)
  acquires.keep(lease)
  if lease.only_client then
    return update_only_client(lease, client, ends)
  end
  membership.set(lease, MEMBER .. client, ends and end_of(ends))
  local ends_no_sooner = ends and ends >= (former_end or 0)
  if ends_no_sooner then
    membership.prolong(lease, ends)
    return true
  end
  return membership.settle(lease)
end

-- Removes the member that ends first, if it has ended. Each new member does that, so that ended ones do not pile up.
local function forget_ended(lease)
  local first = acquires.at(lease, 0)
  local seems_ended = first and with_grace(first.name, first.ends) <= NOW
  if not seems_ended then
    return
  end
  local client = client_of(first.name)
  reconcile(lease, client) -- the hash may have a later end
  if with_grace(client, acquires.end_of(lease, first.name)) <= NOW then
    acquires.put(lease, first.name, nil)
  end
  if not last_acquire_end(lease, client) then
    membership.set(lease, MEMBER .. client, nil)
  end
end

-- Lets a member end at a moment, and adds it if it is new. Returns true if its client is new too.
function membership.renew(lease, member, moment)
  local client = client_of(member)
  list_acquires(lease)
  if client ~= lease.only_client then
    membership.share(lease)
  end
  local former_end = reconcile(lease, client)
  local was_listed = acquires.put(lease, member, moment)
  update_client(lease, client, former_end)
  if not lease.only_client then
    -- Each renewal allows another grace period, even if the lease's end has not moved.
    prolong_spare(lease.object, lease.holder, end_of_lease(lease))
  end
  if not was_listed then
    lease.object.changed = true
    forget_ended(lease)
  end
  return not former_end
end

-- Lets no living member of a lease end before a moment.
function membership.renew_all(lease, moment)
  if lease.listed then
    for _, member in ipairs(acquires.before(lease, moment)) do
      if may_go_on() then
        acquires.put(lease, member, moment)
      end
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
  local is_last = member == lease.only_member or (whole_client and client == lease.only_client)
  if is_last then
    local has_ended = return_lease(lease.object, lease.holder)
    return not has_ended, true
  end
  local is_held_by_another = lease.only_member or (lease.only_client and client ~= lease.only_client)
  if is_held_by_another then
    return true, false
  end

  list_acquires(lease)
  local former_end = reconcile(lease, client)
  if not former_end then
    return true, false
  end
  if whole_client then
    acquires.put_all(lease, client, nil)
  else
    local was_listed = acquires.put(lease, member, nil)
    if not was_listed then
      return true, false
    end
  end
  lease.object.changed = true
  return update_client(lease, client, former_end), true
end

-- Returns members of a shared lease, each with its `name`, among which to search for those of a pod. A large hash is
-- not read while the lists have acquires of the pod. A later call then finds the clients that only the hash has.
local function candidates_of_pod(lease, uid)
  local listed = acquires.beginning_with(lease, uid .. ' ', LONGEST_ARGS)
  if #listed > 0 and call('HLEN', lease.key) > FEW_FIELDS then
    return listed
  end
  return read_members(lease.key)
end

-- Removes the clients of a pod from a shared lease. Returns whether the lease lives on, and whether it had any of them.
function membership.leave_pod(lease, uid)
  list_acquires(lease)
  local has_left, is_removed = false, {}
  for _, member in ipairs(candidates_of_pod(lease, uid)) do
    local client = client_of(member.name)
    if uid_of(client) == uid and not is_removed[client] then
      has_left = true
      is_removed[client] = true
      acquires.put_all(lease, client, nil)
      membership.set(lease, MEMBER .. client, nil)
    end
  end
  acquires.keep(lease)
  if not has_left then
    return true, false
  end
  return membership.settle(lease), true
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

-- Returns until when the client of a member holds the lease, or 0 if it does not.
function membership.end_of(lease, member)
  local client = client_of(member)
  return math.min(with_grace(client, end_of_client(lease, client)), end_of_lease(lease))
end

-- Returns the set of the uids of the pods that hold a lease.
function membership.pods(lease)
  local uids = {}
  for _, client in ipairs(membership.clients(lease)) do
    uids[uid_of(client.name)] = true
  end
  return uids
end

-- Returns the name of one living client, or nil for a hold without members.
function membership.any_client(lease)
  if lease.only_client then
    return lease.only_client
  end
  local client = last_client(lease, math.huge) -- with math.huge, any estimate will do
  return client and client.name
end

-- True if a lease has no room for the client of a member, even without the clients that have ended, which this removes
-- from a full lease. The acquires of one client are not limited.
function membership.is_crowded(lease, member)
  if lease.only_client then
    return false
  end
  local function remove_if_ended(stored)
    local has_ended = with_grace(stored.name, score_of(stored.value) or 0) <= NOW
    if has_ended then
      membership.set(lease, stored.field, nil)
    end
    return has_ended
  end
  return is_crowded(lease.key, client_of(member), remove_if_ended)
end

-- Returns the names of the living acquires of a client. It reads one more than a status shows.
local function living_acquires(lease, client)
  local names = {}
  if lease.listed and may_go_on() then
    for _, acquire in ipairs(acquires.of_client(lease, client, SHOWN_OF_A_CLIENT + 1)) do
      if with_grace(acquire.name, acquire.ends) > NOW then
        names[#names + 1] = acquire.name
      end
    end
  end
  return names
end

-- Returns the living members for a status: one text for each client, with a member on each line. A client with too many
-- to show is named in their place. The status has room for MEMBERS_LIMIT names, and for one of each client in any case.
function membership.list(lease)
  local clients = membership.clients(lease)
  local texts, further_names_left = {}, MEMBERS_LIMIT - #clients
  for _, client in ipairs(clients) do
    local names = living_acquires(lease, client.name)
    local most_shown = math.min(SHOWN_OF_A_CLIENT, 1 + further_names_left)
    if #names == 0 or #names > most_shown then
      names = {client.name}
    end
    further_names_left = further_names_left - (#names - 1)
    texts[#texts + 1] = table.concat(names, '\n')
  end
  return texts
end
