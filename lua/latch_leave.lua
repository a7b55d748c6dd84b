-- Ends a wait before the latch has opened.
-- KEY: object
-- ARGV: request
-- REPLY: code next_change_ms
-- GUARANTEE: the waiter is no longer counted.
--
-- A *latch* is a barrier, wait group or gate.
-- `finish` ends the call: it saves and announces what has changed.

--@import latch: finish, latch, unregister

operation('latch_leave', FREES, function()
  local object = latch()
  unregister(object, ARGV[1])
  finish(object)
  return {LEFT, -1}
end)
