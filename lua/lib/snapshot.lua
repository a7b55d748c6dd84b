-- Builds the reply of a function that reads a latch. It keeps no Redis key, and writes nothing.
--
-- A *latch* is a barrier, wait group or gate.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import coming: coming
--@import journal: read_fields
--@import listeners: listeners_of, listening
--@import records: records
--@export named_rows, snapshot

-- Returns a table of up to `limit` members of a zset from a rank on, each with its time and its name. There are
-- thousands, so they go straight into the form that `records.tabulate` makes.
local function named_rows(object, zset, limit, rank)
  local scored, rows = members(zset, rank or 0, limit, 'WITHSCORES'), {'id at name'}
  for first = 1, #scored, 2 * PAGE do
    local ids = {}
    for i = first, math.min(#scored, first + 2 * PAGE - 1), 2 do
      ids[#ids + 1] = scored[i]
    end
    for i, name in ipairs(weigh(call('HMGET', object.called, unpack(ids)))) do
      local count = #rows
      rows[count + 1], rows[count + 2], rows[count + 3] = ids[i], scored[first + 2 * i - 1], name or ''
    end
  end
  return rows
end

-- Returns the reply: the fields of the kind's `own`, the hash, the waiters, and the participants that are to come.
local function snapshot(object, kind, waiters_limit, own)
  local expected = kind.counted and coming.list(object, object[kind.counted]) or {}
  for _, participant in ipairs(expected) do
    participant.failure = participant.failure and participant.failure.json
  end
  own.now, own.hash, own.waiting = text(NOW), read_fields(object.meta), listening(object.meta)
  if object.parent then
    own.succeeded = call('HGET', object.parent, 'succeeded') or '0'
    own.succeededbegan = call('HGET', object.parent, 'succeededbegan') or '0'
  end
  own.listeners = records.tabulate(listeners_of(object.meta, waiters_limit), {'request', 'who'})
  own.coming = records.tabulate(expected, {'id', 'name', 'failure'})
  return records.append({READ, until_moment(kind.deadline(object))}, own)
end
