-- Finds the kind of a latch, for the operations that serve barriers, wait groups and gates alike. Keeps no Redis key.
--
-- A *latch* is a barrier, wait group or gate. lib/latch_lifecycle describes the table of a kind.

--@import barrier: BARRIER
--@import gate: GATE
--@import names: id_of
--@import waitgroup: WAITGROUP
--@export kind_of_latch

local KINDS = {barrier = BARRIER, gate = GATE, waitgroup = WAITGROUP}

-- Returns the kind of the object that the call is routed by, or nil if that is no latch.
local function kind_of_latch()
  return KINDS[string.match(id_of(KEY), '^%a+')]
end
