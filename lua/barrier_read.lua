-- Reads one barrier as a snapshot. A deadline that has passed is applied first.
-- KEY: object
-- ARGV: arrivals_limit waiters_limit
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: consistent within itself; the list is bounded, the count is not.

--@import barrier: BARRIER, arrival_count, fail_if_overdue
--@import latch: save_and_announce
--@import latch_lifecycle: load_latch
--@import snapshot: named_rows, repeat_rows, snapshot

operation('barrier_read', FREES, function()
  local arrivals_limit = whole(1, 'arrivals_limit', 0, LONGEST_LIST)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = load_latch(BARRIER)
  if not object.epoch then -- the barrier does not exist
    return {ABSENT, -1}
  end
  fail_if_overdue(object)
  save_and_announce(object)
  -- `snapshot` adds the hash, the waiters and the expected participants to these fields.
  return snapshot(object, BARRIER, waiters_limit, {
    arrived = arrival_count(object),
    arrivals = named_rows(object, object.arrivals, arrivals_limit),
    repeated = repeat_rows(object, arrivals_limit),
  })
end)
