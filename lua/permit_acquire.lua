-- Acquires permits of one object or several, all or nothing. The same call with the same request id keeps a waiter's
-- place, confirms a grant made while it waited, or repeats the reply. A parked request is always queued first.
-- The comment above `read_arguments` describes the arguments and the options.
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
-- until it has left the window. Its `cap` is `maxPerNamespace`, and its `slots` are permits with names. A *key* is one
-- independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
--
-- Three imported functions are used throughout:
-- - `entry_of(object, request)` returns the name under which the object lists the request, which is usually its holder.
-- - `first_item(request, test)` returns the object of the first item that passes the test, or nil.
-- - `serve()` grants to the waiters whose turn it is, and sets CALLER_TOKENS if the caller's request is among them.

--@import ages: ages
--@import claims: stand_guard
--@import conflicts: conflicts
--@import contenders: BACKFILL_SCAN, has_contender
--@import enqueue: challenge, drop_outdated, follow, join_queues, keep_request, leader_of, use_reservation
--@import finish: finish, look_again, note_look
--@import guests: is_uninvited
--@import holding: first_item, is_of_predecessor, keep_all, lease_of
--@import holds: holds
--@import journal: announce, record
--@import key_lists: key_lists
--@import keys: MAKES
--@import leases: add_lease, describe_lease, grant, moment_for
--@import max_hold: max_hold
--@import member_lists: member_name
--@import names: id_of, is_parked, lease_key, namespace_of, request_key
--@import permits: STARTED, check_count, conclude, entry_of, fits, head_of, in_use, is_too_large, object_named
--@import permits: lifecycle, return_lease
--@import places: stands_in
--@import plain: plain
--@import pod_notes: note_pod
--@import records: records
--@import requests: forget_waiter, leave_queue, read_request, wake_followers
--@import shares: shares
--@import shortcuts: acquire_shortcut
--@import slot_pauses: slot_pauses
--@import turns: serve

local AT_ONCE_FEATURES = {cap = true, keyttl = true, window = true} -- the special fields that `grant_at_once` handles
local FIRST_PAIR = 10 -- the position in ARGV of the first further object or option
local HOLDERS_NAMED = 3 -- a reply names the holders of an object that has at most so many
local NO_NEXT_CHANGE = -1
local NO_TOKENS = {}
local NUMBER_OPTIONS = {final = true, parallelism = true, time = true}
local TEXT_OPTIONS = {
  block = true, client = true, ended = true, index = true, installation = true, job = true, run = true, step = true,
  work = true,
}

-- Opens the objects of a request. With MAKES, a key that does not exist yet is created.
local function open_items(request)
  for _, item in ipairs(request.items) do
    item.object = object_named(item.id, MAKES)
  end
end

-- Opens the objects of a request for several. If one of them refuses the call, this saves those that have changed
-- before it fails, so that a key which was just created gets its TTL.
local function open_several_items(request)
  local is_open, refusal = pcall(open_items, request)
  if is_open then
    return
  end
  for _, object in ipairs(OBJECTS) do
    if object.changed then
      conclude(object)
    end
  end
  error(refusal, 0)
end

