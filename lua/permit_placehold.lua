-- Gives running pods that have no lease of an object, or of its keys, a placeholder: see lib/placeholders.
-- KEY: object
-- ARGV: (+ placeholders (field value)*)*
-- REPLY: code next_change_ms added
-- GUARANTEE: adds none for a pod that has a lease or a placeholder; never creates the object.
--
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish
--@import permits: object_of_key
--@import placeholders: placeholders
--@import records: records

operation('permit_placehold', GROWS, function()
  local _, lists = records.read(1)
  placeholders.check(lists.placeholders)
  local object = object_of_key()
  local count = placeholders.add_missing(object, lists.placeholders)
  finish()
  return {object.epoch and RESTORED or ABSENT, -1, count}
end)
