-- Keeps the places and the grants of parked requests, which the controller makes for unscheduled pods.
-- KEY: any of the namespace
-- ARGV: request*
-- REPLY: code next_change_ms (state age_ms look_ms)*
-- GUARANTEE: renews no lease that the pod has taken over; a place is kept for PARKED_TTL after the last heartbeat.
--
-- A *claim* is a grant that its waiter has not confirmed yet.
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import enqueue: await_creation
--@import finish: WATCHERS, finish, look_again, note_look
--@import guests: is_uninvited
--@import key_lists: key_lists
--@import leases: moment_for, set_expiry
--@import names: is_parked, lease_key, request_key, sequence_key
--@import permits: entry_of, object_named
--@import places: stands_in, sticking_point
--@import requests: read_request

-- True if only permit_acquire can go on with the object: it is keyed now, or its spec has changed.
local function is_outdated(object)
  if object.parent and not call('HGET', object.parent, 'epoch') then
    return false -- the key has outlasted its object, and asking again would change nothing
  end
  return object.has_new_spec or object.keyed ~= (object.parent and call('HGET', object.parent, 'keyed') or false)
end

-- Returns in how many ms the first few waiters should look again, -1 for all others.
local function look_of(object, holder)
  if not object.ranks then
    object.ranks = {}
    for i, waiter in ipairs(call('ZRANGE', object.queue, 0, WATCHERS)) do
      object.ranks[waiter] = i - 1
    end
  end
  return object.ranks[holder] and look_again(object, object.ranks[holder]) or -1
end

-- Renews the grant of one object, if there is one. Returns when it was made, and when to renew it again.
local function renew_claim(object, request)
  local holder = entry_of(object, request)
  local t = call('HMGET', lease_key(object, holder), 'request', 'claim', 'since')
  if t[1] ~= request.id or not t[2] then
    return nil, look_of(object, holder)
  end
  local moment = moment_for(request, object)
  set_expiry(object, holder, moment)
  return tonumber(t[3]), moment == math.huge and -1 or math.floor(until_moment(moment) / 3)
end

-- Returns the objects at which a request stands, or nil if it must be sent again. While one of those that it names does
-- not exist, it queues for all such objects.
local function places_of(request)
  local places, is_missing = {}, false
  for _, item in ipairs(request.items) do
    local object = may_go_on() and object_named(item.id)
    if not object or is_outdated(object) then
      return nil
    elseif stands_in(object, request) then
      places[#places + 1] = object
    elseif not object.epoch then
      return nil
    end
    is_missing = is_missing or not object.epoch
  end
  return #places > 0 and (is_missing or #request.items == 1 or not sticking_point(request)) and places or nil
end

-- Returns the state of a request: `queued`, `granted`, or `lost` if it must be sent again to return to its place. Also
-- returns since when, and in how many ms the next heartbeat is due, or -1.
local function state_of(request)
  local state, since, soonest = QUEUED, request.since, -1
  local places = places_of(request)
  for _, object in ipairs(places or {}) do
    local granted, ms = renew_claim(object, request)
    if granted then
      state, since = GRANTED, granted
    end
    if ms >= 0 and (soonest < 0 or ms < soonest) then
      soonest = ms
    end
    object.used = object.parent and true -- a key is kept while a request waits for it
    if not object.epoch then
      await_creation(object)
    end
  end
  if not places or state == GRANTED and #places < #request.items
    or state == QUEUED and is_uninvited(request.holder) then
    return LOST, request.since, -1
  end
  for _, item in ipairs(state == QUEUED and #request.items > 1 and request.items or {}) do
    key_lists.want(object_named(item.id), request.id)
  end
  return state, since, soonest
end

operation('permit_heartbeat', FREES, function()
  local reply = {RENEWED, -1}
  for _, id in ipairs(ARGV) do
    local request = is_parked(id) and read_request(id)
    local state, since, ms = ABSENT, NOW, -1
    if request then
      call('PEXPIRE', request_key(id), PARKED_TTL)
      state, since, ms = state_of(request)
      if ms >= 0 then
        note_look(id, ms)
      end
    end
    reply[#reply + 1], reply[#reply + 2], reply[#reply + 3] = state, math.max(0, NOW - since), ms
  end
  -- The counter that numbers the requests must last as long as they do.
  call('PEXPIRE', sequence_key(), PARKED_TTL)
  finish()
  return reply
end)
