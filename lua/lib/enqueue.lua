-- Queues a request, and decides between several requests of one holder. One that asks for the same permits as the
-- queued request, its *leader*, follows that. Any other probes the queued request, and replaces it if that is dead.
--
-- Creates the hash `<namespace>:request:<id>`, and keeps the counter `<namespace>:seq`, which numbers the requests of
-- all queues. A request's place in the order (`seq`, `since`, `aged`) is written with its hash, and no heartbeat
-- changes it. A new request that replaces or follows another gets the place of that one.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.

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

-- Removes a request from the queues of all its objects. Its hash stays.
local function leave_queues(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local holder = entry_of(object, request)
    if call('HGET', object.waiting, holder) == request.id then
      leave_queue(object, holder)
    end
    key_lists.unwant(object, request.id)
  end
end

-- Replaces the request of a dead waiter. The new request gets its place in the queue, with permits of its own.
local function take_place(request, object, rival)
  local old = read_request(rival)
  leave_queues(old)
  wake_followers(rival)
  call('UNLINK', request_key(rival), wake_key(rival))
  request.seq, request.since, request.aged = old.seq, old.since, old.aged
  record(object, 'replaced', request.holder, '', '', '')
end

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

-- Forgets the stored items of a request if they differ from the present ones, because its hold has got some of them
-- since. The request keeps its place.
local function drop_outdated(request)
  local known = request.is_known and read_request(request.id)
  if known and not asks_the_same(request, known) then
    take_place(request, request.items[1].object, request.id)
  end
end

-- Returns another queued request of the holder for the same permits, and its object. The runners of a once never share.
local function leader_of(request)
  for _, item in ipairs(request.items) do
    local id = string.sub(item.id, 1, 5) ~= 'once/'
      and call('HGET', item.object.waiting, entry_of(item.object, request))
    local leader = id and id ~= request.id and id ~= 'pod/' .. request.uid and read_request(id)
    if leader and asks_the_same(request, leader) then
      return leader, item.object
    end
  end
  return nil
end

-- Gives the places of a request that ends to its first follower. The others ask again, and follow that.
local function pass_place(id)
  local followers = followers_of(id)
  local request, heir = followers[1] and read_request(id), followers[1] and read_request(followers[1].name)
  for _, item in ipairs(request and heir and request.items or {}) do
    local object = object_named(item.id)
    if stands_in(object, request) and call('ZSCORE', object.queue, request.holder) then
      leave_queue(object, request.holder)
      enter_queue(object, heir, item.permits)
    end
  end
  wake_followers(id)
end

-- Lets a pod that was unscheduled before begin with the start that was granted to it, or take the place kept for it.
local function use_reservation(request)
  local parked = 'pod/' .. request.uid
  for _, item in ipairs(request.uid ~= '' and not is_parked(request.id) and request.items or {}) do
    local object = item.object
    local entry = object.window and entry_of(object, {holder = request.holder, id = parked})
    if entry and call('HGET', lease_key(object, entry), 'claim') then
      request.reserved = parked
    elseif entry and call('HGET', object.waiting, entry) == parked and read_request(parked) then
      take_place(request, object, parked)
    end
  end
end

-- Probes `rival`, the id of another waiting request of the same holder. If that does not answer in time, this request
-- takes its place. A pod takes the place that was kept for it at once. A request that is parked for another pod cannot
-- answer, and goes first. Returns PROBING or DUPLICATE, or nil once the place is taken, and the ms until the next try.
local function challenge(request, object, rival)
  if rival == 'pod/' .. request.uid then
    take_place(request, object, rival)
    return nil, -1
  elseif is_parked(rival) then
    return PROBING, PROBE_WINDOW
  end
  local p = call('HMGET', request_key(rival), 'probe', 'probed', 'answered')
  if p[3] == request.id then
    return DUPLICATE, -1
  end
  if p[1] ~= request.id then
    call('HSET', request_key(rival), 'probe', request.id, 'probed', text(NOW))
    wake(rival, 'probe')
    return PROBING, PROBE_WINDOW
  end
  local left = tonumber(p[2]) + PROBE_WINDOW - NOW
  if left > 0 then
    return PROBING, left
  end
  take_place(request, object, rival)
  return nil, -1
end

-- Returns the fields by which lib/conflicts judges a request while it waits.
local function conflict_fields(request)
  return records.append({}, {
    time = text(request.time), work = request.work, competitor = request.competitor,
    hold = request.competitor and request.is_hold and '1',
  })
end

local function optional_fields(request)
  local fields = request.time and conflict_fields(request) or {}
  if request.client ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'client', request.client
  end
  return fields
end

-- Creates or refreshes the request's hash, and returns the request with its place in the order. This call also answers
-- a probe.
local function keep_request(request)
  local key = request_key(request.id)
  local known = read_request(request.id)
  if not known then
    local bypass = math.huge
    local names = {}
    for i, item in ipairs(request.items) do
      bypass = math.min(bypass, item.object.epoch and terms_of(item.object).bypass or MAX_BYPASS)
      names[i] = item.id .. '=' .. text(item.permits)
    end
    if not request.seq then
      request.seq, request.since, request.aged = call('INCR', sequence_key()), NOW, NOW + bypass
      if request.seq == 1 then
        call('PEXPIRE', sequence_key(), WAITER_TTL)
      end
    end
    local pod, uid = pod_fields(request.holder)
    call('HSET', key, 'holder', request.holder, 'items', table.concat(names, ' '), 'priority', text(request.priority),
      'seq', text(request.seq), 'since', text(request.since), 'aged', text(request.aged), 'ttl', text(request.ttl),
      'pod', '', 'uid', '', pod, request.pod, uid, request.uid, 'node', request.node, 'format', '4',
      unpack(optional_fields(request)))
    known = request
  else
    local probe = call('HGET', key, 'probe')
    if probe then
      call('HSET', key, 'answered', probe)
      call('HDEL', key, 'probe', 'probed')
    end
  end
  local ttl = is_parked(request.id) and PARKED_TTL or WAITER_TTL
  call('PEXPIRE', key, ttl)
  call('PEXPIRE', sequence_key(), ttl, 'GT') -- it lasts as long as the last request
  return known
end

-- Lets a request wait behind its leader, and returns the code of its reply. If the leader's heartbeat is overdue, it
-- takes that place, and returns nil. The controller asks again and again for a parked follower.
local function follow(request, leader, object)
  local key = request_key(leader.id)
  if not is_parked(leader.id) and WAITER_TTL - call('PTTL', key) >= HEARTBEAT + CLAIM_WINDOW then
    take_place(request, object, leader.id)
    return nil
  elseif call('HLEN', key) >= MEMBERS_LIMIT and not call('HGET', key, MEMBER .. request.id) then
    return PROBING -- it asks again until its holder has the lease
  end
  request.seq, request.since, request.aged = leader.seq, leader.since, leader.aged
  keep_request(request)
  if call('HSET', key, 'followed', '1', MEMBER .. request.id, request.member) > 0 then
    record(object, 'joined', request.holder, '', '', request.pod)
  end
  return is_parked(request.id) and PROBING or QUEUED
end

-- Keeps the queue of an object that does not exist yet. The event of a new waiter has announced it.
local function await_creation(object)
  for _, key in ipairs({object.queue, object.ageing, object.waiting}) do
    call('PEXPIRE', key, WAITER_TTL)
  end
  note_awaited(object)
end

-- Returns the items for whose objects a request must be in the queue.
local function places_of(request, stored)
  if request.missing or #request.items == 1 then
    return request.missing or request.items
  elseif is_placed(stored) then
    return {}
  end
  local places = places_for(stored)
  return #places > 0 and places or {request.items[1]}
end

-- Puts the request into the queues it is missing from. A waiter that was skipped alive returns to its place.
-- `stored` is the same request as `keep_request` returns it, with its place in the order.
local function join_queues(request, stored)
  for _, item in ipairs(places_of(request, stored)) do
    local object = item.object
    if item.is_new or not call('ZSCORE', object.queue, entry_of(object, request)) then
      enter_queue(object, stored, item.permits)
    end
    if not object.epoch then
      await_creation(object)
    end
  end
  for _, item in ipairs(#request.items > 1 and request.items or {}) do
    key_lists.want(item.object, request.id)
  end
end
