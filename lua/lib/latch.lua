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
--@import retries: memory_key, next_epoch, recall
--@export answered, await_creation, begin_life, change, clear_fields, finish, latch, look_again, note_name, number
--@export open_for, register, tell, tell_progress, unregister
--@export is_whole

-- True for a keyed object itself. Only its keys wait, open and fail.
local function is_whole(object)
  return object.keyed and not object.parent
end

local WATCHERS = 6
local PROGRESS_INTERVAL = 1000

-- Further Redis keys of each kind of latch: zsets, and the hash `called`.
local PARTS = {
  barrier = {'arrivals', 'cycles', 'coming', 'called'}, waitgroup = {'members', 'finished', 'coming', 'called'},
  gate = {},
}

-- The fields of `object`, for a latch. lib/permits describes the object of the kinds that grant permits.
--
-- `latch` makes the table, which lasts for one call. A flag is true, or else false or nil. Code that serves both
-- mechanisms knows a latch by its lack of `leases`.
--
-- Names. `latch` sets them, and they never change. All but `parts` are text.
--   id             The kind and the name, as in 'barrier/x'. The id of a key is 'barrier/x/<key>'.
--   meta           The Redis key of the latch's hash. The other Redis keys begin with this name.
--   events         The Redis key of the stream with the latch's history.
--   waiters_key    The Redis key of the sorted set of waiting requests, scored by the expiry of each heartbeat.
--   parts          A list of the Redis keys that PARTS gives this kind. They are removed when an epoch ends.
--
-- The parts. Each is a Redis key that `latch` sets, and is nil for a kind that lacks the part.
--   arrivals       A barrier's sorted set of the arrivals in the current cycle, scored by their times.
--   cycles         A barrier's sorted set of attempts and cyclic arrivals, scored by the last cycle of each.
--   members        A wait group's sorted set of the named members that are not done, scored by when they were added.
--   finished       A wait group's sorted set of finished members, scored by their times, or by 0 if they do not count.
--   coming         The sorted set of the participants that a barrier or a wait group expects: see lib/coming.
--   called         The hash with the names of a barrier's or a wait group's participants, and the notes of lib/notes.
--
-- The state. `latch` sets these fields first. lib/latch_lifecycle clears the first three when a key ends with its
-- parent.
--   state          A table of all fields of the hash, as text under the names that docs/redis.md lists. It is empty if
--                  the latch does not exist. `change` and `clear_fields` keep it up to date.
--   epoch          The start of the latch's present life in microseconds, as text. False if the latch does not exist.
--                  `begin_life` and `import` change it.
--   fields         A table of the hash's fields that are still to be written, as text by name. `change` and `set` add a
--                  field, and `save` writes and empties the table.
--   changed        A flag: `finish` must announce the latch. `change` and `record` set it, as does a change of the
--                  waiters or of the expected participants.
--
-- Keyed latches. All but `keyed` are nil unless the latch is a key. `keys.note_parent` sets the first three.
--   key            The name of the key, as text.
--   parent         The Redis key of the parent's hash.
--   parent_id      The id of the parent.
--   keyed          The text '<epoch>.<version of the spec>', or false if the hash has none. A key has the parent's
--                  version that its spec was from when the call began. `latch` reads it, and lib/keys changes it.
--   used           A flag: the call may create the key, and keeps it alive. `keys.follow` sets it.
--   resumes        Always false or nil. `keys.follow` sets it for any key, but only keys with permits are delayed.
--   kept           Always 0 or nil. `keys.follow` sets it for any key, but only keys with permits need it.
--   is_relisted    A flag: the key has a new end, so the parent's lists need new TTLs. `key_lists.keep_until` sets it.
--
-- Caches. Each is nil until lib/participants needs it.
--   rows_by_work   A table that lists, for each work, the counted rows that have a uid in place of the work's id.
--   has_adopted    A flag: `participants.repeated` has looked up the work behind such uids in this call.

-- Opens the latch that the call is routed by, and reads its hash.
local function latch()
  local id = id_of(KEY)
  local object = {
    id = id, meta = KEY, waiters_key = waiters_key(KEY), events = KEY .. ':events', parts = {}, fields = {},
    changed = false,
  }
  local types = {waiters_key = 'zset', events = 'stream'}
  for i, part in ipairs(PARTS[string.match(id, '^%a+')] or {}) do
    object.parts[i] = KEY .. ':' .. part
    object[part] = object.parts[i]
    types[part] = part == 'called' and 'hash' or 'zset'
  end
  local flat = read_fields(object.meta)
  local fields = {}
  for i = 1, #flat, 2 do
    fields[flat[i]] = flat[i + 1]
  end
  object.state = fields
  object.epoch, object.keyed = fields.epoch or false, fields.keyed or false
  keys.note_parent(object)
  if not object.epoch then
    check_types(object, types)
  end
  return object
end

-- Returns a field of the latch's hash as a number, or 0 if it is missing or empty.
local function number(object, field)
  return tonumber(object.state[field] or '') or 0
end

