-- Builds the reply of a function that reads a latch: the head, all fields of the hash, up to `limit` rows of a zset
-- with names if the kind has one, up to `waiters_limit` waiters, and then the pods that are still to come.
local COMING_SHOWN = 100

-- Appends the rows of a zset, each with the name of its member.
local function append_named(reply, object, zset, limit)
  local rows = members(zset, 0, limit, 'WITHSCORES')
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

-- Appends the id and name of pods that are known to arrive, without those in `come`, the zset of those that have.
local function append_coming(reply, object, come)
  local at = #reply + 1
  reply[at] = 0
  for _, pod in ipairs(members(object.coming, 0, COMING_SHOWN)) do
    local id, name = string.match(pod, '^([^\n]+)\n(.*)$')
    if id and not call('ZSCORE', come, id) then
      reply[at] = reply[at] + 1
      reply[#reply + 1], reply[#reply + 2] = id, name
    end
  end
end

-- Returns the `given` name of an id, else that of the pod which is known to arrive under it: a user arrives for it.
local function known_as(object, id, given)
  if given and given ~= '' then
    return given
  end
  for _, pod in ipairs(members(object.coming, 0, COMING_SHOWN)) do
    if string.sub(pod, 1, #id + 1) == id .. '\n' then
      return string.sub(pod, #id + 2)
    end
  end
  return ''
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
