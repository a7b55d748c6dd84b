-- Ends a wait before the latch has opened, or before the Once is done.
-- KEY: object
-- ARGV: request
-- REPLY: code next_change_ms
-- GUARANTEE: the waiter is no longer counted; revives no key whose object was reset or deleted.
--
-- A *latch* is a barrier, wait group or gate.
-- A *key* is one independent copy of a keyed object: `barrier/etl/monday` is a key of `barrier/etl`.

--@import journal: announce
--@import keys: MENTIONS
--@import latch: read_latch, save_and_announce, unregister_waiter
--@import latch_kinds: kind_of_latch
--@import latch_lifecycle: load_latch

-- Ends a wait for a Once, which runs a task one time under a lease. This avoids `save_and_announce`, which sets the TTL
-- of a key and its place among the busy keys without regard to leases: it would let a key expire whose task still runs.
local function leave_once(request)
  local object = read_latch()
  unregister_waiter(object, request)
  if object.changed then
    announce(object)
  end
end

operation('latch_leave', FREES, function()
  local request = ARGV[1]
  local kind = kind_of_latch() -- nil for a Once
  if kind then
    local object = load_latch(kind, MENTIONS) -- creates no missing key, and refuses no call
    unregister_waiter(object, request)
    save_and_announce(object)
  else
    leave_once(request)
  end
  return {LEFT, -1}
end)
