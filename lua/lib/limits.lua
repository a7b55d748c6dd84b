-- Hides an object's permits from functions of earlier releases, which know neither slots nor pauses, and must grant
-- nothing of an object that has them. So its field `permits` is 0, and `limit` has the number. If `permits` is not 0
-- beside a `limit`, an earlier release has defined the object since: that number counts, and the slots are gone. A
-- pause stays, but earlier releases have ignored it until now, and its reason says so.
--
-- One earlier release knows slots, but not their pauses. So `slots` and `limit` leave paused slots out, and `allslots`
-- and `alllimit` have the spec. `narrowed` repeats the former two: if they differ, that release has written a new spec.
--
-- Keeps these fields of the object's hash, and no Redis key of its own. Once an object is opened, `object.permits` is
-- the real number, whichever field has it.
--
-- A *slot* is a permit with a name, such as that of a test database.
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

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
  -- `overrides` has ' <key>=<permits>' for each key that it names, such as ' orders=3'.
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
    local list = weigh({object.features.slots or false})[1]
    local stored = weigh(call('HMGET', object.meta, 'idle', 'narrowed', 'alllimit', 'allslots'))
    object.narrowed = stored[2]
    if list and object.narrowed == limit .. ' ' .. list then
      object.limit, list, object.is_narrowed = stored[3], stored[4], true
    end
    object.permits = tonumber(object.limit) or 0
    slots.load(object, list, stored[1])
  end
  pauses.load(object, paused)
end

-- Hides the paused slots from earlier releases, or shows them again.
local function narrow(object)
  local state = object.slots
  local has_pauses = state.lines ~= ''
  if not (has_pauses or object.narrowed) or object.is_narrowed and not object.changed then
    return
  end
  local limit, list = text(math.min(object.permits, #state.usable)), table.concat(state.usable, ' ')
  call('HDEL', object.meta, 'narrowed', 'alllimit', 'allslots')
  set(object, 'limit', limit)
  set(object, 'slots', list)
  if has_pauses then
    call('HSET', object.meta, 'narrowed', limit .. ' ' .. list, 'alllimit', object.limit, 'allslots', state.list)
  end
end

-- Hides the permits from earlier releases, or shows them again. Keys copy that from a new version of their parent.
local function hide(object)
  local limit = (object.slots or object.pause) and text(object.permits) or false
  if limit == (object.limit or false) and (object.is_hidden or not limit) then
    return
  end
  if not object.slots then
    call('HDEL', object.meta, 'limit', 'slots', 'idle', 'slotpauses', 'alllimit', 'allslots')
  end
  set(object, 'permits', limit and '0' or text(object.permits))
  set(object, 'limit', limit or nil)
  object.limit, object.is_hidden, object.changed = limit, limit ~= false, true
  if object.keyed and not object.parent then
    keys.renew_version(object)
  end
end

-- Stores pauses and slots at the end of a call, and hides or shows the permits to match. Removes a pause that has
-- ended.
function limits.save(object)
  if not object.own_pause then
    pauses.remove(object)
  elseif object.was_exposed then
    pauses.note_gap(object)
  end
  hide(object)
  if object.slots then
    slots.save(object)
    narrow(object)
  end
end
