-- Ends a wait before the latch has opened, or before the Once is done.
-- KEY: object
-- ARGV: request
-- REPLY: code next_change_ms
-- GUARANTEE: the waiter is no longer counted; revives no key whose object was reset or deleted.
--
-- A *latch* is a barrier, wait group or gate.
-- A *key* is one independent copy of a keyed object: `barrier/etl/monday` is a key of `barrier/etl`.
-- `finish` ends the call: it saves and announces what has changed.

--@import journal: announce
--@import keys: MENTIONS
--@import latch: finish, latch, unregister
--@import latch_kinds: kind_of_latch
--@import latch_lifecycle: latch_for

-- Ends a wait for a Once. The TTL of its key, and its place among the busy keys, depend on its lease. `finish` ignores
-- leases, and would let a key expire whose task still runs.
local function leave_once(request)
  local object = latch()
  unregister(object, request)
  if object.changed then
    announce(object)
  end
end

operation('latch_leave', FREES, function()
  local request, kind = ARGV[1], kind_of_latch()
  if kind then
    local object = latch_for(MENTIONS, kind)
    unregister(object, request)
    finish(object)
  else
    leave_once(request)
  end
  return {LEFT, -1}
end)
