-- Queues a request, and decides between several requests of one holder. One that asks for the same permits as the
-- queued request, its *leader*, follows that. Any other probes the queued request, and replaces it if that is dead.
--
-- Creates the hash `<namespace>:request:<id>`, and keeps the counter `<namespace>:seq`, which numbers the requests of
-- all queues. A request's place in the order (`seq`, `since`, `aged`) is written with its hash, and no heartbeat
-- changes it. A new request that replaces or follows another gets the place of that one.
--
-- A *parked* request, with the id 'pod/<uid>', is one that the controller makes for a pod that is not scheduled yet.
-- `entry_of` returns the name under which an object lists a request, which is usually its holder. The reply PROBING
-- tells a client to ask again shortly, without a place in the queue.

--@import guests: pod_fields
--@import journal: note_awaited, record, wake
--@import key_lists: key_lists
--@import member_lists: MEMBER, MEMBERS_LIMIT
--@import names: is_parked, lease_key, request_key, sequence_key, wake_key
--@import permits: entry_of, object_named, terms_of
--@import places: enter_queue, is_placed, places_for, stands_in
--@import records: records
--@import requests: followers_of, leave_queue, read_request, wake_followers
--@export await_creation, challenge, drop_outdated, follow, join_queues, keep_request, leader_of, leave_queues
--@export conflict_fields, pass_place, use_reservation

local NO_NEXT_CHANGE = -1

