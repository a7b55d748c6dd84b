-- Cancels a request: it leaves every queue at once and returns a grant made in the same moment. Its followers wait on.
-- With a member, it also leaves the leases that it has joined. A lease that is bound to its pod is no longer the
-- request's, because the pod may run on it.
-- KEY: object
-- ARGV: request holder reason object* ("member" member)?
-- REPLY: code next_change_ms
-- GUARANTEE: afterwards the request holds nothing and never will, even if its acquire is still on its way.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *follower* is a request that waits behind a queued request of the same holder for the same permits.
-- A *bound* lease has no expiry: the controller releases it when its pod has ended.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import enqueue: pass_place
--@import finish: finish
--@import journal: record
--@import key_lists: key_lists
--@import membership: membership
--@import names: lease_key, request_key, wake_key
--@import permits: check_count, entry_of, object_named, object_of_key, return_lease
--@import requests: leave_queue

-- Takes the request with the id `request` out of one object's leases and queue. `caller` is its holder.
local function withdraw(object, request, caller, reason, member)
  local holder = entry_of(object, {id = request, holder = caller})
  local held = call('ZSCORE', object.leases, holder)
  local granted_to, is_bound = unpack(held and call('HMGET', lease_key(object, holder), 'request', 'grace') or {})
  if granted_to == request and not is_bound then
    return_lease(object, holder)
    record(object, 'returned', caller, '', '', reason)
  elseif held and member then
    local lease = membership.read(object, holder)
    membership.note_left(object, holder, member)
    if lease and not membership.leave(lease, member) then
      record(object, 'returned', caller, '', '', reason)
    end
  end
  if call('HGET', object.waiting, holder) == request then
    leave_queue(object, holder)
    record(object, reason, caller, '', '', '')
    if reason == 'timeout' and object.epoch then
      call('HINCRBY', object.meta, 'timeouts', 1)
    end
  end
end

operation('permit_cancel', FREES, function()
  local request, holder, reason = ARGV[1], ARGV[2], ARGV[3]
  local member = #ARGV > 4 and ARGV[#ARGV - 1] == 'member' and ARGV[#ARGV]
  local last = member and #ARGV - 2 or #ARGV
  check_count(last - 2)
  -- Opens all objects of the request, which puts them into OBJECTS.
  object_of_key()
  for i = 4, last do
    object_named(ARGV[i])
  end
  -- The first follower, if there is one, gets the request's places in the queues.
  pass_place(request)
  for _, object in ipairs(OBJECTS) do
    withdraw(object, request, holder, reason, member)
    key_lists.unwant(object, request)
  end
  call('UNLINK', request_key(request), wake_key(request))
  -- An acquire that arrives after this call finds the mark, and grants nothing.
  call('HSET', request_key(request), 'cancelled', reason)
  call('PEXPIRE', request_key(request), MEMORY_TTL)
  finish()
  return {CANCELLED, -1}
end)
