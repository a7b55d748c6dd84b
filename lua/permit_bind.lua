-- Binds live leases to their pod: they stop expiring, and the controller releases them when the pod has ended. This
-- also confirms the grant of a parked request. `grace` is the time in ms for which a lease outlasts a pod that vanishes
-- without its kubelet's report.
-- KEY: any of the namespace
-- ARGV: holder member request grace installation object*
-- REPLY: code next_change_ms (token since_ms slots)*
-- GUARANTEE: binds all or none; never grants, and never revives a lease; works at maxmemory.
--
-- A *lease* is the permits that one holder has of one object. Its *members* are the pods, or the acquires of clients,
-- that share it under one holder name. It is `claimed` while the grant is not confirmed.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import binding: binding
--@import finish: finish
--@import leases: moment_after, set_expiry
--@import membership: membership
--@import newest: newest
--@import permits: check_count, entry_of, object_named
--@import requests: confirm

local FIRST_OBJECT = 6 -- its position in ARGV

-- Returns the lease if the member has it, or else nil. No pod may start on a grant that a newer request has
-- asked to stop, at a mutex with `onConflict: Replace`.
local function own_lease(object, request)
  local lease = membership.read(object, entry_of(object, request)) -- the holder, or at a rate limit '<holder>#<id>'
  if not lease or not membership.has_client(lease, request.member) then
    return nil
  elseif lease.claimed and newest.stops(object, lease.token) then
    return nil
  end
  return lease
end

operation('permit_bind', FREES, function()
  local holder, member, request_id, _, installation = unpack(ARGV, 1, FIRST_OBJECT - 1)
  local grace = whole(4, 'grace', 1)
  local request = {holder = holder, member = member, id = request_id}
  check_count(#ARGV - FIRST_OBJECT + 1) -- fails for too many objects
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
      -- A rate limit is never bound. The grant counts from now, and ends when it has left the window.
      set_expiry(object, lease.holder, moment_after(object.window))
    else
      if lease.only_member == member then
        membership.set(lease, 'ttl', '0') -- so that a restore after data loss gives it no expiry either
      end
      binding.bind(lease, member, grace, installation)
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
