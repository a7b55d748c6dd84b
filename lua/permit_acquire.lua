-- Acquires permits of one object or several, all or nothing. The same call with the same request id keeps a waiter's
-- place, confirms a grant made while it waited, or repeats the reply. A parked request is always queued first.
-- The comment above `read_arguments` describes the arguments and the options.
-- KEY: object
-- ARGV: request holder mode priority ttl pod uid node permits (object permits)* (option value)*
-- REPLY: code next_change_ms (token expires_in_ms)* (field value)*
-- REPLY: only a grant has tokens; expires_in_ms is -1 without an end, and -2 for a start, which ends by itself
-- GUARANTEE: never more than `permits` live; never ahead of a waiter whose turn it is; once per request id.
--
-- A *lease* is the permits that one holder has of one object.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- The *cap* is `maxPerNamespace`, the most permits that one namespace may use.
-- A *guest* is a namespace that uses the objects of another one, or a holder from such a namespace.
-- A *slot* is a permit with a name, such as that of a test database.
-- A lease is *overdue* once it has lasted longer than the object's `maxHold`.
-- With MAKES, naming a missing key creates it.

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

local AT_ONCE_HANDLES = {cap = true, keyttl = true, window = true}
local HOLDERS_NAMED = 3
local NUMBER_OPTIONS = {final = true, parallelism = true, time = true}
local TEXT_OPTIONS = {
  block = true, client = true, ended = true, index = true, installation = true, job = true, run = true, step = true,
  work = true,
}

-- Opens the objects of a request, and creates the keys among them.
local function open_items(request)
  for _, item in ipairs(request.items) do
    item.object = object_named(item.id, MAKES)
  end
end

-- Adds the further objects and the options in the arguments to a request.
local function read_pairs(request)
  for i = 11, #ARGV, 2 do
    local name = ARGV[i - 1]
    request.is_plain = request.is_plain and plain.OPTIONS[name]
    if NUMBER_OPTIONS[name] then
      request[name] = whole(i, name, 0)
    elseif TEXT_OPTIONS[name] then
      request[name] = ARGV[i]
    elseif name == 'hold' then
      request.is_hold, request.rerun_at = true, whole(i, name, 0)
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
--   pod            The name of the pod. Outside pods it is '', or a slash and an outer holder.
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
--   block          The text '1' if the request is for a block, which never shrinks a lease that its client holds.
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
--   lease          The holder's live lease as `membership.read` returns it, or nil. `continue` sets it.
--   is_overdue     A flag: the holder's lease has exceeded `maxHold`. `continue` sets it.
--   hold_record    The table that `hold_records.load` returns. `holds.objection` sets it. Nil without `is_hold`, and
--                  for an object with a window.
--   is_new         A flag: the holder had no request waiting at the object. `wait_in_line` sets it.
--   token          The token of the lease, as text. Nil until `grant_now` or `keep_all` sets it. A grant from the queue
--                  has its tokens in CALLER_TOKENS instead.

-- Returns the request as its arguments describe it, with the objects opened.
local function read_arguments()
  local request = {
    id = ARGV[1], holder = ARGV[2], mode = ARGV[3],
    priority = whole(4, 'priority', -1000, 1000), ttl = whole(5, 'ttl', -2),
    pod = ARGV[6], uid = ARGV[7], node = ARGV[8], client = '', work = '', is_plain = true,
    items = {{id = id_of(KEY), permits = whole(9, 'permits', 1)}},
  }
  read_pairs(request)
  request.member = member_name(request.pod, request.uid, request.node, request.client)
  -- A request that was cancelled must not be granted by an acquire that arrives late.
  local stored = call('HMGET', request_key(request.id), 'cancelled', 'holder')
  request.is_cancelled, request.is_known = stored[1] and true, stored[2] and true
  if #request.items == 1 then
    open_items(request)
  else
    local is_open, refusal = pcall(open_items, request)
    if not is_open then
      for i = 1, #OBJECTS do
        if OBJECTS[i].changed then
          conclude(OBJECTS[i]) -- a key that was created before the refusal gets its TTL
        end
      end
      error(refusal, 0)
    end
  end
  use_reservation(request)
  return request
end

-- True if the lease would never end: it would get the object's TTL, which is 0 for no end. A request for that TTL has
-- the ttl -1, and not -2, if no pod is known whose end would end the lease.
local function would_never_end(request, object)
  return request.ttl == -1 and object.ttl == 0 and object.epoch and not object.window
end

