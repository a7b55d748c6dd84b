-- Counts the *listeners* of a latch or a once: waiters that stand in no queue, but subscribe to the object's channel
-- until it opens. (The listener of permit_listen is something else.)
--
-- Keeps the zset `<object>:waiters`, request -> until when it counts as alive, and the hash `<object>:names`, request
-- -> '<since> <pod> <holder>'. Only requests in `waiters` have a name. Both expire WAITER_TTL after the last heartbeat.
-- Neither decides whether an object opens.
--
-- A *latch* is a barrier, wait group or gate.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import journal: drop_past, record
--@import names: names_key, waiters_key
--@export drop_listener, drop_listeners, end_waits, keep_listener, listeners_of, listening

local ENDED_READ = 200
local ENDED_RECORDED = 50

local function forget_dead(waiters, names)
  local dead = drop_past(waiters)
  if #dead > 0 then
    call('HDEL', names, unpack(dead))
  end
end

-- Keeps a listener counted; true for a new one. A listener without a heartbeat drops out. Its name (`<pod> <holder>`)
-- is the last argument of every function that waits.
local function keep_listener(meta, request)
  local waiters, names, who = waiters_key(meta), names_key(meta), ARGV[#ARGV]
  forget_dead(waiters, names)
  local is_new = call('ZADD', waiters, text(NOW + WAITER_TTL), request) == 1
  if is_new and who ~= '' then
    call('HSET', names, request, text(NOW) .. ' ' .. who)
  end
  call('PEXPIRE', waiters, WAITER_TTL)
  call('PEXPIRE', names, WAITER_TTL)
  return is_new
end

-- Removes a listener; true if it was counted.
local function drop_listener(meta, request)
  call('HDEL', names_key(meta), request)
  return call('ZREM', waiters_key(meta), request) == 1
end

local function drop_listeners(meta)
  call('UNLINK', waiters_key(meta), names_key(meta))
end

-- Returns the number of living listeners.
local function listening(meta)
  return call('ZCOUNT', waiters_key(meta), '(' .. text(NOW), '+inf')
end

-- Returns up to `limit` living listeners, each with its `request` and, as `who`, its start and name.
local function listeners_of(meta, limit)
  local ids, rows = members_between(waiters_key(meta), '(' .. text(NOW), '+inf', limit), {}
  for first = 1, #ids, PAGE do
    local names = weigh(call('HMGET', names_key(meta), unpack(ids, first, math.min(#ids, first + PAGE - 1))))
    for i, name in ipairs(names) do
      rows[#rows + 1] = {request = ids[first + i - 1], who = name}
    end
  end
  return rows
end

-- Returns the names of living listeners, the longest wait first. Of more than ENDED_READ it finds only some.
local function longest_waits(meta)
  local names = {}
  for _, listener in ipairs(listeners_of(meta, ENDED_READ)) do
    names[#names + 1] = listener.who or nil
  end
  table.sort(names) -- each begins with its start, in as many digits
  return names
end

-- Ends all waits, because the object has opened or failed, and records the longest ones. Memory is freed first, so that
-- this works at maxmemory too.
local function end_waits(object)
  local names = longest_waits(object.meta)
  drop_listeners(object.meta)
  for i = 1, math.min(#names, ENDED_RECORDED) do
    -- '<since> <pod> <holder>'. Outside pods, `pod` is '-' or begins with a slash.
    local since, pod, holder = string.match(names[i], '^(%d+) (%S+) (.+)$')
    if since then
      local is_other = pod ~= holder and pod ~= '-' and string.sub(pod, 1, 1) ~= '/'
      record(object, 'waited', holder, '', '', since, is_other and pod)
    end
  end
end
