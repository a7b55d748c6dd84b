-- Guests: pods of other namespaces, which hold as '@<namespace>/<name>'.
--
-- The hash of a guest's lease or request names its pod in the fields `guestpod` and `guestuid`, never in `pod` and
-- `uid`. This file only reads the string `<namespace>:guests`, in which the controller lists the invited namespaces.
-- While that string is missing, no guest counts as uninvited.
--
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import names: guest_of, guests_key
--@export copy_pod, is_uninvited, pod_fields

local LONGEST_NOTE = 262144 -- characters, as in all annotations of a namespace
local CHARACTERS_PER_STEP = 5000

-- Returns the fields of a lease or request that have the name and the uid of its pod. A guest's are others: controllers
-- of earlier releases would look for that pod in the object's namespace, not find it, and end its lease.
local function pod_fields(holder)
  if guest_of(holder) then
    return 'guestpod', 'guestuid'
  end
  return 'pod', 'uid'
end

-- Gives a guest's lease the pod of its request. Both arguments are Redis keys. Functions of earlier releases grant
-- without the pod.
local function copy_pod(request, lease)
  local t = call('HMGET', request, 'guestpod', 'guestuid')
  if t[1] and t[2] and t[2] ~= '' then
    call('HSET', lease, 'guestpod', t[1], 'guestuid', t[2])
  end
end

-- True for a guest that the controller does not list. Its Redis user keeps its rights until its leases have ended. A
-- call without steps grants to no waiter, and does not search a long list for each.
local function is_uninvited(holder)
  local guest = guest_of(holder)
  if guest and INVITED == nil then
    local note = try('GET', guests_key())
    INVITED = type(note) == 'string' and #note <= LONGEST_NOTE and ' ' .. note .. ' '
  end
  if not guest or not INVITED or STEPS < 0 and #INVITED >= CHARACTERS_PER_STEP then
    return false
  end
  STEPS = STEPS - math.floor(#INVITED / CHARACTERS_PER_STEP)
  return not string.find(INVITED, ' ' .. guest .. ' ', 1, true)
end
