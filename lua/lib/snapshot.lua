-- Builds the reply of a function that reads a latch: the head, all fields of the hash, up to `limit` rows of a zset
-- with names if the kind has one, up to `waiters_limit` waiters, and then the pods that are still to come.

--@import coming: coming
--@import journal: read_fields
--@import listeners: append_listeners
--@export append_named, snapshot

-- Appends the rows of a zset from a rank on, each with the name of its member.
local function append_named(reply, object, zset, limit, rank)
  local rows = members(zset, rank or 0, limit, 'WITHSCORES')
  reply[#reply + 1] = #rows / 2
  for first = 1, #rows, 2 * PAGE do
    local ids = {}
    for i = first, math.min(#rows, first + 2 * PAGE - 1), 2 do
      ids[#ids + 1] = rows[i]
    end
    local names = weigh(call('HMGET', object.called, unpack(ids)))
    for i, id in ipairs(ids) do
      reply[#reply + 1], reply[#reply + 2], reply[#reply + 3] = id, rows[first + 2 * i - 1], names[i] or ''
    end
  end
end

-- Appends the participants that are known to come, without those in `come`, the zset of those that have.
local function append_coming(reply, object, come)
  local list = coming.list(object, come)
  reply[#reply + 1] = #list
  for _, each in ipairs(list) do
    local failure = each.failure and each.failure.json or ''
    reply[#reply + 1], reply[#reply + 2], reply[#reply + 3] = each.id, each.name, failure
  end
end

local function snapshot(object, head, zset, limit, waiters_limit, come)
  local fields = read_fields(object.meta)
  head[#head + 1] = #fields / 2
  for _, value in ipairs(fields) do
    head[#head + 1] = value
  end
  if zset then
    append_named(head, object, zset, limit)
  end
  append_listeners(head, object.meta, waiters_limit)
  if come then
    append_coming(head, object, come)
  end
  return head
end
