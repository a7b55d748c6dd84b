-- Removes waiters from a queue after a change of their object's spec, and tells them to ask again. A request for 5
-- permits would otherwise block the queue once the object has only 3. This file keeps no Redis key of its own.
--
-- The *cap* is `maxPerNamespace`, the most permits that one namespace may use.
-- A *guest* is a namespace that uses the objects of another one, or a holder from such a namespace.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import journal: record, set, wake
--@import names: guest_of
--@import permits: entry_of, is_too_large, object_named
--@import requests: leave_queue, request_of
--@export eject_all

local BATCH = 500

-- Lets a queued request ask again in three cases. Returns true if the holder has left the queue.
-- - It exceeds a lowered limit. Its next call gets the reason.
-- - It names several objects, of which this one was missing. It returns to its place in all of their queues.
-- - `onConflict` has not judged it yet.
local function eject(object, holder)
  local request = request_of(object, holder)
  if guest_of(holder) then
    set(object, 'shared', '1') -- it may have waited for the object's creation
  end
  local is_unjudged = request and object.conflict and request.format and not request.competitor
  if is_unjudged or (request and object.is_new and #request.items > 1) then
    leave_queue(object, entry_of(object, request))
    wake(request.id, 'look')
    return true
  end
  for _, item in ipairs(request and request.items or {}) do
    if object.cap and item.id ~= object.id and may_go_on() then
      set(object, 'several', '1')
      object_named(item.id) -- under a lower cap, the request may have to give up its turn there
    elseif item.id == object.id and is_too_large(object, item.permits) then
      for _, other in ipairs(request.items) do
        leave_queue(object_named(other.id), entry_of(object_named(other.id), request))
      end
      record(object, 'ejected', holder, '', text(item.permits), '')
      wake(request.id, 'look')
      return true
    end
  end
  return not request
end

-- Ejects all requests that must ask again. Beyond the steps of a call, they do so at their heartbeat.
local function eject_all(object)
  local kept, holders = 0, {}
  object.has_new_spec = false
  repeat
    for _, holder in ipairs(holders) do
      if not may_go_on() then
        return
      end
      kept = kept + (eject(object, holder) and 0 or 1)
    end
    holders = object.waiters > 0 and (object.permits > 0 or object.is_new)
      and members(object.queue, kept, BATCH) or {}
  until #holders == 0
end