-- The common case: one object, no waiters, it fits, the holder is new. Returns the reply, or nil.
local function grant_at_once(request)
  local permits, object = request.items[1].permits, request.items[1].object
  if object.waiters > 0 or not plain.is_plain(object.features, AT_ONCE_HANDLES)
    or not fits(object, request.holder, permits) or would_never_end(request, object)
    or is_parked(request.id) or request.is_cancelled or request.is_known or is_uninvited(request.holder) then
    return nil
  end
  local moment = moment_for(request, object)
  if not add_lease(object, entry_of(object, request), moment) then
    return nil
  end
  local token = describe_lease(object, request, permits, moment, false)
  conclude(object)
  announce(object)
  return {GRANTED, -1, token, object.window and STARTED or until_moment(moment)}
end

-- Grants all items without queueing. The caller has checked that they fit, and that no waiter goes first.
local function grant_now(request)
  for _, item in ipairs(request.items) do
    key_lists.unwant(item.object, request.id)
    item.token = grant(item.object, request, item.permits, moment_for(request, item.object), false)
    conflicts.note_grant(item.object, request)
  end
  return GRANTED
end

-- Returns the object that a queued request for several waits for. At others it may only keep its turn.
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

-- Queues a request, or lets it follow or probe another request of its holder. Returns what `decide` does.
local function wait_in_line(request)
  local leader, at = leader_of(request)
  local following = leader and follow(request, leader, at)
  if following then
    return following, at, following == PROBING and PROBE_WINDOW or nil
  end
  for _, item in ipairs(request.missing or request.items) do
    local holder = entry_of(item.object, request)
    local rival = call('HGET', item.object.waiting, holder)
    item.is_new = not rival
    if rival and not read_request(rival) then
      leave_queue(item.object, holder) -- forgotten: even this request does not get its old place back
    elseif rival and rival ~= request.id then
      local code, next_change = challenge(request, item.object, rival)
      if code == DUPLICATE and request.is_hold then
        return PROBING, item.object, PROBE_WINDOW -- until the hold has what the other pod asks for
      elseif code then
        return code, item.object, next_change
      end
    end
  end
  -- `serve` then grants to the waiters whose turn it is, and sets CALLER_TOKENS if this request is among them.
  join_queues(request, keep_request(request))
  serve()
  if CALLER_TOKENS then
    return GRANTED
  end
  return QUEUED, first_item(request, function(item) return not item.object.epoch end)
    or #request.items > 1 and awaited_by(request) or nil
end

