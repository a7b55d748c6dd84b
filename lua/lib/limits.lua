-- Loads and saves the number of permits of an object that has a pause or *slots*, which are permits with names.
--
-- The stored format has that number, and the slots, in one of three forms:
-- - The permits of such an object are *hidden*: its field `permits` is 0, and `limit` has the number. The functions of
--   this release and of the previous one look for slots only if the hash has `limit`: see DEPENDENT in lib/plain.
-- - If `permits` is not 0 beside a `limit`, the object was last defined in a format before 4, which has neither pauses
--   nor slots. Then `permits` counts, and the slots are gone. A pause stays.
-- - With paused slots, the spec is also *narrowed*: `slots` and `limit` leave those out, and `allslots` and `alllimit`
--   have the real values. The field `narrowed` repeats `limit` and `slots`. If it differs from them, the object was
--   last defined in format 4, which has slots but not their pauses. Then `slots` and `limit` are the spec.
--
-- Keeps these fields of the object's hash, and no Redis key of its own. Once an object is opened, `object.permits` is
-- the real number, whichever field has it.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import journal: set
--@import keys: keys
--@import pauses: pauses
--@import plain: plain
--@import slots: slots
--@export limits

local limits = {}
-- Returns the permits that a parent's `overrides` give a key, as text, or nil if they do not name it. `overrides` has
-- ' <key>=<permits>' for each key that it names, such as ' orders=3'.
local function override_of(overrides, key)
  local _, equals_sign = string.find(overrides or '', ' ' .. key .. '=', 1, true)
  if not equals_sign then
    return nil
  end
  return string.match(overrides, '^%d+', equals_sign + 1)
end

-- Returns `object.inherited`: what a key depends on in the hash of its parent. `version` changes with the parent's
-- spec, and `features` has the optional fields of its hash by name.
local function read_parent(object)
  local values, features = plain.read_parent(object.parent)
  local version, permits = unpack(weigh(values))
  local is_parent_hidden = permits == '0' and features.limit
  if is_parent_hidden then
    permits = features.limit
  end
  return {
    version = version, features = features, paused = features.paused,
    permits = override_of(features.overrides, object.key) or permits,
  }
end

-- Reads the real number of permits and the slots of an object whose permits are hidden.
local function load_hidden(object)
  local slot_list = unpack(weigh({object.features.slots or false}))
  local idle_slots, narrowed, real_limit, real_slot_list =
    unpack(weigh(call('HMGET', object.meta, 'idle', 'narrowed', 'alllimit', 'allslots')))
  object.narrowed = narrowed
  local is_still_narrowed = slot_list and narrowed == object.limit .. ' ' .. slot_list
  if is_still_narrowed then
    object.is_narrowed = true
    object.limit, slot_list = real_limit, real_slot_list
  end
  object.permits = tonumber(object.limit) or 0
  slots.load(object, slot_list, idle_slots)
end

-- Completes an opened object that is a key, or whose hash has the field `limit` or `paused`. The arguments are the
-- values of those fields, or nil.
function limits.load(object, limit, paused)
  if object.parent then
    object.inherited = read_parent(object)
  end
  object.limit = limit
  object.is_hidden = limit and object.permits == 0
  if object.is_hidden then
    load_hidden(object)
  end
  pauses.load(object, paused)
end

-- Stores a spec without the paused slots, or the whole spec again if no slot is paused any more.
local function narrow(object)
  local slot_state = object.slots
  local has_paused_slots = slot_state.lines ~= '' -- one line for each paused slot; `usable` lists the others
  local needs_no_narrowing = not has_paused_slots and not object.narrowed
  local is_up_to_date = object.is_narrowed and not object.changed
  if needs_no_narrowing or is_up_to_date then
    return
  end
  local limit = text(math.min(object.permits, #slot_state.usable))
  local slot_list = table.concat(slot_state.usable, ' ')
  call('HDEL', object.meta, 'narrowed', 'alllimit', 'allslots')
  set(object, 'limit', limit)
  set(object, 'slots', slot_list)
  if has_paused_slots then
    call('HSET', object.meta, 'narrowed', limit .. ' ' .. slot_list, 'alllimit', object.limit,
      'allslots', slot_state.list)
  end
end

-- Hides the permits of an object that has slots or a pause, and shows those of any other, unless the hash is so
-- already.
local function hide_or_show(object)
  local must_hide = object.slots or object.pause
  if not must_hide and not object.limit then
    return -- they are shown already
  end
  local limit = must_hide and text(object.permits)
  if must_hide and object.is_hidden and object.limit == limit then
    return -- this number is hidden already
  end
  if not object.slots then
    call('HDEL', object.meta, 'limit', 'slots', 'idle', 'slotpauses', 'alllimit', 'allslots')
  end
  if must_hide then
    set(object, 'permits', '0')
    set(object, 'limit', limit)
    object.limit, object.is_hidden = limit, true
  else
    set(object, 'permits', text(object.permits))
    set(object, 'limit', nil)
    object.limit, object.is_hidden = false, false
  end
  object.changed = true
  local is_parent = object.keyed and not object.parent
  if is_parent then
    keys.renew_version(object) -- so that each key copies the new fields at its next use
  end
end

-- Stores pauses and slots at the end of a call, and hides or shows the permits to match. Removes a pause that has
-- ended.
function limits.save(object)
  if not object.own_pause then
    pauses.remove(object)
  end
  hide_or_show(object)
  if object.slots then
    slots.save(object)
    narrow(object)
  end
end
