-- Pauses of single slots, which are named permits. A paused slot is not granted, but a lease that has it keeps it.
--
-- Keeps the field `slotpauses` of the object's hash, with one line for each paused slot: the slot, a space, and its
-- pause as in lib/pauses, with a tab for the line break. `object.slots` has the slots of the spec as the list `names`
-- and the set `has`. This file adds:
--   lines    the field `slotpauses` as Redis has it, or ''
--   paused   slot -> its pause in force, a table with the moment `ends` and the `stored` text
--   ended    the slots in `lines` whose pause has passed, or that the spec no longer has
--
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import journal: record
--@import pauses: pauses
--@export slot_pauses

local slot_pauses = {}

-- Reads the pauses of an object's slots, up to `most_lines`.
function slot_pauses.load(object, most_lines)
  local state = object.slots
  state.paused, state.ended = {}, {}
  local stored_lines = unpack(weigh({call('HGET', object.meta, 'slotpauses')}))
  state.lines = stored_lines or ''
  local next_line = string.gmatch(state.lines, '([^ ]*) ?([^\n]*)\n?') -- splits a line at its first space
  for _ = 1, most_lines do
    local name, stored = next_line()
    if not name or name == '' then
      break
    end
    state.paused[name] = state.has[name] and pauses.parse(stored)
    if not state.paused[name] then
      state.ended[#state.ended + 1] = name
    end
  end
end

-- Pauses a slot, unless it has a pause that ends later. `stored` is the text of a pause, as in lib/pauses.
function slot_pauses.begin(object, name, stored)
  local on_one_line = string.gsub(stored, '\n', '\t')
  local pause, present_pause = pauses.parse(on_one_line), object.slots.paused[name]
  if not present_pause or present_pause.ends <= pause.ends then
    object.slots.paused[name] = pause
    record(object, 'paused', '', '', '', pauses.detail(stored), '', name)
  end
end

-- Ends the pause of a slot; false if it has none.
function slot_pauses.remove(object, name, who)
  if not object.slots.paused[name] then
    return false
  end
  object.slots.paused[name] = nil
  record(object, 'resumed', '', '', '', 'by ' .. who, '', name)
  return true
end

-- Returns the ends of the pauses of an object's slots, the earliest first.
function slot_pauses.ends(object)
  local ends = {}
  for _, pause in pairs(object.slots.paused) do
    ends[#ends + 1] = pause.ends
  end
  table.sort(ends)
  return ends
end

-- Returns until when fewer than `count` slots are without a pause; nil if there are enough now.
function slot_pauses.lacking_until(object, count)
  if not object.slots then
    return nil
  end
  local pause_ends = slot_pauses.ends(object)
  local unpaused_slots = #object.slots.names - #pause_ends
  local lacking_slots = count - unpaused_slots
  if lacking_slots <= 0 then
    return nil
  end
  return pause_ends[lacking_slots] -- so many pauses must end
end

-- Records in the history which pauses have ended by themselves, unless the slot has a new one.
local function record_ended(object)
  local state = object.slots
  for _, name in ipairs(state.ended) do
    if not state.paused[name] then
      local reason = state.has[name] and 'its time has passed' or 'it was removed'
      record(object, 'resumed', '', '', '', reason, '', name)
    end
  end
  state.ended = {}
end

-- Stores the pauses if they have changed, and returns the names of the slots that have none.
function slot_pauses.save(object)
  local state = object.slots
  local lines, usable = {}, {}
  for _, name in ipairs(state.names) do
    if state.paused[name] then
      lines[#lines + 1] = name .. ' ' .. state.paused[name].stored
    else
      usable[#usable + 1] = name
    end
  end
  local new_text = table.concat(lines, '\n')
  if new_text ~= state.lines then
    call('HDEL', object.meta, 'slotpauses') -- first, so that the other writes work at maxmemory
    if new_text ~= '' then
      call('HSET', object.meta, 'slotpauses', new_text)
    end
    record_ended(object)
    state.lines = new_text
    state.has_freed = true -- so that `slots.save` renews the order of the free slots
  end
  return usable
end
