-- Reads one wait group as a snapshot.
-- KEY: object
-- ARGV: members_limit waiters_limit
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: consistent within itself; the list is bounded, the count is not.
--
-- A *member* is a task that the wait group counts.

--@import latch_lifecycle: latch_for
--@import snapshot: named_rows, snapshot
--@import waitgroup: WAITGROUP, counter

operation('waitgroup_read', FREES, function()
  local limit, waiters_limit = whole(1, 'members_limit', 0, LONGEST_LIST), whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = latch_for(nil, WAITGROUP)
  if not object.epoch then
    return {ABSENT, -1}
  end
  -- Attempts at work that was done before have the score 0, and do not count.
  local uncounted = call('ZCOUNT', object.finished, 0, 0)
  return snapshot(object, WAITGROUP, waiters_limit, {
    counter = counter(object),
    members = named_rows(object, object.members, limit), memberstotal = call('ZCARD', object.members),
    finished = named_rows(object, object.finished, limit, uncounted),
    finishedtotal = call('ZCARD', object.finished) - uncounted,
  })
end)
