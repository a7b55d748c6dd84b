-- Reads the requests that wait for permits, orders them, and drops those whose waiter is dead. lib/enqueue and
-- lib/places add them. These files keep:
-- - `<namespace>:request:<id>`, the hash of one request. It has a TTL, so a waiter without a heartbeat is forgotten.
-- - `<object>:queue`, a zset of holder -> `order_of` its request. The lowest score is served first.
-- - `<object>:ageing`, a zset of queued holder -> when it has waited for maxBypass. `promote` then moves it ahead.
-- - `<object>:waiting`, a hash of holder -> the id of its request. This *mark* stays after a grant, until the waiter
--   has confirmed that.
--
-- A holder has at most one place in a queue (but see `entry_of` for a window). Its further requests for the same
-- permits *follow* the queued one: the hash of that lists them, and they ask again when it is granted. A place can
-- outlast its request, so `request_of` checks it before any grant.
--
-- A waiter has *aged* once it has waited for `maxBypass`, and then goes ahead of all priorities.
-- A *guest* is a namespace that uses the objects of another one, or a holder from such a namespace.
-- A *slot* is a permit with a name, such as that of a test database.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import guests: copy_pod, is_uninvited
--@import journal: record, wake
--@import member_lists: read_members
--@import names: guest_of, is_parked, lease_key, request_key, wake_key
--@import permits: entry_of, object_named
--@export confirm, followers_of, forget_waiter, gone_from, invite_back, is_too_old, leave_queue, order_of, promote
--@export is_listening, read_request, request_of, waiter_row, wake_followers

local BAND = 4398046511104 -- 2^42: room for the sequence below each priority
local LONGEST_ITEMS = 50000 -- characters
local CHARACTERS_PER_STEP = 500
local ID_LENGTH = 32
local PROMOTED_AT_ONCE = 1000

-- Returns the queue order as one score, as text: aged waiters first, then priority, then the namespace's sequence.
local function order_of(request)
  local band = request.aged <= NOW and 0 or 1001 - request.priority
  return text(band * BAND + request.seq)
end