-- Returns the rest of a grant of which a part has ended, by a reset, a deletion or a shorter ttl.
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
    if not item.object.epoch and request.mode == 'wait' then
      request.missing[#request.missing + 1] = item
    elseif call('HGET', item.object.waiting, holder) == request.id then
      leave_queue(item.object, holder)
    end
  end
end

-- Refuses a guest that is not invited. It leaves the queues in which it stands.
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

-- Continues what the holder has already. Returns what `decide` does, or nil if it has nothing.
local function continue(request)
  local held = 0
  for _, item in ipairs(request.items) do
    item.is_overdue = max_hold.check(item.object, request.holder) <= NOW
    item.lease = lease_of(request, item)
    held = held + (item.lease and 1 or 0)
  end
  -- A retry does not join an overdue lease. It queues anew when that has ended.
  local overdue = first_item(request, function(item) return item.lease and item.is_overdue end)
  local taken = overdue or first_item(request, function(item) return is_of_predecessor(request, item.lease) end)
  if taken then
    request.remarks = overdue and {overdue = 1}
    return request.mode == 'try' and REFUSED or PROBING, taken, PROBE_WINDOW
  elseif held == #request.items then
    return keep_all(request)
  elseif held > 0 then
    local other = first_item(request, function(item)
      return item.lease and item.lease.request ~= request.id and item.lease.request ~= 'pod/' .. request.uid
    end)
    if other then
      return request.is_hold and PROBING or FIXED, other, request.is_hold and PROBE_WINDOW
    end
    give_back_rest(request)
  end
  return nil
end

-- Returns the code of the reply, the object that decided it, and the ms after which to ask again. The last two may be
-- nil.
local function decide(request)
  if request.is_cancelled then
    return CANCELLED
  end
  local done = first_item(request, function(item) return item.object.done end)
  if done then
    lifecycle.dismiss_queue(done, 'look') -- the waiters that its completion had no steps left for
    return DONE, done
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
  local code, decisive, next_change = continue(request)
  if code then
    return code, decisive, next_change
  elseif is_uninvited(request.holder) then
    return turn_away(request)
  end
  -- The holder has nothing. First the cases in which waiting for a release would not help.
  local absent = first_item(request, function(item) return not item.object.epoch end)
  if absent then
    step_aside(request)
    if request.mode ~= 'wait' then
      return ABSENT, absent
    end
  end
  local small = first_item(request, function(item) return is_too_large(item.object, item.permits) end)
  if small then
    return IMPOSSIBLE, small
  end
  local contested = conflicts.judge(request)
  if contested then
    return SUPERSEDED, contested
  end
  -- Grant only if every object has room, and no waiter goes first at any of them.
  local busy = absent or first_item(request, function(item) return item.object.pause end)
    or first_item(request, function(item) return not fits(item.object, request.holder, item.permits) end)
    or first_item(request, function(item) return has_contender(item.object, request.holder) end)
  if busy and request.mode == 'try' then
    call('HINCRBY', busy.meta, 'refusals', 1)
    return REFUSED, busy
  end
  conflicts.enter(request)
  if not busy and not is_parked(request.id) then
    return grant_now(request)
  end
  return wait_in_line(request)
end

-- Decides for a pod of a hold. It queues only for what the hold lacks, and then joins all leases.
local function decide_for_hold(request)
  request.step, request.job, request.index = request.step or '', request.job or '', request.index or ''
  request.parallelism = request.parallelism or 1
  local code, object, next_change = holds.objection(request)
  if code then
    return code, object, next_change
  end
  ages.identify(request)
  -- `decide` sees only the objects that the hold lacks. After their grant, `continue` joins the leases of all objects.
  local all = request.items
  request.items = holds.lacking(request)
  drop_outdated(request)
  code, object, next_change = decide(request)
  if code == GRANTED and #request.items < #all then
    request.items, CALLER_TOKENS = all, false
    code, object, next_change = continue(request)
  end
  local joins = code == GRANTED and not is_parked(request.id)
  if joins then
    -- This call may have given the hold's slot to a waiter ahead of it. The client then returns its grant.
    local refusal, at, again = holds.objection(request)
    if refusal then
      return refusal, at, again
    end
    ages.note_member(request)
  end
  for _, item in ipairs(all) do
    if item.hold_record and joins then
      holds.join(item.hold_record, request)
    elseif item.hold_record and code == QUEUED then
      holds.queue(item.hold_record, request)
    end
  end
  return code, object, next_change
end

-- Returns the holders of an object that has only a few, as text in an order that renewals do not change; or false.
local function few_holders(object)
  local holders = object.window and {} or members(object.leases, 0, HOLDERS_NAMED + 1)
  table.sort(holders)
  return #holders > 0 and #holders <= HOLDERS_NAMED and table.concat(holders, ', ')
end

-- Returns when enough starts have left an object's window for `permits` more.
local function room_at(object, permits)
  local lacking = in_use(object) + math.min(permits, object.permits) - object.permits
  local rank = lacking - 1
  if object.extra > 0 then
    rank = math.max(0, rank - object.extra) -- the earliest that it can be, if the first starts tell no more
    for i, holder in ipairs(members(object.leases, 0, math.min(lacking, LONGEST_ARGS))) do
      lacking = lacking - tonumber(call('HGET', object.weights, holder) or 1)
      rank = math.max(rank, i - 1)
      if lacking <= 0 then
        break
      end
    end
  end
  local last = rank >= 0 and call('ZRANGE', object.leases, text(rank), text(rank), 'WITHSCORES')[2]
  return last and score_of(last) or NOW
end

-- Returns when enough starts of a namespace have left an object's window for `permits` more within its cap. If the
-- first starts tell no more, that is the earliest that it can be.
local function share_at(object, namespace, permits)
  local lacking, moment = shares.of(object, namespace) + math.min(permits, object.cap) - object.cap, NOW
  for rank = 0, LONGEST_ARGS - 1, PAGE do
    local rows = lacking > 0 and may_go_on() and members(object.leases, rank, PAGE, 'WITHSCORES') or {}
    for i = 1, #rows, 2 do
      moment = lacking > 0 and score_of(rows[i + 1]) or moment
      if lacking > 0 and namespace_of(rows[i]) == namespace then
        lacking = lacking - tonumber(object.extra > 0 and call('HGET', object.weights, rows[i]) or 1)
      end
    end
  end
  return moment
end

-- Returns when an object's window has room for a request, and for one start of each waiter that goes before it.
local function turn_at(object, holder, permits)
  if not object.cap then
    return room_at(object, permits + call('ZCARD', object.queue))
  end
  local own, waiting, ahead = namespace_of(holder), shares.count(object.queue, nil, BACKFILL_SCAN), 0
  for namespace, count in pairs(waiting) do
    ahead = ahead + math.min(count, math.max(0, object.cap - shares.of(object, namespace)))
  end
  return math.max(room_at(object, permits + ahead), share_at(object, own, permits + (waiting[own] or 0)))
end

-- Returns the time until the windows of a refused request have room for it and its pauses have ended. Returns nil if
-- it lacks neither, or a pause has no end.
local function retry_after(request)
  local moment = NOW
  for _, item in ipairs(request.items) do
    local object = item.object
    if object.window and object.permits > 0 then
      moment = math.max(moment, turn_at(object, request.holder, item.permits))
    end
    moment = math.max(moment, object.pause and object.pause.ends or 0)
    moment = math.max(moment, slot_pauses.lacking_until(object, item.permits) or 0)
  end
  return moment > NOW and moment < math.huge and until_moment(moment) or nil
end

-- Returns the reply to a grant. `slots` has those of each object. `replaceable` and `limited` holders may be stopped.
local function granted(request)
  local reply, more = {GRANTED, -1}, {}
  for i, item in ipairs(request.items) do
    reply[#reply + 1] = CALLER_TOKENS and CALLER_TOKENS[i] or item.token
    reply[#reply + 1] = item.object.window and STARTED or until_moment(moment_for(request, item.object))
    if item.object.conflict == 'Replace' then
      more.replaceable = 1
    end
    if item.object.features.maxhold then
      more.limited = 1
    end
  end
  if first_item(request, function(item) return item.object.slots or item.lease and item.lease.slots end) then
    more.slots = {}
    for i, item in ipairs(request.items) do
      more.slots[i] = call('HGET', lease_key(item.object, entry_of(item.object, request)), 'slots') or ''
    end
  end
  return records.append(reply, more)
end

operation('permit_acquire', GROWS, function()
  local request = read_arguments()
  note_pod(PREFIX, request.uid, request.installation)
  local reply = request.is_plain and grant_at_once(request)
  if reply then
    return reply
  end
  -- The caller learns of a grant from this reply, so it needs no message. No client waits for a parked request.
  CALLER = not is_parked(request.id) and request.id
  local code, object, next_change = (request.is_hold and decide_for_hold or decide)(request)
  object = object or request.items[1].object
  local winner = code == SUPERSEDED and conflicts.lose(request, object)
  if code == GRANTED and request.is_known then
    wake_followers(request.id)
  end
  CALLER_AT = CALLER and code == QUEUED and object
  -- Grants to further waiters, tells them when to ask again, and saves all opened objects.
  finish()
  if code == GRANTED then
    return granted(request)
  elseif code == HELD then
    return {code, -1, 'clients', request.predecessors} -- the caller asks again with those that have `ended`
  end
  local rank = code == QUEUED and call('ZRANK', object.queue, entry_of(object, request)) or 0
  next_change = next_change or look_again(object, rank)
  if code == QUEUED and CALLER then
    -- The caller may have to ask sooner, so that its call finds out whether the waiters that got a grant are alive.
    next_change = stand_guard(object, next_change)
    note_look(request.id, next_change)
  end
  if code == QUEUED and not object.epoch then
    code = ABSENT
  end
  local is_blocked_in_pod = request.uid ~= '' and not request.is_hold and (code == QUEUED or code == REFUSED)
  -- The class Reply in flows/acquisition/requests.py describes these fields.
  return records.append(records.append({code, next_change}, request.remarks or {}), {
    own_hold = is_blocked_in_pod and holds.of_pod(object, request),
    held_by = request.uid ~= '' and code == QUEUED and few_holders(object),
    object = object.id, position = rank + 1, waiting = call('ZCARD', object.queue), in_use = in_use(object),
    permits = object.permits, now_ms = text(NOW), retry_after_ms = code == REFUSED and retry_after(request),
    cap = object.cap, share = object.cap and shares.of(object, namespace_of(request.holder)),
    paused_slots = object.slots and object.slots.lines, inherits_pause = object.pause ~= object.own_pause and 1,
    winner = winner, pause = object.pause and object.pause.stored, must_ask = not request.is_plain and 1,
  })
end, acquire_shortcut)
