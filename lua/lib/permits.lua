-- Opens and saves the objects that grant permits: Semaphore, Lease, Mutex, RWMutex and Once. A *lease* is the permits
-- that one holder has of one object. This file counts the permits in use, and ends leases. It keeps:
-- - `<object>`, the hash with the spec and the counters. The object exists while this hash has an `epoch`.
-- - `<object>:leases`, a zset of holder -> the end of its lease. This set alone decides who has a lease, so a holder
--   has at most one. lib/leases adds to it.
-- - `<object>:weights`, a hash of holder -> its permits, for the leases that have more than one.
--
-- What keeps a lock exclusive:
-- - The permits in use are the size of `leases` plus the field `extra`, the permits beyond one per lease. `set_permits`
--   and `drop_lease` change `weights` and `extra` together, and `conclude` stores `extra`.
-- - No lease is granted or grows unless it `fits`; lib/shortcuts makes the same test. More than `permits` are in use
--   only after a new spec has lowered that number, or after leases were restored.
-- - An expired lease counts as in use until a call has removed it from `leases`.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- A request that must wait enters `<object>:queue` and the hash `<object>:waiting`. With its grant it leaves `queue`,
-- but stays in `waiting` until its waiter has *confirmed* the grant. Until then the lease lasts only a few seconds.
-- The fields of `object` are described above `new_object`, near the end of this file.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import grace: prolong_for_grace
--@import journal: check_types, record, save, set
--@import key_ttls: conclude_key
--@import keys: MENTIONS, keys
--@import lasting_keys: lasting_keys
--@import limits: limits
--@import names: acquire_keys, id_of, lease_key, meta_of, spare_key
--@import plain: plain
--@import retries: forget, remember
--@import shares: shares
--@import slots: slots
--@export STARTED, check_count, conclude, drop_lease, end_lease, entry_of, expect_end, fits, head_of, in_use
--@export is_too_large, lifecycle, next_expiry, object_for, object_named, object_of_key, return_lease, terms_of

local EXPIRY_BATCHES = 200
local LONGEST_CALM = 3600000 -- ms for which `review` may be skipped
local OBJECTS_LIMIT = 100

local TYPES = {
  leases = 'zset', weights = 'hash', queue = 'zset', ageing = 'zset', waiting = 'hash', events = 'stream',
}

-- The functions that create, update and clear an object. lib/permit_lifecycle and lib/max_hold add them.
local lifecycle = {}

-- In place of the time to a lease's end: the request counts as a start, which is neither renewed nor released.
local STARTED = -2

-- Returns the name under which an object lists a request in its queue and its leases: the holder. An object with a
-- window (a rate limit) counts every request as a *start*, so there each has a name of its own.
local function entry_of(object, request)
  if object.window then
    -- `reserved` is the id of the request with which the controller got this start before the pod was scheduled.
    return request.holder .. '#' .. (request.reserved or request.id)
  end
  return request.holder
end

-- Returns the number of permits in use.
local function in_use(object)
  object.count = object.count or call('ZCARD', object.leases)
  return object.count + object.extra
end

-- True if the object can give a holder so many more permits now. It does not ask whether a waiter goes first.
local function fits(object, holder, permits)
  local is_granting = object.epoch and not object.done and not object.pause
  local has_free_permits = is_granting and object.permits - in_use(object) >= permits
  if not has_free_permits then
    return false
  end
  if object.cap and not shares.allow(object, holder, permits) then -- the holder's namespace would exceed its share
    return false
  end
  if object.slots then -- named permits, of which some may be paused
    return #slots.idle(object) >= permits
  end
  return true
end

-- True if so many permits can never be granted. False for an object with 0 permits, because its next spec may have
-- enough.
local function is_too_large(object, permits)
  return object.permits > 0 and permits > math.min(object.permits, object.cap or permits)
end

-- Records that a lease ends at `moment`, so that the first call from then on runs `review`, and frees it.
local function expect_end(object, moment)
  if moment < object.calm then
    object.calm = moment
    set(object, 'calm', text(moment))
  end
end