-- Removes a request from the queues of all its objects. Its hash stays.
local function leave_queues(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local holder = entry_of(object, request)
    if call('HGET', object.waiting, holder) == request.id then
      leave_queue(object, holder)
    end
    key_lists.unwant(object, request.id) -- a key of a keyed object need no longer be kept for the request
  end
end

-- Removes the stored request `old_id`, and gives its place in the order to `request`, which may ask for other permits.
-- The history of `object` gets the event.
local function take_place(request, object, old_id)
  local old = read_request(old_id)
  leave_queues(old)
  wake_followers(old_id)
  call('UNLINK', request_key(old_id), wake_key(old_id))
  request.seq, request.since, request.aged = old.seq, old.since, old.aged
  record(object, 'replaced', request.holder, '', '', '')
end

-- True if two requests ask for the same permits of the same objects.
local function asks_the_same(request, other)
  local permits = {}
  for _, item in ipairs(other.items) do
    permits[item.id] = item.permits
  end
  for _, item in ipairs(request.items) do
    if permits[item.id] ~= item.permits then
      return false
    end
  end
  return #request.items == #other.items
end

-- Forgets the stored version of a request if its items differ from the present ones. That happens to a pod of a
-- pipeline that has got some of the locks since, and asks only for the rest. The request keeps its place.
local function drop_outdated(request)
  local stored = request.is_known and read_request(request.id) -- it is known if an earlier call has stored it
  if stored and not asks_the_same(request, stored) then
    take_place(request, request.items[1].object, request.id)
  end
end

-- Returns another queued request of the holder for the same permits, and the object at which it is queued; or nil.
local function leader_of(request)
  for _, item in ipairs(request.items) do
    -- Those who run the task of a Once never share a lease.
    local may_have_leader = item.object.waiters > 0 and string.sub(item.id, 1, #'once/') ~= 'once/'
    local id = may_have_leader and call('HGET', item.object.waiting, entry_of(item.object, request))
    local is_another = id and id ~= request.id and id ~= 'pod/' .. request.uid -- a pod replaces its own parked request
    local leader = is_another and read_request(id)
    if leader and asks_the_same(request, leader) then
      return leader, item.object
    end
  end
  return nil
end

-- Puts `heir`, a request of the same holder, into each queue in which `request` stands.
local function hand_over_places(request, heir)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local is_queued = stands_in(object, request) and call('ZSCORE', object.queue, request.holder) -- and not granted
    if is_queued then
      leave_queue(object, request.holder)
      enter_queue(object, heir, item.permits)
    end
  end
end

-- Gives the places of the request `id`, which ends, to its first follower. The others ask again, and follow that.
local function pass_place(id)
  local first_follower = followers_of(id)[1]
  if first_follower then
    local request = read_request(id)
    local heir = read_request(first_follower.name) -- the name of a follower is its id
    if request and heir then
      hand_over_places(request, heir)
    end
  end
  wake_followers(id)
end

-- Lets a pod's request take over what its parked request has at rate limits, the objects with a `window`: the grant, or
-- else the place in the queue. A rate limit lists each request under a name of its own, so the pod would count twice.
local function use_reservation(request)
  if request.uid == '' or is_parked(request.id) then
    return
  end
  local parked_id = 'pod/' .. request.uid
  for _, item in ipairs(request.items) do
    local object = item.object
    if object.window then
      local entry = entry_of(object, {holder = request.holder, id = parked_id})
      local has_unconfirmed_grant = call('HGET', lease_key(object, entry), 'claim')
      if has_unconfirmed_grant then
        request.reserved = parked_id -- `entry_of` now gives the request that name
      elseif call('HGET', object.waiting, entry) == parked_id and read_request(parked_id) then
        take_place(request, object, parked_id)
      end
    end
  end
end

-- Probes `rival_id`, another waiting request of the same holder, and takes its place if it does not answer in time.
-- Returns PROBING while that is open, DUPLICATE if the rival lives, or nil once the place is taken; and the ms until
-- the next try.
local function challenge(request, object, rival_id)
  if rival_id == 'pod/' .. request.uid then -- the place was kept for this pod
    take_place(request, object, rival_id)
    return nil, NO_NEXT_CHANGE
  elseif is_parked(rival_id) then -- it is parked for another pod, so it cannot answer, and goes first
    return PROBING, PROBE_WINDOW
  end
  local prober_id, probed_at, answered_id = unpack(call('HMGET', request_key(rival_id), 'probe', 'probed', 'answered'))
  if answered_id == request.id then
    return DUPLICATE, NO_NEXT_CHANGE
  end
  if prober_id ~= request.id then
    call('HSET', request_key(rival_id), 'probe', request.id, 'probed', text(NOW))
    wake(rival_id, 'probe')
    return PROBING, PROBE_WINDOW
  end
  local time_to_answer = tonumber(probed_at) + PROBE_WINDOW - NOW
  if time_to_answer > 0 then
    return PROBING, time_to_answer
  end
  take_place(request, object, rival_id)
  return nil, NO_NEXT_CHANGE
end

-- Returns the fields by which a mutex with `onConflict` judges a request while it waits, as a list of names and values:
-- how new it is, and for which Job, pod or pipeline it competes. Those that are nil or false are left out.
local function conflict_fields(request)
  return records.append({}, {
    time = text(request.time), work = request.work, competitor = request.competitor,
    hold = request.competitor and request.is_hold and '1',
  })
end

-- Returns the fields that only some requests have, as a list of names and values.
local function optional_fields(request)
  local fields = request.time and conflict_fields(request) or {}
  if request.client ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'client', request.client
  end
  return fields
end

-- Writes the hash of a new request, and gives it a place in the order unless it has taken over one. From the moment
-- `aged` on, it goes ahead of all priorities. That is after the shortest `maxBypass` of its objects.
local function store_request(request, key)
  local max_bypass, item_texts = math.huge, {}
  for i, item in ipairs(request.items) do
    local exists = item.object.epoch
    max_bypass = math.min(max_bypass, exists and terms_of(item.object).bypass or MAX_BYPASS)
    item_texts[i] = item.id .. '=' .. text(item.permits)
  end
  if not request.seq then
    request.seq = call('INCR', sequence_key())
    request.since, request.aged = NOW, NOW + max_bypass
    if request.seq == 1 then
      call('PEXPIRE', sequence_key(), WAITER_TTL) -- the counter is new, and GT below sets no first TTL
    end
  end
  -- A pod of another namespace has fields of its own, and `pod` and `uid` stay empty. For any other pod, HSET gets
  -- those two fields twice, and keeps the second values.
  local pod_field, uid_field = pod_fields(request.holder)
  call('HSET', key, 'holder', request.holder, 'items', table.concat(item_texts, ' '),
    'priority', text(request.priority), 'seq', text(request.seq), 'since', text(request.since),
    'aged', text(request.aged), 'ttl', text(request.ttl), 'pod', '', 'uid', '', pod_field, request.pod,
    uid_field, request.uid, 'node', request.node, unpack(optional_fields(request)))
end

-- Shows another request that has probed this one, if there is any, that this one lives. `key` is this one's hash.
local function answer_probe(key)
  local prober_id = call('HGET', key, 'probe')
  if prober_id then
    call('HSET', key, 'answered', prober_id)
    call('HDEL', key, 'probe', 'probed')
  end
end

-- Creates the request's hash or renews its TTL, and returns the request with its place in the order.
local function keep_request(request)
  local key = request_key(request.id)
  local stored = request.is_known and read_request(request.id) -- it is known if an earlier call has stored it
  if stored then
    answer_probe(key)
  else
    store_request(request, key)
  end
  local ttl = is_parked(request.id) and PARKED_TTL or WAITER_TTL_TEXT
  call('PEXPIRE', key, ttl)
  call('PEXPIRE', sequence_key(), ttl, 'GT') -- it lasts as long as the last request
  return stored or request
end

-- True if a waiter has missed its heartbeat. Each of its calls renews the TTL of its hash `key`, so that tells when it
-- last called.
local function has_missed_heartbeat(key)
  local silent_for = WAITER_TTL - call('PTTL', key)
  return silent_for >= HEARTBEAT + CLAIM_WINDOW
end

-- Lets a request wait behind its leader, and returns the code of its reply. If the leader has missed its heartbeat, the
-- request takes that place, and the result is nil.
local function follow(request, leader, object)
  local leaders_key = request_key(leader.id)
  if not is_parked(leader.id) and has_missed_heartbeat(leaders_key) then
    take_place(request, object, leader.id)
    return nil
  end
  -- The leader's hash has a field for each follower.
  local is_full = call('HLEN', leaders_key) >= MEMBERS_LIMIT and not call('HGET', leaders_key, MEMBER .. request.id)
  if is_full then
    return PROBING -- it asks again until its holder has the lease
  end
  request.seq, request.since, request.aged = leader.seq, leader.since, leader.aged
  keep_request(request)
  local is_new_follower = call('HSET', leaders_key, 'followed', '1', MEMBER .. request.id, request.member) > 0
  if is_new_follower then
    record(object, 'joined', request.holder, '', '', request.pod)
  end
  return is_parked(request.id) and PROBING or QUEUED -- the controller asks again and again for a parked follower
end

-- Renews the TTL of the queue of an object that does not exist yet, and lists the object as awaited. That needs no
-- announcement, because a new waiter's event `queued` causes one.
local function await_creation(object)
  for _, key in ipairs({object.queue, object.ageing, object.waiting}) do
    call('PEXPIRE', key, WAITER_TTL)
  end
  note_awaited(object)
end

-- Returns the items whose queues a request must join, unless it is in them already.
local function items_to_queue(request, stored)
  if request.missing then
    return request.missing -- it waits only for the objects that do not exist
  elseif #request.items == 1 then
    return request.items
  elseif is_placed(stored) then
    return {} -- a request for several objects that stands in any queue is moved when it has its turn there
  end
  local places = places_for(stored)
  if #places > 0 then
    return places
  end
  return {request.items[1]} -- it could be granted now, but `serve` grants only to requests in a queue
end

-- Puts the request into the queues it is missing from. A waiter that was dropped as dead, but lives, returns to its
-- place. `stored` is the same request as `keep_request` returns it, with its place in the order.
local function join_queues(request, stored)
  for _, item in ipairs(items_to_queue(request, stored)) do
    local object = item.object
    -- With `is_new`, the holder is known to have had no request waiting here, so the queue need not be read.
    if item.is_new or not call('ZSCORE', object.queue, entry_of(object, request)) then
      enter_queue(object, stored, item.permits)
    end
    if not object.epoch then
      await_creation(object)
    end
  end
  if #request.items > 1 then
    for _, item in ipairs(request.items) do
      key_lists.want(item.object, request.id) -- keeps a key of a keyed object while the request waits elsewhere
    end
  end
end
