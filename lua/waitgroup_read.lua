-- Reads one wait group as a snapshot.
-- KEY: object
-- ARGV: members_limit waiters_limit
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: consistent within itself; the list is bounded, the count is not.
--
-- A *member* is a task that the wait group counts.

--@import latch_lifecycle: load_latch
--@import snapshot: named_rows, repeat_rows, snapshot
--@import waitgroup: WAITGROUP, counter

operation('waitgroup_read', FREES, function()
  local members_limit = whole(1, 'members_limit', 0, LONGEST_LIST)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = load_latch(WAITGROUP)
  if not object.epoch then -- the wait group does not exist
    return {ABSENT, -1}
  end
  -- A Job that has only repeated finished work, or whose work is being done again, is in `finished` with the score 0.
  -- Those come first, and are left out.
  local uncounted = call('ZCOUNT', object.finished, 0, 0)
  -- `snapshot` adds the hash, the waiters and the expected participants.
  return snapshot(object, WAITGROUP, waiters_limit, {
    counter = counter(object),
    members = named_rows(object, object.members, members_limit),
    memberstotal = call('ZCARD', object.members),
    finished = named_rows(object, object.finished, members_limit, uncounted),
    finishedtotal = call('ZCARD', object.finished) - uncounted,
    repeated = repeat_rows(object, members_limit),
  })
end)
