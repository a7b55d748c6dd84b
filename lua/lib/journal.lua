-- Records what a call has changed, and tells the controller and the waiters. It writes the fields of the object's hash
-- that other files have `set`, and keeps:
-- - `<object>:events`, a stream of about 500 events. Each begins with `type holder token permits detail name`.
-- - `<object>:history`, a stream of about 2,000 events on the leases of a keyed object's keys. It has a TTL.
-- - `<namespace>:dirty`, a zset of changed object -> its last change. Beyond DIRTY_LIMIT, the oldest entry is dropped.
-- - `<namespace>:awaited`, a zset of absent object -> until when it counts as awaited.
-- - `<namespace>:wake:<request>`, the list of messages for one queued waiter. It expires WAITER_TTL after the last.
-- It publishes on the channels `<namespace>:nudge` and `<object>:state`. No call fails because it may not publish.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- `object.meta` is the Redis key of the object's hash, and `object.parent` that of its parent's. `try` is `call`, but
-- returns an error instead of raising it.

--@import names: awaited_key, dirty_key, is_parked, wake_key
--@import records: records
--@import saved_events: saved_events
--@export HISTORY_LENGTH, announce, announce_at, broadcast, check_types, drop_past, note_awaited, read_fields, record
--@export save, set, wake

local HISTORY_LENGTH = '500'
local KEYED_HISTORY_LENGTH = '2000'
local KEYED_HISTORY_TTL = '604800000' -- a week
local DIRTY_LIMIT = 10000
local MOST_FIELDS = 200 -- in the hash of an object
local DROPPED_AT_ONCE = 1000
local NOTHING = {}

-- Events of a key that its parent's history has too. The controller reports them.
local REPORTED = {
  opened = true, failed = true, closed = true, expired = true, lost = true, reclaimed = true, ['force-released'] = true,
  reopened = true, superseded = true, overdue = true,
}

-- Events that begin, change or end the leases of a key. explain/past/leases.py reads them.
local ABOUT_LEASES = {
  granted = true, resized = true, joined = true, superseded = true, overdue = true, released = true, reclaimed = true,
  ['force-released'] = true, expired = true, lapsed = true, returned = true, completed = true, failed = true,
  reset = true, deleted = true, ['hold-ended'] = true,
}

-- Collects a field of the object's hash; save() writes all of them at once. Setting a field again replaces it, because
-- a function that ends thousands of leases must not pass thousands of arguments.
local function set(object, field, value)
  object.fields[field] = value
end

-- Writes the fields that `set` has collected. An object that does not exist gets no new hash, which would have no TTL.
local function save(object)
  local list = records.append({}, object.fields)
  if #list > 0 and (object.epoch or call('HLEN', object.meta) > 0) then
    -- Unless the object has changed, the fields only say when to check it again. At maxmemory, failing to write those
    -- must not fail the call.
    local write = object.changed and call or redis.pcall
    write('HSET', object.meta, unpack(list))
    object.fields = {}
  end
end

local function check_type(key, wanted)
  local actual = call('TYPE', key).ok
  if actual ~= wanted and actual ~= 'none' then
    error('WRONGTYPE ' .. key .. ' is a ' .. actual .. ' and must be a ' .. wanted)
  end
end

-- Fails before the first write if one of the object's Redis keys has the wrong type. `types` maps the fields of
-- `object` that name Redis keys to their types, as in `{events = 'stream'}`.
local function check_types(object, types)
  for part, wanted in pairs(types) do
    check_type(object[part], wanted)
  end
  check_type(dirty_key(), 'zset')
end

-- Returns all fields of an object's hash, as a flat list. Fails if it is something much larger.
local function read_fields(meta)
  if call('HLEN', meta) > MOST_FIELDS then
    error('WRONGTYPE ' .. meta .. ' has more fields than an object', 0)
  end
  return weigh(call('HGETALL', meta)) -- `weigh` fails a call that has read too much text in all
end

-- Appends an event to the second stream of a keyed object, in which the leases of its keys outlive the keys. `object`
-- is the keyed object or one of its keys; `record` describes the other parameters. The stream has a TTL, because
-- an object that was deleted in a format before 5 has left it behind.
local function record_in_keyed_history(object, kind, holder, token, permits, detail, more)
  local keyed_meta = object.parent or object.meta
  local history = keyed_meta .. ':history'
  local limit, ttl = '', KEYED_HISTORY_TTL
  local is_parent_known = object.inherited and object.inherited.version -- only an existing parent has a version
  if kind == 'granted' then -- a grant records the key's number of permits, and proves that the object exists
    limit = text(object.permits)
  elseif not is_parent_known and not call('HGET', keyed_meta, 'epoch') then
    ttl = WAITER_TTL -- the keyed object is missing, so its history ends soon
  end
  if kind == 'completed' then
    detail = '' -- this is the result of a Once, which says nothing about its lease
  end
  try('XADD', history, 'MAXLEN', '~', KEYED_HISTORY_LENGTH, '*', 'type', kind, 'holder', holder, 'token', token,
    'permits', permits, 'detail', detail, 'key', object.key or '', 'limit', limit, unpack(more))
  try('PEXPIRE', history, ttl)
