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
-- A *bound* lease has no expiry: the controller releases it when its pod has ended. Its hash has the field `grace`.

--@import enqueue: pass_place
--@import finish: finish
--@import journal: record
--@import key_lists: key_lists
--@import membership: membership
--@import names: lease_key, request_key, wake_key
--@import permits: check_count, entry_of, object_named, object_of_key, return_lease
--@import requests: leave_queue

local FIRST_OBJECT = 4 -- the position in ARGV of the first object besides that of KEY

-- Gives up what a request has of the lease `entry`. A lease that was granted to the request alone ends. Any other only
-- loses `member`, if that is given. Returns true if the lease has ended.
local function give_up_lease(object, entry, request_id, member)
  if not call('ZSCORE', object.leases, entry) then
    return false
  end
  local granted_to, is_bound = unpack(call('HMGET', lease_key(object, entry), 'request', 'grace'))
  if granted_to == request_id and not is_bound then
    return_lease(object, entry)
    return true
  elseif not member then
    return false
  end
  local lease = membership.read(object, entry)
  membership.note_left(object, entry, member) -- so that no renewal that is still on its way adds the member again
  if not lease then
    return false
  end
  local lives_on = membership.leave(lease, member)
  return not lives_on
end

-- Takes a request out of one object's leases and queue. `reason`, 'timeout' or 'cancelled', goes into the history.
local function withdraw(object, request_id, holder, reason, member)
  local entry = entry_of(object, {id = request_id, holder = holder}) -- the holder, or at a rate limit '<holder>#<id>'
  if give_up_lease(object, entry, request_id, member) then
    record(object, 'returned', holder, '', '', reason)
  end
  if call('HGET', object.waiting, entry) == request_id then
    leave_queue(object, entry)
    record(object, reason, holder, '', '', '')
    if reason == 'timeout' and object.epoch then -- an object without an epoch does not exist, and has no counters
      call('HINCRBY', object.meta, 'timeouts', 1)
    end
  end
end

-- Returns the position in ARGV of the last object, and the member after it, or nil.
local function read_tail()
  local has_member = #ARGV > FIRST_OBJECT and ARGV[#ARGV - 1] == 'member'
  if has_member then
    return #ARGV - 2, ARGV[#ARGV]
  end
  return #ARGV, nil
end

operation('permit_cancel', FREES, function()
  local request_id, holder, reason = unpack(ARGV, 1, 3)
  local last_object, member = read_tail()
  local further_objects = last_object - FIRST_OBJECT + 1
  check_count(1 + further_objects) -- fails for too many
  -- Opens all objects of the request, which puts them into OBJECTS.
  object_of_key()
  for i = FIRST_OBJECT, last_object do
    object_named(ARGV[i])
  end
  -- The first follower, if there is one, gets the request's places in the queues.
  pass_place(request_id)
  for _, object in ipairs(OBJECTS) do
    withdraw(object, request_id, holder, reason, member)
    key_lists.unwant(object, request_id) -- a key of a keyed object need no longer be kept for the request
  end
  call('UNLINK', request_key(request_id), wake_key(request_id))
  -- An acquire that arrives after this call finds the mark, and grants nothing.
  call('HSET', request_key(request_id), 'cancelled', reason)
  call('PEXPIRE', request_key(request_id), MEMORY_TTL)
  finish() -- grants free permits to waiters, and saves and announces what has changed
  return {CANCELLED, -1}
end)
