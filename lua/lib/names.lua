-- Names of keys. All of a namespace share a hash tag, so they are on the server that the routing key leads to.

--@export acquire_keys, alive_key, awaited_key, dirty_key, guest_of, guests_key, hold_key, holds_key, id_of, index_key
--@export is_parked, lease_key, meta_of, names_key, namespace_of, pulse_key, request_key, sequence_key, spare_key
--@export evaluated_key, split_id
--@export waiters_key, wake_key

-- All objects of the namespace.
local function index_key()
  return PREFIX .. 'index'
end

-- Changed objects that the controller has not reconciled.
local function dirty_key()
  return PREFIX .. 'dirty'
end

-- The last sequence number of any queue.
local function sequence_key()
  return PREFIX .. 'seq'
end

local function request_key(request)
  return PREFIX .. 'request:' .. request
end

local function wake_key(request)
  return PREFIX .. 'wake:' .. request
end

-- True for a request that the controller makes in the name of an unscheduled pod: 'pod/<uid>'. No connection waits for
-- it: it is parked.
local function is_parked(request)
  return string.sub(request, 1, 4) == 'pod/'
end

-- Absent objects that requests wait for.
local function awaited_key()
  return PREFIX .. 'awaited'
end

-- Exists while the keeper of a pod runs.
local function alive_key(uid)
  return PREFIX .. 'alive:' .. uid
end

-- When a controller has last reached Redis.
local function pulse_key()
  return PREFIX .. 'pulse'
end

-- The gate of the namespace that was evaluated last, for a few seconds.
local function evaluated_key()
  return PREFIX .. 'evaluated'
end

-- The leases that outlast their pods.
local function holds_key()
  return PREFIX .. 'holds'
end

-- The namespaces that this one is shared with.
local function guests_key()
  return PREFIX .. 'guests'
end

-- Returns the namespace of a holder: 'team-a' for '@team-a/load', and that of the object for any other name.
local function namespace_of(holder)
  if holder ~= LAST_HOLDER then
    local namespace = string.match(holder, '^@([-a-z0-9]+)/')
    LAST_HOLDER, LAST_NAMESPACE = holder, namespace and #namespace <= 63 and namespace or NAMESPACE
  end
  return LAST_NAMESPACE
end

-- Returns the namespace of a holder if it is not the object's, or false.
local function guest_of(holder)
  local namespace = namespace_of(holder)
  return namespace ~= NAMESPACE and namespace
end

-- The waiters of a latch. They stand in no queue.
local function waiters_key(meta)
  return meta .. ':waiters'
end

local function names_key(meta)
  return meta .. ':names'
end

local function lease_key(object, holder)
  return object.meta .. ':lease:' .. holder
end

-- The acquires of a lease: by their ends, and by their clients.
local function acquire_keys(meta, holder)
  return meta .. ':acquires:' .. holder, meta .. ':clients:' .. holder
end

-- The record of a hold.
local function hold_key(object, holder)
  return object.meta .. ':hold:' .. holder
end

local function spare_key(object, holder)
  return object.meta .. ':spare:' .. holder
end

-- 'konductor:{ns}:semaphore:x' -> 'semaphore/x'
local function id_of(meta)
  return (string.gsub(string.sub(meta, #PREFIX + 1), ':', '/', 1))
end

-- Splits the id of a key of a keyed object: 'barrier/x/2026-12-17' -> 'barrier/x', '2026-12-17'.
local function split_id(id)
  return string.match(id, '^(%a+/[^/]+)/(.+)$')
end

-- 'semaphore/x' -> 'konductor:{ns}:semaphore:x'
local function meta_of(id)
  return PREFIX .. string.gsub(id, '/', ':', 1)
end
