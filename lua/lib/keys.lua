-- The keys of keyed objects, such as `orders` of `mutex/table/orders`. Each key is an object with a state of its own
-- and a copy of its parent's spec. A change or reset of the parent does not rewrite thousands of keys: `keys.follow`
-- brings each up to date at its next use.
--
-- Keeps the field `keyed`. In the parent it is '<epoch>.<version of the spec>', and a key has the value that its copy
-- is from. No parent has the version 0, so a copy with that version is always replaced. The parent's field `reach` is
-- the longest TTL that a lease of a key has had, if that exceeds the spec's. This file also adds restored objects to
-- the set `<namespace>:index`, and removes deleted ones. That set lists no keys.
--
-- `object.meta` is the Redis key of an object's hash, and `object.parent` that of its parent's if it is a key. A key
-- with permits also has `object.inherited`, what the call has read of the parent: `version`, `permits` and `features`.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import journal: broadcast, save, set, wake
--@import key_lists: key_lists
--@import lasting_keys: lasting_keys
--@import names: awaited_key, index_key, meta_of, split_id
--@import records: records
--@export MAKES, MENTIONS, USES, keys

-- What a call does with the key that it names. A call that `MAKES` a key creates it if it is missing, and one that
-- `USES` a key acts only on an existing one. A call that `MENTIONS` an object only looks after the requests and leases
-- that are there, and is never refused.
local MAKES, USES, MENTIONS = 'makes', 'uses', 'mentions'

local keys = {}

local FIRST_WAITERS = 3
local NO_VERSION = '0'

-- Refuses a call, with a word that clients translate. Opening the object may have ended expired leases, whose permits
-- would stay counted unless the object is saved.
local function refuse(object, word, id)
  if object.changed then
    save(object)
  end
  error('KONDUCTOR ' .. word .. ' ' .. id)
end

-- Sets `parent_id`, `key` and `parent`, the Redis key of the parent's hash, if an opened object is a key.
function keys.note_parent(object)
  local parent_id, key = split_id(object.id)
  if parent_id then
    object.parent_id, object.key, object.parent = parent_id, key, meta_of(parent_id)
  end
end

-- Gives a keyed object the next version, which outdates the copies of its keys. Each epoch begins with version 1.
function keys.renew_version(object)
  -- '1700000000000000.3' is the third version of the spec in that epoch.
  local epoch, version = string.match(object.keyed or '', '^(%d+)%.(%d+)$')
  local next_version = 1
  if epoch == object.epoch then
    next_version = tonumber(version) + 1
  end
  object.keyed = (object.epoch or '0') .. '.' .. text(next_version)
  set(object, 'keyed', object.keyed)
end

-- Ends all keys of a keyed object that begins a new epoch. Each of them notices at its next use.
function keys.end_all(object)
  key_lists.clear(object.meta)
  -- `newest` is the key that was made last, and `resumes` is when keys may grant again after a loss of data.
  call('HDEL', object.meta, 'newest', 'reach', 'resumes')
  keys.renew_version(object)
end

-- True if a spec would give keys to an object without them, or the reverse. Such a change takes a new object.
-- Only the spec of a keyed object has `keyttl`, the time for which an unused key lasts.
function keys.changes_keyed(object, spec)
  local is_unkeyed, would_be_unkeyed = not object.keyed, not spec.keyttl
  return is_unkeyed ~= would_be_unkeyed
end

-- Prepares an object for a new spec of its own. A keyed spec gets a new version. Any other spec ends all keys.
function keys.adapt(object, spec)
  if spec.keyttl then
    keys.renew_version(object)
  elseif object.keyed then
    keys.end_all(object)
    call('HDEL', object.meta, 'keyed', 'keyttl', 'defaultkeyttl')
    object.keyed, object.fields.keyed = false, nil
  end
end

-- Counts a new key. Refuses the call if the parent has as many keys as it may, and none of them can make room.
local function count_key(object)
  -- Keys of latches remember arrivals and verdicts, so only keys with permits, which have `leases`, are removed. A new
  -- key counts as lasting only at a mutex, all of whose keys then last.
  local may_evict = object.leases and not lasting_keys.includes(object)
  if not key_lists.make_room(object, may_evict) then
    refuse(object, 'KEYLIMIT', object.parent_id)
  end
