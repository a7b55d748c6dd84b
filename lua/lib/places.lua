-- Decides in which queues a request for several objects stands. It waits at the first object that it cannot have, and
-- leaves the others to whoever can use them. One that has moved as often as it names objects also keeps its turn at
-- those before that object, so that it cannot be passed for ever. A place in a queue takes no permits.
--
-- Adds requests to `<object>:queue`, `<object>:ageing` and `<object>:waiting`, which lib/requests describes, and counts
-- the `moves` in a request's hash. A request's score comes from its own priority, age and number, whatever the object.
-- So all queues have one order, and no requests wait for each other in a circle.
--
-- A request has an *item* for each of its objects, with the `permits` that it asks. `object_named` opens the object of
-- an item, `entry_of` returns the name under which an object lists a request, and `order_of` returns its score.
-- An object's `cap` is `maxPerNamespace`, the most permits that one namespace may use.
-- A call has a budget of loop iterations, STEPS, so that it does not block Redis. `may_go_on` takes one, and is false
-- if none is left.

--@import contenders: next_contender
--@import journal: record, set, wake
--@import names: guest_of, lease_key, namespace_of, request_key
--@import newest: newest
--@import permits: entry_of, expect_end, fits, is_too_large, object_named, terms_of
--@import requests: leave_queue, order_of, promote
--@import shares: shares
--@import slot_pauses: slot_pauses
--@export enter_queue, is_placed, mark_waiter, places_for, settle, stands_in, sticking_point

local function is_narrower(one, other)
  if one.narrowness == other.narrowness then
    return one.object.id < other.object.id
  end
  return one.narrowness > other.narrowness
end

-- Returns a request's items with their objects, first those at which keeping a turn stops the fewest others. Those are
-- the keys of keyed objects, such as `mutex/table/orders`, and then the objects of which it asks the larger share.
local function narrowest_first(request)
  local items = {}
  for i, item in ipairs(request.items) do
    local object = object_named(item.id)
    local narrowness = math.min(1, item.permits / math.max(1, object.permits))
    if object.parent then
      narrowness = narrowness + 1 -- a key goes before any share
    end
    items[i] = {object = object, permits = item.permits, narrowness = narrowness}
  end
  table.sort(items, is_narrower)
  return items
end

-- True if the request is in the object's queue, or has a grant of it to confirm.
local function stands_in(object, request)
  return object.waiters > 0 and call('HGET', object.waiting, entry_of(object, request)) == request.id
end

-- True if a request stands in the queue of any of its objects, or has a grant to confirm.
local function is_placed(request)
  for _, item in ipairs(request.items) do
    if stands_in(object_named(item.id), request) then
      return true
    end
  end
  return false
end

-- Notes a request in `waiting`, the hash of the requests that are in the object's queue or have a grant to confirm.
local function mark_waiter(object, request)
  object.waiters = object.waiters + call('HSET', object.waiting, entry_of(object, request), request.id)
  if object.epoch then
    -- While nobody waits, calls skip the queue until the next expiry. The moment 0 makes the next call look at it.
    expect_end(object, 0)
  end
end

-- Puts a request into a queue, at the place that its arrival and its priority give it. The object need not exist yet,
-- and has no `epoch` then.
local function enter_queue(object, request, permits)
  local holder = entry_of(object, request)
  call('ZADD', object.queue, order_of(request), holder)
  call('ZADD', object.ageing, text(request.aged), holder) -- from then on, it goes ahead of all priorities
  object.head = nil -- it must be read again
  object.promoted = object.promoted and request.aged > NOW -- if the request has aged already, `promote` must run again
  mark_waiter(object, request)
  shares.note_waiter(object, holder)
  if object.epoch and guest_of(holder) then
    set(object, 'shared', '1') -- another namespace uses the object
  end
  if object.epoch and object.cap and #request.items > 1 then
    -- From now on, a grant that takes a namespace to its cap also looks at the other objects of the waiters.
    terms_of(object).several = '1'
    set(object, 'several', '1')
  end
  record(object, 'queued', request.holder, '', text(permits), 'seq=' .. text(request.seq) .. ' priority=' ..
    text(request.priority))
end

local function goes_before(request, other)
  return tonumber(order_of(request)) < tonumber(order_of(other))
end

-- True if a larger request of the same namespace goes first, and waits for the cap. Also returns the first living
-- waiter that no cap keeps waiting, or nil.
local function is_held_back(object, request)
  if object.waiters > 0 then
    promote(object) -- moves the waiters that have aged to the front
  end
  local passed = {} -- gets, for each namespace that waits for its cap, the `blocker` that holds back the rest of it
  local first_waiter = next_contender(object, 0, passed)
  local of_own_namespace = object.cap and passed[namespace_of(request.holder)]
  local blocker = of_own_namespace and of_own_namespace.blocker
  return blocker and goes_before(blocker, request), first_waiter
end

