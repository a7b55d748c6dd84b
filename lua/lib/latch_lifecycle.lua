-- Defines, resets and restores latches: barriers, wait groups and gates. Keeps the spec, `owner` and `labels` in the
-- hash `<object>`, and adds new latches to the set `<namespace>:index`.
--
-- Each kind describes itself in a table `kind`:
--   fields                                  the names of the fields of its spec
--   begin_epoch(object)                     starts an epoch
--   deadline(object)                        returns the moment at which the latch fails, or math.huge
--   fail_if_overdue(object)                 fails the latch if that moment has passed
--   before_new_spec(object, spec, is_new)   optional: sees the former spec, and may take fields out of the new one
--   needs_new_epoch(former, spec)           true if this change of the spec starts an epoch
--   after_new_spec(object, former)          applies the effects of a new spec; `former` has the values before
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object: `barrier/etl/monday` is a key of `barrier/etl`.
-- `object.state` has the fields of the latch's hash, and `change` sets one. `record` adds an event to its history.

--@import journal: broadcast, record
--@import keys: keys
--@import latch: change, read_latch, save_and_announce
--@import names: index_key
--@import ownership: is_foreign, is_successor
--@import records: records
--@import restore: read_lost, restore
--@import retries: recall_reply, remember
--@export define, import, latch_kind, load_latch, reset

-- Adds the fields that a spec leaves out, as empty ones, and returns it. Only keyed objects have a `keyttl` and
-- a `defaultkeyttl` at all.
local function with_all_fields(spec, kind)
  for _, field in ipairs(kind.fields) do
    if spec.keyttl or (field ~= 'keyttl' and field ~= 'defaultkeyttl') then
      spec[field] = spec[field] or ''
    end
  end
  return spec
end

-- True if `spec` is not the one that the latch has.
local function differs(object, spec)
  if keys.changes_keyed(object, spec) then
    return true
  end
  for field, value in pairs(spec) do
    if (object.state[field] or '') ~= value then
      return true
    end
  end
  return false
end

-- Gives the latch a spec, which includes its owner and labels. `event` is for the history: 'created' or 'replaced',
-- which start an epoch, 'updated', or nil for none.
local function apply_spec(object, spec, kind, event)
  local is_new = event == 'created' or event == 'replaced'
  if kind.before_new_spec then
    kind.before_new_spec(object, spec, is_new)
  end
  local former = {}
  for field, value in pairs(spec) do
    former[field] = object.state[field]
    change(object, field, value)
  end
  if is_new or kind.needs_new_epoch(former, spec) then
    kind.begin_epoch(object)
  end
  if event then
    record(object, event, '', '', spec.expected or '', 'by ' .. spec.owner)
  end
  kind.after_new_spec(object, former)
end

-- Adds to the table of a kind the functions with which `keys.follow` creates, updates and ends its keys. Returns it.
local function latch_kind(kind)
  function kind.create(object, spec)
    apply_spec(object, spec, kind, 'created')
    broadcast(object, 'defined ' .. object.epoch)
  end
  function kind.update(object, spec)
    apply_spec(object, spec, kind)
  end
  function kind.clear(object)
    call('UNLINK', object.meta, unpack(object.parts))
    remember(object, 'last-epoch', object.epoch) -- so that the next epoch is greater
    object.epoch, object.keyed = false, false
    object.state, object.fields = {}, {}
  end
  return kind
end

-- Returns the latch that the call is routed by. A key is first brought up to date with its parent. The optional `use`
-- is MAKES, USES or MENTIONS from lib/keys: only MAKES creates a missing key.
local function load_latch(kind, use)
  local object = read_latch()
  keys.follow(object, use, kind)
  return object
end

