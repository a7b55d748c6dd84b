-- Defines, resets and restores latches: barriers, wait groups and gates. Keeps the spec, `owner` and `labels` in the
-- hash `<object>`, and adds new latches to the set `<namespace>:index`.
--
-- Each kind describes itself in a table `kind`:
--   fields                          the names of the fields of its spec
--   begin(object)                   starts an epoch
--   advance(object)                 fails the latch if its deadline has passed
--   deadline(object)                returns that moment, or math.huge
--   restarts(former, spec)          true if this change of the spec starts an epoch
--   settle(object, former)          applies the effects of a new spec
--   prepare(object, spec, is_new)   optional: sees the object with its former spec, and may take fields out of the new
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object: `barrier/etl/monday` is a key of `barrier/etl`.

--@import journal: broadcast, record
--@import keys: keys
--@import latch: change, finish, latch
--@import names: index_key
--@import ownership: is_foreign, is_successor
--@import records: records
--@import restore: read_lost, restore
--@import retries: recall, remember
--@export define, import, latch_for, latch_kind, reset

-- Adds the fields that a spec leaves out, as empty ones. Only keyed objects have a `keyttl` at all.
local function complete(spec, kind)
  for _, field in ipairs(kind.fields) do
    if field ~= 'keyttl' then
      spec[field] = spec[field] or ''
    end
  end
  return spec
end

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

-- Gives the object a spec, which includes its owner and labels. `event` is for the history, or nil.
local function apply(object, spec, kind, event)
  if kind.prepare then
    kind.prepare(object, spec, event == 'created' or event == 'replaced')
  end
  local former = {}
  for field, value in pairs(spec) do
    former[field] = object.state[field]
    change(object, field, value)
  end
  if event == 'created' or event == 'replaced' or kind.restarts(former, spec) then
    kind.begin(object)
  end
  if event then
    record(object, event, '', '', spec.expected or '', 'by ' .. spec.owner)
  end
  kind.settle(object, former)
end

-- Returns the description of a kind, with the functions that `keys.follow` needs added to it.
local function latch_kind(kind)
  function kind.create(object, spec)
    apply(object, spec, kind, 'created')
    broadcast(object, 'defined ' .. object.epoch)
  end
  function kind.update(object, spec)
    apply(object, spec, kind)
  end
  function kind.clear(object)
    call('UNLINK', object.meta, unpack(object.parts))
    remember(object, 'last-epoch', object.epoch)
    object.epoch, object.keyed, object.state, object.fields = false, false, {}, {}
  end
  return kind
end

-- Returns the latch that the call is routed by, up to date. `use` says what the call does with a key.
local function latch_for(use, kind)
  local object = latch()
  keys.follow(object, use, kind)
  return object
end

-- Creates the latch, or updates it to the spec in the arguments. Returns the reply.
local function define(kind)
  local owner, spec = ARGV[1], complete(records.read(3), kind)
  spec.labels = ARGV[2]
  local object = latch()
  kind.advance(object)
  local current, epoch = object.state.owner, object.epoch
  local code, event = UPDATED, 'updated'
  if not epoch then
    code, event = CREATED, 'created'
    call('PERSIST', object.events)
    call('SADD', index_key(), object.id)
  elseif is_successor(current, owner) then
    code, event = CREATED, 'replaced'
  elseif not differs(object, spec) and (current == owner or is_foreign(current, owner)) then
    code = UNCHANGED
  elseif is_foreign(current, owner) then
    code, owner = OWNED, current
  elseif keys.changes_keyed(object, spec) then
    code = FIXED
  end
  if code == CREATED or code == UPDATED then
    keys.adapt(object, spec)
    spec.owner = owner
    apply(object, spec, kind, event)
  end
  finish(object)
  if object.epoch ~= epoch then
    if epoch then broadcast(object, 'reset ' .. object.epoch) else keys.announce_creation(object) end
  end
  return {code, until_moment(kind.deadline(object)), object.epoch, owner}
end

-- Restores a latch that Redis has lost, with its spec and the fields of its hash. `revive` adds the rest of its kind,
-- and returns a count for the history. Returns the reply.
local function import(kind, revive)
  local lost = read_lost()
  local object = latch_for(nil, kind)
  local code = restore(object, lost, function()
    call('PERSIST', object.events)
    for field, value in pairs(complete(lost.spec, kind)) do
      change(object, field, value)
    end
    kind.begin(object)
    object.epoch = lost.state.epoch
    keys.list_restored(object, lost.spec, lost.within)
    for field, value in pairs(lost.state) do
      change(object, field, value)
    end
    record(object, 'restored', '', '', revive(object, lost), 'for ' .. lost.spec.owner)
    kind.settle(object, lost.spec)
  end, finish)
  return {code, until_moment(kind.deadline(object))}
end

-- Starts a new epoch. Waiters continue to wait for it. Returns the reply.
local function reset(request, detail, kind)
  local object = latch_for(nil, kind)
  local before = recall(object, request)
  if before then
    return {RESET, until_moment(kind.deadline(object)), before}
  elseif not object.epoch then
    return {ABSENT, -1, ''}
  end
  kind.begin(object)
  remember(object, request, object.epoch)
  record(object, 'reset', '', '', '', detail)
  finish(object)
  broadcast(object, 'reset ' .. object.epoch)
  return {RESET, until_moment(kind.deadline(object)), object.epoch}
end
