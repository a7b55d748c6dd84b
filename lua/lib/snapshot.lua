-- Builds the reply of a function that reads a latch. It keeps no Redis key, and writes nothing.
--
-- A *latch* is a barrier, wait group or gate.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import attempts: attempts
--@import coming: coming
--@import journal: read_fields
--@import listeners: listeners_of, listening
--@import notes: notes
--@import records: records
--@export named_rows, repeat_rows, snapshot

-- Returns up to `limit` members of a zset from a rank on, as one flat list: the names of the columns, and then all
-- values by row. That is the form of `records.tabulate`, but there may be thousands, so no table is made for each.
--   id, at, name    the member, its time and its name
--   attempt, pool   the Job or pod that has made it, and its pool: see lib/attempts
--   work            the id of its work, if that is not `id`
--   poduid          the pod that takes the arrival back when it leaves
local function named_rows(object, zset, limit, rank)
  local ids_and_scores = members(zset, rank or 0, limit, 'WITHSCORES')
  local values = {'id at name attempt pool work poduid'}
  -- The names and notes are read a page at a time.
  for first = 1, #ids_and_scores, 2 * PAGE do
    local last = math.min(#ids_and_scores, first + 2 * PAGE - 1)
    local ids, times = {}, {}
    for i = first, last, 2 do
      ids[#ids + 1] = ids_and_scores[i]
      times[#times + 1] = ids_and_scores[i + 1]
    end
    local names = weigh(call('HMGET', object.called, unpack(ids)))
    local row_notes, pod_uids = notes.get_all(object, 'row', ids), notes.get_all(object, 'present', ids)
    for i, id in ipairs(ids) do
      local count = #values
      local attempt, pool, work = attempts.decode(row_notes[i])
      values[count + 1], values[count + 2], values[count + 3] = id, times[i], names[i] or ''
      values[count + 4], values[count + 5] = attempt or '', pool or ''
      values[count + 6], values[count + 7] = work ~= id and work or '', pod_uids[i] or ''
    end
  end
  return values
end

-- Returns the table of up to `limit` reports that have not counted because their work had counted, or nil.
local function repeat_rows(object, limit)
  return records.tabulate(attempts.repeats(object, limit), {'id', 'attempt', 'pool', 'poduid'})
end

-- Returns the participants that a latch still waits for, each with `id`, `name`, and its `failure` as JSON.
local function expected_participants(object, kind)
  if not kind.counted_part then -- a gate has no participants
    return {}
  end
  local expected = coming.list(object, object[kind.counted_part])
  for _, participant in ipairs(expected) do
    participant.failure = participant.failure and participant.failure.json
  end
  return expected
end

-- Returns the reply: its code, the time until the deadline, and then names and values. `fields` has those that only
-- this kind has. This function adds the hash, up to `waiters_limit` waiters, and the participants that are to come.
local function snapshot(object, kind, waiters_limit, fields)
  local expected = expected_participants(object, kind)
  local hash = read_fields(object.meta)
  fields.waiting = listening(object.meta)
  fields.hash = hash
  fields.now = text(NOW)
  if object.parent then
    -- The latch is one key of a keyed latch. These two times are the newest among its keys that have opened: the start
    -- of a key, and the creation of its oldest Job or pod. They show whether a later run has succeeded.
    fields.succeeded = call('HGET', object.parent, 'succeeded') or '0'
    fields.succeededbegan = call('HGET', object.parent, 'succeededbegan') or '0'
  end
  fields.listeners = records.tabulate(listeners_of(object.meta, waiters_limit), {'request', 'who'})
  fields.coming = records.tabulate(expected, {'id', 'name', 'failure'})
  return records.append({READ, until_moment(kind.deadline(object))}, fields)
end