-- Changes a field, both in Redis (with save) and for this call.
local function change(object, field, value)
  object.state[field] = value
  set(object, field, value)
  object.changed = true
end

-- Removes fields, both in Redis (at once) and for this call.
local function clear_fields(object, fields)
  for _, field in ipairs(fields) do
    object.state[field] = nil
    object.fields[field] = nil
    call('HDEL', object.meta, field)
  end
end

-- Starts a new epoch in a `phase`: removes the parts, and clears `fields`. The waiters, the history and the replies for
-- retries stay.
local function begin_life(object, phase, fields)
  for _, part in ipairs(object.parts) do
    call('UNLINK', part)
  end
  object.epoch = next_epoch(object)
  change(object, 'epoch', object.epoch)
  change(object, 'created', text(NOW))
  change(object, 'phase', phase)
  clear_fields(object, fields)
  clear_fields(object, {'began'})
  if is_whole(object) then
    keys.end_all(object)
  end
end

-- Notes the name under which people know an arrival or a member, such as that of its Job.
local function note_name(object, id, name)
  if name and name ~= '' and name ~= id then
    call('HSET', object.called, id, name)
  end
end

-- Counts a waiter that listens.
local function register(object, request)
  if keep_listener(object.meta, request) then
    object.changed = true
  end
end

-- Counts a waiter of a latch that does not exist yet.
local function await_creation(object, request)
  note_awaited(object, keep_listener(object.meta, request))
end

-- Removes a listening waiter from the count.
local function unregister(object, request)
  if drop_listener(object.meta, request) and object.epoch then
    object.changed = true
  end
end

-- Returns how many ms ago an open latch has opened, by the moment in a field; 0 if it was opened manually.
local function open_for(object, field)
  local opened = number(object, field)
  return opened > 0 and math.max(0, NOW - opened) or 0
end

-- Returns in how many ms a waiter should ask again, or -1. A few ask at the deadline `moment` itself, which makes the
-- latch fail. The others would ask later, by when a message has told them.
local function look_again(object, moment, request)
  local left = until_moment(moment)
  if left < 0 then
    return -1
  end
  local rank = call('ZRANK', object.waiters_key, request) or 0
  return rank <= WATCHERS and left + 25 * rank or left + 250 + 10 * rank
end

-- Publishes "open|failed|progress <epoch> <cycle> <count> <target> [reason or waiter]".
local function tell(object, word, cycle, count, target, reason)
  local message = table.concat({word, object.epoch, cycle, text(count), text(target)}, ' ')
  broadcast(object, reason and message .. ' ' .. reason or message)
end

-- Publishes the progress of a waiting latch at most once a second. The waiter named in the message asks again after
-- that, and so publishes what was held back.
local function tell_progress(object, count, target, note)
  local shown = text(count) .. (note and ' ' .. note or '')
  if object.state.phase == 'Waiting' and shown ~= (object.state.shown or '0')
    and NOW - number(object, 'progress') >= PROGRESS_INTERVAL then
    change(object, 'progress', text(NOW))
    change(object, 'shown', shown)
    local first = call('ZRANGE', object.waiters_key, 0, 0)[1]
    tell(object, 'progress', object.state.cycle, count, target, note and (first or '-') .. ' ' .. note or first)
  end
end

-- Returns the reply that a request got before, or nil for a new request.
local function answered(object, request)
  local before = recall(object, request)
  if not before then
    return nil
  end
  call('PEXPIRE', memory_key(object, request), MEMORY_TTL) -- a write, for callers that wait for replicas
  local reply = {}
  for word in string.gmatch(string.sub(before, 1, 1000), '%S+') do
    reply[#reply + 1] = word
  end
  return reply
end

-- Lets an unused key end by itself, but not before its deadline, nor while it is waited for.
local function keep(object)
  local count = listening(object.meta)
  local moment = NOW + math.max(number(object, 'keyttl'), count > 0 and WAITER_TTL or 0)
  moment = math.max(moment, number(object, 'deadline'))
  key_lists.keep_until(object, moment, {object.meta, object.events, unpack(object.parts)})
  key_lists.note_use(object, count, count > 0 and moment)
end

-- Notes in the parent the newest epoch, and the newest `began`, of its keys that have opened. A read does so too, for
-- the keys that the functions of an earlier release have opened.
local function note_success(object)
  local has_opened = object.state.phase == 'Open' or number(object, 'lastcycle') > 0
  if has_opened and number(object, 'epoch') > (tonumber(call('HGET', object.parent, 'succeeded')) or 0) then
    try('HSET', object.parent, 'succeeded', object.epoch)
  end
  local began = has_opened and number(object, 'began') or 0
  if began > 0 and began > (tonumber(call('HGET', object.parent, 'succeededbegan')) or 0) then
    try('HSET', object.parent, 'succeededbegan', object.state.began)
  end
end

-- Ends a call: saves the fields, renews the TTLs of a key, and announces a change.
local function finish(object)
  save(object)
  if object.parent and object.epoch then
    note_success(object)
  end
  if object.parent and object.epoch and (object.changed or object.used) then
    keep(object)
  end
  if object.changed then
    announce(object)
  end
end
