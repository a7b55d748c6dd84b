-- Adds *placeholders*: leases that keep the permits of running pods whose own leases were lost with Redis' data. Only
-- a pod's sidecar has the token of its lease, so the placeholder has a new token, and a holder name of its own. It is
-- *bound*: it has no expiry, and the controller releases it when the pod has ended or released.
--
-- Keeps no Redis key of its own. Here, `placeholder` is a table of texts from the arguments, with the fields of a
-- lease's hash, `holder`, `object`, and `names`: the holder names under which the pod acquires, one on each line.
-- A placeholder is added even if it does not fit, because its pod is at work.
--
-- A *slot* is a permit with a name, such as that of a test database.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import early_releases: early_releases
--@import journal: save, set
--@import keys: MAKES
--@import lost_leases: lost_leases
--@import membership: membership
--@import permits: object_named
--@import slots: slots
--@export placeholders

local placeholders = {}

-- Fails if one of a list of placeholders is incomplete, so call it before the first write. The list may be nil.
function placeholders.check(list)
  for _, placeholder in ipairs(list or {}) do
    local is_named = placeholder.object and placeholder.holder and placeholder.names
    local has_permits = string.match(placeholder.permits or '', '^[1-9]%d*$')
    if not (is_named and has_permits and placeholder.uid and placeholder.grace) then
      error('KONDUCTOR a placeholder must have an object, a holder, names, permits, a uid and a grace')
    end
  end
end

-- Returns the set of the uids of the pods that have a holder's lease.
local function pods_of(object, holder)
  local lease = call('ZSCORE', object.leases, holder) and membership.read(object, holder)
  return lease and membership.pods(lease) or {}
end

-- True if the pod of a placeholder has a lease of the object, its own or that placeholder, or has released its lease.
-- `pods_by_lease` caches the results of `pods_of`, because a thousand pods may share one lease.
local function is_needless(object, placeholder, pods_by_lease)
  if call('ZSCORE', object.leases, placeholder.holder) then
    return true
  end
  for holder in string.gmatch(placeholder.names, '[^\n]+') do
    local lease_id = object.id .. '\n' .. holder
    pods_by_lease[lease_id] = pods_by_lease[lease_id] or pods_of(object, holder)
    if pods_by_lease[lease_id][placeholder.uid] or early_releases.covers(object, holder, placeholder.uid, '0') then
      return true
    end
  end
  return false
end

local function add(object, placeholder)
  placeholder.token = text(math.max(object.token + 1, NOW_US)) -- as for a grant, so greater than the pod's own
  placeholder.since, placeholder.ttl = text(NOW), '0'
  placeholder.slots = object.slots and object.slots.list -- the pod may have any of them
  lost_leases.bring_back(object, placeholder)
  if object.slots then
    slots.note_end(object) -- so that the free slots are read again
  end
  set(object, 'token', text(object.token))
  object.changed = true
end

-- Adds those placeholders of an object, or of its keys, whose pods have no lease. Returns their number.
function placeholders.add_missing(opened_object, list)
  if not list or not opened_object.epoch or opened_object.window then
    return 0
  end
  save(opened_object) -- a key reads its spec from the hash
  local count, pods_by_lease = 0, {}
  for _, placeholder in ipairs(list) do
    if not may_go_on() then
      break
    end
    local object = object_named(placeholder.object, MAKES) -- creates a missing key
    if not is_needless(object, placeholder, pods_by_lease) then
      add(object, placeholder)
      count = count + 1
    end
  end
  return count
end
