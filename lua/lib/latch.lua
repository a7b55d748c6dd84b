-- Opens and saves *latches*: barriers, wait groups and gates, which let all their waiters go at once. The waiters stand
-- in no queue, but listen on the channel `<object>:state`.
--
-- Keeps the hash `<object>`. A latch exists while that has an `epoch`. A new epoch begins without the Redis keys in
-- PARTS, so nothing that was counted in one epoch counts in the next. In the parent of keys, `note_success` raises the
-- fields `succeeded` and `succeededbegan`.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object, its *parent*: `barrier/etl/monday` is a key of `barrier/etl`.
-- A *cycle* lasts until a barrier opens or a wait group is done. Cyclic barriers and wait groups can have several.

--@import journal: announce, broadcast, check_types, note_awaited, read_fields, save, set
--@import key_lists: key_lists
--@import keys: keys
--@import listeners: drop_listener, keep_listener, listening
--@import names: id_of, waiters_key
--@import retries: next_epoch, recall_request
--@export await_creation, change, clear_fields, is_parent, ms_since_opening, ms_until_next_poll, number
--@export publish_progress, publish_state, read_latch, register_waiter, save_and_announce, start_epoch, store_name
--@export stored_reply, unregister_waiter

local PROGRESS_INTERVAL = 1000 -- ms
local LONGEST_STORED_REPLY = 1000 -- characters

-- When waiters ask again after a deadline: those up to a rank at once, and the others after a delay. Each rank adds a
-- gap, so that they do not all call together. Times are in ms.
local LAST_PROMPT_RANK = 6
local PROMPT_GAP = 25
local LATE_DELAY = 250
local LATE_GAP = 10

-- Further Redis keys of each kind of latch: zsets, and the hash `called`.
local PARTS = {
  barrier = {'arrivals', 'cycles', 'coming', 'called'}, waitgroup = {'members', 'finished', 'coming', 'called'},
  gate = {},
}

-- The fields of `object`, for a latch. lib/permits describes the object of the kinds that grant permits.
--
-- `read_latch` makes the table, which lasts for one call. A flag is true, or else false or nil. Code that serves both
-- mechanisms knows a latch by its lack of `leases`.
--
-- Names. `read_latch` sets them, and they never change. All but `parts` are text.
--   id             The kind and the name, as in 'barrier/x'. The id of a key is 'barrier/x/<key>'.
--   meta           The Redis key of the latch's hash. The other Redis keys begin with this name.
--   events         The Redis key of the stream with the latch's history.
--   waiters_key    The Redis key of the sorted set of waiting requests, scored by the expiry of each heartbeat.
--   parts          A list of the Redis keys that PARTS gives this kind. They are removed when an epoch ends.
--
-- The parts. Each is a Redis key that `read_latch` sets, and is nil for a kind that lacks the part.
--   arrivals       A barrier's sorted set of the arrivals in the current cycle, scored by their times.
--   cycles         A barrier's sorted set of attempts and cyclic arrivals, scored by the last cycle of each.
--   members        A wait group's sorted set of the named members that are not done, scored by when they were added.
--   finished       A wait group's sorted set of finished members, scored by their times, or by 0 if they do not count.
--   coming         The sorted set of the participants that a barrier or a wait group expects: see lib/coming.
--   called         The hash with the names of a barrier's or a wait group's participants, and the notes of lib/notes.
--
-- The state. `read_latch` sets these fields first. lib/latch_lifecycle clears the first three when a key ends with its
-- parent.
--   state          A table of all fields of the hash, as text under the names that storage/keys.py lists. It is empty
--                  if the latch does not exist. `change` and `clear_fields` keep it up to date.
--   epoch          The start of the latch's present life in microseconds, as text. False if the latch does not exist.
--                  `start_epoch` and `import` change it.
--   fields         A table of the hash's fields that are still to be written, as text by name. `change` and `set` add a
--                  field, and `save` writes and empties the table.
--   changed        A flag: `save_and_announce` must announce the latch. `change` and `record` set it, as does a change
--                  of the waiters or of the expected participants.
--
-- Keyed latches. All but `keyed` are nil unless the latch is a key. `keys.note_parent` sets the first three.
--   key            The name of the key, as text.
--   parent         The Redis key of the parent's hash.
--   parent_id      The id of the parent.
--   keyed          The text '<epoch>.<version of the spec>', or false if the hash has none. A key has the parent's
--                  version that its spec was from when the call began. `read_latch` reads it, lib/keys changes it.
--   used           A flag: the call may create the key, and keeps it alive. `keys.follow` sets it.
--   resumes        Always false or nil. `keys.follow` sets it for any key, but only keys with permits are delayed.
--   kept           Always 0 or nil. `keys.follow` sets it for any key, but only keys with permits need it.
--   is_relisted    A flag: the key has a new end, so the parent's lists need new TTLs. `key_lists.keep_until` sets it.
--
-- Caches. Each is nil until lib/participants needs it.
--   rows_by_work   A table that lists, for each work, the counted rows that have a uid in place of the work's id.
--   has_adopted    A flag: lib/participants has looked up the work behind such uids in this call.

