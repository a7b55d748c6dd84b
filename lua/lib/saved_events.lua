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
local FLOWING = 75 -- with so many grants in a batch, it is leases that push older leases out
local LENGTH = '500'
local EVENTS_READ = 1000 -- more than `o:events` has
local WEEK = 604800000

local OF_REQUESTS = {
  queued = true, timeout = true, cancelled = true, abandoned = true, ejected = true, moved = true, replaced = true,
  superseded = true, joined = true,
}

local saved_events = {}

-- True for an event of a request. The same type with a token is about a lease, and without a holder about the object.
function saved_events.is_of_request(kind, holder, token)
  return OF_REQUESTS[kind] and holder ~= '' and token == ''
end

local function still_has(stream, id)
  return id and try('XRANGE', stream, id, id)[1]
end

-- Copies the events after the ID `last`, except those of requests.
local function copy_since(object, last)
  local saved = object.meta .. ':saved'
  if not still_has(object.events, last) then
    -- Newer leases have pushed out events that were never copied. A history with a gap would mislead.
    try('UNLINK', saved)
    last = '0-0'
  end
  for _ = 1, EVENTS_READ, PAGE do
    local page = call('XRANGE', object.events, '(' .. last, '+', 'COUNT', PAGE)
    for _, row in ipairs(page) do
      local fields = weigh(row[2]) -- all events begin with type, holder and token
      if not saved_events.is_of_request(fields[2], fields[4], fields[6]) then
        try('XADD', saved, 'MAXLEN', '~', LENGTH, row[1], unpack(fields))
      end
      last = row[1]
    end
    if #page < PAGE then
      break
    end
  end
  try('HSET', object.meta, 'saveduntil', last)
  -- The copy ends with its key. Otherwise it needs a TTL, because earlier releases do not delete it with the object.
  local left = call('PTTL', object.events)
  try('PEXPIRE', saved, text(left > 0 and left or WEEK))
end

-- Counts the event of a request for an existing object with permits, and copies events if that completes a batch.
function saved_events.note_request(object, kind)
  local count = tonumber(try('HINCRBY', object.meta, 'unsaved', 1))
  if not count or count < BATCH then
    return
  end
  local grants, grants_before, last = unpack(call('HMGET', object.meta, 'grants', 'savedgrants', 'saveduntil'))
  try('HSET', object.meta, 'unsaved', '0', 'savedgrants', grants or '0')
  -- Copying would slow down a busy queue whose waiters all get their turn.
  local is_flowing = kind == 'queued' and (tonumber(grants) or 0) - (tonumber(grants_before) or 0) >= FLOWING
  if not is_flowing then
    copy_since(object, last)
  end
end
