-- Checks that the *runner* of a Once, the holder of its one permit, may end its run: it must still have the lease under
-- which it began. A runner whose lease has expired may have been replaced. This file keeps no Redis key of its own.
--
-- A *claim* is a grant that its waiter has not confirmed yet.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import names: lease_key
--@import permits: return_lease
--@import requests: forget_waiter
--@import retries: recall
--@export lease_to_run, stop_running

-- Returns the token of the runner's lease, or nil and the code that says why there is none.
local function lease_to_run(object, holder, token)
  local ends = call('ZSCORE', object.leases, holder)
  local t = ends and call('HMGET', lease_key(object, holder), 'token', 'claim')
  if t and t[1] and not t[2] and score_of(ends) > NOW and (token == '' or token == t[1]) then
    return t[1]
  end
  local is_late = token ~= '' or recall(object, 'expired/' .. holder) == object.epoch
  return nil, is_late and LOST or NOT_HELD
end

-- Ends the lease. finish() serves the requests that wait to run.
local function stop_running(object, holder)
  return_lease(object, holder)
  if not call('ZSCORE', object.queue, holder) then
    forget_waiter(object, holder)
  end
end
