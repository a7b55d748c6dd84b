-- Remembers for a minute what a request did, so that a retry gets the same reply and changes nothing. Without that, a
-- release whose reply was lost could free the lease that its holder has got since.
--
-- Keeps the strings `<object>:did:<what>`. Each has a TTL, and outlasts a reset or deletion of the object. `what` is
-- the id of a request, or names something else to remember, such as `last-epoch` or `expired/<holder>`. lib/ages and
-- lib/conflicts keep some for longer than a minute.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.

--@export forget, memory_key, next_epoch, recall, recall_reply, recall_request, remember

local function memory_key(object, what)
  return object.meta .. ':did:' .. what
end

-- Stores a value for a minute, such as the reply to the request with the id `what`.
local function remember(object, what, outcome)
  call('SET', memory_key(object, what), outcome, 'PX', MEMORY_TTL_TEXT)
end

-- Returns what `remember` has stored, or false.
local function recall(object, what)
  return call('GET', memory_key(object, what))
end

-- Returns what was remembered for a request, or false unless the call is a retry. A retry also writes. Its caller may
-- wait for replicas next, and since Redis 7.2 WAIT covers only what was written up to the connection's own last write.
local function recall_reply(object, request_id)
  local outcome = recall(object, request_id)
  if outcome then
    call('PEXPIRE', memory_key(object, request_id), MEMORY_TTL)
  end
  return outcome
end

-- Like `recall_reply`, for the object that KEY names. It needs no opened object: opening a key of a keyed object may
-- create it, and a retry must not bring back one that has ended.
local function recall_request(request_id)
  return recall_reply({meta = KEY}, request_id)
end

local function forget(object, what)
  call('UNLINK', memory_key(object, what))
end

-- Returns the next epoch of an object: the time in microseconds, but greater than the present epoch even if the clock
-- has gone back. The epoch of a deleted object counts for as long as it is remembered.
local function next_epoch(object)
  local last_epoch = object.epoch or recall(object, 'last-epoch') or '0'
  return text(math.max(NOW_US, tonumber(last_epoch) + 1))
end
