-- Removes waiters from a queue after a change of their object's spec, and tells them to ask again. A request for 5
-- permits would otherwise block the queue once the object has only 3. This file keeps no Redis key of its own.
--
-- `entry_of` returns the name under which an object lists a request. The message 'look' tells a waiter to ask again.
-- `may_go_on` is false once the call has used up its budget of loop iterations, which keeps it from blocking Redis.

--@import enqueue: leave_queues
--@import journal: record, set, wake
--@import names: guest_of
--@import permits: entry_of, is_too_large, object_named
--@import requests: leave_queue, request_of
--@export eject_all

local BATCH = 500 -- waiters that are read at once

-- True if a request must leave this queue and ask again, although it may get its permits. It then returns to its place.
local function must_ask_again(object, request)
  -- The mutex has got an `onConflict`, which has not judged the request yet: that would have given it a `competitor`.
  local is_unjudged = object.conflict and not request.competitor
  -- The object was just created. While it was missing, a request for several objects has left the queues of the others.
  local must_rejoin_others = object.is_new and #request.items > 1
  return is_unjudged or must_rejoin_others
end

-- Ejects a request that exceeds a lowered limit of an object, and returns true if so. Its next call gets the reason.
local function eject_if_too_large(object, holder, request)
  for _, item in ipairs(request.items) do
    if item.id == object.id then
      if is_too_large(object, item.permits) then
        leave_queues(request)
        record(object, 'ejected', holder, '', text(item.permits), '')
        wake(request.id, 'look')
        return true
      end
    elseif object.cap and may_go_on() then
      -- Under a lower `cap` (maxPerNamespace), the request may have to give up its turn at its other objects. Opening
      -- them makes this call serve their queues, and with `several`, later calls do so too.
      set(object, 'several', '1')
      object_named(item.id)
    end
  end
  return false
end

-- Checks a queued holder against the new spec. Returns true if it has left the queue.
local function eject(object, holder)
  local request = request_of(object, holder) -- drops a dead waiter, and returns nil then
  if guest_of(holder) then
    -- Marks the object as used by another namespace. A holder that has waited for its creation could not do so.
    set(object, 'shared', '1')
  end
  if not request then
    return true
  elseif must_ask_again(object, request) then
    leave_queue(object, entry_of(object, request))
    wake(request.id, 'look')
    return true
  end
  return eject_if_too_large(object, holder, request)
end

-- Ejects all requests that must ask again. Those that one call cannot reach do so at their next heartbeat.
local function eject_all(object)
  object.has_new_spec = false
  local staying = 0 -- the checked waiters that stay, and so the rank of the first unchecked one
  -- An object with 0 permits may get any number later, so its waiters stay, unless it was just created.
  while object.waiters > 0 and (object.permits > 0 or object.is_new) do
    local holders = members(object.queue, staying, BATCH)
    if #holders == 0 then
      return
    end
    for _, holder in ipairs(holders) do
      if not may_go_on() then
        return
      end
      if not eject(object, holder) then
        staying = staying + 1
      end
    end
  end
end
