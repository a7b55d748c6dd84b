-- Marks the object done. No other runner begins afterwards, and every waiter is told.
-- KEY: object
-- ARGV: request holder token result scripts?
-- REPLY: code next_change_ms executor
-- REPLY: with `held`, `executor` has the scripts that `scripts` must name: see lib/scripts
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
--@import retries: recall_reply, remember
--@import scripts: scripts

-- Answers a caller of a Once that is done: ALREADY for the runner that has completed it, and DONE for any other caller,
-- which is too late. The second result is the executor. An empty `token` matches any run of the holder.
local function answer_when_done(object, holder, token)
  -- The field `sealed` has the fencing token of the run that has completed.
  local executor, executor_token = unpack(call('HMGET', object.meta, 'executor', 'sealed'), 1, 2)
  local is_same_run = executor == holder and (token == '' or token == executor_token)
  if not is_same_run then
    return DONE, executor
  end
  try('HSET', object.meta, 'executor', holder) -- changes nothing, but is a write, for callers that wait for replicas
  return ALREADY, holder
end

-- Ends the run and stores its result, if the caller still has the lease. Returns the code of the reply, and the
-- executor.
local function complete(object, request, holder, token, result)
  local lease_token, refusal = lease_to_run(object, holder, token) -- the refusal is LOST or NOT_HELD
  if not lease_token then
    return refusal, ''
  end
  local keepers = scripts.keepers_of(object, holder, ARGV[5])
  if keepers then
    return HELD, keepers
  end
  stop_running(object, holder) -- ends the lease
  lifecycle.dismiss_queue(object, 'look') -- those who are queued to run ask again, and find the Once done
  end_waits(object) -- removes those who only wait for the result
  object.done = text(NOW)
  call('HSET', object.meta, 'done', object.done, 'executor', holder, 'sealed', lease_token, 'result', result)
  remember(object, request, holder) -- for a retry
  record(object, 'completed', holder, lease_token, '', result)
  return COMPLETED, holder
end

-- Returns the code of the reply, and the executor. `remembered_executor` is set for the retry of a completion.
local function decide(object, remembered_executor)
  local request, holder, token, result = unpack(ARGV, 1, 4)
  if remembered_executor then
    return COMPLETED, remembered_executor
  elseif not object.epoch then
    return ABSENT, ''
  elseif object.done then
    return answer_when_done(object, holder, token)
  end
  return complete(object, request, holder, token, result)
end

operation('once_complete', FREES, function()
  local request = ARGV[1]
  local object = object_for(USES)
  local remembered_executor = recall_reply(object, request)
  local code, executor = decide(object, remembered_executor)
  finish()
  -- A retry tells no waiter: the Once may have been reset since, and its waiters then wait for another run.
  if code == COMPLETED and not remembered_executor then
    -- The message is 'open <epoch> <cycle> <count> <target> <executor>', as for a barrier with one arrival.
    broadcast(object, 'open ' .. object.epoch .. ' 1 1 1 ' .. executor)
  end
  return {code, until_moment(next_moment(object)), executor}
end)