-- Returns the reply code for a definition of the latch by `owner`, and the event for the history if it is applied.
local function definition_outcome(object, spec, owner)
  local current_owner = object.state.owner
  if not object.epoch then
    return CREATED, 'created'
  end
  if is_successor(current_owner, owner) then -- a custom resource replaces another one of the same name
    return CREATED, 'replaced'
  end
  if is_foreign(current_owner, owner) then -- koncli or the library may not change what a custom resource owns
    spec.defaultkeyttl = nil -- the same keyTTL agrees, whichever of the two has written it
    return differs(object, spec) and OWNED or UNCHANGED
  end
  if current_owner == owner and not differs(object, spec) then
    return UNCHANGED
  end
  if keys.changes_keyed(object, spec) then -- only a new object may gain or lose its keys
    return FIXED
  end
  return UPDATED, 'updated'
end

-- Creates the latch, or updates it to the spec in the arguments. Returns the reply.
local function define(kind)
  local owner, labels = unpack(ARGV, 1, 2)
  local spec = with_all_fields(records.read(3), kind) -- names and values alternate from ARGV[3] on
  spec.labels = labels
  local object = read_latch()
  kind.fail_if_overdue(object)
  local former_epoch = object.epoch
  local code, event = definition_outcome(object, spec, owner)
  if code == OWNED then
    owner = object.state.owner -- for the reply
  end
  if event == 'created' then
    call('PERSIST', object.events) -- the history of a deleted latch has a TTL
    call('SADD', index_key(), object.id)
  end
  if event then
    keys.adapt(object, spec) -- the keys of a keyed latch get the spec at their next use
    spec.owner = owner
    apply_spec(object, spec, kind, event)
  end
  save_and_announce(object)
  if object.epoch ~= former_epoch then
    if former_epoch then
      broadcast(object, 'reset ' .. object.epoch)
    else
      keys.announce_creation(object)
    end
  end
  return {code, until_moment(kind.deadline(object)), object.epoch, owner}
end

-- Restores a latch that Redis has lost, from its last status in the arguments. Returns the reply. This function writes
-- the spec and the fields of the hash. `revive_kind(object, lost)` adds the rest, such as a barrier's arrivals, and
-- returns a count for the history.
local function import(kind, revive_kind)
  local lost = read_lost()
  local object = load_latch(kind)

  local function revive()
    call('PERSIST', object.events)
    for field, value in pairs(with_all_fields(lost.spec, kind)) do
      change(object, field, value)
    end
    -- Start as a new latch does, and then put the lost epoch and state in place.
    kind.begin_epoch(object)
    object.epoch = lost.state.epoch
    keys.list_restored(object, lost.spec, lost.within) -- `within` is the epoch of a key's parent
    for field, value in pairs(lost.state) do
      change(object, field, value)
    end
    local count = revive_kind(object, lost)
    record(object, 'restored', '', '', count, 'for ' .. lost.spec.owner)
    kind.after_new_spec(object, lost.spec) -- may open the latch, or fail it if its deadline has passed meanwhile
  end

  -- `restore` calls `revive` unless the latch exists, or was deleted since that status.
  local code = restore(object, lost, revive, save_and_announce)
  return {code, until_moment(kind.deadline(object))}
end

-- Starts a new epoch, for the arguments `request detail`. Waiters continue to wait for it. Returns the reply.
local function reset(kind)
  local request, detail = unpack(ARGV, 1, 2)
  local object = load_latch(kind)
  local remembered_epoch = recall_reply(object, request)
  if remembered_epoch then -- a retry
    save_and_announce(object) -- loading a key may have given it a new spec, and so have opened it
    return {RESET, until_moment(kind.deadline(object)), remembered_epoch}
  end
  if not object.epoch then
    return {ABSENT, -1, ''}
  end
  kind.begin_epoch(object)
  remember(object, request, object.epoch)
  record(object, 'reset', '', '', '', detail)
  save_and_announce(object)
  broadcast(object, 'reset ' .. object.epoch)
  return {RESET, until_moment(kind.deadline(object)), object.epoch}
end