end

-- Returns the spec that a key gets from its parent, with its version. `fields` are the names of the spec's fields.
-- After Redis has lost leases, grants are suspended until the moment `object.resumes`, and the copy has no permits. It
-- has no version either, so that the next use replaces it.
local function inherited_spec(object, fields)
  local spec = records.load(object.parent, {'owner', 'labels', 'keyed', unpack(fields)})
  -- Only some kinds have permits. Their parent may give this key a number of its own.
  spec.permits = spec.permits and object.inherited.permits
  local are_grants_suspended = spec.permits and object.resumes
  if are_grants_suspended then
    spec.permits = '0'
    spec.keyed = string.gsub(spec.keyed, '%d+$', NO_VERSION)
  end
  return spec
end

-- True unless a key with permits lacks a part of its parent's spec. A key in an earlier format has copied only the
-- fields of that format. `features` has the spec's optional fields.
local function has_whole_spec(object, fields)
  local parent = object.inherited
  if not parent then
    return true
  end
  for i = 1, #fields do
    local field = fields[i]
    if parent.features[field] ~= object.features[field] then
      return false
    end
  end
  return tonumber(parent.permits) == object.permits
end

-- Returns the field `keyed` of a key's parent, or false. It asks Redis only if the call has not read the field yet.
local function parent_version(object)
  if object.inherited and object.inherited.version then
    return object.inherited.version
  end
  return call('HGET', object.parent, 'keyed')
end

-- True if the leases of an earlier `epoch` still count, as they may after the parent's custom resource was deleted or
-- replaced. The parent's field `former` then has the `first_kept_epoch`.
local function is_taken_over(epoch, first_kept_epoch)
  return epoch and first_kept_epoch and tonumber(first_kept_epoch) <= tonumber(epoch)
end

-- Returns a stored moment as a number if it is still ahead, and otherwise false.
local function moment_if_ahead(stored)
  local moment = tonumber(stored) or 0
  return moment > NOW and moment
end

-- Gives an existing key the present spec of its parent. `has_new_parent` is true if the parent has replaced another.
local function update_key(object, kind, has_new_parent)
  -- `kept` is when Redis forgets the key. With 0, this call renews the TTLs and lists the key in the parent. Only
  -- objects with permits are opened with that field.
  if has_new_parent or not object.kept then
    object.kept = 0
  end
  kind.update(object, inherited_spec(object, kind.fields))
end

-- Updates, creates or ends a key that is new, or whose copy of the spec is not of its parent's `version`.
-- `keys.follow` describes `use` and `kind`. The parent is in one of five states:
--   keyed            The key is updated if it is of this epoch or was taken over. Otherwise it is made anew, or ends.
--   not keyed        The call is refused, unless it only MENTIONS the key, which then ends.
--   just deleted     It has no epoch, but still has `former`. The key waits for a parent that takes it over.
--   being restored   It has no epoch yet, but lists keys, which are restored first. The key stays as it was restored.
--   absent           The key ends.
local function catch_up(object, use, kind, version)
  local parent_epoch, grants_resume_at, newest_key, first_kept_epoch =
    unpack(call('HMGET', object.parent, 'epoch', 'resumes', 'newest', 'former'), 1, 4)
  local copied_epoch = string.match(object.keyed or '', '^%d+')
  local is_of_this_epoch = copied_epoch == parent_epoch
  local keeps_state = is_of_this_epoch or is_taken_over(copied_epoch, first_kept_epoch)

  if parent_epoch then
    if not version and use ~= MENTIONS then -- the parent exists, but is not keyed
      refuse(object, 'NOTKEYED', object.id)
    end
  elseif keeps_state then
    -- The parent was deleted, and may be created again: the key's leases live on, and no new ones begin.
    object.permits, object.is_orphan = 0, true
    return
  elseif newest_key then
    return -- the parent is being restored
  end

  object.resumes = moment_if_ahead(grants_resume_at)
  local lives_on = object.epoch and parent_epoch and version and keeps_state
  if lives_on then
    update_key(object, kind, not is_of_this_epoch)
  elseif parent_epoch and object.used then -- the call MAKES the key
    count_key(object)
    kind.create(object, inherited_spec(object, kind.fields))
  elseif object.epoch then -- the key has ended with its parent's epoch, and this call makes no new one
    kind.clear(object)
  end
