-- Lists of members: the pods and clients that share a lease, and the requests that wait behind one request of their
-- holder. This file keeps no Redis key of its own. Each member is a field `member <name>` of that lease's or request's
-- hash, so that it ends with the hash, whichever release of Konductor ends that.
--
-- STEPS is the call's budget of loop iterations, its *steps*, which keeps it from blocking Redis.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@export MEMBER, MEMBERS_LIMIT, client_of, is_crowded, member_name, read_members, read_whole

local MEMBER = 'member ' -- the beginning of such a field
local MEMBERS_LIMIT = 1000
local OTHER_FIELDS = 50
local FIELDS_PER_STEP = 20

-- Returns the name of a member: '<uid> <node> <client> <pod>', where any part may be empty. Outside pods, `pod` may be
-- a slash (byte 47) and an outer holder, which is no part of the name.
local function member_name(pod, uid, node, client)
  pod = pod and string.byte(pod) ~= 47 and pod or ''
  return (uid or '') .. ' ' .. (node or '') .. ' ' .. (client or '') .. ' ' .. pod
end

-- Returns the name of a member's client: the member's own, without the slash and the ID of its acquire.
local function client_of(member)
  -- 'uid node client/7 pod' -> 'uid node client pod'
  local before, after = string.match(member, '^(%S* %S* [^ /]*)/%S*( .*)')
  return before and before .. after or member
end

-- Returns all fields and values of a lease or request. Fails if it is something much larger.
local function read_whole(key)
  local count = call('HLEN', key)
  if count > MEMBERS_LIMIT + OTHER_FIELDS then
    error('WRONGTYPE ' .. key .. ' has more fields than a lease', 0)
  end
  STEPS = STEPS - math.floor(count / FIELDS_PER_STEP)
  return weigh(call('HGETALL', key))
end

-- Returns the members in a hash, each with its `field`, `name` and `value`.
local function read_members(key)
  local fields, list = read_whole(key), {}
  for i = 1, #fields, 2 do
    if string.sub(fields[i], 1, #MEMBER) == MEMBER then
      list[#list + 1] = {field = fields[i], name = string.sub(fields[i], #MEMBER + 1), value = fields[i + 1]}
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
  local count = 0
  for _, member in ipairs(read_members(key)) do
    count = count + (remove_if_ended(member) and 0 or 1)
  end
  return count >= MEMBERS_LIMIT
end