-- Returns the `object` of the latch that the call is routed by, with its hash as it is stored. `load_latch` in
-- lib/latch_lifecycle also brings a key up to date with its parent.
local function read_latch()
  local id = id_of(KEY)
  local object = {
    id = id, meta = KEY, waiters_key = waiters_key(KEY), events = KEY .. ':events', parts = {}, fields = {},
    changed = false,
  }
  local kind_name = string.match(id, '^%a+')
  local types = {waiters_key = 'zset', events = 'stream'}
  for i, part in ipairs(PARTS[kind_name] or {}) do
    object.parts[i] = KEY .. ':' .. part
    object[part] = object.parts[i]
    types[part] = part == 'called' and 'hash' or 'zset'
  end
  local names_and_values = read_fields(object.meta)
  local state = {}
  for i = 1, #names_and_values, 2 do
    local name, value = names_and_values[i], names_and_values[i + 1]
    state[name] = value
  end
  object.state = state
  object.epoch = state.epoch or false
  object.keyed = state.keyed or false
  keys.note_parent(object)
  if not object.epoch then
    check_types(object, types) -- the call may create the latch, and must not fail halfway
  end
  return object
end

-- True for a keyed object itself, as opposed to one of its keys. Only the keys wait, open and fail.
local function is_parent(object)
  return object.keyed and not object.parent
end

-- Returns a field of the latch's hash as a number, or 0 if it is missing or empty.
local function number(object, field)
  return tonumber(object.state[field] or '') or 0
end

-- Changes a field of the hash: for this call at once, and in Redis with `save_and_announce`.
local function change(object, field, value)
  object.state[field] = value
  set(object, field, value)
  object.changed = true
end

-- Removes fields of the hash at once, both in Redis and for this call.
local function clear_fields(object, fields)
  for _, field in ipairs(fields) do
    object.state[field] = nil
    object.fields[field] = nil
    call('HDEL', object.meta, field)
  end
end

-- Starts a new epoch in a `phase`: removes the parts, and clears `fields`. The waiters, the history and the replies for
-- retries stay.
local function start_epoch(object, phase, fields)
  for _, part in ipairs(object.parts) do
    call('UNLINK', part)
  end
  object.epoch = next_epoch(object)
  change(object, 'epoch', object.epoch)
  change(object, 'created', text(NOW))
  change(object, 'phase', phase)
  clear_fields(object, fields)
  clear_fields(object, {'began'})
  if is_parent(object) then
    keys.end_all(object)
  end
end

-- Stores the name under which people know an arrival or a member, such as that of its Job.
local function store_name(object, id, name)
  if name and name ~= '' and name ~= id then
    call('HSET', object.called, id, name)
  end
end

-- Counts the waiter with the id `request`, or renews its heartbeat. A new waiter changes the latch's status.
local function register_waiter(object, request)
  local is_new = keep_listener(object.meta, request)
  if is_new then
    object.changed = true
  end
end

-- Counts a waiter of a latch that does not exist yet, and lists the latch among the namespace's awaited objects.
local function await_creation(object, request)
  local is_new = keep_listener(object.meta, request)
  note_awaited(object, is_new)
end

-- Removes a listening waiter from the count.
local function unregister_waiter(object, request)
  local was_counted = drop_listener(object.meta, request)
  if was_counted and object.epoch then
    object.changed = true
  end
end

-- Returns how many ms ago an open latch has opened. `field` has that moment; without it, as for a gate that was opened
-- manually, the result is 0.
local function ms_since_opening(object, field)
  local opened_at = number(object, field)
  return opened_at > 0 and math.max(0, NOW - opened_at) or 0
end

