-- Reads one object as a snapshot. Expired leases are freed first.
-- KEY: object
-- ARGV: holders_limit waiters_limit
-- REPLY: code next_change_ms now_ms in_use holders_total waiters_total fields_count (field value)*
-- REPLY: own_pause parents_pause
-- REPLY: holders_count (holder expires_ms token permits since ttl pod uid node claim client hold members slots)*
-- REPLY: waiters_count (holder request permits priority since pod followers)*
-- REPLY: members and followers are names of members, one on each line
-- REPLY: namespaces_count (namespace in_use waiting)*
-- REPLY: listening listeners_count (request who)*
-- GUARANTEE: consistent within itself; lists are bounded, totals are not.

--@import finish: finish, next_moment
--@import journal: read_fields
--@import listeners: append_listeners, listening
--@import membership: membership
--@import names: lease_key
--@import pauses: pauses
--@import permits: in_use, object_for
--@import requests: followers_of, request_of
--@import shares: shares

local NAMESPACES = 100

local function append(reply, values)
  for _, value in ipairs(values) do
    reply[#reply + 1] = value
  end
end

-- Appends the number of holders, then the holders in order of expiry, each with the fields of its hash.
local function append_holders(reply, object, limit)
  local rows = members(object.leases, 0, limit, 'WITHSCORES')
  reply[#reply + 1] = #rows / 2
  for i = 1, #rows, 2 do
    local t = weigh(call('HMGET', lease_key(object, rows[i]), 'token', 'permits', 'since', 'ttl', 'pod', 'uid',
      'node', 'claim', 'client', 'hold', 'shared', 'guestpod', 'guestuid', 'slots', 'listed'))
    t[5], t[6] = t[12] or t[5], t[13] or t[6]
    local lease = (t[11] or t[15]) and membership.read(object, rows[i])
    t[11] = lease and table.concat(membership.list(lease), '\n')
    append(reply, {rows[i], rows[i + 1]})
    t[12] = t[14]
    for field = 1, 12 do
      reply[#reply + 1] = t[field] or ''
    end
  end
end

local function followers_text(request)
  local names = {}
  for i, follower in ipairs(request.followed and may_go_on() and followers_of(request.id) or {}) do
    names[i] = follower.value
  end
  return table.concat(names, '\n')
end

-- Returns the waiters in the order in which they will be served.
local function waiters_of(object, limit)
  local list = {}
  for _, holder in ipairs(members(object.queue, 0, limit)) do
    local request = request_of(object, holder)
    for _, item in ipairs(request and request.items or {}) do
      if item.id == object.id then
        append(list, {request.holder, request.id, text(item.permits), text(request.priority), text(request.since),
          request.pod, followers_text(request)})
      end
    end
  end
  return list
end

-- Appends the use of each namespace, the largest first, if the object has a cap or has had guests. Of an RWMutex, a
-- writer counts as one.
local function append_namespaces(reply, object)
  local used, waiting, names = {}, {}, {}
  if object.cap or call('HGET', object.meta, 'shared') then
    local is_weighted = object.extra > 0 and string.sub(object.id, 1, 10) == 'semaphore/'
    used = object.cap and shares.all(object) or shares.count(object.leases, is_weighted and object.weights)
    waiting = shares.count(object.queue)
  end
  for name in pairs(used) do
    names[#names + 1] = name
  end
  for name in pairs(waiting) do
    names[#names + 1] = not used[name] and name or nil
  end
  table.sort(names, function(one, other)
    return (used[one] or 0) > (used[other] or 0) or used[one] == used[other] and one < other
  end)
  reply[#reply + 1] = math.min(#names, NAMESPACES)
  for i = 1, math.min(#names, NAMESPACES) do
    append(reply, {names[i], used[names[i]] or 0, waiting[names[i]] or 0})
  end
end

operation('permit_read', FREES, function()
  local holders_limit = whole(1, 'holders_limit', 0, LONGEST_LIST)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = object_for()
  if object.cap and object.extra > 0 and in_use(object) - object.extra <= LONGEST_ARGS then
    shares.recount(object) -- two resizes by an earlier release can leave the stamp as it was
  elseif object.cap then
    shares.all(object) -- before the end of the call, which stores a new count
  end
  finish()
  if not object.epoch then
    return {ABSENT, -1}
  end
  local opened = #OBJECTS
  local waiters = waiters_of(object, waiters_limit) -- first: dead ones leave the queue
  if #OBJECTS > opened then
    finish() -- they have left the queues of further objects
  end
  local fields = read_fields(object.meta)
  local reply = {
    READ, until_moment(next_moment(object)), text(NOW), in_use(object),
    object.window and 0 or call('ZCARD', object.leases), call('ZCARD', object.queue), #fields / 2,
  }
  append(reply, fields)
  append(reply, {pauses.both(object)})
  append_holders(reply, object, object.window and 0 or holders_limit)
  reply[#reply + 1] = #waiters / 7
  append(reply, waiters)
  append_namespaces(reply, object)
  -- Some waiters of a once only wait until it is done, and stand in no queue.
  local is_once = string.sub(object.id, 1, 5) == 'once/'
  reply[#reply + 1] = is_once and listening(object.meta) or 0
  append_listeners(reply, object.meta, is_once and waiters_limit or 0)
  return reply
end)
