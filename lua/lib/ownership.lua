-- Decides who may change or delete an object. Its owner is 'cli', for koncli and the Python library, or the custom
-- resource 'cr/<uid>'. `current` is the object's field `owner`, and `owner` is the caller.
-- This file keeps no Redis key.

--@export INHERITED, is_foreign, is_successor, may_delete

-- The owner of an *inherited* object: another cluster has taken over this Redis, and the object's custom resource was
-- in the former cluster.
local INHERITED = 'cr/inherited'

local function is_custom_resource(owner)
  return string.sub(owner, 1, 3) == 'cr/'
end

-- True if a custom resource owns the object and the caller is the Python library or koncli, which may not change it.
local function is_foreign(current, owner)
  return owner == 'cli' and is_custom_resource(current)
end

-- True if the caller is a custom resource that replaces another one of the same name: it has another uid. The object
-- then starts a new *epoch*, a new life in which earlier arrivals and counters no longer count. An inherited object is
-- adopted as it is.
local function is_successor(current, owner)
  return current ~= owner and current ~= INHERITED and is_custom_resource(current) and is_custom_resource(owner)
end

-- True if the caller is the owner. An inherited object has no resource that could be deleted, so koncli may delete it.
local function may_delete(current, owner)
  return current == owner or (current == INHERITED and owner == 'cli')
end
