-- The keys of keyed objects, such as `orders` of `mutex/table/orders`. Each key is an object with a state of its own
-- and a copy of its parent's spec. A change or reset of the parent does not rewrite thousands of keys: `keys.follow`
-- brings each up to date at its next use.
--
-- Keeps the field `keyed`. In the parent it is '<epoch>.<version of the spec>', and a key has the value that its copy
-- is from. No parent has the version 0, so a copy with that version is always replaced. The parent's field `reach` is
-- the longest TTL that a lease of a key has had, if that exceeds the spec's. This file also adds restored objects to
-- the set `<namespace>:index`, and removes deleted ones. That set lists no keys.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import journal: broadcast, save, set, wake
--@import key_lists: key_lists
--@import names: awaited_key, index_key, meta_of, split_id
--@import records: records
--@export MAKES, MENTIONS, USES, keys

-- What a call does with the key that it names. A call that `MAKES` a key creates it if it is missing, and one that
-- `USES` a key acts only on an existing one. A call that `MENTIONS` an object only looks after the requests and leases
-- that are there, and is never refused.
local MAKES, USES, MENTIONS = 'makes', 'uses', 'mentions'

local keys = {}

do
  local FIRST_WAITERS = 3

  -- Refuses a call, with a word that clients translate. Opening the object may have ended expired leases, whose permits
  -- would stay counted unless the object is saved.
  local function refuse(object, word, id)
    if object.changed then
      save(object)
    end
    error('KONDUCTOR ' .. word .. ' ' .. id)
  end

  -- Notes in an opened object which key of which parent it is, if it is one.
  function keys.note_parent(object)
    local id, key = split_id(object.id)
    if id then
      object.parent_id, object.key, object.parent = id, key, meta_of(id)
    end
  end

  -- Gives a keyed object a new version.
  function keys.renew_version(object)
    -- '1700000000000000.3' is the third version of the spec in that epoch.
    local epoch, version = string.match(object.keyed or '', '^(%d+)%.(%d+)$')
    object.keyed = (object.epoch or '0') .. '.' .. (epoch == object.epoch and text(tonumber(version) + 1) or '1')
    set(object, 'keyed', object.keyed)
  end

  -- Returns the value of `keyed` for a copy that the next use of a key replaces.
  local function no_version(keyed)
    return (string.gsub(keyed, '%d+$', '0'))
  end

  -- Ends all keys of a keyed object that begins a new epoch. Each of them notices at its next use.
  function keys.end_all(object)
    key_lists.clear(object.meta)
    call('HDEL', object.meta, 'newest', 'reach', 'resumes')
    keys.renew_version(object)
  end

  -- True if the spec would make an object keyed, or plain again. That takes a new object.
  function keys.changes_keyed(object, spec)
    return not object.keyed ~= not spec.keyttl
  end

  -- Prepares an object for a new spec of its own: a keyed one gets a new version. If the spec is not keyed, but
  -- replaces one that was, all keys end.
  function keys.adapt(object, spec)
    if spec.keyttl then
      keys.renew_version(object)
    elseif object.keyed then
      keys.end_all(object)
      call('HDEL', object.meta, 'keyed', 'keyttl')
      object.keyed, object.fields.keyed = false, nil
    end
  end

  -- Counts a new key, unless its parent has as many as it may and none is idle.
  local function count_key(object)
    if not key_lists.make_room(object) then
      refuse(object, 'KEYLIMIT', object.parent_id)
    end
  end

  -- Returns the spec that a key gets from its parent, with its version. While nothing is granted, because Redis has
  -- lost leases, the copy belongs to no version.
  local function inherited_spec(object, fields)
    local spec = records.load(object.parent, {'owner', 'labels', 'keyed', unpack(fields)})
    spec.permits = spec.permits and object.inherited.permits
    if spec.permits and object.resumes then
      spec.permits, spec.keyed = '0', no_version(spec.keyed)
    end
    return spec
  end

  -- True if a key with permits has all of its parent's spec. Earlier releases copy only the fields that they know.
  local function has_whole_spec(object, fields)
    local parent = object.inherited
    if not parent then
      return true
    end
    for i = 1, #fields do
      if parent.features[fields[i]] ~= object.features[fields[i]] then
        return false
      end
    end
    return tonumber(parent.permits) == object.permits
  end

  -- Brings an object up to date for a call. A key gets its parent's spec if that has changed, and ends with its
  -- parent's epoch. `use` is MAKES, USES, MENTIONS or nil. With MAKES or USES, a keyed object must be named with a key.
  -- `kind` has the `fields` of the spec, and the functions `create`, `update` and `clear`.
  function keys.follow(object, use, kind)
    if not object.parent then
      if use and use ~= MENTIONS and object.keyed then
        refuse(object, 'KEYED', object.id)
      end
      return
    elseif use ~= MENTIONS then
      object.used = use == MAKES
    end
    local version = object.inherited and object.inherited.version or call('HGET', object.parent, 'keyed')
    if version and version == object.keyed and has_whole_spec(object, kind.fields) then
      return
    end
    -- The key is new, or its copy is outdated. `within` is the parent's epoch that the copy is from. The key's state
    -- `is_kept` if that is the present epoch, or one whose leases the parent has taken over.
    local p = call('HMGET', object.parent, 'epoch', 'resumes', 'newest', 'former')
    local within = string.match(object.keyed or '', '^%d+')
    local is_kept = within == p[1] or p[4] and within and tonumber(p[4]) <= tonumber(within)
    if p[1] and not version and use ~= MENTIONS then
      refuse(object, 'NOTKEYED', object.id)
    elseif not p[1] and is_kept then
      -- The parent was deleted, and may be created again: its leases live on, and no new ones begin.
      object.permits, object.is_orphan = 0, true
      return
    elseif p[3] and not p[1] then
      return -- the parent is being restored
    end
    local resumes = tonumber(p[2] or '') or 0
    object.resumes = resumes > NOW and resumes
    if object.epoch and version and p[1] and is_kept then
      object.kept = within == p[1] and object.kept or 0 -- to be listed again
      kind.update(object, inherited_spec(object, kind.fields))
    elseif p[1] and object.used then
      count_key(object)
      kind.create(object, inherited_spec(object, kind.fields))
    elseif object.epoch then
      kind.clear(object)
    end
  end

  -- Notes the longest TTL that a lease of any key has had, if it is longer than that of the spec.
  function keys.note_longest(object, span)
    if span > object.ttl and span > score_of(call('HGET', object.parent, 'reach') or '0') then
      try('HSET', object.parent, 'reach', end_of(span))
    end
  end

  -- Lists an object that is restored. A key, which is restored before its parent, gets the spec again at its next use.
  function keys.list_restored(object, spec, within)
    if object.parent then
      count_key(object)
      set(object, 'keyed', within .. '.0')
    else
      keys.adapt(object, spec)
      call('SADD', index_key(), object.id)
    end
  end

  -- Removes an object from the lists that have it.
  function keys.unlist(object)
    if object.parent then
      key_lists.remove(object.parent, object.key)
    else
      call('SREM', index_key(), object.id)
      key_lists.clear(object.meta)
    end
  end

  -- Lets the first waiters of an object or key ask again.
  function keys.wake_first(meta)
    for _, holder in ipairs(may_go_on() and members(meta .. ':queue', 0, FIRST_WAITERS) or {}) do
      local request = may_go_on() and call('HGET', meta .. ':waiting', holder)
      if request then
        wake(request, 'look')
      end
    end
  end

  -- Lets the first waiters of each busy key of a keyed object ask again. Beyond the steps of a call, waiters ask at
  -- their heartbeat.
  function keys.wake_waiters(object)
    if object.keyed and not object.parent then
      for _, key in ipairs(key_lists.page(object.meta, true, 0, LONGEST_ARGS)) do
        keys.wake_first(object.meta .. '/' .. key)
      end
    end
  end

  -- Tells the waiters of a new object that it exists. Some may wait for keys of it.
  function keys.announce_creation(object)
    broadcast(object, 'defined ' .. object.epoch)
    for _, id in ipairs(object.keyed and members(awaited_key(), 0, LONGEST_ARGS) or {}) do
      if may_go_on() and split_id(id) == object.id then
        local meta = meta_of(id)
        for _, holder in ipairs(members(meta .. ':queue', 0, LONGEST_ARGS)) do
          local request = may_go_on() and call('HGET', meta .. ':waiting', holder)
          if request then
            wake(request, 'look')
          end
        end
        broadcast({meta = meta}, 'defined ' .. object.epoch)
      end
    end
  end
end
