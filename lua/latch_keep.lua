-- Counts as a use of a key of a latch, so that the key lasts for another keyTTL.
-- KEY: object
-- ARGV:
-- REPLY: code next_change_ms
-- GUARANTEE: creates no key, and revives none whose object was reset or deleted.

--@import barrier: BARRIER
--@import gate: GATE
--@import keys: MENTIONS
--@import latch: finish
--@import latch_lifecycle: latch_for
--@import names: id_of
--@import waitgroup: WAITGROUP

local KINDS = {barrier = BARRIER, gate = GATE, waitgroup = WAITGROUP}

operation('latch_keep', FREES, function()
  local object = latch_for(MENTIONS, KINDS[string.match(id_of(KEY), '^%a+')])
  object.used = true
  finish(object)
  return {object.epoch and UPDATED or ABSENT, -1}
end)
