-- Records that a running pod has itself released a lock that it may have from its annotations. Without that record,
-- the pod's sidecar and the controller would take the missing lease for a loss, and stop the pod.
--
-- Keeps `<object>:did:early/<uid>/<holder>` for a day: the pod has released its leases up to this token. The controller
-- copies that into an annotation of the pod, which also outlasts a loss of Redis' data.

--@import grace: LONGEST_OUTAGE
--@import names: alive_key
--@import retries: forget, memory_key, recall
--@export early_releases

local early_releases = {}

local function record_name(holder, uid)
  return 'early/' .. uid .. '/' .. holder
end

-- Records the release, and tells the controller. The sidecar finds the news when it next shows that it runs.
function early_releases.note(object, holder, uid, token)
  call('SET', memory_key(object, record_name(holder, uid)), token, 'PX', LONGEST_OUTAGE)
  call('SET', alive_key(uid), 'released', 'XX', 'KEEPTTL')
  try('PUBLISH', PREFIX .. 'nudge', 'pod/' .. uid)
end

-- True if the pod with a uid has released its lease with this token. The token '0' stands for any lease.
function early_releases.covers(object, holder, uid, token)
  local released_token = uid ~= '' and tonumber(recall(object, record_name(holder, uid)) or '')
  return released_token and released_token >= (tonumber(token) or math.huge)
end

-- Removes the record of a pod that has the lock from its annotations again, as after a reboot of its node.
function early_releases.forget(object, holder, uid)
  forget(object, record_name(holder, uid))
end
