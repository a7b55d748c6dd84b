-- The names of Redis keys. This file reads and writes none of them. All Redis keys of a namespace share a hash tag, so
-- they are on the server that the routing key leads to. `meta` is the Redis key of an object's hash.
--
-- A *latch* is a barrier, wait group or gate.

--@export acquire_keys, alive_key, awaited_key, dirty_key, guest_of, guests_key, hold_key, holds_key, id_of, index_key
--@export is_parked, lease_key, meta_of, names_key, namespace_of, pulse_key, request_key, sequence_key, spare_key
--@export evaluated_key, split_id
--@export waiters_key, wake_key

local LONGEST_NAMESPACE = 63 -- characters, as in Kubernetes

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

-- The hash of a request that waits, or has been cancelled.
local function request_key(request)
  return PREFIX .. 'request:' .. request
end

-- The list on which the waiter of a request blocks.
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

-- Exists while the keeper of a pod runs: the sidecar that renews the pod's leases.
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

-- The namespace's holds, which are leases that outlast their pods.
local function holds_key()
  return PREFIX .. 'holds'
end

-- The namespaces that this one is shared with.
local function guests_key()
  return PREFIX .. 'guests'
end

-- Returns the namespace of a holder: 'team-a' for '@team-a/load', and that of the object for any other name. A call
-- often asks for the same holder again, so the last answer is cached.
local function namespace_of(holder)
  if holder ~= LAST_HOLDER then
    local namespace = string.match(holder, '^@([-a-z0-9]+)/')
    if not namespace or #namespace > LONGEST_NAMESPACE then
      namespace = NAMESPACE
    end
    LAST_HOLDER, LAST_NAMESPACE = holder, namespace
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

-- The hash that has, for each waiter of a latch, when it began to wait, its pod and its holder.
local function names_key(meta)
  return meta .. ':names'
end

-- The hash that describes one lease.
local function lease_key(object, holder)
  return object.meta .. ':lease:' .. holder
end

-- Two zsets of the pods and clients that share one lease: by their expiries, and by their clients.
local function acquire_keys(meta, holder)
  return meta .. ':acquires:' .. holder, meta .. ':clients:' .. holder
end

-- The hash that describes one hold, a lease that outlasts its pods.
local function hold_key(object, holder)
  return object.meta .. ':hold:' .. holder
end

-- The copy of a lease's hash from which an expired lease is extended after an outage: see lib/grace.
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
