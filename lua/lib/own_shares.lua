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

--@import member_lists: is_pod_or_host, uid_of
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

-- Returns the shares that a release ends, and whether it may end the whole lease if there are none. `uid` is that of
-- the caller's pod, or ''. `is_by_script` is true for koncli under a default holder.
function own_shares.choose(lease, uid, scope, is_by_script)
  local is_within_exec = scope == 'share'
  if is_by_script then
    -- A lease stays shared when a script has left it, so a second unlock of that script ends nothing.
    return shares_where(lease, scripts.is_script), lease.only_client and not is_within_exec
  end
  -- All hosts are one member, so outside pods a share may be another machine's.
  if scope == '' or (uid == '' and not is_within_exec) then
    return {}, true
  end
  local function is_own(share)
    return uid_of(share) == uid and (is_pod_or_host(share) or scripts.is_script(share))
  end
  return shares_where(lease, is_own), not is_within_exec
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
