-- Counts as a use of a key with permits, such as that of a once, so that the key lasts for another keyTTL.
-- KEY: object
-- ARGV:
-- REPLY: code next_change_ms
-- GUARANTEE: creates no key, and revives none whose object was reset or deleted.
--
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.

--@import finish: finish
--@import keys: MENTIONS
--@import permits: object_for

operation('permit_keep', FREES, function()
  local object = object_for(MENTIONS) -- opens the key, but does not create a missing one
  -- `finish` renews the TTLs of a key that is `used`.
  object.used = true
  finish()
  return {object.epoch and UPDATED or ABSENT, -1}
end)
