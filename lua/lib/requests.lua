-- Reads the requests that wait for permits, orders them, and drops those whose waiter is dead. lib/enqueue and
-- lib/places add them. These files keep:
-- - `<namespace>:request:<id>`, the hash of one request. It has a TTL, so a waiter without a heartbeat is forgotten.
-- - `<object>:queue`, a zset of holder -> `order_of` its request. The lowest score is served first.
-- - `<object>:ageing`, a zset of queued holder -> when it has waited for maxBypass. `promote` then moves it ahead.
-- - `<object>:waiting`, a hash of holder -> the id of its request. This *mark* stays after a grant, until the waiter
--   has confirmed that.
--
-- A holder has at most one place in a queue, except at a rate limit: see `entry_of`. Its further requests for the same
-- permits *follow* the queued one: the hash of that lists them, and they ask again when it is granted. A place can
-- outlast its request, so `request_of` checks it before any grant.
--
-- A waiter has *aged* once it has waited for `maxBypass`, and then goes ahead of all priorities.
-- A waiter blocks on a Redis list of its own, to which `wake` adds *messages*. The message 'look' makes it ask again.
-- A *guest* is a holder from another namespace, which this one has invited.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import guests: is_uninvited
--@import journal: record, wake
--@import member_lists: read_members
--@import names: is_parked, lease_key, request_key, wake_key
--@import permits: entry_of, object_named
--@export confirm, followers_of, forget_waiter, gone_from, invite_back, leave_queue, order_of, promote
--@export is_listening, read_request, request_of, waiter_row, wake_followers

local BAND = 4398046511104 -- 2^42: room for the sequence below each priority
local HIGHEST_PRIORITY = 1000
local LONGEST_ITEMS = 50000 -- characters
local CHARACTERS_PER_STEP = 500
local LISTENER_ID_LENGTH = 32
local PROMOTED_AT_ONCE = 1000

-- Returns the score of a request in a queue, as text. Aged waiters have band 0, and each priority has one of the bands
-- after that. Within a band, the namespace's sequence decides.
local function order_of(request)
  local band = 0
  local has_aged = request.aged <= NOW -- the field is the moment at which it ages
  if not has_aged then
    band = 1 + HIGHEST_PRIORITY - request.priority
  end
  return text(band * BAND + request.seq)
end

