-- Keeps requests that get no lease from pushing the leases out of an object's history. After every BATCH events of
-- requests, all other new events are copied from `<object>:events` to `<object>:saved`. So grants and releases cost
-- nothing more, and an object that refuses nobody has no second stream. flows/reading/lease_events.py joins the two.
--
-- Keeps the stream `<object>:saved`. Each of its events has the ID of the original, and none is about a request.
-- Keeps three fields of the object's hash: `unsaved` counts the events of requests in this batch, `savedgrants` is the
-- number of grants before the batch, and `saveduntil` is the ID of the last event that was read.
--
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@export saved_events

local BATCH = 100
local GRANTS_OF_FLOWING_QUEUE = 75 -- with so many grants in a batch, it is leases that push older leases out
local LENGTH = '500'
local EVENTS_READ = 1000 -- more than `<object>:events` has
local WEEK = 604800000
-- The indexes of the values in an event, which begins 'type', <type>, 'holder', <holder>, 'token', <token>.
local TYPE_INDEX, HOLDER_INDEX, TOKEN_INDEX = 2, 4, 6

local OF_REQUESTS = {
  queued = true, timeout = true, cancelled = true, abandoned = true, ejected = true, moved = true, replaced = true,
  superseded = true, joined = true,
}

local saved_events = {}

-- True for an event of a request. The same type with a token is about a lease, and without a holder about the object.
function saved_events.is_of_request(kind, holder, token)
  return OF_REQUESTS[kind] and holder ~= '' and token == ''
end

-- True if a stream has not dropped the event `id` yet; false without an `id`.
local function still_has(stream, id)
  return id and try('XRANGE', stream, id, id)[1]
end

-- Copies the events after `last_id`, except those of requests.
local function copy_since(object, last_id)
  local saved_key = object.meta .. ':saved'
  if not still_has(object.events, last_id) then
    -- Newer leases have pushed out events that were never copied. A history with a gap would mislead.
    try('UNLINK', saved_key)
    last_id = '0-0'
  end
  for _ = 1, EVENTS_READ, PAGE do
    local page = call('XRANGE', object.events, '(' .. last_id, '+', 'COUNT', PAGE)
    for _, event in ipairs(page) do
      local id, fields = event[1], weigh(event[2])
      if not saved_events.is_of_request(fields[TYPE_INDEX], fields[HOLDER_INDEX], fields[TOKEN_INDEX]) then
        try('XADD', saved_key, 'MAXLEN', '~', LENGTH, id, unpack(fields))
      end
      last_id = id
    end
    if #page < PAGE then
      break
    end
  end
  try('HSET', object.meta, 'saveduntil', last_id)
  -- The history of a key has a TTL, and the copy ends with it. Any other copy needs a TTL too, because an object that
  -- was deleted in a format before 6 has left it behind.
  local history_ttl = call('PTTL', object.events)
  try('PEXPIRE', saved_key, text(history_ttl > 0 and history_ttl or WEEK))
end

-- Counts the event of a request for an existing object with permits, and copies events if that completes a batch.
-- `kind` is the type of the event.
function saved_events.note_request(object, kind)
  local count = tonumber(try('HINCRBY', object.meta, 'unsaved', '1')) -- nil if the server refuses, as at maxmemory
  if not count or count < BATCH then
    return
  end
  local grants, grants_before, last_id = unpack(call('HMGET', object.meta, 'grants', 'savedgrants', 'saveduntil'), 1, 3)
  try('HSET', object.meta, 'unsaved', '0', 'savedgrants', grants or '0')
  -- Copying would slow down a busy queue whose waiters all get their turn.
  local grants_in_batch = (tonumber(grants) or 0) - (tonumber(grants_before) or 0)
  local is_flowing = kind == 'queued' and grants_in_batch >= GRANTS_OF_FLOWING_QUEUE
  if not is_flowing then
    copy_since(object, last_id)
  end
end