-- Returns when the first lease ends; read once until a lease changes. The ranks are text, because Redis formats a
-- numeric argument with 17 digits, which takes as long as a whole command.
local function next_expiry(object)
  if not object.ends then
    local _, first_end = unpack(call('ZRANGE', object.leases, '0', '0', 'WITHSCORES'))
    object.ends = first_end and score_of(first_end) or math.huge
  end
  return object.ends
end

-- Returns the holder at the head of the queue, or false; read once until the queue changes.
local function head_of(object)
  -- `waiters` is the size of `waiting`, and `offers` counts those of them that have got their grant in this call.
  local is_queue_empty = object.waiters <= object.offers
  if is_queue_empty then
    return false
  elseif object.head == nil then
    object.head = call('ZRANGE', object.queue, '0', '0')[1] or false
  end
  return object.head
end

-- Removes a lease from every Redis key that has it, and so frees its permits; false if there is none.
local function drop_lease(object, holder)
  if call('ZREM', object.leases, holder) == 0 then
    return false
  end
  call('UNLINK', lease_key(object, holder), spare_key(object, holder), acquire_keys(object.meta, holder))
  if object.count then
    object.count = object.count - 1
  end
  object.ends = false -- to be read again
  object.changed = true
  local permits = object.extra > 0 and call('HGET', object.weights, holder) -- false for a lease of one permit
  if permits then
    call('HDEL', object.weights, holder)
    object.extra = object.extra - (tonumber(permits) - 1)
    set(object, 'extra', text(object.extra))
  end
  if object.cap then
    shares.add(object, holder, -tonumber(permits or 1))
  end
  if object.slots then
    slots.note_end(object)
  end
  return true
end

-- Ends a lease before its expiry; false if there is none. It also forgets that an earlier lease of the holder has
-- expired, or a later release would answer `expired`.
local function return_lease(object, holder)
  if not drop_lease(object, holder) then
    return false
  end
  if object.expiries > 0 then
    forget(object, 'expired/' .. holder)
  end
  return true
end

-- Ends an expired lease. If it was a grant that its waiter never confirmed, the waiter leaves the queue. Its request
-- stays stored, so that the waiter gets its place back if it returns.
local function end_lease(object, holder, expiry)
  drop_lease(object, holder)
  local was_unconfirmed = object.waiters > 0 and call('HGET', object.waiting, holder)
  if was_unconfirmed then
    call('HDEL', object.waiting, holder)
    object.waiters = object.waiters - 1
    object.lapsed = true -- further waiters may be dead too, so lib/requests checks them
    record(object, 'lapsed', holder, '', '', expiry)
  elseif not object.window then -- at a rate limit, every start ends so
    object.expiries = object.expiries + 1
    set(object, 'expiries', text(object.expiries))
    remember(object, 'expired/' .. holder, object.epoch or '')
    record(object, 'expired', holder, '', '', expiry)
  end
end

-- Frees expired leases. It handles at most 5,000 per call, and the rest counts as in use until the next call.
local function expire(object)
  for _ = 1, EXPIRY_BATCHES do
    local holders_and_ends = members_between(object.leases, '-inf', text(NOW), PAGE, 'WITHSCORES')
    for i = 1, #holders_and_ends, 2 do
      if not may_go_on() then
        return
      end
      local holder, expiry = holders_and_ends[i], holders_and_ends[i + 1]
      -- After an outage, a pod that could not renew its lease gets a grace period to do so.
      local is_prolonged = not object.window and prolong_for_grace(object, holder, expiry)
      if not is_prolonged then
        end_lease(object, holder, expiry)
      end
    end
    if #holders_and_ends < 2 * PAGE then
      break
    end
  end
end

