-- Reads one gate as a snapshot. A deadline that has passed is applied first.
-- KEY: object
-- ARGV: waiters_limit
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: consistent within itself; the list is bounded, the count is not.

--@import gate: GATE, fail_if_overdue
--@import latch: save_and_announce
--@import latch_lifecycle: load_latch
--@import snapshot: snapshot

operation('gate_read', FREES, function()
  local waiters_limit = whole(1, 'waiters_limit', 0, LONGEST_ARGS)
  local object = load_latch(GATE)
  if not object.epoch then -- the gate does not exist
    return {ABSENT, -1}
  end
  fail_if_overdue(object)
  save_and_announce(object)
  -- `snapshot` returns the hash and the waiters. A gate has no further fields to add.
  return snapshot(object, GATE, waiters_limit, {})
end)
