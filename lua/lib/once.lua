-- Checks that the *runner* of a Once, the holder of its one permit, may end its run: it must still have the lease under
-- which it began. A runner whose lease has expired may have been replaced. This file keeps no Redis key of its own.
--
-- A lease that was granted to a waiter has the field `claim` until the waiter has confirmed it.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@import names: lease_key
--@import permits: return_lease
--@import requests: forget_waiter
--@import retries: recall
--@export lease_to_run, stop_running

-- Returns the fencing token of a holder's lease, or nil unless that lease is confirmed and has not expired.
local function token_of_live_lease(object, holder)
  local expiry = call('ZSCORE', object.leases, holder)
  if not expiry then
    return nil
  end
  local lease_token, is_unconfirmed = unpack(call('HMGET', lease_key(object, holder), 'token', 'claim'), 1, 2)
  if lease_token and not is_unconfirmed and score_of(expiry) > NOW then
    return lease_token
  end
  return nil
end

-- Returns the token of the runner's lease, or nil and the code that says why there is none. `token` is the one that the
-- caller names; if it is empty, any lease of the holder will do.
local function lease_to_run(object, holder, token)
  local lease_token = token_of_live_lease(object, holder)
  if lease_token and (token == '' or token == lease_token) then
    return lease_token
  end
  -- For a minute after a lease has expired, `recall` finds the epoch in which it did.
  local has_had_lease = token ~= '' or recall(object, 'expired/' .. holder) == object.epoch
  return nil, has_had_lease and LOST or NOT_HELD
end

-- Ends the runner's lease. The caller must end with `finish`, which grants the permit to the next request.
local function stop_running(object, holder)
  return_lease(object, holder)
  -- A holder is listed in `<object>:waiting` while it waits, and until it has confirmed its grant. Without a lease, it
  -- may stay there only if it stands in the queue, with a further request.
  local is_queued_again = call('ZSCORE', object.queue, holder)
  if not is_queued_again then
    forget_waiter(object, holder)
  end
end
