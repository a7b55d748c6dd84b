-- Decides who may change or delete an object. Its owner is 'cli', for koncli and the library, or the custom resource
-- 'cr/<uid>'. `current` is the object's field `owner`, and `owner` is the caller. This file keeps no Redis key.

--@export INHERITED, is_foreign, is_successor, may_delete

-- The owner of an object whose resource was in the cluster from which Redis was taken over.
local INHERITED = 'cr/inherited'

-- True if a custom resource owns the object and `owner` is the library or koncli.
local function is_foreign(current, owner)
  return owner == 'cli' and string.sub(current, 1, 3) == 'cr/'
end

-- True if a custom resource replaces another one of the same name, which starts a new epoch. An inherited object is
-- adopted as it is.
local function is_successor(current, owner)
  return current ~= owner and current ~= INHERITED and string.sub(current, 1, 3) == 'cr/'
    and string.sub(owner, 1, 3) == 'cr/'
end

-- True if the caller is the owner. An inherited object has no resource that could be deleted, so koncli may delete it.
local function may_delete(current, owner)
  return current == owner or current == INHERITED and owner == 'cli'
end
