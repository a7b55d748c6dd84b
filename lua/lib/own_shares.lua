-- Chooses what a release by a holder's name ends. Several parties may share a lease under that name, such as a pod's
-- annotation and a script of that pod. The script's `koncli mutex unlock` must not free the lock of the annotation.
--
-- Keeps no Redis key. A *share* is a client of the lease, named '<uid> <node> <client> <pod>'. The <client> is empty
-- for a pod or host as a whole: for its annotations, and for koncli under a holder that the user has named.
--
-- The `scope` of the release says what its caller means:
--   ''        The caller has named the holder or the token, and means the whole lease.
--   'own'     It means the shares of its pod, and the whole lease if the pod has none.
--   'retry'   The same, in a late call.
--   'share'   It runs within `koncli exec`, whose lease it must not end.
--   'taker'   It has itself tried to acquire, and means the whole lease unless its pod has a share.

--@import early_releases: early_releases
--@import member_lists: client_of, is_pod_or_host, uid_of
--@import membership: membership
--@import scripts: scripts
--@export own_shares

local own_shares = {}

-- Returns the shares of a lease that pass a test.
local function shares_where(lease, test)
  local shares = {}
  for _, client in ipairs(membership.clients(lease)) do
    if test(client.name) then
      shares[#shares + 1] = client.name
    end
  end
  return shares
end

-- True if a pod other than that with a uid has a share as a whole.
function own_shares.has_other_pod(lease, uid)
  local function is_other_pod(share)
    return is_pod_or_host(share) and uid_of(share) ~= '' and uid_of(share) ~= uid
  end
  return #shares_where(lease, is_other_pod) > 0
end

-- Returns the shares that a release ends, and whether it may end the whole lease if there are none. `caller` is a
-- member: the caller's pod or host, or an acquire of its client. `is_by_script` is true for koncli under a default
-- holder.
function own_shares.choose(lease, caller, scope, is_by_script)
  local uid, is_within_exec = uid_of(caller), scope == 'share'
  if is_by_script then
    -- A lease stays shared when a script has left it, so a second unlock of that script ends nothing.
    return shares_where(lease, scripts.is_script), lease.only_client and not is_within_exec
  end
  -- All hosts are one member, so outside pods a share may be another machine's.
  if scope == '' or (uid == '' and not is_within_exec) then
    return {}, true
  end
  local function is_own_client(share)
    return share == client_of(caller) and not is_pod_or_host(share)
  end
  if scope == 'taker' then
    local has_pod = own_shares.include_pod(lease, uid, {})
    return has_pod and shares_where(lease, is_own_client) or {}, not has_pod
  end
  local function is_own(share)
    return is_own_client(share) or (uid_of(share) == uid and (is_pod_or_host(share) or scripts.is_script(share)))
  end
  -- A second release of a pod must not end what its first has left to the others.
  local may_have_left = not lease.only_client
    and (own_shares.has_other_pod(lease, uid) or early_releases.covers(lease.object, lease.holder, uid, lease.token))
  return shares_where(lease, is_own), not is_within_exec and not may_have_left
end

-- True if the pod with a uid loses its own share when these shares end. No shares stand for the whole lease.
function own_shares.include_pod(lease, uid, shares)
  local function is_pod(share)
    return uid ~= '' and uid_of(share) == uid and is_pod_or_host(share)
  end
  for _, share in ipairs(shares) do
    if is_pod(share) then
      return true
    end
  end
  return #shares == 0 and #shares_where(lease, is_pod) > 0
end
