-- Reads the arguments of permit_acquire into a `request`, opens the request's objects, and describes its fields. This
-- file keeps no Redis key. The arguments are:
--   request holder mode priority ttl pod uid node permits (object permits)* (option value)*
--
-- A *lease* is the permits that one holder has of one object. Its *members* are the pods, or the acquires of clients,
-- that share it under one holder name. A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier
-- has opened. A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- An object with a `window` is a rate limit, whose grants are *starts*. A *key* is one independent copy of a keyed
-- object, such as `orders` in `mutex/table/orders`.

--@import enqueue: use_reservation
--@import keys: MAKES
--@import member_lists: member_name
--@import names: id_of, request_key
--@import permits: check_count, conclude, object_named
--@import plain: plain
--@export read_arguments

local FIRST_PAIR = 10 -- the position in ARGV of the first further object or option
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
--   pod            The name of the pod. Outside pods it is '/<holder>' within a `koncli exec` of that holder,
--                  '//process/<name>' for a Python process that has named no holder, or else ''.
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