end

-- Appends an event to the object's history, and marks the object as changed. `kind` is its type, such as 'granted'.
-- `holder`, `token` and `permits` are text, and empty where they do not apply. The other parameters are optional:
--   detail   text whose meaning depends on the type: see docs/redis.md
--   name     the name by which people know the holder, such as that of its Job
--   slots    the names of the permits that were granted
--   more     a list of further names and values
-- All events begin with the same fields in the same order, so a stream node stores the names only once.
local function record(object, kind, holder, token, permits, detail, name, slots, more)
  detail, name, more = detail or '', name or '', more or NOTHING
  if slots then
    more = {'slots', slots, unpack(more)}
  end
  call('XADD', object.events, 'MAXLEN', '~', HISTORY_LENGTH, '*', 'type', kind, 'holder', holder,
    'token', token, 'permits', permits, 'detail', detail, 'name', name, unpack(more))

  -- An object that grants permits has further streams, which keep the events of its leases for longer.
  if object.leases then
    if saved_events.is_of_request(kind, holder, token) then
      if object.epoch then
        saved_events.note_request(object, kind) -- copies the events of leases before requests push them out
      end
    elseif object.parent then
      if ABOUT_LEASES[kind] then
        record_in_keyed_history(object, kind, holder, token, permits, detail, more)
      end
    elseif object.keyed then
      record_in_keyed_history(object, kind, holder, token, permits, detail, more)
    end
  end

  if not object.epoch then
    call('PEXPIRE', object.events, WAITER_TTL) -- nothing else would remove the history of a missing object
  end
  if object.parent and REPORTED[kind] then
    -- NOMKSTREAM: a history that has vanished with its object must not return.
    try('XADD', object.parent .. ':events', 'NOMKSTREAM', 'MAXLEN', '~', HISTORY_LENGTH, '*', 'type', kind,
      'holder', holder, 'token', token, 'permits', permits, 'detail', detail, 'name', name, 'key', object.key)
  end
  object.changed = true
end

-- Tells the controller that the object `id` has changed. `prefix` is the beginning of the namespace's Redis keys, and
-- `now` the time as text. A PUBLISH that an ACL forbids must not leave work half done.
local function announce_at(prefix, id, now)
  local dirty = prefix .. 'dirty'
  if call('ZADD', dirty, now, id) == 1 then -- the object was not in the set
    call('PEXPIRE', dirty, DIRTY_TTL)
    if call('ZCARD', dirty) > DIRTY_LIMIT then
      call('ZREMRANGEBYRANK', dirty, 0, 0)
    end
  end
  try('PUBLISH', prefix .. 'nudge', id)
end

-- Announces a change; the last step of a function. A key is announced by the name of its parent.
local function announce(object)
  announce_at(PREFIX, object.parent_id or object.id, text(NOW))
end

-- Removes a batch of the members of a sorted set whose score is a time up to now, and returns them.
local function drop_past(key)
  local past = members_between(key, '-inf', text(NOW), DROPPED_AT_ONCE)
  if #past > 0 then
    call('ZREM', key, unpack(past))
  end
  return past
end

-- Records that a request waits for an absent object. No other Redis key would show that wait. If the waiter `is_new`,
-- the subscribers of `nudge` are told. The object does not become dirty: the controller has nothing to reconcile.
local function note_awaited(object, is_new)
  drop_past(awaited_key())
  call('ZADD', awaited_key(), text(NOW + WAITER_TTL), object.id)
  call('PEXPIRE', awaited_key(), WAITER_TTL)
  if is_new then
    try('PUBLISH', PREFIX .. 'nudge', object.parent_id or object.id)
  end
end

-- Publishes a message to the waiters that subscribe to the object's channel.
local function broadcast(object, message)
  try('PUBLISH', object.meta .. ':state', message)
end

-- Sends a message to the waiter of the queued request `id`. A *parked* request has no waiter: the controller has made
-- it for a pod that is not scheduled yet, and is told instead.
local function wake(id, message)
  if is_parked(id) then
    try('PUBLISH', PREFIX .. 'nudge', id)
    return
  end
  WOKEN = WOKEN or {}
  WOKEN[id] = true -- lib/requests must not take this unread message for a sign that the waiter is dead
  local list = wake_key(id)
  call('RPUSH', list, message)
  call('PEXPIRE', list, WAITER_TTL_TEXT)
end
