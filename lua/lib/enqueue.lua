-- Queues a request: its hash, its places in the queues, and other waiters of the same holder.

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
local function take_place(ask, object, rival)
  local old = read_request(rival)
  leave_queues(old)
  wake_followers(rival)
  call('UNLINK', request_key(rival), wake_key(rival))
  ask.seq, ask.since, ask.aged = old.seq, old.since, old.aged
  record(object, 'replaced', ask.holder, '', '', '')
end

local function asks_the_same(ask, request)
  local permits = {}
  for _, item in ipairs(request.items) do
    permits[item.id] = item.permits
  end
  for _, item in ipairs(ask.items) do
    if permits[item.id] ~= item.permits then
      return false
    end
  end
  return #ask.items == #request.items
end

-- Forgets what a request has asked for before, if its hold has got a part of that since. It keeps its place.
local function drop_outdated(ask)
  local known = ask.is_known and read_request(ask.id)
  if known and not asks_the_same(ask, known) then
    take_place(ask, ask.items[1].object, ask.id)
  end
end

-- Returns another queued request of the holder for the same permits, and its object. The runners of a once never share.
local function leader_of(ask)
  for _, item in ipairs(ask.items) do
    local id = string.sub(item.id, 1, 5) ~= 'once/' and call('HGET', item.object.waiting, entry_of(item.object, ask))
    local leader = id and id ~= ask.id and id ~= 'pod/' .. ask.uid and read_request(id)
    if leader and asks_the_same(ask, leader) then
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
local function use_reservation(ask)
  local parked = 'pod/' .. ask.uid
  for _, item in ipairs(ask.uid ~= '' and not is_parked(ask.id) and ask.items or {}) do
    local object = item.object
    local entry = object.window and entry_of(object, {holder = ask.holder, id = parked})
    if entry and call('HGET', lease_key(object, entry), 'claim') then
      ask.reserved = parked
    elseif entry and call('HGET', object.waiting, entry) == parked and read_request(parked) then
      take_place(ask, object, parked)
    end
  end
end

-- Probes another waiting request of the same holder. If it does not answer in time, this request takes its place. A pod
-- takes the place that was kept for it at once. A request that is parked for another pod cannot answer, and goes first.
local function challenge(ask, object, rival)
  if rival == 'pod/' .. ask.uid then
    take_place(ask, object, rival)
    return nil, -1
  elseif is_parked(rival) then
    return PROBING, PROBE_WINDOW
  end
  local p = call('HMGET', request_key(rival), 'probe', 'probed', 'answered')
  if p[3] == ask.id then
    return DUPLICATE, -1
  end
  if p[1] ~= ask.id then
    call('HSET', request_key(rival), 'probe', ask.id, 'probed', text(NOW))
    wake(rival, 'probe')
    return PROBING, PROBE_WINDOW
  end
  local left = tonumber(p[2]) + PROBE_WINDOW - NOW
  if left > 0 then
    return PROBING, left
  end
  take_place(ask, object, rival)
  return nil, -1
end

-- Returns the fields by which lib/conflicts judges a request while it waits.
local function conflict_fields(ask)
  return records.append({}, {
    time = text(ask.time), work = ask.work, competitor = ask.competitor, hold = ask.competitor and ask.hold and '1',
  })
end

local function optional_fields(ask)
  local fields = ask.time and conflict_fields(ask) or {}
  if ask.client ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'client', ask.client
  end
  return fields
end

-- Creates or refreshes the request's hash. This call also answers a probe.
local function keep_request(ask)
  local key = request_key(ask.id)
  local known = read_request(ask.id)
  if not known then
    local bypass = math.huge
    local names = {}
    for i, item in ipairs(ask.items) do
      bypass = math.min(bypass, item.object.epoch and terms_of(item.object).bypass or MAX_BYPASS)
      names[i] = item.id .. '=' .. text(item.permits)
    end
    if not ask.seq then
      ask.seq, ask.since, ask.aged = call('INCR', sequence_key()), NOW, NOW + bypass
      if ask.seq == 1 then
        call('PEXPIRE', sequence_key(), WAITER_TTL)
      end
    end
    local pod, uid = pod_fields(ask.holder)
    call('HSET', key, 'holder', ask.holder, 'items', table.concat(names, ' '), 'priority', text(ask.priority),
      'seq', text(ask.seq), 'since', text(ask.since), 'aged', text(ask.aged), 'ttl', text(ask.ttl), 'pod', '',
      'uid', '', pod, ask.pod, uid, ask.uid, 'node', ask.node, 'format', '4', unpack(optional_fields(ask)))
    known = ask
  else
    local probe = call('HGET', key, 'probe')
    if probe then
      call('HSET', key, 'answered', probe)
      call('HDEL', key, 'probe', 'probed')
    end
  end
  local ttl = is_parked(ask.id) and PARKED_TTL or WAITER_TTL
  call('PEXPIRE', key, ttl)
  call('PEXPIRE', sequence_key(), ttl, 'GT') -- it lasts as long as the last request
  return known
end

-- Lets a request wait behind its leader, and returns the code of its reply. If the leader's heartbeat is overdue, it
-- takes that place, and returns nil. The controller asks again and again for a parked follower.
local function follow(ask, leader, object)
  local key = request_key(leader.id)
  if not is_parked(leader.id) and WAITER_TTL - call('PTTL', key) >= HEARTBEAT + CLAIM_WINDOW then
    take_place(ask, object, leader.id)
    return nil
  elseif call('HLEN', key) >= MEMBERS_LIMIT and not call('HGET', key, MEMBER .. ask.id) then
    return PROBING -- it asks again until its holder has the lease
  end
  ask.seq, ask.since, ask.aged = leader.seq, leader.since, leader.aged
  keep_request(ask)
  if call('HSET', key, 'followed', '1', MEMBER .. ask.id, ask.member) > 0 then
    record(object, 'joined', ask.holder, '', '', ask.pod)
  end
  return is_parked(ask.id) and PROBING or QUEUED
end

-- Keeps the queue of an object that does not exist yet. The event of a new waiter has announced it.
local function await_creation(object)
  for _, key in ipairs({object.queue, object.ageing, object.waiting}) do
    call('PEXPIRE', key, WAITER_TTL)
  end
  note_awaited(object)
end

-- Returns the items for whose objects a request must be in the queue. `missing` are those that do not exist.
local function places_of(ask, request)
  if ask.missing or #ask.items == 1 then
    return ask.missing or ask.items
  elseif is_placed(request) then
    return {}
  end
  local places = places_for(request)
  return #places > 0 and places or {ask.items[1]}
end

-- Puts the request into the queues it is missing from. A waiter that was skipped alive returns to its place.
local function join_queues(ask, request)
  for _, item in ipairs(places_of(ask, request)) do
    local object = item.object
    if item.is_new or not call('ZSCORE', object.queue, entry_of(object, ask)) then
      enter_queue(object, request, item.permits)
    end
    if not object.epoch then
      await_creation(object)
    end
  end
  for _, item in ipairs(#ask.items > 1 and ask.items or {}) do
    key_lists.want(item.object, ask.id)
  end
end
