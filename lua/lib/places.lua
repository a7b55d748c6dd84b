-- Decides in which queues a request for several objects stands. It waits at the first object that it cannot have, and
-- leaves the others to whoever can use them. One that has moved as often as it names objects also keeps its turn at
-- those before that object, so that it cannot be passed for ever. A place in a queue takes no permits.
--
-- Adds requests to `<object>:queue`, `<object>:ageing` and `<object>:waiting`, which lib/requests describes, and counts
-- the `moves` in a request's hash. A request's score comes from its own priority, age and number, whatever the object.
-- So all queues have one order, and no requests wait for each other in a circle.
--
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- The *cap* is `maxPerNamespace`, the most permits that one namespace may use.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- An object is *calm* while nobody waits and no lease is due to expire.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import contenders: next_contender
--@import journal: record, set, wake
--@import names: guest_of, lease_key, namespace_of, request_key
--@import newest: newest
--@import permits: entry_of, expect_end, fits, is_too_large, object_named, terms_of
--@import requests: is_too_old, leave_queue, order_of, promote
--@import shares: shares
--@import slot_pauses: slot_pauses
--@export enter_queue, is_placed, mark_waiter, places_for, settle, stands_in, sticking_point

-- Returns a request's items with their objects. Keys come first, then the objects of which it asks the larger share:
-- keeping a turn there stops the fewest others.
local function narrowest_first(request)
  local items = {}
  for i, item in ipairs(request.items) do
    local object = object_named(item.id)
    local share = math.min(1, item.permits / math.max(1, object.permits))
    items[i] = {object = object, permits = item.permits, weight = object.parent and share + 1 or share}
  end
  table.sort(items, function(one, other)
    return one.weight > other.weight or one.weight == other.weight and one.object.id < other.object.id
  end)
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

-- Notes a request in `waiting`. The object is then no longer calm, so the next call looks at its queue.
local function mark_waiter(object, request)
  object.waiters = object.waiters + call('HSET', object.waiting, entry_of(object, request), request.id)
  if object.epoch then
    expect_end(object, 0)
  end
end

-- Puts a request into a queue, at the place that its arrival and its priority give it.
local function enter_queue(object, request, permits)
  local holder = entry_of(object, request)
  call('ZADD', object.queue, order_of(request), holder)
  call('ZADD', object.ageing, text(request.aged), holder)
  object.head = nil
  object.promoted = object.promoted and request.aged > NOW
  mark_waiter(object, request)
  shares.note_waiter(object, holder)
  if object.epoch and guest_of(holder) then
    set(object, 'shared', '1')
  end
  if object.epoch and object.cap and #request.items > 1 then
    terms_of(object).several = '1'
    set(object, 'several', '1')
  end
  record(object, 'queued', request.holder, '', text(permits), 'seq=' .. text(request.seq) .. ' priority=' ..
    text(request.priority))
end

-- True if a larger request of the same namespace goes first, and waits for the cap. Also returns the first contender.
local function is_held_back(object, request)
  if object.waiters > 0 then
    promote(object)
  end
  local passed = {}
  local first = next_contender(object, 0, passed)
  local own = object.cap and passed[namespace_of(request.holder)]
  return own and own.blocker and tonumber(order_of(own.blocker)) < tonumber(order_of(request)), first
end

-- True if no waiter of the object goes before the request.
local function has_turn(object, request)
  local is_behind, first = is_held_back(object, request)
  if is_behind then
    return false
  elseif not first or entry_of(object, first) == entry_of(object, request) then
    return STEPS >= 0
  end
  return tonumber(order_of(request)) < tonumber(order_of(first))
    or terms_of(object).policy == 'Backfill' and first.aged > NOW
end

-- True if the cap or the pause of any object that a request names keeps it waiting.
local function is_capped(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    if object.pause or slot_pauses.lacking_until(object, item.permits)
      or object.cap and (not shares.allow(object, request.holder, item.permits) or is_held_back(object, request)) then
      return true
    end
  end
  return false
end

-- True if a hold among the first leases of an object waits at another of these places. It keeps its lease meanwhile.
local function has_waiting_hold(object, places)
  for _, holder in ipairs(#places > 1 and may_go_on() and members(object.leases, 0, PAGE) or {}) do
    local is_hold = may_go_on() and call('HGET', lease_key(object, holder), 'hold')
    for _, item in ipairs(is_hold and places or {}) do
      if item.object ~= object and call('ZSCORE', item.object.queue, holder) then
        return true
      end
    end
  end
  return false
end

-- Returns the items for which a request must queue, the one that it cannot have last; none if it can be granted. `at`
-- is an object at which it has its turn. While a cap or a pause holds it back, it keeps no turn that others would wait
-- for. Nor does it keep one against a hold that it waits for, which would be a deadlock.
local function places_for(request, at)
  local places = {}
  for i, item in ipairs(narrowest_first(request)) do
    places[i] = item
    local object = item.object
    if not fits(object, request.holder, item.permits) or (object ~= at and not has_turn(object, request)) then
      if (request.moves or 0) < #request.items or is_capped(request) or has_waiting_hold(object, places) then
        return {item}
      end
      return places
    end
  end
  return {}
end

-- Returns an object for which waiting does not help, or nil. It has changed since the request's last call, or the same
-- holder has another request for it. The request's own call finds out what follows.
local function sticking_point(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local needs_key = object.keyed and not object.parent
    if not object.epoch or needs_key or object.done or is_too_large(object, item.permits)
      or newest.supersedes(object, request.time) or is_too_old(object, request) then
      return object
    end
    local holder = entry_of(object, request)
    local waiter = object.waiters > 0 and call('HGET', object.waiting, holder)
    if waiter ~= request.id and (waiter or call('ZSCORE', object.leases, holder)) then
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

-- Looks at a request that has its turn at the object `at`. Returns whether it can be granted and, if not, whether it
-- has moved to other queues.
local function settle(request, at)
  if #request.items == 1 then
    return fits(at, request.holder, request.items[1].permits), false
  end
  local stuck = sticking_point(request)
  if stuck then
    move(request, {}, stuck)
    wake(request.id, 'look')
    return false, true
  end
  local places = places_for(request, at)
  return #places == 0, #places > 0 and STEPS >= 0 and move(request, places, places[#places].object)
end
