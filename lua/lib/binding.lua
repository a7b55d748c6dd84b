-- Binds a lease to its pod: the lease stops expiring, and the controller releases it when the pod has ended.
--
-- Keeps two fields of `<object>:lease:<holder>`. They stay if a renewal gives the lease an expiry again.
-- - `grace` is the time in ms for which the lease outlasts a pod that vanishes without its kubelet's report.
-- - `installation` is the ID of the installation of Konductor whose controller is to release the lease.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.

--@import leases: set_expiry
--@import membership: membership
--@import permits: lifecycle
--@export binding

local binding = {}

-- Notes that the controller of `installation` releases a lease.
function binding.mark(lease, grace, installation)
  membership.set(lease, 'grace', text(grace))
  membership.set(lease, 'installation', installation)
end

-- Lets a member hold a lease without an end.
function binding.bind(lease, member, grace, installation)
  local object = lease.object
  binding.mark(lease, grace, installation) -- first, because `grace` decides how long the lease outlasts a deletion
  if lease.only_member == member then
    set_expiry(object, lease.holder, math.huge)
  else
    membership.renew(lease, member, math.huge)
  end
  lifecycle.keep_left_leases(object, NOW + BOUND_LEASE_TTL) -- if its custom resource was deleted
  -- After data loss, all keys of a keyed object wait for as long as the longest lease of any key could last, which
  -- `span` reports. They must not wait for this one to expire.
  object.span = nil
end
