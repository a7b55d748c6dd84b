-- Keeps the pod of a deleted Job from counting for the run that replaces it. A shell ignores SIGTERM, so the pod of the
-- deleted Job `extract` may finish within its grace period, and arrive while the new `extract` still works.
--
-- Keeps the strings `leftover:<pod uid>`, each with a moment. The pod does not count at a barrier or wait group that
-- was created or reset at that moment or later; 0 stands for all of them. The strings belong to the namespace, because
-- they must outlast an object: the pod may be waiting for its barrier to be created again.

--@import names: id_of, meta_of, split_id
--@export leftovers

local LEFTOVER_TTL = 24 * 60 * 60 * 1000 -- ms

local leftovers = {}

local function leftover_key(pod_uid)
  return PREFIX .. 'leftover:' .. pod_uid
end

-- Returns the moment that is stored for a pod, or nil.
local function stored_moment(pod_uid)
  return tonumber(call('GET', leftover_key(pod_uid)) or '')
end

-- Stores a moment for a pod, unless an earlier one is stored.
function leftovers.note(pod_uid, moment)
  local earliest = math.min(moment, stored_moment(pod_uid) or moment)
  call('SET', leftover_key(pod_uid), text(earliest), 'PX', LEFTOVER_TTL)
end

-- True if a pod must not count at the object that KEY names. `pod_uid` is nil for a caller outside pods.
function leftovers.is_excluded(pod_uid)
  local moment = pod_uid and stored_moment(pod_uid)
  if not moment then
    return false
  end
  -- A key of a keyed object is created by its first arrival, so its creation does not show that a new run has begun.
  local parent_id = split_id(id_of(KEY))
  local meta = parent_id and meta_of(parent_id) or KEY
  local created = tonumber(call('HGET', meta, 'created') or '') or 0
  return created >= moment
end
