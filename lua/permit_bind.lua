-- Binds live leases to their pod: they stop expiring, and the controller releases them when the pod has ended. This
-- also confirms the grant of a parked request. `grace` is the time in ms for which a lease outlasts a pod that vanishes
-- without its kubelet's report.
-- KEY: any of the namespace
-- ARGV: holder member request grace installation object*
-- REPLY: code next_change_ms (token since_ms slots)*
-- GUARANTEE: binds all or none; never grants, and never revives a lease; works at maxmemory.
--
-- A *lease* is the permits that one holder has of one object.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *claim* is a grant that its waiter has not confirmed yet.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish
--@import leases: moment_after, set_expiry
--@import membership: membership
--@import newest: newest
--@import permits: check_count, entry_of, object_named
--@import requests: confirm

local FIRST_OBJECT = 6

-- Returns the lease if the member has it, or else nil. No pod may start on a grant that `Replace` has asked to stop.
local function own_lease(object, request)
  local lease = membership.read(object, entry_of(object, request))
  if not lease or not membership.has_client(lease, request.member) then
    return nil
  elseif lease.claimed and newest.stops(object, lease.token) then
    return nil
  end
  return lease
end

-- Removes the end of a member's share of a lease, and notes `grace` and `installation` for the controller.
local function bind(lease, member, grace, installation)
  local object = lease.object
  if lease.only_member == member then
    set_expiry(object, lease.holder, math.huge)
    membership.set(lease, 'ttl', '0')
  else
    membership.renew(lease, member, math.huge)
  end
  membership.set(lease, 'grace', text(grace))
  membership.set(lease, 'installation', installation)
  object.span = nil -- after data loss, the other keys must not wait for this lease to expire
end

operation('permit_bind', FREES, function()
  local request = {holder = ARGV[1], member = ARGV[2], id = ARGV[3]}
  local grace, installation = whole(4, 'grace', 1), ARGV[5]
  check_count(#ARGV - FIRST_OBJECT + 1)
  local leases = {}
  for i = FIRST_OBJECT, #ARGV do
    -- All leases are checked before the first is changed.
    local lease = own_lease(object_named(ARGV[i]), request)
    if not lease then
      finish()
      return {LOST, -1}
    end
    table.insert(leases, lease)
  end
  local reply = {RENEWED, -1}
  for _, lease in ipairs(leases) do
    local object = lease.object
    if object.window then
      set_expiry(object, lease.holder, moment_after(object.window)) -- a start counts from now, and ends by itself
    else
      bind(lease, request.member, grace, installation)
    end
    if lease.claimed then
      confirm(object, lease.holder, lease.request)
    end
    table.insert(reply, lease.token)
    table.insert(reply, call('HGET', lease.key, 'since'))
    table.insert(reply, lease.slots or '')
  end
  finish()
  return reply
end)