-- Returns in how many ms a waiter should ask again, or -1 if the latch has no `deadline`. A latch fails only when a
-- call finds its deadline passed, so a few waiters ask right then. The others would ask later, by when a message has
-- told them of the failure.
local function ms_until_next_poll(object, deadline, request)
  local ms_left = until_moment(deadline)
  if ms_left < 0 then
    return -1
  end
  local rank = call('ZRANK', object.waiters_key, request) or 0
  if rank <= LAST_PROMPT_RANK then
    return ms_left + PROMPT_GAP * rank
  end
  return ms_left + LATE_DELAY + LATE_GAP * rank
end

-- Publishes '<word> <epoch> <cycle> <count> <target> [<remark>]' to the waiters. `word` is open, failed or progress.
-- `count` and `target` show how far the latch is, such as 2 of 3 arrivals.
local function publish_state(object, word, cycle, count, target, remark)
  local message = table.concat({word, object.epoch, cycle, text(count), text(target)}, ' ')
  if remark then
    message = message .. ' ' .. remark
  end
  broadcast(object, message)
end

-- Publishes the progress of a waiting latch, if it has changed, at most once a second. The optional `note` says what is
-- missing. The message names one waiter, which asks again after that second, and so publishes what was held back.
-- The field `shown` has the progress that was published last, and `progress` has the moment of that.
local function publish_progress(object, count, target, note)
  local note_suffix = note and ' ' .. note or ''
  local shown = text(count) .. note_suffix
  local has_news = object.state.phase == 'Waiting' and shown ~= (object.state.shown or '0')
  local is_due = has_news and NOW - number(object, 'progress') >= PROGRESS_INTERVAL
  if not is_due then
    return
  end
  change(object, 'progress', text(NOW))
  change(object, 'shown', shown)
  local first_waiter = call('ZRANGE', object.waiters_key, 0, 0)[1]
  local remark = first_waiter
  if note then
    remark = (first_waiter or '-') .. note_suffix
  end
  publish_state(object, 'progress', object.state.cycle, count, target, remark)
end

-- Returns the reply that was stored for a request, as a list of words, or nil unless the call is a retry. Call it
-- before the latch is loaded, which may create a key that has ended since the first call.
local function stored_reply(request)
  local stored = recall_request(request)
  if not stored then
    return nil
  end
  local reply = {}
  for word in string.gmatch(string.sub(stored, 1, LONGEST_STORED_REPLY), '%S+') do
    reply[#reply + 1] = word
  end
  return reply
end

-- Lets a key expire once it was unused for `keyttl`, but not before its deadline, nor while it is waited for. Also
-- updates the key's entries in the lists of its parent.
local function renew_key(object)
  local waiter_count = listening(object.meta)
  local has_waiters = waiter_count > 0
  local ttl = math.max(number(object, 'keyttl'), has_waiters and WAITER_TTL or 0)
  local expiry = math.max(NOW + ttl, number(object, 'deadline'))
  key_lists.keep_until(object, expiry, {object.meta, object.events, unpack(object.parts)})
  local in_use_until = has_waiters and expiry
  key_lists.note_use(object, waiter_count, in_use_until)
end

-- Returns a field of the hash of a key's parent as a number, or 0.
local function parent_number(object, field)
  return tonumber(call('HGET', object.parent, field)) or 0
end

-- Notes in the parent the newest epoch, and the newest `began`, of its keys that have opened. `began` is the creation
-- of a key's oldest Job or pod. They show whether a later run has succeeded since a key has failed. A read notes them
-- too, for the keys that have opened in a format before 6, which lacks these fields.
local function note_success(object)
  local has_opened = object.state.phase == 'Open' or number(object, 'lastcycle') > 0
  if not has_opened then
    return
  end
  if number(object, 'epoch') > parent_number(object, 'succeeded') then
    try('HSET', object.parent, 'succeeded', object.epoch)
  end
  local began = number(object, 'began')
  if began > 0 and began > parent_number(object, 'succeededbegan') then
    try('HSET', object.parent, 'succeededbegan', object.state.began)
  end
end

-- Ends a call: saves the fields, renews the TTLs of a key, and tells the controller if the latch has changed.
local function save_and_announce(object)
  save(object)
  local is_existing_key = object.parent and object.epoch
  if is_existing_key then
    note_success(object)
    if object.changed or object.used then
      renew_key(object)
    end
  end
  if object.changed then
    announce(object)
  end
end
