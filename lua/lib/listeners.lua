-- Counts the *listeners* of a latch or a once: waiters that stand in no queue, but subscribe to the object's channel
-- until it opens. (The listener of permit_listen is something else.)
--
-- Keeps the zset `<object>:waiters`, request -> until when it counts as alive, and the hash `<object>:names`, request
-- -> '<since> <pod> <holder>'. Only requests in `waiters` have a name. Both expire WAITER_TTL after the last heartbeat.
-- Neither decides whether an object opens.
--
-- A *latch* is a barrier, wait group or gate. `meta` is the Redis key of the object's hash, and `request` is an id.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import journal: drop_past, record
--@import names: names_key, waiters_key
--@export drop_listener, drop_listeners, end_waits, keep_listener, listeners_of, listening

-- When an object opens or fails, so many of its listeners are read, and so many of those get an event in its history.
local ENDED_READ = 200
local ENDED_RECORDED = 50

-- Removes the listeners whose heartbeat is overdue from the zset `waiters` and the hash `names`.
local function forget_dead(waiters, names)
  local dead_ids = drop_past(waiters)
  if #dead_ids > 0 then
    call('HDEL', names, unpack(dead_ids))
  end
end

-- Counts a listener until its next heartbeat is overdue. Returns true for a new one.
local function keep_listener(meta, request)
  local waiters, names = waiters_key(meta), names_key(meta)
  local pod_and_holder = ARGV[#ARGV] -- the last argument of every function that waits is '<pod> <holder>', or empty
  forget_dead(waiters, names)
  local is_new = call('ZADD', waiters, text(NOW + WAITER_TTL), request) == 1
  if is_new and pod_and_holder ~= '' then
    call('HSET', names, request, text(NOW) .. ' ' .. pod_and_holder)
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

-- Returns up to `limit` living listeners. Each has its `request`, and as `who` its '<since> <pod> <holder>' or false.
local function listeners_of(meta, limit)
  local ids = members_between(waiters_key(meta), '(' .. text(NOW), '+inf', limit)
  local listeners = {}
  for first = 1, #ids, PAGE do
    local last = math.min(#ids, first + PAGE - 1)
    local names = weigh(call('HMGET', names_key(meta), unpack(ids, first, last)))
    for i, name in ipairs(names) do
      listeners[#listeners + 1] = {request = ids[first + i - 1], who = name}
    end
  end
  return listeners
end

-- Returns '<since> <pod> <holder>' of each living listener, the longest wait first. Of more than ENDED_READ listeners
-- it finds only some.
local function longest_waits(meta)
  local names = {}
  for _, listener in ipairs(listeners_of(meta, ENDED_READ)) do
    if listener.who then
      names[#names + 1] = listener.who
    end
  end
  table.sort(names) -- each begins with `since`, which always has the same number of digits
  return names
end

-- Ends all waits, because the object has opened or failed, and records the longest ones. Memory is freed first, so that
-- this works at maxmemory too.
local function end_waits(object)
  local names = longest_waits(object.meta)
  drop_listeners(object.meta)
  for i = 1, math.min(#names, ENDED_RECORDED) do
    local since, pod, holder = string.match(names[i], '^(%d+) (%S+) (.+)$')
    if since then
      local is_in_pod = pod ~= '-' and string.sub(pod, 1, 1) ~= '/' -- outside pods, it is '-' or begins with '/'
      local shows_pod = is_in_pod and pod ~= holder
      record(object, 'waited', holder, '', '', since, shows_pod and pod or '')
    end
  end
end