-- Returns the objects and permits in a text like 'semaphore/db=2 mutex/deploy=1'. A long text takes steps.
local function parse_items(items_text)
  STEPS = STEPS - math.floor(#items_text / CHARACTERS_PER_STEP)
  local items = {}
  for word in string.gmatch(string.sub(items_text, 1, LONGEST_ITEMS), '%S+') do
    local object_id, permits = string.match(word, '^(.-)=(%d+)$')
    if object_id then
      items[#items + 1] = {id = object_id, permits = number_in(permits)}
    end
  end
  return items
end

-- Returns a request from its hash, or nil if it is forgotten. lib/acquire_arguments describes its fields.
local function read_request(id)
  local holder, items, priority, seq, since, aged, ttl,
    pod, uid, node, look, moves, guest_pod, guest_uid,
    client, followed, time, work, competitor, hold, winner, listener = unpack(call('HMGET', request_key(id),
    'holder', 'items', 'priority', 'seq', 'since', 'aged', 'ttl',
    'pod', 'uid', 'node', 'look', 'moves', 'guestpod', 'guestuid',
    'client', 'followed', 'time', 'work', 'competitor', 'hold', 'winner', 'listener'))
  if not holder then
    return nil
  end
  local request = {
    id = id, holder = holder, items = parse_items(items), priority = number_in(priority), seq = tonumber(seq),
    since = tonumber(since), aged = tonumber(aged), ttl = number_in(ttl),
    pod = guest_pod or pod, uid = guest_uid or uid, node = node, look = tonumber(look), moves = number_in(moves),
    client = client or '', followed = followed, time = number_in(time), work = work or '',
    competitor = competitor, is_hold = hold ~= false, winner = winner, listener = listener,
  }
  return request
end

-- Returns what a request asks of one object, or nil if it does not name that object.
local function item_for(request, object_id)
  for _, item in ipairs(request.items) do
    if item.id == object_id then
      return item
    end
  end
  return nil
end

-- Returns the living followers of a request: the `name` of each is its id, and the `value` its member.
local function followers_of(id)
  local followers = {}
  if not call('HGET', request_key(id), 'followed') then
    return followers
  end
  for _, follower in ipairs(read_members(request_key(id))) do
    local is_alive = call('HGET', request_key(follower.name), 'holder')
    if is_alive then
      followers[#followers + 1] = follower
    end
  end
  return followers
end

-- Returns a request as the snapshot of an object lists it. Returns nil without a request that names the object.
local function waiter_row(request, object_id)
  local item = request and item_for(request, object_id)
  if not item then
    return nil
  end
  return {
    object = object_id, holder = request.holder, request = request.id, permits = text(item.permits),
    priority = text(request.priority), since = text(request.since), pod = request.pod,
  }
end

-- Lets the followers of a request ask again.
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

-- Removes a holder from one object's queue. `keep_mark` is for a holder that still has to confirm its grant.
local function leave_queue(object, holder, keep_mark)
  call('ZREM', object.queue, holder)
  call('ZREM', object.ageing, holder)
  object.head = nil
  if not keep_mark then
    forget_waiter(object, holder)
  end
end

-- Confirms a grant that was made to a waiter, and forgets its request, if that is given. The caller sets the lease's
-- new end.
local function confirm(object, holder, request_id)
  call('HDEL', lease_key(object, holder), 'claim')
  forget_waiter(object, holder)
  if not request_id then
    return
  end
  wake_followers(request_id)
  call('UNLINK', request_key(request_id), wake_key(request_id))
end

-- True unless the subscription of a listener is known to be gone. A *listener* blocks for all waiters of a client that
-- has many, and subscribes to a channel while it lives. The Redis users of namespaces may not call PUBSUB, but PUBLISH
-- also counts the subscribers. LISTENING keeps the answers for this call.
local function is_listening(listener)
  LISTENING = LISTENING or {}
  if LISTENING[listener] == nil then
    local channel = PREFIX .. 'listener:' .. string.sub(listener, 1, LISTENER_ID_LENGTH)
    local subscribers_or_error = try('PUBLISH', channel, '')
    LISTENING[listener] = subscribers_or_error ~= 0
  end
  return LISTENING[listener]
end

-- True if a waiter may be alive although it has not read its message. That is so if it has a listener, which takes one
-- message after the other, or if it was skipped before and has returned: its connection is slow, or it has none.
local function may_read_late(id)
  local is_slow, listener = unpack(call('HMGET', request_key(id), 'slow', 'listener'))
  if listener then
    return is_listening(listener)
  end
  return is_slow
end

-- Returns the moment from which an unread message proves that its waiter is gone, or math.huge if it never will.
-- Returns nil for the caller, and for a waiter without an unread message from an earlier call. `told_at` is when the
-- waiter was last given a time to ask again, or 0.
-- Redis serves a blocked client as soon as the function that woke it has ended. So a message that a later function
-- still finds shows that the waiter's connection is gone, unless the waiter is just about to block. A living one does
-- that within BLOCKED_AFTER ms of its last call or message.
local function gone_from(id, told_at)
  local message_ttl = call('PTTL', wake_key(id))
  local has_message = message_ttl >= 0
  -- A message of this call still has its full TTL, unless the clock has ticked since. So check WOKEN too.
  local is_message_new = message_ttl >= WAITER_TTL or (WOKEN and WOKEN[id])
  if id == CALLER or not has_message or is_message_new then
    return nil
  end
  if may_read_late(id) then
    return math.huge
  end
  -- Each call of the waiter renews the TTL of its request, so the TTL tells when it last called.
  local called_at = NOW + call('PTTL', request_key(id)) - WAITER_TTL
  return math.max(called_at, told_at) + BLOCKED_AFTER
end

-- True if a waiter's connection is gone, or if it is CLAIM_WINDOW, a few seconds, late with its heartbeat or its
-- `look`, the moment at which it has planned to ask again. Waiters are checked only once a grant of the object has
-- `lapsed`, which means that it was not confirmed. Then all are checked: they often die together with their node.
local function is_dead(object, id)
  if not object.lapsed or id == CALLER or is_parked(id) then
    return false
  end
  local planned_look = tonumber(call('HGET', request_key(id), 'look')) or 0
  local silent_for = WAITER_TTL - call('PTTL', request_key(id))
  local has_missed_look = planned_look > 0 and planned_look + CLAIM_WINDOW <= NOW
  local has_missed_heartbeat = silent_for >= HEARTBEAT + CLAIM_WINDOW
  if has_missed_look or has_missed_heartbeat then
    return true
  end
  local gone_at = gone_from(id, 0)
  return gone_at ~= nil and gone_at <= NOW
end

-- Tells a skipped waiter to ask again. If it is alive after all, it then returns to its place. Being marked as
-- `slow` keeps it from being skipped again for an unread message: see `may_read_late`.
local function invite_back(id)
  wake(id, 'look')
  call('HDEL', request_key(id), 'listener')
  try('HSET', request_key(id), 'slow', '1')
end

-- Drops a holder from one queue.
local function skip(object, holder)
  leave_queue(object, holder)
  record(object, 'abandoned', holder, '', '')
  object.skipped = object.skipped + 1
end

-- Drops a request from the queue of `object` and from all its other queues. No other call would drop it there, because
-- `is_dead` checks only the waiters of an object with a grant that was not confirmed.
local function drop_everywhere(object, holder, request)
  skip(object, holder)
  for _, item in ipairs(request.items) do
    local other = object_named(item.id)
    local entry = entry_of(other, request)
    if call('HGET', other.waiting, entry) == request.id then
      skip(other, entry)
    end
  end
  invite_back(request.id)
end

-- Moves a queued request from the name `holder` to the name that `entry_of` gives it now, in the same place. The two
-- differ if the request has queued while the object was missing, or before the object became or ceased to be a rate
-- limit. A grant removes only the present name from the queue, so under another name the request would be granted
-- repeatedly. Returns false if the name is taken, as by another request of the holder. The request then asks again.
local function rename(object, holder, request)
  local entry = entry_of(object, request)
  leave_queue(object, holder)
  local is_taken = call('HGET', object.waiting, entry) or call('ZSCORE', object.leases, entry)
  if is_taken then
    wake(request.id, 'look')
    return false
  end
  call('ZADD', object.queue, order_of(request), entry)
  call('ZADD', object.ageing, text(request.aged), entry)
  local added = call('HSET', object.waiting, entry, request.id)
  object.waiters = object.waiters + added
  return true
end

-- Returns the living request of a queued holder. If it has none, drops the holder from the queue and returns nil.
-- The request that is returned stands in the queue under `entry_of`, even if `holder` was another name.
local function request_of(object, holder)
  local id = call('HGET', object.waiting, holder)
  local request = id and read_request(id)
  if not request then
    skip(object, holder)
    return nil
  end
  if not item_for(request, object.id) then -- users may write anything into the hash of a request
    skip(object, holder)
    invite_back(id)
    return nil
  end
  -- A request that others follow keeps its place even if its own waiter is dead, because they can use the grant.
  local is_abandoned = not request.followed and is_dead(object, id)
  if is_abandoned or is_uninvited(holder) then
    drop_everywhere(object, holder, request)
    return nil
  end
  local has_outdated_name = holder ~= entry_of(object, request)
  if has_outdated_name and not rename(object, holder, request) then
    return nil
  end
  return request
end

-- Moves the waiters that have aged to band 0, ahead of all priorities and in arrival order. It does so once per call.
local function promote(object)
  if object.promoted then
    return
  end
  object.promoted = true
  local aged_holders = members_between(object.ageing, '-inf', text(NOW), PROMOTED_AT_ONCE)
  for _, holder in ipairs(aged_holders) do
    if not may_go_on() then
      return
    end
    local score = call('ZSCORE', object.queue, holder)
    call('ZREM', object.ageing, holder) -- comes first: it frees memory, so a full server allows the ZADD
    if score then
      local seq = math.fmod(tonumber(score), BAND)
      call('ZADD', object.queue, text(seq), holder)
      object.head = nil
    end
  end
end
