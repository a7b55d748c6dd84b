-- Makes the replies of permit_acquire: the tokens of a grant, or else what keeps the request waiting. For a waiter, it
-- also stores when that will ask again. lib/acquire_arguments describes the fields of a `request`.
--
-- An object exists while it has an `epoch`. One with a `window` is a rate limit, whose grants end by themselves and get
-- STARTED in place of their TTL. Its `cap` is `maxPerNamespace`, and its `slots` are permits with names.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- `entry_of` returns the name under which an object lists a request, which is usually its holder. CALLER_TOKENS has the
-- tokens of the caller's request if it was granted from the queue.

--@import claims: stand_guard
--@import finish: look_again, note_look
--@import forecast: retry_after
--@import holding: first_item
--@import holds: holds
--@import leases: moment_for
--@import names: lease_key, namespace_of
--@import permits: STARTED, entry_of, in_use
--@import records: records
--@import shares: shares
--@export reply_to_grant, reply_without_grant

local HOLDERS_NAMED = 3 -- a reply names the holders of an object that has at most so many
local NO_NEXT_CHANGE = -1
local NO_TOKENS = {}

-- Returns the holders of an object that has only a few, as text in an order that renewals do not change; or false.
local function few_holders(object)
  if object.window then
    return false
  end
  local holders = members(object.leases, 0, HOLDERS_NAMED + 1)
  if #holders == 0 or #holders > HOLDERS_NAMED then
    return false
  end
  table.sort(holders)
  return table.concat(holders, ', ')
end

local function has_slots(item)
  return item.object.slots or (item.lease and item.lease.slots)
end

-- Returns the reply to a grant. Its field `slots` has the granted slots of each object. `replaceable` and `limited` say
-- that the holder may be asked to stop: by `onConflict: Replace`, and by `maxHold`.
local function reply_to_grant(request)
  local reply, fields = {GRANTED, NO_NEXT_CHANGE}, {}
  local tokens_from_queue = CALLER_TOKENS or NO_TOKENS
  for i, item in ipairs(request.items) do
    local object = item.object
    reply[#reply + 1] = tokens_from_queue[i] or item.token
    reply[#reply + 1] = object.window and STARTED or until_moment(moment_for(request, object))
    if object.conflict == 'Replace' then
      fields.replaceable = 1
    end
    if object.features.maxhold then
      fields.limited = 1
    end
  end
  if first_item(request, has_slots) then
    fields.slots = {}
    for i, item in ipairs(request.items) do
      fields.slots[i] = call('HGET', lease_key(item.object, entry_of(item.object, request)), 'slots') or ''
    end
  end
  return records.append(reply, fields)
end

-- Returns the fields of a reply that is no grant. Those that are false are left out of it. `rank` is the request's
-- place in the object's queue, from 0. `AcquireReply` in flows/acquisition/requests.py describes the fields.
local function describe_obstacle(request, code, object, rank, winner)
  local is_in_pod = request.uid ~= ''
  local is_blocked_in_pod = is_in_pod and not request.is_hold and (code == QUEUED or code == REFUSED)
  return {
    own_hold = is_blocked_in_pod and holds.of_pod(object, request), -- a hold of the same pod that has the object
    held_by = is_in_pod and code == QUEUED and few_holders(object),
    object = object.id,
    position = rank + 1,
    waiting = call('ZCARD', object.queue),
    in_use = in_use(object),
    permits = object.permits,
    now_ms = text(NOW),
    retry_after_ms = code == REFUSED and retry_after(request),
    cap = object.cap,
    share = object.cap and shares.of(object, namespace_of(request.holder)), -- the permits that the namespace uses
    paused_slots = object.slots and object.slots.lines,
    inherits_pause = object.pause ~= object.own_pause and 1, -- a key has the pause of its keyed object
    winner = winner,
    pause = object.pause and object.pause.stored,
    must_ask = not request.is_plain and 1, -- the waiter must confirm a grant with this call, not with a renewal
  }
end

-- Returns the reply to a request that has not got its permits, and notes when a waiter will ask again. `code`, `object`
-- and `next_change` are the decision of permit_acquire. `winner` is the holder to which a SUPERSEDED request has lost.
local function reply_without_grant(request, code, object, next_change, winner)
  local rank = 0
  if code == QUEUED and object.head ~= entry_of(object, request) then
    rank = call('ZRANK', object.queue, entry_of(object, request)) or 0
  end
  next_change = next_change or look_again(object, rank) -- the ms after which a waiter of this rank should ask again
  if code == QUEUED and CALLER then -- CALLER is false for a parked request, for which no client waits
    -- The caller may have to ask sooner, so that its call finds out whether the waiters that got a grant are alive.
    next_change = stand_guard(object, next_change)
    note_look(request.id, next_change)
  end
  if code == QUEUED and not object.epoch then
    code = ABSENT -- the request stays queued, and its client learns that it waits for the object's creation
  end
  local reply = records.append({code, next_change}, request.remarks or {})
  return records.append(reply, describe_obstacle(request, code, object, rank, winner))
end