-- Reads the number of waiters and the next expiry, and frees expired leases. Records until when the object is *calm*:
-- nobody waits and no lease expires, so that calls can skip this function. `had_waiters` is true if a waiter has ended
-- the last calm.
local function review(object, had_waiters)
  object.waiters = call('HLEN', object.waiting)
  if object.waiters == 0 and not had_waiters then
    -- Fail before the first write if a user has put something else under our Redis keys. After requests have waited,
    -- that was checked before the first of them queued, and would slow down every hand-over.
    check_types(object, TYPES)
  elseif object.waiters > 0 and object.cap then
    shares.load_queued(object) -- which namespaces have waiters, for `maxPerNamespace`
  end
  -- `finish` compares these two with their values at the end of the call, to see if waiters need a message.
  object.expiry_before = next_expiry(object)
  object.head_before = head_of(object)
  if object.expiry_before <= NOW then
    expire(object)
  end
  if object.epoch and object.waiters == 0 then
    object.calm = math.min(next_expiry(object), NOW + LONGEST_CALM)
    set(object, 'calm', text(object.calm))
  end
end

-- Lets the queue of a missing object, or of a key of one, expire. Redis removes a queue with its last waiter, so the
-- queue loses its TTL when a waiter takes the place of the only other one.
local function expire_queue(object)
  for _, part in ipairs({object.queue, object.ageing, object.waiting}) do
    call('PEXPIRE', part, WAITER_TTL, 'NX')
  end
end

-- Saves what the call has changed of an object that exists.
local function conclude_existing(object)
  local has_pause_or_slots = object.pause or object.slots
  -- `limits.save` stores those, in the hash's fields `paused` and `limit` among others. It must also run while these
  -- fields are left, to remove them once the pause or the slots are gone.
  local has_their_fields = object.limit or object.paused
  if has_pause_or_slots or has_their_fields then
    limits.save(object)
  end
  -- A call that has changed or used a key keeps it alive; one that has only read it does not. That holds even while the
  -- parent is being restored or recreated, because the key's leases still count then.
  -- A read also repairs a lasting key to which a call in a format before 11 has given a TTL.
  local needs_repair = object.parent and object.kept < math.huge and lasting_keys.includes(object)
  if object.parent and (object.changed or object.used or needs_repair) then
    local holders = in_use(object) - object.extra
    conclude_key(object, holders)
  end
  if object.cap then
    shares.save(object)
  end
end

-- Saves what the call has changed of one object. It grants and announces nothing: `finish` in lib/finish does all
-- three.
local function conclude(object)
  if object.epoch then
    conclude_existing(object)
  elseif object.waiters > 0 and object.changed then
    expire_queue(object)
  end
  save(object)
end

-- Returns `object.terms`, the fields of the hash that matter only to waiters. They are read once when needed.
--   policy    'Strict', or 'Backfill' if a request may pass an earlier one that does not fit yet.
--   bypass    `maxBypass`, the ms after which a waiter goes ahead of all priorities.
--   watched   The moment at which the first waiters ask again without being woken: see lib/finish.
--   waited    The sum of all waits in ms.
--   longest   The longest wait in ms.
--   offered   The moment since which a grant to a waiter may be unconfirmed, or 0: see lib/claims.
--   guarded   The moment at which a waiter will check for such grants, or 0.
--   several   '1' once a request for several objects has queued at an object with a `cap`, or else false.
local function terms_of(object)
  if not object.terms then
    local policy, bypass, watched, waited, longest, offered, guarded, several = unpack(call('HMGET', object.meta,
      'policy', 'bypass', 'watched', 'waited', 'longest', 'offered', 'guarded', 'several'))
    object.terms = {
      policy = policy, bypass = tonumber(bypass) or 0, watched = number_in(watched) or 0,
      waited = tonumber(waited) or 0, longest = tonumber(longest) or 0, offered = number_in(offered) or 0,
      guarded = number_in(guarded) or 0, several = several,
    }
  end
  return object.terms
end

