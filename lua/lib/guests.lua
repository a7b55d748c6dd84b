-- Guests: pods of other namespaces, which hold as '@<namespace>/<name>'.
--
-- The hash of a guest's lease or request names its pod in the fields `guestpod` and `guestuid`, never in `pod` and
-- `uid`. This file only reads the string `<namespace>:guests`, in which the controller lists the invited namespaces.
-- While that string is missing, no guest counts as uninvited.

--@import names: guest_of, guests_key
--@export is_uninvited, pod_fields

local LONGEST_NOTE = 262144 -- characters, as in all annotations of a namespace
local CHARACTERS_PER_STEP = 5000

-- Returns the fields of a lease or request that have the name and the uid of its pod. A guest's are others: in the
-- stored format, `pod` and `uid` always name a pod of the object's own namespace.
local function pod_fields(holder)
  if guest_of(holder) then
    return 'guestpod', 'guestuid'
  end
  return 'pod', 'uid'
end

-- Returns the invited namespaces as ' team-a team-b ', or false if the list is missing or unusable.
local function read_invited()
  local note = try('GET', guests_key()) -- an error is returned as a table
  if type(note) ~= 'string' or #note > LONGEST_NOTE then
    return false
  end
  return ' ' .. note .. ' '
end

-- True if a holder is a guest that the controller does not list. Redis itself does not refuse such a guest, because the
-- guest's Redis user keeps its rights until its leases have ended.
local function is_uninvited(holder)
  local namespace = guest_of(holder)
  if not namespace then
    return false
  end
  if INVITED == nil then -- it is read once in a call
    INVITED = read_invited()
  end
  if not INVITED then
    return false
  end
  -- The search of a long list is charged to STEPS, the call's budget of work, which keeps it from blocking Redis. A
  -- call that has used that up grants to no waiter, so it need not search.
  if STEPS < 0 and #INVITED >= CHARACTERS_PER_STEP then
    return false
  end
  STEPS = STEPS - math.floor(#INVITED / CHARACTERS_PER_STEP)
  return not string.find(INVITED, ' ' .. namespace .. ' ', 1, true)
end