end

-- Brings an object up to date for a call. A key gets its parent's spec if that has changed, and ends with its parent's
-- epoch. `use` is MAKES, USES, MENTIONS or nil. With MAKES or USES, a keyed object must be named with a key.
-- `kind` has the `fields` of the spec, and the functions `create`, `update` and `clear`.
function keys.follow(object, use, kind)
  if not object.parent then
    local needs_key = object.keyed and (use == MAKES or use == USES)
    if needs_key then
      refuse(object, 'KEYED', object.id)
    end
    return
  end
  if use ~= MENTIONS then
    object.used = use == MAKES -- the call may create the key, and renews its TTL
  end
  local version = parent_version(object)
  local is_up_to_date = version and version == object.keyed and has_whole_spec(object, kind.fields)
  if not is_up_to_date then
    catch_up(object, use, kind, version)
  end
end

-- Raises the field `reach` in the hash `parent` to `span`, the TTL of a lease of a key. After a loss of data, holders
-- may work for that long. `score_of` and `end_of` convert between '+inf' and math.huge.
local function raise_reach(parent, span)
  local reach = score_of(call('HGET', parent, 'reach') or '0')
  if span > reach then
    try('HSET', parent, 'reach', end_of(span))
  end
end

-- Notes in a key's parent that a lease has the TTL `span`, if that is longer than the TTL of the spec.
function keys.note_longest(object, span)
  if span > object.ttl then
    raise_reach(object.parent, span)
  end
end

-- Notes the TTL of a keyed object whose next spec has a shorter one, `new_ttl`. The leases of its keys keep theirs.
function keys.note_former_ttl(object, new_ttl)
  if new_ttl >= object.ttl then
    return
  end
  local _, busy_count = key_lists.counts(object.meta)
  if busy_count > 0 then
    raise_reach(object.meta, object.ttl)
  end
end

-- Lists an object that is restored after a loss of data. A key is restored before its parent, so it gets the spec again
-- at its next use.
function keys.list_restored(object, spec, parent_epoch)
  if object.parent then
    count_key(object)
    set(object, 'keyed', parent_epoch .. '.' .. NO_VERSION)
  else
    keys.adapt(object, spec)
    call('SADD', index_key(), object.id)
  end
end

-- Removes a key from its parent's lists, or any other object from the index of its namespace.
function keys.unlist(object)
  if object.parent then
    key_lists.remove(object.parent, object.key)
  else
    call('SREM', index_key(), object.id)
    key_lists.clear(object.meta)
  end
end

-- Lets the first `count` waiters of an object or key ask again, with the message 'look'. `meta` names its hash.
local function wake_queue(meta, count)
  for _, holder in ipairs(members(meta .. ':queue', 0, count)) do
    local request_id = may_go_on() and call('HGET', meta .. ':waiting', holder)
    if request_id then
      wake(request_id, 'look')
    end
  end
end

-- Lets the first few waiters of an object or key ask again.
function keys.wake_first(meta)
  if may_go_on() then
    wake_queue(meta, FIRST_WAITERS)
  end
end

-- Lets the first waiters of each busy key of a keyed object ask again. If the call runs out of steps, the remaining
-- waiters ask at their next heartbeat.
function keys.wake_waiters(object)
  local has_keys = object.keyed and not object.parent
  if not has_keys then
    return
  end
  local busy_keys = key_lists.page(object.meta, true, 0, LONGEST_ARGS)
  for _, key in ipairs(busy_keys) do
    keys.wake_first(object.meta .. '/' .. key)
  end
end

-- Tells the waiters of a new object that it exists, and also those who wait for one of its keys.
function keys.announce_creation(object)
  local message = 'defined ' .. object.epoch
  broadcast(object, message)
  if not object.keyed then
    return
  end
  for _, awaited_id in ipairs(members(awaited_key(), 0, LONGEST_ARGS)) do
    if may_go_on() and split_id(awaited_id) == object.id then
      local key_meta = meta_of(awaited_id)
      wake_queue(key_meta, LONGEST_ARGS)
      broadcast({meta = key_meta}, message)
    end
  end
end
