-- Guests: pods of other namespaces, which hold as '@<namespace>/<name>'.

--@import names: guest_of, guests_key
--@export is_uninvited, pod_fields, read_pod

-- Returns the fields of a lease or request that have the name and the uid of its pod. A guest's are others: controllers
-- of earlier releases would look for that pod in the object's namespace, not find it, and end its lease.
local function pod_fields(holder)
  if guest_of(holder) then
    return 'guestpod', 'guestuid'
  end
  return 'pod', 'uid'
end

-- Returns name and uid of the pod that a lease records, or false for each.
local function read_pod(key)
  local t = weigh(call('HMGET', key, 'guestpod', 'guestuid', 'pod', 'uid'))
  return t[1] or t[3], t[2] or t[4]
end

-- True for a guest that the controller does not list. Its Redis user keeps its rights until its leases have ended.
local function is_uninvited(holder)
  local guest = guest_of(holder)
  local invited = guest and call('GET', guests_key())
  if not invited then
    return false
  end
  STEPS = STEPS - math.floor(#invited / 5000)
  return not string.find(' ' .. invited .. ' ', ' ' .. guest .. ' ', 1, true)
end
