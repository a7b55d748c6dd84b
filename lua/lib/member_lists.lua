-- Lists of members: the pods and clients that share a lease, and the requests that wait behind one request of their
-- holder. This file keeps no Redis key of its own. Each member is a field `member <name>` of that lease's or request's
-- hash, so that it ends with the hash, whichever release of Konductor ends that.

--@export MEMBER, MEMBERS_LIMIT, client_of, is_crowded, is_pod, member_name, read_members, read_whole
--@export is_pod_or_host, uid_of

local MEMBER = 'member ' -- the beginning of such a field
local MEMBERS_LIMIT = 1000
local OTHER_FIELDS = 50 -- the most fields of a lease or request that are no members
local FIELDS_PER_STEP = 20
local SLASH = 47 -- the byte of '/'

-- True if the field `pod` of a request or lease names a pod. Outside pods it is missing, empty or begins with a slash.
local function is_pod(pod)
  return pod and pod ~= '' and string.byte(pod) ~= SLASH
end

-- Returns the name of a member: '<uid> <node> <client> <pod>', where any part may be empty. Outside pods, `pod` may
-- name the process, or the `koncli exec` that runs it. That is no part of the name.
local function member_name(pod, uid, node, client)
  if not is_pod(pod) then
    pod = ''
  end
  return (uid or '') .. ' ' .. (node or '') .. ' ' .. (client or '') .. ' ' .. pod
end

-- Returns the name of a member's client. Each acquire of one client is a member, with an ID after a slash in its name:
-- 'uid node client/7 pod' -> 'uid node client pod'. A name without such an ID is returned as it is.
local function client_of(member)
  local before_id, after_id = string.match(member, '^(%S* %S* [^ /]*)/%S*( .*)')
  if not before_id then
    return member
  end
  return before_id .. after_id
end

-- Returns the uid in the name of a member, or '' outside pods.
local function uid_of(member)
  return string.match(member, '^%S*')
end

-- True if a member is a pod or host as a whole, and not one of its scripts or clients.
local function is_pod_or_host(member)
  return string.match(member, '^%S* %S*  ') ~= nil
end

-- Returns all fields and values of a lease or request. Fails if it is something much larger.
local function read_whole(key)
  local count = call('HLEN', key)
  if count > MEMBERS_LIMIT + OTHER_FIELDS then
    error('WRONGTYPE ' .. key .. ' has more fields than a lease', 0)
  end
  -- So that no call blocks Redis, each has a budget of work, STEPS, and one of text, which `weigh` charges.
  STEPS = STEPS - math.floor(count / FIELDS_PER_STEP)
  return weigh(call('HGETALL', key))
end

-- Returns the members in a hash, each with its `field`, `name` and `value`.
local function read_members(key)
  local fields, list = read_whole(key), {}
  for i = 1, #fields, 2 do
    local field, value = fields[i], fields[i + 1]
    if string.sub(field, 1, #MEMBER) == MEMBER then
      list[#list + 1] = {field = field, name = string.sub(field, #MEMBER + 1), value = value}
    end
  end
  return list
end

-- True if a hash has no room for a member. `remove_if_ended` is called for each member of a full hash, and returns
-- whether it has removed that member.
local function is_crowded(key, name, remove_if_ended)
  if call('HLEN', key) < MEMBERS_LIMIT or call('HGET', key, MEMBER .. name) then
    return false
  end
  local living = 0
  for _, member in ipairs(read_members(key)) do
    if not remove_if_ended(member) then
      living = living + 1
    end
  end
  return living >= MEMBERS_LIMIT
end
