-- Acquires permits of one object or several, all or nothing. The same call with the same request id keeps a waiter's
-- place, confirms a grant made while it waited, or repeats the reply. A parked request is always queued first.
-- lib/acquire_arguments describes the arguments, the options and the table `request`.
-- KEY: object
-- ARGV: request holder mode priority ttl pod uid node permits (object permits)* (option value)*
-- REPLY: code next_change_ms (token expires_in_ms)* (field value)*
-- REPLY: only a grant has tokens; expires_in_ms is -1 without an end, and -2 for a start, which ends by itself
-- GUARANTEE: never more than `permits` live; never ahead of a waiter whose turn it is; once per request id.
--
-- A *lease* is the permits that one holder has of one object. Its *members* are the pods, or the acquires of clients,
-- that share it under one holder name. A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier
-- has opened. A *parked* request is one that the controller makes for a pod that is not scheduled yet. A grant that
-- was made while its request waited soon lapses, unless the waiter *confirms* it with another call.
--
-- An object exists while it has an `epoch`. One with a `window` is a rate limit: each grant is a *start*, which counts
-- until it has left the window. A *key* is one independent copy of a keyed object, such as `orders` in
-- `mutex/table/orders`.
--
-- Three imported functions are used throughout:
-- - `entry_of(object, request)` returns the name under which the object lists the request, which is usually its holder.
-- - `first_item(request, test)` returns the object of the first item that passes the test, or nil.
-- - `serve()` grants to the waiters whose turn it is, and sets CALLER_TOKENS if the caller's request is among them.

--@import acquire_arguments: read_arguments
--@import acquire_replies: reply_to_grant, reply_without_grant
--@import ages: ages
--@import conflicts: conflicts
--@import contenders: has_contender
--@import enqueue: challenge, drop_outdated, follow, join_queues, keep_request, leader_of
--@import finish: finish
--@import guests: is_uninvited
--@import holding: first_item, is_of_predecessor, keep_all, lease_of
--@import holds: holds
--@import journal: announce, record
--@import key_lists: key_lists
--@import leases: add_lease, describe_lease, grant, moment_for
--@import max_hold: max_hold
--@import names: is_parked
--@import permits: STARTED, conclude, entry_of, fits, head_of, is_too_large, lifecycle, return_lease
--@import places: stands_in
--@import plain: plain
--@import pod_notes: note_pod
--@import requests: forget_waiter, leave_queue, read_request, wake_followers
--@import shortcuts: acquire_shortcut
--@import turns: serve

-- The special fields that `grant_at_once` handles.
local AT_ONCE_FEATURES = {cap = true, defaultkeyttl = true, keyttl = true, window = true}
local NO_NEXT_CHANGE = -1

-- True if nothing would ever end the lease: the request asks for the object's TTL, and that is 0 for no end. Only the
-- ttl -1 counts. A client sends -2 instead if it knows of a pod whose end would end the lease.
local function would_never_end(request, object)
  return request.ttl == -1 and object.ttl == 0 and object.epoch and not object.window
end

-- Grants in the common case: one object, no waiters, it fits, and the holder is new. Returns the reply, or nil.
local function grant_at_once(request)
  local item = request.items[1]
  local object, permits = item.object, item.permits
  if object.waiters > 0 or not plain.is_plain(object.features, AT_ONCE_FEATURES) then
    return nil
  end
  if not fits(object, request.holder, permits) or would_never_end(request, object) then
    return nil
  end
  if is_parked(request.id) or request.is_cancelled or request.is_known or is_uninvited(request.holder) then
    return nil
  end
  local ends = moment_for(request, object)
  if not add_lease(object, entry_of(object, request), ends) then
    return nil -- the holder has a lease already
  end
  -- `describe_lease` writes the lease's hash and records the grant. With false, the grant needs no confirmation.
  local token = describe_lease(object, request, permits, ends, false)
  conclude(object) -- saves it
  announce(object)
  return {GRANTED, NO_NEXT_CHANGE, token, object.window and STARTED or until_moment(ends)}
