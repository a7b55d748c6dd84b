-- Reads the requests that wait for absent objects, queued or listening, and why pods cannot start.
-- KEY: awaited
-- ARGV: objects_limit waiters_limit
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: consistent within itself; only objects that are awaited now, up to the limits.
--
-- A *listener* is a waiter that stands in no queue, but subscribes to the object's channel.

--@import listeners: listeners_of
--@import names: awaited_key, meta_of
--@import records: records
--@import requests: read_request, waiter_row

local LONGEST_OBSTACLES = 200000 -- characters

-- Returns the ids of the objects that do not exist, among the first `limit` that requests still wait for. The score
-- of an awaited object is when it stops counting as awaited, and only an object that exists has an `epoch`.
local function absent_objects(limit)
  local absent = {}
  for _, id in ipairs(members_between(awaited_key(), '(' .. text(NOW), '+inf', limit)) do
    if not call('HGET', meta_of(id), 'epoch') then
      absent[#absent + 1] = id
    end
  end
  return absent
end

-- Appends the requests in the queue of an absent object to `rows`, until that list has `limit`.
local function add_waiters(rows, id, limit)
  local meta = meta_of(id)
  for _, holder in ipairs(members(meta .. ':queue', 0, limit - #rows)) do
    local request_id = call('HGET', meta .. ':waiting', holder)
    local request = request_id and read_request(request_id)
    local row = waiter_row(request, id) -- nil if the request has expired
    if row then
      rows[#rows + 1] = row
    end
  end
end

-- Appends the listeners of an absent object to `rows`, until that list has `limit`.
local function add_listeners(rows, id, limit)
  for _, listener in ipairs(listeners_of(meta_of(id), limit - #rows)) do
    listener.object = id
    rows[#rows + 1] = listener
  end
end

-- Returns the controller's note on why pods cannot start, or '' if there is none or it cannot be read.
local function read_obstacles()
  local note = try('GET', PREFIX .. 'obstacles') -- `try` returns a table with `err` in place of failing
  if not note or note.err then
    return ''
  end
  return string.sub(note, 1, LONGEST_OBSTACLES)
end

operation('awaited_read', FREES, function()
  local objects_limit = whole(1, 'objects_limit', 0, LONGEST_ARGS)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local waiters, listeners = {}, {}
  for _, id in ipairs(absent_objects(objects_limit)) do
    add_waiters(waiters, id, waiters_limit)
    add_listeners(listeners, id, waiters_limit)
  end
  return records.append({READ, -1}, {
    now = text(NOW), obstacles = read_obstacles(),
    waiters = records.tabulate(waiters, {'object', 'holder', 'request', 'permits', 'priority', 'since', 'pod'}),
    listeners = records.tabulate(listeners, {'object', 'request', 'who'}),
  })
end)
