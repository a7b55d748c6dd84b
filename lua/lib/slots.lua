-- Slots: permits with names, such as those of test databases. A new lease gets only slots that no other lease has.
--
-- Keeps no Redis key of its own. The field `slots` of a lease's hash lists its slots, and nothing else says that a slot
-- is taken. So a slot is free as soon as its lease has ended, and stays taken whatever becomes of the spec. The
-- object's field `idle` only keeps the order in which the free slots became free.
--
-- STEPS is the call's budget of loop iterations, which keeps it from blocking Redis.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import journal: set
--@import names: hold_key, lease_key
--@import slot_pauses: slot_pauses
--@export slots

local SLOTS_LIMIT = 256

local slots = {}

-- Returns the names in a text, in which spaces separate them.
local function names_in(list)
  local names = {}
  for name in string.gmatch(list or '', '[^ ]+') do
    if #names == SLOTS_LIMIT then
      break
    end
    names[#names + 1] = name
  end
  return names
end

-- Sets `object.slots` from the spec's `list` of names, or to nil without one. `idle_order` is the stored field `idle`.
-- The table has:
--   list, names, has   the slots of the spec: as text, as a list and as a set
--   stored, order      the field `idle`: as it was read, and as it must be written
--   idle               the list that `slots.idle` returns, or nil if the leases must be read for it
--   has_freed          a flag: slots may have become free, so `slots.save` must renew the order
--   usable             the slots without a pause, once `slots.save` has run
-- lib/slot_pauses adds `paused`, `ended` and `lines`.
function slots.load(object, list, idle_order)
  if not list then
    object.slots = nil
    return
  end
  object.slots = {list = list, stored = idle_order, order = idle_order, names = names_in(list), has = {}}
  for _, name in ipairs(object.slots.names) do
    object.slots.has[name] = true
  end
  slot_pauses.load(object, SLOTS_LIMIT)
end

-- Returns the names in a text, or nil unless all of them are slots of an object.
function slots.named(object, list)
  local names = names_in(list)
  for _, name in ipairs(names) do
    if not (object.slots and object.slots.has[name]) then
      return nil
    end
  end
  return names
end

-- Returns the set of the slots that no lease has, and that are not paused.
local function read_free(object)
  local is_free = {}
  for _, name in ipairs(object.slots.names) do
    is_free[name] = not object.slots.paused[name]
  end
  for _, holder in ipairs(members(object.leases, 0, SLOTS_LIMIT)) do
    local slots_of_lease = unpack(weigh(call('HMGET', lease_key(object, holder), 'slots')))
    for _, name in ipairs(names_in(slots_of_lease)) do
      is_free[name] = nil
      STEPS = STEPS - 1
    end
  end
  return is_free
end

-- Moves those of `names` that are in the set `is_free` from there to the end of the list `idle`.
local function append_free(idle, names, is_free)
  for _, name in ipairs(names) do
    if is_free[name] then
      idle[#idle + 1] = name
      is_free[name] = nil
    end
  end
end

-- Returns the free slots without a pause, idle longest first. Reads the leases once, until one of them ends.
function slots.idle(object)
  local state = object.slots
  if not state.idle then
    local is_free = read_free(object)
    state.idle = {}
    append_free(state.idle, names_in(state.order), is_free) -- those that were free before keep their order
    append_free(state.idle, state.names, is_free)
    state.order = table.concat(state.idle, ' ')
  end
  return state.idle
end

-- True if two texts with the names of slots have a name in common.
function slots.overlap(list, other)
  for _, name in ipairs(names_in(list)) do
    if string.find(' ' .. (other or '') .. ' ', ' ' .. name .. ' ', 1, true) then
      return true
    end
  end
  return false
end

-- Moves the slots that the text `preferred` names to the front of the list `idle`.
local function move_to_front(idle, preferred)
  for i = 1, #idle do
    if slots.overlap(idle[i], preferred) then
      local name = table.remove(idle, i)
      table.insert(idle, 1, name)
    end
  end
end

-- Takes `count` free slots for a new lease, and returns their names as text. The caller has checked that enough are
-- free.
function slots.take(object, count, holder)
  local idle, state = slots.idle(object), object.slots
  -- A pipeline that keeps a lock across Jobs, and continues after a failure, needs the database that it has used.
  local slots_of_hold = unpack(weigh({call('HGET', hold_key(object, holder), 'slots')}))
  if slots_of_hold then
    move_to_front(idle, slots_of_hold)
  end
  state.idle = {unpack(idle, count + 1)}
  state.order = table.concat(state.idle, ' ')
  return table.concat(idle, ' ', 1, count)
end

-- Gives an object a new list of slots, or none. Those that are added have been idle shortest.
function slots.define(object, list)
  local idle_order = object.slots and object.slots.order
  slots.load(object, list, idle_order)
  if list then
    slots.note_end(object)
  end
end

-- Notes that slots may have become free.
function slots.note_end(object)
  object.slots.idle = nil -- to be read again
  object.slots.has_freed = true
end

-- Stores the pauses of the slots, and the order of the free ones.
function slots.save(object)
  local state = object.slots
  state.usable = slot_pauses.save(object)
  if state.has_freed then
    slots.idle(object) -- renews `state.order`
  end
  if state.order ~= state.stored then
    set(object, 'idle', state.order)
  end
end
