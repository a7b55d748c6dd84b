-- Keeps the places and the grants of parked requests, which the controller makes for unscheduled pods.
-- KEY: any of the namespace
-- ARGV: request*
-- REPLY: code next_change_ms (state age_ms look_ms)*
-- GUARANTEE: renews no lease that the pod has taken over; a place is kept for PARKED_TTL after the last heartbeat.
--
-- The reply has three values for each request: its state, the ms since it queued or was granted, and the ms after which
-- the controller should call again, or -1. The state is `queued`, `granted`, `absent` for an unknown request, or `lost`
-- for one that must be sent again with permit_acquire, which returns it to its place.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- An object exists while it has an `epoch`.

--@import conflicts: conflicts
--@import enqueue: await_creation
--@import finish: WATCHERS, finish, look_again, note_look
--@import guests: is_uninvited
--@import key_lists: key_lists
--@import leases: moment_for, set_expiry
--@import names: is_parked, lease_key, request_key, sequence_key
--@import permits: entry_of, object_named
--@import places: stands_in, sticking_point
--@import requests: read_request

local NOT_DUE = -1 -- in place of the ms until the next heartbeat
local RENEWALS_PER_TTL = 3

-- True if only permit_acquire can go on with an object: its spec has changed, or it has become keyed since the request
-- named it without a key. The field `keyed` has the version of a keyed object's spec, and in a key the version that the
-- key has copied. `has_new_spec` is set if opening the object has just given it a new spec.
local function is_outdated(object)
  if not object.parent then
    return object.has_new_spec or object.keyed
  elseif not call('HGET', object.parent, 'epoch') then
    return false -- the key has outlasted its parent, and asking again would change nothing
  end
  return object.has_new_spec or object.keyed ~= call('HGET', object.parent, 'keyed')
end

-- Returns the ms until the next heartbeat of a queued holder. No code runs when a lease expires, so the head of the
-- queue calls at that moment, and the next WATCHERS waiters a little later. All others get NOT_DUE.
local function next_heartbeat_in_queue(object, holder)
  if not object.ranks then -- they are read once in a call
    object.ranks = {}
    for i, waiter in ipairs(call('ZRANGE', object.queue, 0, WATCHERS)) do
      object.ranks[waiter] = i - 1
    end
  end
  local rank = object.ranks[holder]
  if not rank then
    return NOT_DUE
  end
  return look_again(object, rank)
end

-- Renews a request's grant of one object, if it has one that its pod has not confirmed yet. Returns when that was made,
-- or nil without such a grant, and the ms until the next heartbeat.
local function renew_grant(object, request)
  local holder = entry_of(object, request) -- the name under which the object lists the request
  local granted_to, is_unconfirmed, granted_at =
    unpack(call('HMGET', lease_key(object, holder), 'request', 'claim', 'since'))
  if granted_to ~= request.id or not is_unconfirmed then
    return nil, next_heartbeat_in_queue(object, holder)
  end
  local ends = moment_for(request, object) -- one TTL from now, or math.huge without a TTL
  set_expiry(object, holder, ends)
  if ends == math.huge then
    return tonumber(granted_at), NOT_DUE
  end
  return tonumber(granted_at), math.floor(until_moment(ends) / RENEWALS_PER_TTL)
end

-- Returns the objects at which a request is queued or has a grant, or nil if it must be sent again.
local function places_of(request)
  local places, has_missing_object = {}, false
  for _, item in ipairs(request.items) do
    local object = may_go_on() and object_named(item.id) -- false once the call has used up its budget of iterations
    if not object or is_outdated(object) then
      return nil
    elseif stands_in(object, request) then
      places[#places + 1] = object
    elseif not object.epoch then
      return nil -- it must queue for each of its objects that does not exist
    end
    has_missing_object = has_missing_object or not object.epoch
  end
  if #places == 0 then
    return nil
  end
  -- A request for several objects stands in only some queues. `sticking_point` finds another of its objects for which
  -- waiting does not help any more, such as one that has too few permits now.
  local is_stuck = #request.items > 1 and not has_missing_object and sticking_point(request)
  if is_stuck then
    return nil
  end
  return places
end

-- Keeps a request's places and grants at the objects `places`. Returns when it was granted, or nil if it only waits,
-- and the ms until its next heartbeat.
local function keep_places(request, places)
  local granted_at, soonest = nil, NOT_DUE
  for _, object in ipairs(places) do
    local granted_here_at, due_in = renew_grant(object, request)
    granted_at = granted_here_at or granted_at
    if due_in >= 0 and (soonest == NOT_DUE or due_in < soonest) then
      soonest = due_in
    end
    object.used = object.parent and true -- a key is kept while a request waits for it
    if not object.epoch then
      await_creation(object) -- renews the TTL of its queue
    end
  end
  return granted_at, soonest
end

-- Keeps a request alive. Returns its state, the moment since which it has that, and the ms until its next heartbeat.
local function keep_alive(request)
  local places = places_of(request)
  if not places then
    return LOST, request.since, NOT_DUE
  end
  local granted_at, due_in = keep_places(request, places)
  if granted_at and #places < #request.items then
    return LOST, request.since, NOT_DUE -- a part of its grant has ended
  elseif granted_at then
    return GRANTED, granted_at, due_in
  elseif is_uninvited(request.holder) then
    return LOST, request.since, NOT_DUE -- the objects are no longer shared with its namespace
  end
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    if #request.items > 1 then
      key_lists.want(object, request.id) -- also keeps the keys in whose queues it does not stand
    end
    if object.conflict and object.epoch then
      conflicts.keep_entrant(object, request) -- the list has a TTL, and a pod may wait for longer
    end
  end
  return QUEUED, request.since, due_in
end

operation('permit_heartbeat', FREES, function()
  local reply = {RENEWED, -1}
  for _, id in ipairs(ARGV) do
    local request = is_parked(id) and read_request(id)
    local state, since, due_in = ABSENT, NOW, NOT_DUE
    if request then
      call('PEXPIRE', request_key(id), PARKED_TTL)
      state, since, due_in = keep_alive(request)
      if due_in >= 0 then
        note_look(id, due_in) -- so that other calls need not wake the controller for it
      end
    end
    reply[#reply + 1] = state
    reply[#reply + 1] = math.max(0, NOW - since)
    reply[#reply + 1] = due_in
  end
  -- The counter that numbers the requests must last as long as they do.
  call('PEXPIRE', sequence_key(), PARKED_TTL)
  finish() -- grants free permits to waiters, and saves and announces what has changed
  return reply
end)