-- The fields of `object`, for the kinds that grant permits. lib/latch describes the object of a latch.
--
-- `open` makes the table, which lasts for one call. Assigning to a field stores nothing in Redis. A moment is a number
-- of milliseconds since 1970 on the server's clock, and math.huge means never. A flag is true, or else false or nil.
-- "Unset" means nil or false, because Redis answers false for a missing value.
--
-- Names. All are text. `open` sets them, and they never change.
--   id             The kind and the name, as in 'semaphore/x'. The id of a key is 'semaphore/x/<key>'.
--   meta           The Redis key of the object's hash. The other Redis keys begin with this name.
--   leases         The Redis key of the sorted set of holders, scored by the end of each lease.
--   weights        The Redis key of the hash with the permits of each holder that has more than one.
--   queue          The Redis key of the sorted set of waiting holders, in the order of service.
--   ageing         The Redis key of the sorted set of waiting holders, scored by `request.aged`.
--   waiting        The Redis key of the hash with the request id of each holder that waits or must confirm a grant.
--   events         The Redis key of the stream with the object's history.
--
-- The spec. `open` reads these fields from the hash, and `lifecycle.write_spec` replaces them.
--   permits        The number of permits, or 0 if the object does not exist. `limits.load` restores a hidden number.
--                  `keys.follow` sets 0 for a key whose parent is deleted, or that must wait until `resumes`.
--   ttl            The default length of a lease in ms. With 0, a lease has no end.
--   window         For how many ms a start counts. Nil unless the object limits starts.
--   cap            The number of permits that one namespace may use, `maxPerNamespace`. Nil without a cap.
--   conflict       The `onConflict` of a mutex: 'Skip', 'KeepNewest' or 'Replace'. Nil if requests only queue.
--   keyttl         For how many ms an unused key is kept. It means nothing unless the object is keyed.
--   features       A table of the hash's fields that make the object special, as text by name: see lib/plain. Only the
--                  fields of the spec are kept up to date during the call.
--
-- The state. `open` reads these fields from the hash, where a missing number counts as 0. lib/permit_lifecycle sets
-- them when an epoch begins or ends, and permit_import restores `epoch`, `token` and `done`.
--   epoch          The start of the object's present life in microseconds, as text. False if the object does not exist.
--   token          The last fencing token, as a number. `describe_lease` raises it for each grant, and
--                  `key_lists.make_room` raises a new key's token to the parent's token.
--   extra          The number of permits in use beyond one per lease. `set_permits` and `drop_lease` change it.
--   grants         The number of grants in this epoch. `describe_lease` counts them.
--   expiries       The number of leases that have expired in this epoch. `end_lease` counts them.
--   calm           The moment until which nobody waits and no lease expires, so that `open` can skip `review`.
--                  That moves the moment ahead. `expect_end` moves it back, to 0 for a waiter.
--   done           The moment at which a Once was completed, as text, or else false. once_complete sets it.
--
-- Keyed objects. The first four fields are nil unless the object is a key. `keys.note_parent` sets the first three.
--   key            The name of the key, as text.
--   parent         The Redis key of the parent's hash.
--   parent_id      The id of the parent.
--   inherited      A table with the parent's `version`, `features` and `paused`, and the `permits` that the parent
--                  gives this key. `limits.load` sets it.
--   keyed          The text '<epoch>.<version of the spec>', or false if the hash has none. A key has the parent's
--                  version that its spec was from when the call began. `open` reads it, and lib/keys changes it.
--   used           True if the call may create the key and keeps it alive. False if the call only acts on an existing
--                  key. Nil if the call only mentions the key, or the object is no key. `keys.follow` sets it, and
--                  `key_lists.want` and permit_heartbeat make it true.
--   is_orphan      A flag: the parent's custom resource was deleted, and a successor may still take over the key's
--                  leases and its pause. `keys.follow` sets it.
--   kept           The moment at which Redis forgets the key, or 0. `open` reads it, and lib/key_ttls moves it.
--                  `keys.follow` and `lifecycle.begin_epoch` set 0, so that the parent lists the key again.
--                  `key_lists.keep_paused` and lib/lasting_keys store math.huge.
--   wanted         The moment until which a request for several objects needs the key, or 0. `open` reads it, and
--                  lib/key_lists changes it.
--   resumes        The moment until which the key grants nothing, because Redis has lost leases. `keys.follow` sets it.
--                  Unset unless that moment is ahead.
--   span           The longest time in ms for which this call has given a lease of the key. Nil until `note_span` in
--                  lib/leases sets it.
--   has_new_parts  A flag: `weights` may be new in Redis, and so lack the key's TTL. `set_permits` sets it.
--   is_relisted    A flag: the key has a new end, so the parent's lists need new TTLs. `key_lists.keep_until` sets it.
--
-- Pauses and slots. Each field is unset if the object has no such thing. `pauses.load` sets the first three.
--   paused         The object's own pause as the hash has it, as text. This pause may have ended.
--   own_pause      The object's own pause while it is in force: a table with the moment `ends` and the `stored` text.
--   pause          The pause that counts, as such a table: the object's own or the parent's, whichever ends last.
--   slots          A table with the names, the order and the pauses of the slots. `slots.load` makes it, and lib/slots
--                  and lib/slot_pauses fill it in.
--
-- The stored forms of the permits of an object with a pause or slots. lib/limits sets these fields, and describes the
-- forms. They are unset for any other object.
--   limit          The real number of permits as the hash has it, as text.
--   is_hidden      A flag: the hash has 0 as `permits`, and the real number as `limit`. A new spec clears the flag.
--   narrowed       The text '<limit> <slots>' that was stored when paused slots were left out.
--   is_narrowed    A flag: `narrowed` still matches the hash, so the spec was read from `alllimit` and `allslots`.
--
-- Shared namespaces. These fields matter only while the object has a `cap`.
--   shares         A table with the permits that each namespace uses. Nil until `shares.load` makes it.
--   queued         The namespaces that may have waiters, as text with a space before each. Unset if any namespace may
--                  have waiters. lib/shares and lib/contenders set it.
--
-- The queue during this call.
--   waiters        The number of entries in `waiting`, which includes unconfirmed grants. It is 0 until `review`
--                  counts the entries. Each function that adds or removes an entry adjusts the number.
--   head_before    The head of the queue when the object was opened, or false for an empty queue. `review` sets it, so
--                  it is nil for a calm object.
--   expiry_before  The moment of the first expiry when the object was opened. `review` sets it, so it is nil for a
--                  calm object.
--   promoted       A flag: the aged waiters have been moved ahead. `promote` sets it, and `enter_queue` clears it when
--                  an aged request enters.
--   offers         The number of grants to waiters in this call that must be checked. `note_offer` counts them from 0.
--   skipped        The number of waiters that this call has dropped, or whose grant it has taken back. lib/requests and
--                  lib/claims count them from 0.
--   lapsed         A flag: a grant was not confirmed, so further waiters may be dead. `end_lease` and lib/claims set
--                  it.
--   undecided      The first moment at which an untaken message will prove that its waiter is gone, or math.huge. Nil
--                  until `check_grants` has checked the grants.
--   moment         The moment at which the object next changes by itself. `arm` in lib/finish sets it. Nil before that,
--                  and if the queue is empty.
--
-- Caches. Each is filled when it is first needed.
--   count          The number of leases. False until `in_use` or lib/shares counts them. `add_lease` and `drop_lease`
--                  adjust the number, and lib/permit_lifecycle sets 0 when it clears the leases.
--   ends           The moment at which the first lease ends. False until `next_expiry` reads it, and again after a
--                  lease is renewed or ended.
--   head           The holder at the head of the queue, or false for an empty queue. Nil until `head_of` reads it, and
--                  again after the queue changes.
--   terms          A table of the hash's fields that matter only to waiters, which `terms_of` describes. Nil until
--                  that reads it, and again after a new spec.
--   ranks          A table with the ranks of the first waiting holders, from 0. Nil until permit_heartbeat reads it.
--   newest         A table with the `time`, `work`, `holder` and `stops` of a mutex's newest request. Nil until
--                  lib/newest reads or replaces it.
--   oldest         A moment before which no lease was granted that can still become overdue. lib/max_hold sets it while
--                  the object is opened. Nil if the object had no `maxHold` then.
--   past_grants    A list of the grants in the history, with the `token` at which they were read. Nil until
--                  lib/hold_records reads it.
--
-- What the end of the call must do.
--   fields         A table of the hash's fields that are still to be written, as text by name. `set` adds a field, and
--                  `save` writes and empties the table.
--   changed        A flag: the object must be announced. `record` sets it, as does each change without an event.
--   has_new_spec   A flag: the waiters must be checked against a new spec. `lifecycle.write_spec` sets it, and
--                  `eject_all` clears it.
--   is_new         A flag: the object did not exist before this call. `lifecycle.begin_epoch` sets it for lib/ejection.
--   needs_review   A flag: `newest` has changed, so waiters may have lost. lib/conflicts sets and clears it.

