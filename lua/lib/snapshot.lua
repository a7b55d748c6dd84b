-- Builds the reply of a function that reads a latch. It keeps no Redis key, and writes nothing.
--
-- A *latch* is a barrier, wait group or gate.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import coming: coming
--@import journal: read_fields
--@import listeners: listeners_of, listening
--@import records: records
--@export named_rows, snapshot

-- Returns up to `limit` members of a zset from a rank on, each with its time and its name, as one flat list:
-- {'id at name', <id>, <time>, <name>, <id>, ...}. That is the form of `records.tabulate`, but there may be thousands,
-- so no table is made for each.
local function named_rows(object, zset, limit, rank)
  local ids_and_scores = members(zset, rank or 0, limit, 'WITHSCORES')
  local values = {'id at name'}
  -- The names are read a page at a time.
  for first = 1, #ids_and_scores, 2 * PAGE do
    local last = math.min(#ids_and_scores, first + 2 * PAGE - 1)
    local ids, times = {}, {}
    for i = first, last, 2 do
      ids[#ids + 1] = ids_and_scores[i]
      times[#times + 1] = ids_and_scores[i + 1]
    end
    local names = weigh(call('HMGET', object.called, unpack(ids)))
    for i, name in ipairs(names) do
      local count = #values
      values[count + 1], values[count + 2], values[count + 3] = ids[i], times[i], name or ''
    end
  end
  return values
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
