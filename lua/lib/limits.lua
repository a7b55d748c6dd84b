-- The number of permits of an object. Functions of earlier releases know neither slots nor pauses, and must grant
-- nothing of an object that has them. So its field `permits` is 0, and `limit` has the number. If `permits` is not 0
-- beside a `limit`, an earlier release has defined the object since: that number counts, and the slots are gone. A
-- pause stays, but earlier releases have ignored it until now, and its reason says so.

--@import journal: set
--@import keys: keys
--@import pauses: pauses
--@import plain: plain
--@import slots: slots
--@export limits

local limits = {}
local read_hash = plain.reader{'keyed', 'permits'}

-- Reads what a key depends on in its parent. Its `permits` are those of an override, if one names the key.
local function read_parent(object)
  local values, features = read_hash(object.parent)
  local version, permits = unpack(weigh(values))
  local _, last = string.find(features.overrides or '', ' ' .. object.key .. '=', 1, true)
  return {
    version = version, features = features, paused = features.paused,
    permits = last and string.match(features.overrides, '^%d+', last + 1) or permits == '0' and features.limit
      or permits,
  }
end

-- Completes an opened object that is a key, or whose hash has the field `limit` or `paused`.
function limits.load(object, limit, paused)
  object.inherited = object.parent and read_parent(object)
  object.limit, object.is_hidden = limit, limit and object.permits == 0
  object.was_exposed = limit and not object.is_hidden
  if object.is_hidden then
    object.permits = tonumber(limit) or 0
    slots.load(object, unpack(weigh({object.features.slots or false, call('HGET', object.meta, 'idle')})))
  end
  pauses.load(object, paused)
end

-- Hides the permits from earlier releases, or shows them again. Keys copy that from a new version of their parent.
function limits.save(object)
  if not object.own_pause then
    pauses.remove(object)
  elseif object.was_exposed then
    pauses.note_gap(object)
  end
  local limit = (object.slots or object.pause) and text(object.permits) or false
  if object.slots then
    slots.save(object)
  end
  if limit == (object.limit or false) and (object.is_hidden or not limit) then
    return
  end
  if not object.slots then
    call('HDEL', object.meta, 'limit', 'slots', 'idle')
  end
  set(object, 'permits', limit and '0' or text(object.permits))
  set(object, 'limit', limit or nil)
  object.limit, object.is_hidden, object.changed = limit, limit, true
  if object.keyed and not object.parent then
    keys.renew_version(object)
  end
end