-- Returns the table of a plain object, given the result of `plain.read_main`. The second and third result are the
-- stored `calm` and the stored token, as text.
local function new_object(id, meta, main_values)
  local epoch, permits, ttl, token, extra, grants, expiries, calm = unpack(main_values, 1, 8)
  local object = {
    id = id, meta = meta, leases = meta .. ':leases', weights = meta .. ':weights', queue = meta .. ':queue',
    ageing = meta .. ':ageing', waiting = meta .. ':waiting', events = meta .. ':events', epoch = epoch,
    permits = number_in(permits) or 0, ttl = tonumber(ttl) or 0, token = tonumber(token) or 0,
    extra = number_in(extra) or 0, grants = tonumber(grants) or 0, expiries = number_in(expiries) or 0,
    calm = number_in(calm) or 0, keyed = false, kept = 0, wanted = 0, features = {}, done = false, keyttl = WAITER_TTL,
    waiters = 0, changed = false, fields = {}, count = false, ends = false, offers = 0, skipped = 0,
    has_new_spec = false,
    -- Naming the unset fields makes room for them. A table that grows later copies all its fields.
    head = nil, head_before = nil, expiry_before = nil, terms = nil, promoted = nil, moment = nil,
  }
  return object, calm, token
end

-- Reads the features of an object, and the fields that come with them.
local function load_features(object, main_values, stored_token)
  local values, features = plain.read_further(object.meta, main_values)
  local keyed, kept, wanted, stored_sums = unpack(values, 1, 4)
  object.keyed, object.kept, object.wanted = keyed, kept and score_of(kept) or 0, number_in(wanted) or 0
  object.features, object.done, object.conflict = features, features.done or false, features.conflict
  object.cap, object.window = number_in(features.cap), number_in(features.window)
  object.keyttl = tonumber(features.keyttl) or WAITER_TTL
  if features.limit or features.paused or object.parent then
    limits.load(object, features.limit, features.paused) -- pauses, slots, and what a key inherits
  end
  if object.cap then
    shares.load(object, stored_sums, stored_token)
  end
