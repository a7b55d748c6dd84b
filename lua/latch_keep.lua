-- Counts as a use of a key of a latch, so that the key lasts for another keyTTL.
-- KEY: object
-- ARGV:
-- REPLY: code next_change_ms
-- GUARANTEE: creates no key, and revives none whose object was reset or deleted.
--
-- A *latch* is a barrier, wait group or gate.
-- A *key* is one independent copy of a keyed object: `barrier/etl/monday` is a key of `barrier/etl`.

--@import keys: MENTIONS
--@import latch: save_and_announce
--@import latch_kinds: kind_of_latch
--@import latch_lifecycle: load_latch

operation('latch_keep', FREES, function()
  -- With MENTIONS, a missing key is not created, and no call is refused.
  local object = load_latch(kind_of_latch(), MENTIONS)
  -- `save_and_announce` renews the TTLs of a key that is `used`.
  object.used = true
  save_and_announce(object)
  local exists = object.epoch
  return {exists and UPDATED or ABSENT, -1}
end)
