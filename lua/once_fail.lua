-- Records a failed run and lets the next request run.
-- KEY: object
-- ARGV: request holder token reason scripts?
-- REPLY: code next_change_ms executor
-- REPLY: with `held`, `executor` has the scripts that `scripts` must name: see lib/scripts
-- GUARANTEE: only the holder of the lease to run; a retry gets the first reply and ends no later run.
--
-- A *Once* runs a task one time: its *runner* holds its only permit, and is the *executor* after completing.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import finish: finish, next_moment
--@import journal: record
--@import keys: USES
--@import once: lease_to_run, stop_running
--@import permits: object_for
--@import retries: recall_reply, remember
--@import scripts: scripts

-- Ends the run as failed if the caller has the lease, and returns the code of the reply. `recall_reply` finds a retry.
-- The second result has the scripts that keep the lease.
local function decide(object, request, holder, token, reason)
  if recall_reply(object, request) then
    return FAILED
  elseif not object.epoch then -- only an object that exists has an epoch
    return ABSENT
  elseif object.done then
    return DONE
  end
  local lease_token, refusal = lease_to_run(object, holder, token) -- the refusal is LOST or NOT_HELD
  if not lease_token then
    return refusal
  end
  local keepers = scripts.keepers_of(object, holder, ARGV[5])
  if keepers then
    return HELD, keepers
  end
  stop_running(object, holder) -- ends the lease
  call('HINCRBY', object.meta, 'failures', 1)
  call('HSET', object.meta, 'failed', text(NOW), 'failer', holder, 'reason', reason)
  remember(object, request, FAILED)
  record(object, 'failed', holder, lease_token, '', reason)
  return FAILED
end

operation('once_fail', FREES, function()
  local request, holder, token, reason = unpack(ARGV, 1, 4)
  local object = object_for(USES)
  local code, keepers = decide(object, request, holder, token, reason)
  -- Grants the freed permit to the next request, and saves the object.
  finish()
  local next_change = until_moment(next_moment(object))
  local executor = keepers or call('HGET', object.meta, 'executor') or ''
  return {code, next_change, executor}
end)
