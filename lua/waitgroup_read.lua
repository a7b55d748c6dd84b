-- Reads one wait group as a snapshot.
-- KEY: object
-- ARGV: members_limit waiters_limit
-- REPLY: code next_change_ms now_ms counter waiting members finished fields_count (field value)*
-- REPLY: members_count (member at_ms name)*
-- REPLY: waiters_count (request who)*
-- REPLY: coming_count (id name failure)*
-- REPLY: finished_count (member at_ms name)*
-- GUARANTEE: consistent within itself; the list is bounded, the count is not.

--@import latch: waiting
--@import latch_lifecycle: latch_for
--@import snapshot: append_named, snapshot
--@import waitgroup: WAITGROUP, counter

operation('waitgroup_read', FREES, function()
  local limit, waiters_limit = whole(1, 'members_limit', 0, LONGEST_LIST), whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = latch_for(nil, WAITGROUP)
  if not object.epoch then
    return {ABSENT, -1}
  end
  local uncounted = call('ZCOUNT', object.finished, 0, 0)
  local head = {
    READ, -1, text(NOW), counter(object), waiting(object), call('ZCARD', object.members),
    call('ZCARD', object.finished) - uncounted,
  }
  local reply = snapshot(object, head, object.members, limit, waiters_limit, object.finished)
  append_named(reply, object, object.finished, limit, uncounted)
  return reply
end)