-- True if no waiter of the object goes before the request.
local function has_turn(object, request)
  local is_behind, first_waiter = is_held_back(object, request)
  if is_behind then
    return false
  elseif not first_waiter or entry_of(object, first_waiter) == entry_of(object, request) then
    return STEPS >= 0 -- a search that was cut short may have missed a waiter
  elseif goes_before(request, first_waiter) then
    return true
  end
  -- The policy Backfill lets a request pass a waiter that has not aged yet.
  return terms_of(object).policy == 'Backfill' and first_waiter.aged > NOW
end

-- True if the cap or the pause of any object that a request names keeps it waiting.
local function is_capped_or_paused(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local is_paused = object.pause or slot_pauses.lacking_until(object, item.permits) -- as a whole, or too many slots
    if is_paused then
      return true
    end
    if object.cap and (not shares.allow(object, request.holder, item.permits) or is_held_back(object, request)) then
      return true
    end
  end
  return false
end

-- True if a holder is in the queue of one of the items `places`, other than that of `object`.
local function waits_elsewhere(holder, object, places)
  for _, item in ipairs(places) do
    if item.object ~= object and call('ZSCORE', item.object.queue, holder) then
      return true
    end
  end
  return false
end

-- True if a *hold* among the first leases of an object waits at another of the items `places`. A hold is a lease that
-- outlasts its pods, as between the Jobs of a pipeline, so it keeps this object while it waits for the other.
local function has_waiting_hold(object, places)
  if #places <= 1 or not may_go_on() then
    return false
  end
  for _, holder in ipairs(members(object.leases, 0, PAGE)) do
    local is_hold = may_go_on() and call('HGET', lease_key(object, holder), 'hold')
    if is_hold and waits_elsewhere(holder, object, places) then
      return true
    end
  end
  return false
end

-- True if a request that waits for the object `awaited` may also keep its turn at the other `places`.
local function may_keep_turns(request, awaited, places)
  if (request.moves or 0) < #request.items then
    return false -- it has not been passed often enough
  elseif is_capped_or_paused(request) then
    return false -- others would have to wait for its cap or pause too
  end
  return not has_waiting_hold(awaited, places) -- it would wait for the hold, and the hold for it
end

-- Returns the items for which a request must queue, the one that it cannot have last; none if it can be granted.
-- `served_object` is one at which the request is known to have its turn, or nil.
local function places_for(request, served_object)
  local places = {}
  for i, item in ipairs(narrowest_first(request)) do
    places[i] = item
    local object = item.object
    local can_have = fits(object, request.holder, item.permits)
      and (object == served_object or has_turn(object, request))
    if not can_have then
      return may_keep_turns(request, object, places) and places or {item}
    end
  end
  return {}
end

-- True if an object cannot grant so many permits to a request, however long that waits.
local function is_hopeless(object, request, permits)
  return not object.epoch -- it does not exist
    or (object.keyed and not object.parent) -- it is keyed, and the request names none of its keys
    or object.done -- it is a Once that was completed
    or is_too_large(object, permits)
    or newest.supersedes(object, request.time) -- its `onConflict` prefers a newer request
end

-- True if the holder of a request waits for an object, or holds it, by another request.
local function has_other_request(object, request)
  local holder = entry_of(object, request)
  local waiting_id = object.waiters > 0 and call('HGET', object.waiting, holder)
  if waiting_id then
    return waiting_id ~= request.id
  end
  return call('ZSCORE', object.leases, holder)
end

-- Returns an object for which waiting does not help, or nil. It has changed since the request's last call, or the same
-- holder has another request for it. The request's own call finds out what follows.
local function sticking_point(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    if is_hopeless(object, request, item.permits) or has_other_request(object, request) then
      return object
    end
  end
  return nil
end

-- Lets a request stand in the queues of `places` and in no other; true if that is a change. `cause` is the object that
-- it waits for. The commands that free memory come first, so that this works at maxmemory.
local function move(request, places, cause)
  local belongs, has_left, has_entered = {}, false, false
  for _, item in ipairs(places) do
    belongs[item.object] = true
  end
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    if not belongs[object] and stands_in(object, request) then
      leave_queue(object, entry_of(object, request))
      record(object, 'moved', entry_of(object, request), '', '', cause.id)
      has_left = true
    end
  end
  for _, item in ipairs(places) do
    if not stands_in(item.object, request) then
      leave_queue(item.object, entry_of(item.object, request))
      enter_queue(item.object, request, item.permits)
      has_entered = true
    end
  end
  if has_entered then
    call('HINCRBY', request_key(request.id), 'moves', 1)
  end
  return has_left or has_entered
end

-- Looks at a request that has its turn at `served_object`. Returns whether it can be granted and, if not, whether it
-- has moved to other queues.
local function settle(request, served_object)
  if #request.items == 1 then
    return fits(served_object, request.holder, request.items[1].permits), false
  end
  local stuck_at = sticking_point(request)
  if stuck_at then
    move(request, {}, stuck_at) -- out of all queues
    wake(request.id, 'look') -- tells its waiter to ask again
    return false, true
  end
  local places = places_for(request, served_object)
  if #places == 0 then
    return true, false
  elseif STEPS < 0 then
    return false, false -- a search was cut short, so these places may be wrong
  end
  return false, move(request, places, places[#places].object)
end