-- Returns a request from its hash, or nil if it is forgotten. permit_acquire describes the fields of a request.
local function read_request(id)
  local r = call('HMGET', request_key(id), 'holder', 'items', 'priority', 'seq', 'since', 'aged', 'ttl', 'pod',
    'uid', 'node', 'look', 'moves', 'guestpod', 'guestuid', 'client', 'followed', 'time', 'work', 'format',
    'competitor', 'hold', 'winner', 'listener')
  if not r[1] then
    return nil
  end
  local request = {
    id = id, holder = r[1], items = {}, priority = tonumber(r[3]), seq = tonumber(r[4]), since = tonumber(r[5]),
    aged = tonumber(r[6]), ttl = tonumber(r[7]), pod = r[13] or r[8], uid = r[14] or r[9], node = r[10],
    look = tonumber(r[11]), moves = tonumber(r[12]), client = r[15] or '', followed = r[16], time = tonumber(r[17]),
    work = r[18] or '', format = r[19], competitor = r[20], is_hold = r[21] and true, winner = r[22],
    listener = r[23],
  }
  STEPS = STEPS - math.floor(#r[2] / CHARACTERS_PER_STEP)
  -- The field `items` is like 'semaphore/db=2 mutex/deploy=1'.
  for item in string.gmatch(string.sub(r[2], 1, LONGEST_ITEMS), '%S+') do
    local object, permits = string.match(item, '^(.-)=(%d+)$')
    request.items[#request.items + 1] = object and {id = object, permits = tonumber(permits)}
  end
  return request
end

-- Returns the living followers of a request: the `name` of each is its id, and the `value` its member.
local function followers_of(id)
  local followers = {}
  for _, follower in ipairs(call('HGET', request_key(id), 'followed') and read_members(request_key(id)) or {}) do
    followers[#followers + 1] = call('HGET', request_key(follower.name), 'holder') and follower or nil
  end
  return followers
end

-- Returns a request as the snapshot of one of its objects lists it, or nil if it does not name that object.
local function waiter_row(request, id)
  for _, item in ipairs(request and request.items or {}) do
    if item.id == id then
      return {
        object = id, holder = request.holder, request = request.id, permits = text(item.permits),
        priority = text(request.priority), since = text(request.since), pod = request.pod,
      }
    end
  end
  return nil
end

local function wake_followers(id)
  for _, follower in ipairs(followers_of(id)) do
    wake(follower.name, 'look')
  end
end

-- Removes the mark in `waiting`, the last trace of a holder that stands in no queue.
local function forget_waiter(object, holder)
  if call('HDEL', object.waiting, holder) == 1 then
    object.waiters = object.waiters - 1
    object.changed = true
  end
end

-- Removes a holder from one object's queue. A grant to be confirmed keeps its mark.
local function leave_queue(object, holder, keep_mark)
  call('ZREM', object.queue, holder)
  call('ZREM', object.ageing, holder)
  object.head = nil
  if not keep_mark then
    forget_waiter(object, holder)
  end
end

-- Confirms a grant that was made to a waiter, and forgets the request with the id `request` that has waited. The caller
-- sets the lease's new end.
local function confirm(object, holder, request)
  call('HDEL', lease_key(object, holder), 'claim')
  forget_waiter(object, holder)
  if request then
    if guest_of(holder) then
      copy_pod(request_key(request), lease_key(object, holder))
    end
    wake_followers(request)
    call('UNLINK', request_key(request), wake_key(request))
  end
end

-- True unless the subscription of a listener (see permit_listen) is known to be gone. The Redis users of namespaces may
-- not call PUBSUB, but PUBLISH also counts the subscribers.
local function is_listening(listener)
  LISTENING = LISTENING or {}
  if LISTENING[listener] == nil then
    LISTENING[listener] = try('PUBLISH', PREFIX .. 'listener:' .. string.sub(listener, 1, ID_LENGTH), '') ~= 0
  end
  return LISTENING[listener]
end

-- True if an unread message does not show that its waiter is gone. A listener takes one message after the other. A
-- waiter that was skipped alive has a slow connection or none.
local function may_read_late(id)
  local slow, listener = unpack(call('HMGET', request_key(id), 'slow', 'listener'))
  if listener then
    return is_listening(listener)
  end
  return slow
end

-- Returns the moment from which an unread message proves that its waiter is gone: math.huge if it never will, and nil
-- for the caller, for a waiter that this call has woken, and if no message is unread. `told` is when the waiter got the
-- message before.
-- Redis serves a blocked client as soon as the function that woke it has ended. So a message that a later function
-- still finds shows that the waiter's connection is gone, unless the waiter is just about to block.
local function gone_from(id, told)
  local left = call('PTTL', wake_key(id))
  if id == CALLER or WOKEN and WOKEN[id] or left < 0 or left >= WAITER_TTL then -- the clock may tick during a call
    return nil
  elseif may_read_late(id) then
    return math.huge
  end
  -- Each call of the waiter renews the TTL of its request, so the TTL tells when it last called.
  local called = NOW + call('PTTL', request_key(id)) - WAITER_TTL
  return math.max(called, told) + BLOCKED_AFTER
end

-- True if a waiter's connection is gone, or if it is a claim window late with its next look or its answer to a probe.
-- Waiters often die together, with their node. So all are checked once a grant was not confirmed.
local function is_dead(object, id)
  if not object.lapsed or id == CALLER or is_parked(id) then
    return false
  end
  local planned = tonumber(call('HGET', request_key(id), 'look') or '') or 0
  local silent_for = WAITER_TTL - call('PTTL', request_key(id))
  return planned > 0 and planned + CLAIM_WINDOW <= NOW or silent_for >= HEARTBEAT + CLAIM_WINDOW
    or (gone_from(id, 0) or math.huge) <= NOW
end

-- Tells a skipped waiter to ask again, in case that it lives. It returns to its place then.
local function invite_back(id)
  wake(id, 'look')
  call('HDEL', request_key(id), 'listener')
  try('HSET', request_key(id), 'slow', '1')
end

-- True if a request names an object. Users may write anything into its hash.
local function mentions(request, object)
  for _, item in ipairs(request.items) do
    if item.id == object.id then
      return true
    end
  end
  return false
end

-- True if a client of an earlier release asks for slots, whose names it could not read.
local function is_too_old(object, request)
  return object.slots and not request.format and not is_parked(request.id)
end

-- Drops a holder from one queue: as `ejected` with a reason `why`, or else as `abandoned`.
local function skip(object, holder, why)
  leave_queue(object, holder)
  record(object, why and 'ejected' or 'abandoned', holder, '', '', why)
  object.skipped = object.skipped + 1
end

-- Moves a queued request from the name `holder` to the name that `entry_of` gives it now, in the same place. The two
-- differ if the request has queued while the object was missing, or before the object gained or lost its window. A
-- grant removes only the present name from the queue, so under another name the request would be granted repeatedly.
-- Returns false if the name is taken, as by another request of the holder. The request then has to ask again.
local function rename(object, holder, request)
  local entry = entry_of(object, request)
  leave_queue(object, holder)
  if call('HGET', object.waiting, entry) or call('ZSCORE', object.leases, entry) then
    wake(request.id, 'look')
    return false
  end
  call('ZADD', object.queue, order_of(request), entry)
  call('ZADD', object.ageing, text(request.aged), entry)
  object.waiters = object.waiters + call('HSET', object.waiting, entry, request.id)
  return true
end

-- Returns the living request of a queued holder. Otherwise it drops the holder from the queue, and returns nil. A dead
-- request is dropped from all of its queues: no other call would do so for an object of which no grant has lapsed. So
-- is the request of a guest that is not invited any more. One whose client `is_too_old` is also cancelled.
-- The request that is returned stands in the queue under `entry_of`, even if `holder` was another name.
local function request_of(object, holder)
  local id = call('HGET', object.waiting, holder)
  local request = id and read_request(id)
  local is_known = request and mentions(request, object)
  local why = is_known and is_too_old(object, request) and 'its client is too old for slots: upgrade it'
  if why then
    try('HSET', request_key(id), 'cancelled', '1')
  elseif is_known and (request.followed or not is_dead(object, id)) and not is_uninvited(holder) then
    if holder ~= entry_of(object, request) and not rename(object, holder, request) then
      return nil
    end
    return request
  end
  skip(object, holder, why)
  for _, item in ipairs(is_known and request.items or {}) do
    local other = object_named(item.id)
    local entry = entry_of(other, request)
    if call('HGET', other.waiting, entry) == id then
      skip(other, entry)
    end
  end
  if request then
    invite_back(id)
  end
  return nil
end

-- Moves waiters older than maxBypass ahead of all priorities, in arrival order. The command that frees memory comes
-- first; after it ZADD is allowed at maxmemory too.
local function promote(object)
  if object.promoted then
    return
  end
  object.promoted = true
  for _, holder in ipairs(members_between(object.ageing, '-inf', text(NOW), PROMOTED_AT_ONCE)) do
    if not may_go_on() then
      return
    end
    local score = call('ZSCORE', object.queue, holder)
    call('ZREM', object.ageing, holder)
    if score then
      call('ZADD', object.queue, text(math.fmod(tonumber(score), BAND)), holder)
      object.head = nil
    end
  end
end