-- Adds the further objects and the options in the arguments to a request, whose fields are described below. Fails for
-- too many or repeated objects.
local function read_pairs(request)
  for i = FIRST_PAIR + 1, #ARGV, 2 do
    local name, value = ARGV[i - 1], ARGV[i]
    -- A further object, or an option that `plain.OPTIONS` lacks, rules out the fast paths.
    request.is_plain = request.is_plain and plain.OPTIONS[name]
    if NUMBER_OPTIONS[name] then
      request[name] = whole(i, name, 0) -- the value as a whole number from 0 on
    elseif TEXT_OPTIONS[name] then
      request[name] = value
    elseif name == 'hold' then
      request.is_hold = true
      request.rerun_at = whole(i, name, 0)
    else
      request.items[#request.items + 1] = {id = name, permits = whole(i, 'permits', 1)}
    end
  end
  check_count(#request.items)
  local is_named = {}
  for _, item in ipairs(request.items) do
    if is_named[item.id] then
      error('KONDUCTOR ' .. item.id .. ' is named twice')
    end
    is_named[item.id] = true
  end
end

-- The fields of `request`.
--
-- `read_arguments` makes the caller's request. `read_request` in lib/requests makes a stored request from the hash that
-- `keep_request` has written for a waiter. Both last for one call. Where a function needs no fields, as with latches,
-- its `request` is only the id. A moment is a number of milliseconds since 1970. A flag is true, or else false or nil.
--
-- Arguments that both kinds of request have.
--   id             The text that the client has chosen for this attempt, or 'pod/<uid>' for a parked request.
--   holder         The name under which the request holds and queues.
--   items          A list with an `item` for each object, as described below. `decide_for_hold` narrows the list to the
--                  objects that the hold lacks.
--   priority       A number from -1000 to 1000. A higher priority goes first.
--   ttl            The length of the leases in ms, or 0 for no end. Both -1 and -2 stand for the object's own TTL, but
--                  -1 is refused if that TTL has no end.
--   pod            The name of the pod. Outside pods it is '', or '/<holder>' within a `koncli exec` of that holder.
--   uid            The uid of the pod, or ''.
--   node           The name of the pod's node, or ''.
--   client         The text that tells members in one pod or on one host apart, or ''.
--   is_hold        A flag: the request has the option `hold`, so its leases outlast the pod. The flag is stored only
--                  for a request that has a `competitor`.
--
-- The place in the queues. A stored request always has these fields. In the caller's request they are nil, unless
-- lib/enqueue gives the request a new place, or the place of another request, in this call.
--   seq            The request's number in the sequence of the namespace.
--   since          The moment at which the wait began.
--   aged           The moment from which the request goes ahead of all priorities.
--
-- What competes at a mutex with `onConflict`. `ages.identify` completes these fields, and the first three are stored.
--   time           The moment that says how new the work is, or 0 if that is unknown. It begins as the option `time`,
--                  and without that option it is nil until `ages.identify` dates the request.
--   work           The name of the Job, task or pod from the option `work`, or ''. It becomes the name of the hold that
--                  the work belongs to, or the `work` of the request that this request follows.
--   competitor     The name under which lib/competitors records the work, or '' if only the request competes. Nil or
--                  false if the request has met no such mutex.
--   own_work       The `work` as the arguments had it. Nil if the request has met no such mutex.
--   final          The number 1 if a pod that has learnt of its loss does not compete again, or else nil. It is an
--                  option, which only `read_pairs` sets.
--
-- Arguments that only the caller's request has. All but `mode` are options, which `read_pairs` sets or leaves nil.
--   mode           'try' never queues. 'wait' queues even for a missing object, and 'must-exist' does not.
--   installation   The ID of the installation whose webhook has marked the pod, as text: see lib/pod_notes.
--   block          The text '1' if the request is for a `with` block, which never shrinks a lease of its client.
--   ended          The clients that give way to this client, as text with one on each line. The client sends the option
--                  after the reply `held`, even if it is empty.
--
-- Options of a hold, which only the caller's request has. `read_pairs` sets them, and `decide_for_hold` adds the
-- defaults. They are nil without `is_hold`. See `PodRole` in values/members.py.
--   rerun_at       The moment at which `koncli rerun` made the pod's Job, or 0. It is the value of the option `hold`.
--   run            The name of the run that the pod belongs to, or nil.
--   step           The name that all attempts at the pod's work share, or ''.
--   job            The name of the pod's Job, or ''.
--   index          The pod's index in its Job, as text, or ''.
--   parallelism    How many pods with this step and index may work at once. The default is 1.
--
-- What the call finds out about the caller's request. `read_arguments` sets the first four.
--   member         The name under which the request is a member of its leases: see `member_name`.
--   is_plain       A flag: the request names one object, and has no option that rules out the fast paths.
--   is_known       A flag: an earlier call has stored the request.
--   is_cancelled   A flag: the request was cancelled before this call.
--   reserved       The id of the pod's parked request, if that was granted a start in a window, or else nil.
--                  `use_reservation` sets it.
--   missing        A list of the items for which the request waits because their objects do not exist. `step_aside`
--                  sets it. Nil if all objects exist.
--   predecessors   The other clients that hold the request's leases alone, as text with one on each line, or nil.
--                  `keep_all` sets it for the reply `held`.
--   remarks        A table of further fields for a reply that is no grant, or nil. `holds.objection` and `continue` set
--                  it.
--
-- Fields that only a stored request has. `read_request` sets them from the hash.
--   look           The moment at which the waiter will ask again by itself, or 0 if it has no such plan. Nil until
--                  `note_look` has stored it.
--   moves          How often a request for several objects has moved to other queues. Nil until lib/places moves it.
--   followed       The text '1' once `follow` has put another request of the holder behind this request, or else false.
--   format         The version of the stored format, as text. False if the client is too old to know slots.
--   winner         The holder to which the request has lost at a mutex, or false. lib/conflicts stores it.
--   listener       The ID of the listener that takes the waiter's messages, or false. permit_listen stores it.
--
-- The fields of `item`. The items of a stored request have only the first two.
--   id             The id of the object, as in 'semaphore/x'.
--   permits        The number of permits that the request asks of the object.
--   object         The opened object. `open_items` sets it.
--   lease          The holder's live lease as `membership.read` returns it, or nil. `read_leases` sets it.
--   is_overdue     A flag: the holder's lease has exceeded `maxHold`. `read_leases` sets it.
--   hold_record    The table that `hold_records.load` returns. `holds.objection` sets it. Nil without `is_hold`, and
--                  for an object with a window.
--   is_new         A flag: the holder had no request waiting at the object. `displace_rivals` sets it.
--   token          The token of the lease, as text. Nil until `grant_now` or `keep_all` sets it. A grant from the queue
--                  has its tokens in CALLER_TOKENS instead.

-- Returns the request as its arguments describe it, with the objects opened.
local function read_arguments()
  local id, holder, mode, _, _, pod, uid, node = unpack(ARGV, 1, 8)
  local request = {
    id = id, holder = holder, mode = mode, priority = whole(4, 'priority', -1000, 1000), ttl = whole(5, 'ttl', -2),
    pod = pod, uid = uid, node = node, client = '', work = '', is_plain = true,
    items = {{id = id_of(KEY), permits = whole(9, 'permits', 1)}},
  }
  read_pairs(request)
  request.member = member_name(pod, uid, node, request.client)
  -- A request that was cancelled must not be granted by an acquire that arrives late.
  local cancel_reason, stored_holder = unpack(call('HMGET', request_key(id), 'cancelled', 'holder'))
  request.is_cancelled = cancel_reason and true
  request.is_known = stored_holder and true
  if #request.items == 1 then
    open_items(request)
  else
    open_several_items(request)
  end
  use_reservation(request) -- at a rate limit, a pod takes over what its parked request has got
  return request
end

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
    local waiting_id = call('HGET', object.waiting, holder)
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

-- Returns the holders of an object that has only a few, as text in an order that renewals do not change; or false.
local function few_holders(object)
  if object.window then
    return false
  end
  local holders = members(object.leases, 0, HOLDERS_NAMED + 1)
  if #holders == 0 or #holders > HOLDERS_NAMED then
    return false
  end
  table.sort(holders)
  return table.concat(holders, ', ')
end

-- Returns the permits of a start. The hash `object.weights` lists only the starts with more than one. It is empty if
-- `object.extra`, the number of permits in use beyond one per start, is 0.
local function permits_of_start(object, start)
  local weight = object.extra > 0 and call('HGET', object.weights, start)
  return tonumber(weight or 1)
end

-- Returns the rank in `leases` of the last start that must leave the window to free `lacking` permits, for an object
-- whose starts differ in size. If more must leave than one call may read, the result is a lower bound.
local function rank_that_frees(object, lacking)
  -- Begin with a lower bound, which matters if the loop cannot read far enough. `extra` is the permits in use beyond
  -- one per start, and at best the earliest starts have them all.
  local rank = math.max(0, lacking - 1 - object.extra)
  for i, start in ipairs(members(object.leases, 0, math.min(lacking, LONGEST_ARGS))) do
    lacking = lacking - permits_of_start(object, start)
    rank = math.max(rank, i - 1)
    if lacking <= 0 then
      break
    end
  end
  return rank
end

-- Returns when enough starts have left an object's window for `permits` more.
local function room_at(object, permits)
  local lacking = in_use(object) + math.min(permits, object.permits) - object.permits
  local rank = lacking - 1 -- of the last start that must leave, if each has one permit
  if object.extra > 0 then
    rank = rank_that_frees(object, lacking)
  end
  if rank >= 0 then
    local start, ends = unpack(call('ZRANGE', object.leases, text(rank), text(rank), 'WITHSCORES'))
    if start then
      return score_of(ends)
    end
  end
  return NOW
end

-- Returns when enough starts of a namespace have left an object's window for `permits` more within its cap. If that
-- takes more starts than one call may read, the result is a lower bound.
local function room_within_cap_at(object, namespace, permits)
  local lacking = shares.of(object, namespace) + math.min(permits, object.cap) - object.cap
  local moment = NOW
  for rank = 0, LONGEST_ARGS - 1, PAGE do
    if lacking > 0 and may_go_on() then -- false once the call has used up its budget of loop iterations
      local rows = members(object.leases, rank, PAGE, 'WITHSCORES')
      for i = 1, #rows, 2 do
        local start, ends = rows[i], rows[i + 1]
        if lacking > 0 then
          moment = score_of(ends)
          if namespace_of(start) == namespace then
            lacking = lacking - permits_of_start(object, start)
          end
        end
      end
    end
  end
  return moment
end

-- Returns when an object's window has room for a request, and for one start of each waiter, whatever its priority.
local function turn_at(object, holder, permits)
  if not object.cap then
    return room_at(object, permits + call('ZCARD', object.queue))
  end
  local own_namespace = namespace_of(holder)
  local waiters_by_namespace = shares.count(object.queue, nil, BACKFILL_SCAN) -- among the first BACKFILL_SCAN
  -- Of each namespace, only as many waiters go first as its cap still allows.
  local ahead = 0
  for namespace, waiters in pairs(waiters_by_namespace) do
    local allowed = math.max(0, object.cap - shares.of(object, namespace))
    ahead = ahead + math.min(waiters, allowed)
  end
  local own_waiters = waiters_by_namespace[own_namespace] or 0
  return math.max(room_at(object, permits + ahead), room_within_cap_at(object, own_namespace, permits + own_waiters))
end

-- Returns the time until the windows of a refused request have room for it and its pauses have ended. Returns nil if
-- it waits for neither, or a pause has no end.
local function retry_after(request)
  local moment = NOW
  for _, item in ipairs(request.items) do
    local object = item.object
    if object.window and object.permits > 0 then
      moment = math.max(moment, turn_at(object, request.holder, item.permits))
    end
    if object.pause then
      moment = math.max(moment, object.pause.ends)
    end
    moment = math.max(moment, slot_pauses.lacking_until(object, item.permits) or 0) -- until enough slots have no pause
  end
  if moment > NOW and moment < math.huge then
    return until_moment(moment)
  end
  return nil
end

local function has_slots(item)
  return item.object.slots or (item.lease and item.lease.slots)
end

-- Returns the reply to a grant. Its field `slots` has the granted slots of each object. `replaceable` and `limited` say
-- that the holder may be asked to stop: by `onConflict: Replace`, and by `maxHold`.
local function reply_to_grant(request)
  local reply, fields = {GRANTED, NO_NEXT_CHANGE}, {}
  local tokens_from_queue = CALLER_TOKENS or NO_TOKENS
  for i, item in ipairs(request.items) do
    local object = item.object
    reply[#reply + 1] = tokens_from_queue[i] or item.token
    reply[#reply + 1] = object.window and STARTED or until_moment(moment_for(request, object))
    if object.conflict == 'Replace' then
      fields.replaceable = 1
    end
    if object.features.maxhold then
      fields.limited = 1
    end
  end
  if first_item(request, has_slots) then
    fields.slots = {}
    for i, item in ipairs(request.items) do
      fields.slots[i] = call('HGET', lease_key(item.object, entry_of(item.object, request)), 'slots') or ''
    end
  end
  return records.append(reply, fields)
end

-- Returns the fields of a reply that is no grant. Those that are false are left out of it. `rank` is the request's
-- place in the object's queue, from 0. `AcquireReply` in flows/acquisition/requests.py describes the fields.
local function describe_obstacle(request, code, object, rank, winner)
  local is_in_pod = request.uid ~= ''
  local is_blocked_in_pod = is_in_pod and not request.is_hold and (code == QUEUED or code == REFUSED)
  return {
    own_hold = is_blocked_in_pod and holds.of_pod(object, request), -- a hold of the same pod that has the object
    held_by = is_in_pod and code == QUEUED and few_holders(object),
    object = object.id,
    position = rank + 1,
    waiting = call('ZCARD', object.queue),
    in_use = in_use(object),
    permits = object.permits,
    now_ms = text(NOW),
    retry_after_ms = code == REFUSED and retry_after(request),
    cap = object.cap,
    share = object.cap and shares.of(object, namespace_of(request.holder)), -- the permits that the namespace uses
    paused_slots = object.slots and object.slots.lines,
    inherits_pause = object.pause ~= object.own_pause and 1, -- a key has the pause of its keyed object
    winner = winner,
    pause = object.pause and object.pause.stored,
    must_ask = not request.is_plain and 1, -- the waiter must confirm a grant with this call, not with a renewal
  }
end

-- Returns the reply to a request that has not got its permits, and notes when a waiter will ask again. `code`, `object`
-- and `next_change` are what `decide` has returned. `winner` is the holder to which a SUPERSEDED request has lost.
local function reply_without_grant(request, code, object, next_change, winner)
  local rank = 0
  if code == QUEUED then
    rank = call('ZRANK', object.queue, entry_of(object, request)) or 0
  end
  next_change = next_change or look_again(object, rank) -- the ms after which a waiter of this rank should ask again
  if code == QUEUED and CALLER then -- CALLER is false for a parked request, for which no client waits
    -- The caller may have to ask sooner, so that its call finds out whether the waiters that got a grant are alive.
    next_change = stand_guard(object, next_change)
    note_look(request.id, next_change)
  end
  if code == QUEUED and not object.epoch then
    code = ABSENT -- the request stays queued, and its client learns that it waits for the object's creation
  end
  local reply = records.append({code, next_change}, request.remarks or {})
  return records.append(reply, describe_obstacle(request, code, object, rank, winner))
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