end

-- Grants all items without queueing. The caller has checked that they fit, and that no waiter goes first.
local function grant_now(request)
  for _, item in ipairs(request.items) do
    key_lists.unwant(item.object, request.id) -- a key need no longer be kept for this request
    item.token = grant(item.object, request, item.permits, moment_for(request, item.object), false)
    conflicts.note_grant(item.object, request)
  end
  return GRANTED
end

local function is_missing(item)
  return not item.object.epoch
end

-- Returns the object that a queued request for several waits for: the first in whose queue it stands, and at which it
-- lacks room or is not the head. Otherwise the last in whose queue it stands. At the others it only keeps its turn.
local function awaited_by(request)
  local last_place
  for _, item in ipairs(request.items) do
    local object = item.object
    if stands_in(object, request) then
      if not fits(object, request.holder, item.permits) or head_of(object) ~= entry_of(object, request) then
        return object
      end
      last_place = object
    end
  end
  return last_place
end

-- Makes way for a request in the queues, where a holder has only one place. A *rival* is another request of the holder
-- that has that place, and is replaced if it is dead. Returns nil if no rival stays. Otherwise returns the code of the
-- reply, the rival's object, and the ms after which to ask again.
local function displace_rivals(request)
  for _, item in ipairs(request.missing or request.items) do
    local object = item.object
    local holder = entry_of(object, request)
    local waiting_id = object.waiters > 0 and call('HGET', object.waiting, holder)
    item.is_new = not waiting_id
    if waiting_id and not read_request(waiting_id) then
      leave_queue(object, holder) -- its hash has expired: even this request does not get its old place back
    elseif waiting_id and waiting_id ~= request.id then
      -- The code is DUPLICATE if the rival lives, PROBING while it has time to answer, and nil once it is replaced.
      local code, next_change = challenge(request, object, waiting_id)
      if code == DUPLICATE and request.is_hold then
        -- All pods of a hold have one holder name, so the rival is another of them. Ask again until it has its grant.
        return PROBING, object, PROBE_WINDOW
      elseif code then
        return code, object, next_change
      end
    end
  end
  return nil
end

-- Queues a request, unless another request of its holder is queued. Returns the code of the reply, the object that
-- decided it, and the ms after which to ask again. The last two may be nil.
local function wait_in_line(request)
  -- If a request of the holder waits for the same permits, this one waits behind that *leader*. `follow` returns no
  -- code if the leader is dead, and this request has got its place.
  local leader, leaders_object = leader_of(request)
  local follower_code = leader and follow(request, leader, leaders_object)
  if follower_code == PROBING then
    return PROBING, leaders_object, PROBE_WINDOW
  elseif follower_code then
    return follower_code, leaders_object
  end

  local code, object, next_change = displace_rivals(request)
  if code then
    return code, object, next_change
  end
  join_queues(request, keep_request(request)) -- `keep_request` stores the request, or renews its TTL
  serve()
  if CALLER_TOKENS then
    return GRANTED
  end
  local awaited = first_item(request, is_missing)
  if not awaited and #request.items > 1 then
    awaited = awaited_by(request)
  end
  return QUEUED, awaited
end

-- Releases the rest of a grant of which a part has ended, by a reset, a deletion or a shorter ttl.
local function give_back_rest(request)
  for _, item in ipairs(request.items) do
    if item.lease then
      local holder = entry_of(item.object, request)
      return_lease(item.object, holder)
      forget_waiter(item.object, holder)
      record(item.object, 'returned', request.holder, item.lease.token, '', 'a part had ended')
    end
  end
end

