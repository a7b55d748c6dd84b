-- Reads one object as a snapshot. Expired leases are freed first.
-- KEY: object
-- ARGV: holders_limit waiters_limit
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: consistent within itself; lists are bounded, totals are not.
--
-- A *lease* is the permits that one holder has of one object.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *follower* is a request that waits behind a queued request of the same holder for the same permits.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- The *cap* is `maxPerNamespace`, the most permits that one namespace may use.
-- A *guest* is a namespace that uses the objects of another one, or a holder from such a namespace.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import competitors: competitors
--@import finish: finish, next_moment
--@import hold_records: hold_records
--@import journal: read_fields
--@import listeners: listeners_of, listening
--@import membership: membership
--@import names: lease_key
--@import pauses: pauses
--@import permits: in_use, object_for
--@import records: FIELDS, records
--@import requests: followers_of, request_of, waiter_row
--@import shares: shares

local NAMESPACES = 100

-- The fields that are read of each lease, and the place of each. Those from SHOWN on are the columns of the reply.
local OF_LEASE, SHOWN, AT = {'shared', 'listed', 'guestpod', 'guestuid', 'expires', 'members', 'claim'}, 5, {}
for i = 1, #FIELDS.holder do
  OF_LEASE[#OF_LEASE + 1] = FIELDS.holder[i]
end
for i = 1, #OF_LEASE do
  AT[OF_LEASE[i]] = i
end

-- Returns the holders in order of expiry. There may be thousands, so they go straight into the form that
-- `records.tabulate` makes.
local function holders_of(object, limit)
  local scored, rows = members(object.leases, 0, limit, 'WITHSCORES'), {table.concat(OF_LEASE, ' ', SHOWN)}
  for i = 1, #scored, 2 do
    -- `weigh` returns the values as they are. It fails a call that has read too much text in all.
    local row = weigh(call('HMGET', lease_key(object, scored[i]), unpack(OF_LEASE)))
    local lease = (row[AT.shared] or row[AT.listed]) and membership.read(object, scored[i])
    row[AT.holder], row[AT.expires] = scored[i], scored[i + 1] ~= 'inf' and scored[i + 1]
    row[AT.pod], row[AT.uid] = row[AT.guestpod] or row[AT.pod], row[AT.guestuid] or row[AT.uid]
    row[AT.members] = lease and table.concat(membership.list(lease), '\n')
    local offset = #rows + 1 - SHOWN
    for column = SHOWN, #OF_LEASE do
      rows[offset + column] = row[column] or ''
    end
  end
  return #scored > 0 and rows
end

-- Returns the members that wait behind a request, one on each line.
local function followers_text(request)
  local names = {}
  for i, follower in ipairs(request.followed and may_go_on() and followers_of(request.id) or {}) do
    names[i] = follower.value
  end
  return table.concat(names, '\n')
end

-- Returns the waiters in the order in which they will be served.
local function waiters_of(object, limit)
  local rows = {}
  for _, holder in ipairs(members(object.queue, 0, limit)) do
    local request = request_of(object, holder)
    local row = waiter_row(request, object.id)
    if row then
      row.followers = followers_text(request)
      rows[#rows + 1] = row
    end
  end
  return records.tabulate(rows, {'holder', 'request', 'permits', 'priority', 'since', 'pod', 'followers'})
end

-- Returns the use of each namespace, the largest first, if the object has a cap or has had guests. Of an RWMutex, a
-- writer counts as one.
local function namespaces_of(object)
  if not object.cap and not call('HGET', object.meta, 'shared') then
    return nil
  end
  local is_weighted = object.extra > 0 and string.sub(object.id, 1, 10) == 'semaphore/'
  local used = object.cap and shares.all(object) or shares.count(object.leases, is_weighted and object.weights)
  local waiting, names = shares.count(object.queue), {}
  for name in pairs(used) do
    names[#names + 1] = name
  end
  for name in pairs(waiting) do
    names[#names + 1] = not used[name] and name or nil
  end
  table.sort(names, function(one, other)
    return (used[one] or 0) > (used[other] or 0) or used[one] == used[other] and one < other
  end)
  local rows = {}
  for i = 1, math.min(#names, NAMESPACES) do
    rows[i] = {namespace = names[i], inuse = used[names[i]], waiting = waiting[names[i]]}
  end
  return records.tabulate(rows, {'namespace', 'inuse', 'waiting'})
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
  local holds = not object.parent and hold_records.tabulate(object, holders_limit)
  if #OBJECTS > opened then
    finish() -- waiters have left the queues of further objects, and holds have opened their keys
  end
  local reply = {READ, until_moment(next_moment(object))}
  local snapshot = {
    now = text(NOW), hash = read_fields(object.meta), inuse = in_use(object), waiters = waiters, holds = holds,
    waiting = call('ZCARD', object.queue), pauses = object.pause and {pauses.both(object)},
  }
  if not object.window then -- a start is not held
    snapshot.holders, snapshot.holderstotal = holders_of(object, holders_limit), call('ZCARD', object.leases)
  end
  snapshot.competitors = object.conflict and competitors.tabulate(object, holders_limit)
  snapshot.namespaces = namespaces_of(object)
  if string.sub(object.id, 1, 5) == 'once/' then -- some waiters only wait until it is done, and stand in no queue
    snapshot.listening = listening(object.meta)
    snapshot.listeners = records.tabulate(listeners_of(object.meta, waiters_limit), {'request', 'who'})
  end
  return records.append(reply, snapshot)
end)