end

-- Opens an object and brings it up to date: expired leases end, and a key gets its parent's spec. No function reads an
-- object in another way. `use` says whether a missing key is created, and whether the call keeps a key alive: see
-- `keys.follow`.
local function open(id, meta, use)
  local main_values = meta == KEY and KEY_HASH or plain.read_main(meta)
  KEY_HASH = nil -- the call may write from now on
  local object, stored_calm, stored_token = new_object(id, meta, main_values)
  keys.note_parent(object)
  OBJECTS[#OBJECTS + 1] = object
  OBJECTS[id] = object
  if object.parent or not object.epoch or not plain.lacks_features(main_values) then
    load_features(object, main_values, stored_token)
  end
  if object.calm <= NOW then -- until then, neither the queue nor the leases need to be read
    review(object, stored_calm == '0')
  end
  keys.follow(object, use, lifecycle)
  if object.features.maxhold and object.epoch then
    lifecycle.review_leases(object) -- marks those that have exceeded maxHold
  end
  return object
end

-- Fails if a request names more objects than one call can look after.
local function check_count(objects)
  if objects > OBJECTS_LIMIT then
    error('KONDUCTOR a request may name ' .. OBJECTS_LIMIT .. ' objects, got ' .. objects, 0)
  end
end

-- Opens the object that KEY names. `use` is that of `open`.
local function object_for(use)
  return open(id_of(KEY), KEY, use)
end

-- Opens the object that KEY names, for a call that neither creates nor uses a key of a keyed object. So the call is not
-- refused for naming a key of an object that has none, or the reverse.
local function object_of_key()
  return object_for(MENTIONS)
end

-- Returns the object with an id, and opens it if this call has not done so yet.
local function object_named(id, use)
  return OBJECTS[id] or open(id, meta_of(id), use or MENTIONS)
end
