-- Discards the verdicts of a gate and of its keys in a takeover: they are about the objects of the former cluster.
-- KEY: object
-- ARGV:
-- REPLY: code next_change_ms
-- GUARANTEE: the epoch and manual overrides stay; the timeout starts again; a key notices at its next use.

--@import gate: GATE, change_cluster, deadline
--@import keys: keys
--@import latch: finish, is_whole
--@import latch_lifecycle: latch_for

operation('gate_inherit', FREES, function()
  local object = latch_for(nil, GATE)
  if not object.epoch then
    return {ABSENT, -1}
  end
  change_cluster(object)
  if is_whole(object) then
    keys.renew_version(object)
  end
  finish(object)
  return {UPDATED, until_moment(deadline(object))}
end)
