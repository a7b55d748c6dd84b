-- Slots: permits with names, such as those of test databases. A new lease gets only slots that no other lease has.
--
-- Keeps no Redis key of its own. The field `slots` of a lease's hash lists its slots, and nothing else says that a slot
-- is taken. So a slot is free as soon as any release's function has ended its lease, and stays taken whatever becomes
-- of the spec. The object's field `idle` only keeps the order in which the free slots became free.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- STEPS is the call's budget of loop iterations, its *steps*, which keeps it from blocking Redis.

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

-- Sets `object.slots`, or nil without a `list`. `idle` is the stored order. The table has:
--   list, names, has   the slots of the spec: as text, as a list and as a set
--   stored, order      the field `idle`: as it was read, and as it must be written
--   idle               the list that `slots.idle` returns, or nil if the leases must be read for it
--   has_freed          a flag: slots may have become free, so `slots.save` must renew the order
--   usable             the slots without a pause, once `slots.save` has run
-- lib/slot_pauses adds `paused`, `ended` and `lines`.
function slots.load(object, list, idle)
  object.slots = list and {list = list, stored = idle, order = idle, names = names_in(list), has = {}} or nil
  if list then
    for _, name in ipairs(object.slots.names) do
      object.slots.has[name] = true
    end
    slot_pauses.load(object, SLOTS_LIMIT)
  end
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

-- Returns the free slots without a pause, idle longest first. Reads the leases once, until one of them ends.
function slots.idle(object)
  local state = object.slots
  if not state.idle then
    local is_free, listed = {}, state.names
    for _, name in ipairs(listed) do
      is_free[name] = not state.paused[name]
    end
    for _, holder in ipairs(members(object.leases, 0, SLOTS_LIMIT)) do
      for _, name in ipairs(names_in(weigh(call('HMGET', lease_key(object, holder), 'slots'))[1])) do
        is_free[name], STEPS = nil, STEPS - 1
      end
    end
    state.idle = {}
    for _, names in ipairs({names_in(state.order), listed}) do
      for _, name in ipairs(names) do
        state.idle[#state.idle + 1] = is_free[name] and name or nil
        is_free[name] = nil
      end
    end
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

-- Takes free slots for a new lease, and returns their names as text. The caller has checked that enough are free. A
-- hold that goes on gets the slots that it had, if they are free.
function slots.take(object, count, holder)
  local idle, state = slots.idle(object), object.slots
  -- `weigh` returns the values as they are. It fails a call that has read too much text in all.
  local former = weigh({call('HGET', hold_key(object, holder), 'slots')})[1]
  for i = 1, former and #idle or 0 do
    if slots.overlap(idle[i], former) then
      table.insert(idle, 1, table.remove(idle, i))
    end
  end
  state.idle = {unpack(idle, count + 1)}
  state.order = table.concat(state.idle, ' ')
  return table.concat(idle, ' ', 1, count)
end

-- Gives an object a new list of slots, or none. Those that are added have been idle shortest.
function slots.define(object, list)
  slots.load(object, list, object.slots and object.slots.order)
  if list then
    slots.note_end(object)
  end
end

-- Notes that slots may have become free.
function slots.note_end(object)
  object.slots.idle, object.slots.has_freed = nil, true
end

-- Stores the pauses of the slots, and the order of the free ones.
function slots.save(object)
  local state = object.slots
  state.usable = slot_pauses.save(object)
  if state.has_freed then
    slots.idle(object)
  end
  if state.order ~= state.stored then
    set(object, 'idle', state.order)
  end
end
