-- Discards the verdicts of a gate and of its keys in a takeover: they are about the objects of the former cluster.
-- KEY: object
-- ARGV:
-- REPLY: code next_change_ms
-- GUARANTEE: the epoch and manual overrides stay; the timeout starts again; a key notices at its next use.
--
-- In a *takeover*, another cluster continues with the data in Redis.
-- A gate's *verdict* is the result of its conditions: Waiting, Open or Failed.
-- A *key* is one independent copy of a keyed gate: `gate/ready/monday` is a key of `gate/ready`.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import gate: GATE, change_cluster, deadline
--@import keys: keys
--@import latch: is_parent, save_and_announce
--@import latch_lifecycle: load_latch

operation('gate_inherit', FREES, function()
  local object = load_latch(GATE)
  if not object.epoch then
    return {ABSENT, -1}
  end
  change_cluster(object) -- discards the verdict, and starts the timeout again
  if is_parent(object) then
    -- The gate is keyed. Its new version makes each key compare itself with the gate at its next use.
    keys.renew_version(object)
  end
  save_and_announce(object)
  return {UPDATED, until_moment(deadline(object))}
end)
