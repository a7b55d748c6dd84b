-- Pauses of single slots, which are named permits. A paused slot is not granted, but a lease that has it keeps it.
--
-- Keeps the field `slotpauses` of the object's hash, with one line for each paused slot: the slot, a space, and its
-- pause as in lib/pauses, with a tab for the line break. In `object.slots`, `paused` has the pauses in force by slot.
--
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import journal: record
--@import pauses: pauses
--@export slot_pauses

local slot_pauses = {}

-- Reads the pauses of an object's slots. Those whose time has passed, or whose slot is gone, are listed as `ended`.
function slot_pauses.load(object, most)
  local state = object.slots
  state.paused, state.ended = {}, {}
  state.lines = weigh({call('HGET', object.meta, 'slotpauses')})[1] or ''
  -- Splits each line at its first space, into the slot and its pause.
  local lines = string.gmatch(state.lines, '([^ ]*) ?([^\n]*)\n?')
  for _ = 1, most do
    local name, stored = lines()
    if not name or name == '' then
      break
    end
    state.paused[name] = state.has[name] and pauses.parse(stored)
    state.ended[#state.ended + 1] = not state.paused[name] and name or nil
  end
end

-- Pauses a slot, unless it has a pause that ends later.
function slot_pauses.begin(object, name, stored)
  local pause, before = pauses.parse((string.gsub(stored, '\n', '\t'))), object.slots.paused[name]
  if not before or before.ends <= pause.ends then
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
  local ends = object.slots and slot_pauses.ends(object)
  -- The request needs as many pauses to end as it lacks slots. If it lacks none, the index is below 1, which gives nil.
  return ends and ends[count + #ends - #object.slots.names]
end

-- Stores the pauses, and returns the slots that have none.
function slot_pauses.save(object)
  local state, lines, usable = object.slots, {}, {}
  for _, name in ipairs(state.names) do
    if state.paused[name] then
      lines[#lines + 1] = name .. ' ' .. state.paused[name].stored
    else
      usable[#usable + 1] = name
    end
  end
  lines = table.concat(lines, '\n')
  if lines ~= state.lines then
    call('HDEL', object.meta, 'slotpauses') -- first, so that the other writes work at maxmemory
    if lines ~= '' then
      call('HSET', object.meta, 'slotpauses', lines)
    end
    for _, name in ipairs(state.ended) do
      if not state.paused[name] then
        record(object, 'resumed', '', '', '', state.has[name] and 'its time has passed' or 'it was removed', '', name)
      end
    end
    state.lines, state.ended, state.has_freed = lines, {}, true
  end
  return usable
end