-- Leaves all queues but those of missing objects that the request waits for. A misspelt name must not keep other
-- requests from the rest.
local function step_aside(request)
  request.missing = {}
  for _, item in ipairs(request.items) do
    local holder = entry_of(item.object, request)
    if is_missing(item) and request.mode == 'wait' then
      request.missing[#request.missing + 1] = item
    elseif call('HGET', item.object.waiting, holder) == request.id then
      leave_queue(item.object, holder)
    end
  end
end

-- Refuses a holder from a namespace with which the objects are not shared. Its request leaves all queues.
local function turn_away(request)
  for _, item in ipairs(request.items) do
    if stands_in(item.object, request) then
      leave_queue(item.object, entry_of(item.object, request))
      record(item.object, 'abandoned', request.holder, '', '', '')
    end
    key_lists.unwant(item.object, request.id)
  end
  return UNINVITED
end

-- Sets `is_overdue` and `lease` of each item. Returns of how many of the objects the holder has a lease.
local function read_leases(request)
  local held_count = 0
  for _, item in ipairs(request.items) do
    item.is_overdue = max_hold.check(item.object, request.holder) <= NOW -- the moment at which it exceeds `maxHold`
    item.lease = lease_of(request, item)
    if item.lease then
      held_count = held_count + 1
    end
  end
  return held_count
end

-- Decides for a holder that has some of the objects, but not all. If those leases were granted to this request, or to
-- its pod's parked one, they are released, and the result is nil. Otherwise returns what `wait_in_line` does.
local function decide_for_partial_holder(request)
  local held_by_other_request = first_item(request, function(item)
    return item.lease and item.lease.request ~= request.id and item.lease.request ~= 'pod/' .. request.uid
  end)
  if not held_by_other_request then
    give_back_rest(request)
    return nil
  elseif request.is_hold then
    return PROBING, held_by_other_request, PROBE_WINDOW -- a pod of a hold is not refused, but asks again
  end
  return FIXED, held_by_other_request -- a refusal: the holder must first release what it has
end

-- Continues the leases that the holder has already. Returns what `wait_in_line` does, or nil if it has none left.
local function continue(request)
  local held_count = read_leases(request)
  -- A request joins neither an overdue lease, nor that of an earlier pod of its name which still works. It asks again,
  -- and queues anew when that lease has ended.
  local overdue = first_item(request, function(item) return item.lease and item.is_overdue end)
  local unjoinable = overdue or first_item(request, function(item) return is_of_predecessor(request, item.lease) end)
  if unjoinable then
    request.remarks = overdue and {overdue = 1}
    local code = request.mode == 'try' and REFUSED or PROBING
    return code, unjoinable, PROBE_WINDOW
  elseif held_count == #request.items then
    return keep_all(request) -- confirms, renews or joins all leases, or none
  elseif held_count > 0 then
    return decide_for_partial_holder(request)
  end
  return nil
end

-- Returns an object that cannot be granted now, or nil: it is paused, it has no room, or a waiter goes first.
local function first_busy(request)
  return first_item(request, function(item) return item.object.pause end)
    or first_item(request, function(item) return not fits(item.object, request.holder, item.permits) end)
    or first_item(request, function(item) return has_contender(item.object, request.holder) end)
end

-- Decides for a holder that has none of the objects. Returns what `wait_in_line` does.
local function decide_for_new_holder(request)
  -- First the cases in which waiting for a release would not help.
  local absent = first_item(request, is_missing)
  if absent then
    step_aside(request)
    if request.mode ~= 'wait' then
      return ABSENT, absent
    end
  end
  local too_small = first_item(request, function(item) return is_too_large(item.object, item.permits) end)
  if too_small then
    return IMPOSSIBLE, too_small
  end
  local lost_at = conflicts.judge(request) -- a mutex whose `onConflict` prefers other work
  if lost_at then
    return SUPERSEDED, lost_at
  end

  -- Grant only if every object has room, and no waiter goes first at any of them.
  local busy = absent or first_busy(request)
  if busy and request.mode == 'try' then
    call('HINCRBY', busy.meta, 'refusals', 1)
    return REFUSED, busy
  end
  conflicts.enter(request) -- under `onConflict`, the request may now supersede older work
  if not busy and not is_parked(request.id) then
    return grant_now(request)
  end
  return wait_in_line(request)
end

-- Returns the code of the reply, the object that decided it, and the ms after which to ask again. The last two may be
-- nil. With the code PROBING, the request stands in no queue, and its client asks again after that time.
local function decide(request)
  if request.is_cancelled then
    return CANCELLED
  end
  local completed_once = first_item(request, function(item) return item.object.done end)
  if completed_once then
    -- Wakes the waiters that are left if there were more than the call that completed the Once could wake.
    lifecycle.dismiss_queue(completed_once, 'look')
    return DONE, completed_once
  end
  local endless = first_item(request, function(item) return would_never_end(request, item.object) end)
  if endless then
    return ENDLESS, endless
  end
  -- Waiters whose turn it is go first. One of them may be this request, or another one of its holder.
  serve()
  if CALLER_TOKENS then
    return GRANTED
  end
  -- A holder that has a lease goes on with it, and never gets a second one.
  local code, object, next_change = continue(request)
  if code then
    return code, object, next_change
  elseif is_uninvited(request.holder) then
    return turn_away(request)
  end
  return decide_for_new_holder(request)
end

-- Calls `change(hold_record, request)` for each of some items that has the record of a hold.
local function change_holds(items, change, request)
  for _, item in ipairs(items) do
    if item.hold_record then
      change(item.hold_record, request)
    end
  end
end

-- Decides for a pod of a hold. It queues only for what the hold lacks, and then joins all leases. Returns what `decide`
-- does.
local function decide_for_hold(request)
  request.step, request.job, request.index = request.step or '', request.job or '', request.index or ''
  request.parallelism = request.parallelism or 1
  local code, object, next_change = holds.objection(request) -- as when the hold has lost its lock
  if code then
    return code, object, next_change
  end
  ages.identify(request) -- dates the request for `onConflict`

  -- `decide` sees only the objects that the hold lacks. After their grant, `continue` joins the leases of all objects.
  -- If the hold lacks none, `decide` sees all, and joins them itself.
  local all_items = request.items
  request.items = holds.lacking(request)
  drop_outdated(request) -- an earlier call may have stored the request with other items
  code, object, next_change = decide(request)
  if code == GRANTED and #request.items < #all_items then
    request.items = all_items
    CALLER_TOKENS = false -- they are of only some of the items
    code, object, next_change = continue(request)
  end

  if code == QUEUED then
    change_holds(all_items, holds.queue, request)
  elseif code == GRANTED and not is_parked(request.id) then
    -- A run that continues after a failure needs the slot that it had, such as its test database. This very call may
    -- have given that to a waiter ahead of it, and the hold another one. The client then returns its grant.
    local refusal, refusing_object, retry_in = holds.objection(request)
    if refusal then
      return refusal, refusing_object, retry_in
    end
    ages.note_member(request)
    change_holds(all_items, holds.join, request)
  end
  return code, object, next_change
end

operation('permit_acquire', GROWS, function()
  local request = read_arguments()
  note_pod(PREFIX, request.uid, request.installation)
  local reply = request.is_plain and grant_at_once(request)
  if reply then
    return reply
  end
  -- The CALLER learns of a grant from this reply, so it needs no message. No client waits for a parked request.
  CALLER = not is_parked(request.id) and request.id
  local decide_request = request.is_hold and decide_for_hold or decide
  local code, object, next_change = decide_request(request)
  object = object or request.items[1].object
  local winner = code == SUPERSEDED and conflicts.lose(request, object) -- ends the request for good
  if code == GRANTED and request.is_known then
    wake_followers(request.id) -- the holder's requests that have waited behind this one can join the lease now
  end
  CALLER_AT = CALLER and code == QUEUED and object -- the object in whose queue the caller stays
  -- Grants to further waiters, tells them when to ask again, and saves all opened objects.
  finish()
  if code == GRANTED then
    return reply_to_grant(request)
  elseif code == HELD then
    -- Other clients have the leases. The caller asks again, with those that it knows to be gone in the option `ended`.
    return {HELD, NO_NEXT_CHANGE, 'clients', request.predecessors}
  end
  return reply_without_grant(request, code, object, next_change, winner)
end, acquire_shortcut)
