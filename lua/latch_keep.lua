-- Counts as a use of a key of a latch, so that the key lasts for another keyTTL.
-- KEY: object
-- ARGV:
-- REPLY: code next_change_ms
-- GUARANTEE: creates no key, and revives none whose object was reset or deleted.
--
-- A *latch* is a barrier, wait group or gate.
-- A *key* is one independent copy of a keyed object: `barrier/etl/monday` is a key of `barrier/etl`.

--@import keys: MENTIONS
--@import latch: finish
--@import latch_kinds: kind_of_latch
--@import latch_lifecycle: latch_for

operation('latch_keep', FREES, function()
  local object = latch_for(MENTIONS, kind_of_latch())
  -- `finish` renews the TTLs of a key that is `used`.
  object.used = true
  finish(object)
  return {object.epoch and UPDATED or ABSENT, -1}
end)
