-- Notes on the participants of a barrier or a wait group: ' <topic> <id>' -> '<cycle> <value>'. They are fields of the
-- hash `called`, which every release clears and expires with its object. No id begins with a space.
-- A note counts only in the cycle in which it was written, except for `notes.last`.
--
-- The topics, each with its id and its value:
--   counted     work or uid -> its pool, the uid of the attempt that counts, or 'adopted'
--   tried       uid -> nothing: it has been reported
--   pool        pool -> how many pieces of its work count
--   attempt     attempt -> how many pieces of its pool's work it has done
--   added       attempt -> the unnamed members that it has added to a wait group, and not finished
--   present     arrival -> the pod that has made it, and takes it back when it leaves: see barrier_withdraw
--   failure     work -> what `coming.failure` returns
--   withdrawn   work -> nothing: its arrival was taken back, because it is done again
--   adopted     'until' -> the score up to which `adopt` in lib/participants has read
--   row         row -> the Job or pod that has made it: see lib/attempts
--   repeat      a number -> a report that has made no row: see lib/attempts
--
-- A *cycle* lasts until a barrier opens or a wait group is done. Cyclic barriers and wait groups can have several.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- A *pool* is work whose pieces have no names, such as the pods of a Job without indexes.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@export notes

local notes = {}

local function field(topic, id)
  return ' ' .. topic .. ' ' .. id
end

-- Returns the value of a note of any cycle, and that cycle; or nil if there is no such note.
function notes.last(object, topic, id)
  local stored = call('HGET', object.called, field(topic, id))
  weigh({stored})
  local cycle, value = string.match(stored or '', '^(%d+) (.*)$')
  return value, cycle
end

-- Returns the value of a note of the current cycle, or nil.
function notes.get(object, topic, id)
  local value, cycle = notes.last(object, topic, id)
  if cycle ~= object.state.cycle then
    return nil
  end
  return value
end

-- Returns the notes of the current cycle on a list of ids, in a list with false for each missing note.
function notes.get_all(object, topic, ids)
  local fields = {}
  for i, id in ipairs(ids) do
    fields[i] = field(topic, id)
  end
  local values = weigh(call('HMGET', object.called, unpack(fields)))
  for i, stored in ipairs(values) do
    if stored then
      local cycle, value = string.match(stored, '^(%d+) (.*)$')
      values[i] = cycle == object.state.cycle and value
    end
  end
  return values
end

-- Returns a note of the current cycle as a number, or 0.
function notes.count(object, topic, id)
  return tonumber(notes.get(object, topic, id) or '') or 0
end

-- Writes a note for the current cycle.
function notes.put(object, topic, id, value)
  call('HSET', object.called, field(topic, id), object.state.cycle .. ' ' .. value)
end

-- Adds `count`, which may be negative, to a note that is a number.
function notes.add(object, topic, id, count)
  notes.put(object, topic, id, text(notes.count(object, topic, id) + count))
end

function notes.drop(object, topic, id)
  call('HDEL', object.called, field(topic, id))
end
