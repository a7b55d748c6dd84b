-- Keeps the keys whose loss would give a wrong result: a Once would run its task again, and a mutex with KeepNewest or
-- Replace would let old work follow newer work. Unless the spec has a keyTTL that a user wrote, such a key *lasts*: its
-- hash has no TTL. Its other Redis keys, such as its events, expire like those of any key.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- A keyed spec always has `keyttl`. If no user wrote that value, `defaultkeyttl` repeats it. A definition in a
-- format before 11 changes only `keyttl`, so the two count as a default only while they are equal.
--
-- A lasting key has '+inf' as its field `kept` and as its score in `<parent>:keys`, so that `key_lists.end_endless`
-- ends it with its parent. The zset `<parent>:lasting` has the moment of its last use, or the end of its present use.
-- A *moment* is a time in ms since 1970, and math.huge means never.

--@import key_lists: key_lists
--@export lasting_keys

-- More than any object has. All keys follow a new spec in one call, so that no crash leaves some of them behind.
local MOST_KEYS = 25000
local PREFERS_NEWEST = {KeepNewest = true, Replace = true}

local lasting_keys = {}

local function is_once(object)
  return string.sub(object.id, 1, 5) == 'once/'
end

-- True if the loss of an idle key could give a wrong result. `object` is the keyed object or one of its keys.
local function needs_its_past(object, spec)
  return PREFERS_NEWEST[spec.conflict] or is_once(object)
end

-- True if a keyed object with this spec has lasting keys.
local function keeps_keys(object, spec)
  local has_default_ttl = spec.keyttl and spec.keyttl == spec.defaultkeyttl
  return has_default_ttl and needs_its_past(object, spec)
end

-- True if an opened key with permits must last. `inherited.features` has its parent's spec, so no key lasts while its
-- parent is deleted or lost.
function lasting_keys.includes(object)
  return keeps_keys(object, object.inherited.features) and (object.done or not is_once(object))
end

-- Lists an opened key as lasting, or no longer, once it has its new `kept`. That also lists a Once whose task runs
-- under a lease without an end, because `key_lists.page` finds the keys without an expiry only here.
function lasting_keys.note_use(object, used_until)
  local list = key_lists.lasting_key(object.parent)
  if object.kept == math.huge and keeps_keys(object, object.inherited.features) then
    try('ZADD', list, end_of(used_until), object.key)
  else
    call('ZREM', list, object.key)
  end
end

-- Returns the moment at which the use of a key has ended or will end, or nil for a Once that is done.
local function end_of_use(parent, key)
  local score = call('ZSCORE', key_lists.ends_key(parent), key)
  return score and math.abs(score_of(score)) -- an idle key has the negative moment
end

-- Makes a key of `object` last, if it is one that must. `expiry` is its score in the list of all keys, and `latest_use`
-- the latest moment to assume for a use that is not recorded.
local function keep(object, key, expiry, latest_use)
  local parent, meta = object.meta, object.meta .. '/' .. key
  local used_until = math.huge
  if expiry < math.huge then
    local epoch, done, ttl = unpack(call('HMGET', meta, 'epoch', 'done', 'keyttl'), 1, 3)
    if not epoch or (is_once(object) and not done) then
      return
    end
    call('PERSIST', meta)
    call('HSET', meta, 'kept', '+inf')
    call('ZADD', key_lists.keys_key(parent), '+inf', key)
    used_until = end_of_use(parent, key) or math.min(expiry - (tonumber(ttl) or 0), latest_use)
  end
  call('ZADD', key_lists.lasting_key(parent), 'NX', end_of(used_until), key)
end

-- Makes the existing keys of a keyed object last.
local function keep_all(object)
  local keys_and_expiries = members(key_lists.keys_key(object.meta), 0, MOST_KEYS, 'WITHSCORES')
  for i = 1, #keys_and_expiries, 2 do
    -- A millisecond for each earlier key, so that the keys of the last hours stay in the order of their use.
    local earlier_key_count = (i - 1) / 2
    keep(object, keys_and_expiries[i], score_of(keys_and_expiries[i + 1]), NOW + earlier_key_count)
  end
  call('PERSIST', key_lists.lasting_key(object.meta)) -- the deletion of a custom resource has given it a TTL
end

-- Lets a lasting key expire `ttl` ms after the moment `used_until`. A key that is overdue no longer counts towards the
-- limit, but stays for up to a minute: a pod may still name it, and the controller then renews it.
local function let_expire(parent, key, used_until, ttl)
  local meta = parent .. '/' .. key
  local expiry = used_until + ttl
  local removal = text(math.max(expiry, NOW + math.min(ttl, MEMORY_TTL)))
  if call('PEXPIREAT', meta, removal) == 0 then
    return -- a call in a format before 11 has removed the key
  end
  for _, part in ipairs({':leases', ':events'}) do
    call('PEXPIREAT', meta .. part, removal, 'LT')
  end
  -- With `kept` 0, the next use renews the TTLs. `keep` finds the last use from the expiry and `keyttl`.
  call('HSET', meta, 'kept', '0', 'keyttl', text(ttl))
  call('ZADD', key_lists.keys_key(parent), 'XX', text(expiry), key)
end

-- Lets the lasting keys of a keyed object expire `ttl` ms after their last use.
local function let_all_expire(parent, ttl)
  local keys_and_uses = members(key_lists.lasting_key(parent), 0, MOST_KEYS, 'WITHSCORES')
  for i = 1, #keys_and_uses, 2 do
    local key = keys_and_uses[i]
    -- A call in a format before 11 has recorded its use only in `<parent>:ends`.
    local used_until = math.max(score_of(keys_and_uses[i + 1]), end_of_use(parent, key) or 0)
    if used_until < math.huge then
      let_expire(parent, key, used_until, ttl)
    end
  end
  call('UNLINK', key_lists.lasting_key(parent))
end

-- Applies the new spec of a keyed object with permits to the keys that it has. An idle key may never be used again, so
-- this cannot wait for its next use.
function lasting_keys.follow_spec(object, spec)
  if keeps_keys(object, spec) then
    keep_all(object)
  else
    local changes_key_ttl = object.features.keyttl and object.features.keyttl ~= spec.keyttl
    if changes_key_ttl and needs_its_past(object, spec) then
      keep_all(object) -- lists the keys with their last use, from which the new keyTTL counts
    end
    let_all_expire(object.meta, tonumber(spec.keyttl))
  end
  key_lists.end_with_last_key(object.meta)
end
