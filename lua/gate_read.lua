-- Reads one gate as a snapshot. A deadline that has passed is applied first.
-- KEY: object
-- ARGV: waiters_limit
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: consistent within itself; the list is bounded, the count is not.
--
-- `finish` ends the call: it saves and announces what has changed.

--@import gate: GATE, advance
--@import latch: finish
--@import latch_lifecycle: latch_for
--@import snapshot: snapshot

operation('gate_read', FREES, function()
  local waiters_limit = whole(1, 'waiters_limit', 0, LONGEST_ARGS)
  local object = latch_for(nil, GATE)
  if not object.epoch then
    return {ABSENT, -1}
  end
  advance(object)
  finish(object)
  return snapshot(object, GATE, waiters_limit, {})
end)
