-- Reads one object as a snapshot. Expired leases are freed first.
-- KEY: object
-- ARGV: holders_limit waiters_limit
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: consistent within itself; lists are bounded, totals are not.
--
-- A *lease* is the permits that one holder has of one object.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- The *cap* is `maxPerNamespace`, the most permits that one namespace may use.
-- `records.tabulate` makes a *table* for the reply: a list of the names of its columns, and then all values by row.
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

local MOST_NAMESPACES = 100

-- The fields that are read from the hash of each lease. Those from FIRST_SHOWN on are the columns of the reply; the
-- hash lacks `expires`, `members` and `holder`, so `read_holder` fills them in.
local LEASE_FIELDS = {'shared', 'listed', 'guestpod', 'guestuid', 'expires', 'members', 'claim'}
local FIRST_SHOWN = 5
for i = 1, #FIELDS.holder do
  LEASE_FIELDS[#LEASE_FIELDS + 1] = FIELDS.holder[i]
end

-- The position of each field in LEASE_FIELDS, by its name.
local AT = {}
for i = 1, #LEASE_FIELDS do
  AT[LEASE_FIELDS[i]] = i
end

-- Returns the values of LEASE_FIELDS for the lease of a holder. `score` is the lease's end.
local function read_holder(object, holder, score)
  -- `weigh` returns the values as they are. It fails a call that has read too much text in all.
  local values = weigh(call('HMGET', lease_key(object, holder), unpack(LEASE_FIELDS)))
  values[AT.holder] = holder
  values[AT.expires] = score ~= 'inf' and score -- false for a lease without an end
  -- The hash names a pod from another namespace in fields of its own.
  values[AT.pod] = values[AT.guestpod] or values[AT.pod]
  values[AT.uid] = values[AT.guestuid] or values[AT.uid]
  local may_have_several_members = values[AT.shared] or values[AT.listed]
  local lease = may_have_several_members and membership.read(object, holder)
  values[AT.members] = lease and table.concat(membership.list(lease), '\n')
  return values
end

-- Returns the table of the holders in order of expiry, or false if there are none. There may be thousands, so their
-- values go straight into the table, without a record for each.
local function holders_of(object, limit)
  local holders_and_ends = members(object.leases, 0, limit, 'WITHSCORES')
  if #holders_and_ends == 0 then
    return false
  end
  local cells = {table.concat(LEASE_FIELDS, ' ', FIRST_SHOWN)}
  for i = 1, #holders_and_ends, 2 do
    local holder, score = holders_and_ends[i], holders_and_ends[i + 1]
    local values = read_holder(object, holder, score)
    local offset = #cells + 1 - FIRST_SHOWN
    for column = FIRST_SHOWN, #LEASE_FIELDS do
      cells[offset + column] = values[column] or ''
    end
  end
  return cells
end

-- Returns the *followers* of a queued request, one on each line: the further pods or clients of its holder that wait
-- for the same permits. It leaves them out once the call has used up its budget of loop iterations (`may_go_on`).
local function followers_text(request)
  if not request.followed or not may_go_on() then
    return ''
  end
  local member_names = {}
  for i, follower in ipairs(followers_of(request.id)) do
    member_names[i] = follower.value
  end
  return table.concat(member_names, '\n')
end

-- Returns the table of the waiters in the order in which they will be served, or nil. `request_of` drops dead
-- ones from the queue, and they get no row.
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

-- True if an object is of a kind, such as 'once'.
local function is_kind(object, kind)
  return string.sub(object.id, 1, #kind + 1) == kind .. '/'
end

-- Returns the permits in use by namespace. The writer of an RWMutex counts as one, although it has all permits.
local function permits_by_namespace(object)
  if object.cap then
    return shares.all(object)
  end
  -- `extra` counts the permits in use beyond one per lease. The hash `weights` has those of each larger lease.
  local has_weights = object.extra > 0 and is_kind(object, 'semaphore')
  return shares.count(object.leases, has_weights and object.weights)
end

-- Returns the namespaces that are in one of two tables, those that use most first, and otherwise by name.
local function sorted_namespaces(used, waiting)
  local names = {}
  for name in pairs(used) do
    names[#names + 1] = name
  end
  for name in pairs(waiting) do
    if not used[name] then
      names[#names + 1] = name
    end
  end
  table.sort(names, function(one, other)
    if used[one] == used[other] then
      return one < other
    end
    return (used[one] or 0) > (used[other] or 0)
  end)
  return names
end

-- Returns the table of each namespace's permits and waiters. Returns nil unless the object has a cap, or has had a
-- holder from another namespace.
local function namespaces_of(object)
  if not object.cap and not call('HGET', object.meta, 'shared') then
    return nil
  end
  local used = permits_by_namespace(object)
  local waiting = shares.count(object.queue)
  local names = sorted_namespaces(used, waiting)
  local rows = {}
  for i = 1, math.min(#names, MOST_NAMESPACES) do
    local name = names[i]
    rows[i] = {namespace = name, inuse = used[name], waiting = waiting[name]}
  end
  return records.tabulate(rows, {'namespace', 'inuse', 'waiting'})
end

-- Returns the fields of the reply for an object that exists. `waiters` and `holds` are tables that were read before.
local function snapshot_of(object, holders_limit, waiters_limit, waiters, holds)
  local snapshot = {
    now = text(NOW), hash = read_fields(object.meta), inuse = in_use(object), waiters = waiters, holds = holds,
    waiting = call('ZCARD', object.queue), pauses = object.pause and {pauses.both(object)},
  }
  if not object.window then -- a rate limit counts starts, which nobody holds
    snapshot.holders, snapshot.holderstotal = holders_of(object, holders_limit), call('ZCARD', object.leases)
  end
  snapshot.competitors = object.conflict and competitors.tabulate(object, holders_limit) -- under `onConflict`
  snapshot.namespaces = namespaces_of(object)
  if is_kind(object, 'once') then -- some waiters only wait until it is done, and stand in no queue
    snapshot.listening = listening(object.meta)
    snapshot.listeners = records.tabulate(listeners_of(object.meta, waiters_limit), {'request', 'who'})
  end
  return snapshot
end

operation('permit_read', FREES, function()
  local holders_limit = whole(1, 'holders_limit', 0, LONGEST_LIST)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = object_for()
  if object.cap then
    shares.all(object) -- counts the leases if the stored sums are outdated, so that `finish` stores new ones
  end
  finish()
  if not object.epoch then -- it does not exist
    return {ABSENT, -1}
  end

  -- Waiters and holds come first, because reading them changes things: dead waiters leave all their queues, and the
  -- records of holds are brought up to date. Both may add further objects to OBJECTS, which `finish` must save.
  local opened_before = #OBJECTS
  local waiters = waiters_of(object, waiters_limit)
  -- A key of a keyed object has a `parent`, whose snapshot lists the holds of all its keys.
  local holds = not object.parent and hold_records.tabulate(object, holders_limit)
  if #OBJECTS > opened_before then
    finish()
  end
  local reply = {READ, until_moment(next_moment(object))}
  return records.append(reply, snapshot_of(object, holders_limit, waiters_limit, waiters, holds))
end)
