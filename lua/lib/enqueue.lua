-- Queues a request: its hash, its places in the queues, and other waiters of the same holder.

--@import guests: pod_fields
--@import journal: note_awaited, record, wake
--@import key_lists: key_lists
--@import names: is_parked, lease_key, request_key, sequence_key, wake_key
--@import permits: entry_of, object_named, terms_of
--@import places: enter_queue, is_placed, places_for
--@import requests: leave_queue, read_request
--@export await_creation, challenge, join_queues, keep_request, use_reservation

-- Replaces the request of a dead waiter. The new request gets its place in the queue, with permits of its own.
local function take_place(ask, object, rival)
  local old = read_request(rival)
  for _, item in ipairs(old.items) do
    local other = object_named(item.id)
    local holder = entry_of(other, old)
    if call('HGET', other.waiting, holder) == rival then
      leave_queue(other, holder)
    end
    key_lists.unwant(other, rival)
  end
  call('UNLINK', request_key(rival), wake_key(rival))
  ask.seq, ask.since, ask.aged = old.seq, old.since, old.aged
  record(object, 'replaced', ask.holder, '', '', '')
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
      'uid', '', pod, ask.pod, uid, ask.uid, 'node', ask.node)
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
