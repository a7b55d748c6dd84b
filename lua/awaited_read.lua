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

local LONGEST_OBSTACLES = 200000

-- Returns the ids of the objects that do not exist, among the first `limit` that requests still wait for.
local function absent_objects(limit)
  local absent = {}
  for _, id in ipairs(members_between(awaited_key(), '(' .. text(NOW), '+inf', limit)) do
    if not call('HGET', meta_of(id), 'epoch') then
      absent[#absent + 1] = id
    end
  end
  return absent
end

operation('awaited_read', FREES, function()
  local objects_limit = whole(1, 'objects_limit', 0, LONGEST_ARGS)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local waiters, listeners = {}, {}
  for _, id in ipairs(absent_objects(objects_limit)) do
    for _, holder in ipairs(members(meta_of(id) .. ':queue', 0, waiters_limit - #waiters)) do
      local request = call('HGET', meta_of(id) .. ':waiting', holder)
      waiters[#waiters + 1] = waiter_row(request and read_request(request), id)
    end
    for _, listener in ipairs(listeners_of(meta_of(id), waiters_limit - #listeners)) do
      listener.object = id
      listeners[#listeners + 1] = listener
    end
  end
  -- The controller's note on why pods cannot start. `try` returns a table with `err` in place of failing.
  local obstacles = try('GET', PREFIX .. 'obstacles') or ''
  return records.append({READ, -1}, {
    now = text(NOW), obstacles = obstacles.err and '' or string.sub(obstacles, 1, LONGEST_OBSTACLES),
    waiters = records.tabulate(waiters, {'object', 'holder', 'request', 'permits', 'priority', 'since', 'pod'}),
    listeners = records.tabulate(listeners, {'object', 'request', 'who'}),
  })
end)
