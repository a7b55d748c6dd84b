-- Marks the object done. No other runner begins afterwards, and every waiter is told.
-- KEY: object
-- ARGV: request holder token result
-- REPLY: code next_change_ms executor
-- GUARANTEE: one completion per epoch, by the holder of the lease to run; a retry gets the first reply.
--
-- A *Once* runs a task one time: its *runner* holds its only permit, and is the *executor* after completing.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import finish: finish, next_moment
--@import journal: broadcast, record
--@import keys: USES
--@import listeners: end_waits
--@import once: lease_to_run, stop_running
--@import permits: lifecycle, object_for
--@import retries: memory_key, recall, remember

-- The runner may repeat its completion; any other caller is too late. The reply writes a field again, because the
-- caller may wait for replicas.
local function repeated(object, holder, token)
  local t = call('HMGET', object.meta, 'executor', 'sealed')
  if t[1] ~= holder or (token ~= '' and token ~= t[2]) then
    return DONE, t[1]
  end
  try('HSET', object.meta, 'executor', holder)
  return ALREADY, holder
end

-- Ends the run and stores its result. Returns the code of the reply, and the executor.
local function complete(object, request, holder, token, result)
  local current, refusal = lease_to_run(object, holder, token)
  if not current then
    return refusal, ''
  end
  stop_running(object, holder)
  lifecycle.dismiss_queue(object, 'look')
  end_waits(object)
  object.done = text(NOW)
  call('HSET', object.meta, 'done', object.done, 'executor', holder, 'sealed', current, 'result', result)
  remember(object, request, holder)
  record(object, 'completed', holder, current, '', result)
  return COMPLETED, holder
end

-- Returns the code of the reply, and the executor. `recall` finds a retry of a request that has completed the Once.
local function decide(object, request, holder, token, result)
  local before = recall(object, request)
  if before then
    call('PEXPIRE', memory_key(object, request), MEMORY_TTL) -- a write, for callers that wait for replicas
    return COMPLETED, before
  elseif not object.epoch then
    return ABSENT, ''
  elseif object.done then
    return repeated(object, holder, token)
  end
  return complete(object, request, holder, token, result)
end

operation('once_complete', FREES, function()
  local object = object_for(USES)
  local code, executor = decide(object, ARGV[1], ARGV[2], ARGV[3], ARGV[4])
  finish()
  if code == COMPLETED then
    -- The message is 'open <epoch> <cycle> <count> <target> <executor>', as for a barrier with one arrival.
    broadcast(object, 'open ' .. object.epoch .. ' 1 1 1 ' .. executor)
  end
  return {code, until_moment(next_moment(object)), executor}
end)
