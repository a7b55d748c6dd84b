-- Grants permits to every waiter whose turn it is, as far as they fit. Only `admit` grants from a queue. It does so
-- after `settle` has found that all objects of the request have room, and grants all of them in the same call.
--
-- Keeps no Redis key of its own, but the fields `waited` and `longest` of the object's hash: the sum of all waits, and
-- the longest one.
--
-- CALLER is the id of the request that this call is for, if its client waits for the reply. A *parked* request is one
-- that the controller makes for a pod that is not scheduled yet. An object's `cap` is `maxPerNamespace`.
-- `object_named` opens an object, and adds it to OBJECTS. `terms_of` returns the fields of its hash that matter only to
-- waiters. `may_go_on` is false once the call has used up its budget of loop iterations.

--@import claims: check_grants, note_offer
--@import conflicts: conflicts
--@import contenders: BACKFILL_SCAN, next_contender
--@import ejection: eject_all
--@import journal: set, wake
--@import key_lists: key_lists
--@import leases: grant, moment_after, ttl_for
--@import names: is_parked, request_key, wake_key
--@import permits: entry_of, in_use, object_named, terms_of
--@import places: mark_waiter, settle
--@import plain: plain
--@import requests: leave_queue, promote, read_request, wake_followers
--@import shares: shares
--@export serve

-- The special fields of an object with which a waiter may begin its work on the message `granted`. With any other, it
-- must ask again first: a rate limit counts from the call that confirms a grant, Replace may have superseded the holder
-- before that, and only a reply names the slots. `paused` and `done` are listed because they are over at a grant.
local FEATURES_OF_MESSAGE = {
  cap = true, conflict = {Skip = true, KeepNewest = true}, defaultkeyttl = true, done = true, keyttl = true,
  limit = true, paused = true,
}

-- Adds the time that a request has waited to the object's fields `waited` and `longest`.
local function count_wait(object, request)
  local terms = terms_of(object)
  local waited = math.max(0, NOW - request.since)
  terms.waited = terms.waited + waited
  terms.longest = math.max(terms.longest, waited)
  set(object, 'waited', text(terms.waited))
  set(object, 'longest', text(terms.longest))
end

-- Takes a request that is granted out of an object's queue. Unless it is the caller's, it stays in the hash `waiting`,
-- and so counts as a waiter, until its client has *confirmed* the grant with another call.
local function dequeue(object, request, is_caller)
  leave_queue(object, entry_of(object, request), not is_caller)
  if #request.items > 1 then
    key_lists.unwant(object, request.id) -- a key of a keyed object need no longer be kept for the request
    if not is_caller then
      mark_waiter(object, request) -- it may have stood in the queue of only another object
    end
  end
end

-- Grants everything that a queued request names. The caller's own request is granted for good. Any other waiter is
-- woken, and has CLAIM_WINDOW to confirm. A parked request has the lease's whole TTL for that.
local function admit(request)
  local is_caller = request.id == CALLER
  local must_confirm_soon = not is_parked(request.id) and not is_caller
  local tokens, grant_texts, must_ask = {}, {}, false
  for i, item in ipairs(request.items) do
    local object = object_named(item.id)
    local ttl = ttl_for(request, object)
    must_ask = must_ask or not plain.is_plain(object.features, FEATURES_OF_MESSAGE)
    dequeue(object, request, is_caller)
    count_wait(object, request)
    local ends = must_confirm_soon and NOW + CLAIM_WINDOW or moment_after(ttl)
    local token = grant(object, request, item.permits, ends, not is_caller)
    conflicts.note_grant(object, request)
    tokens[i] = token
    grant_texts[i] = token .. ' ' .. text(ttl)
    if must_confirm_soon then
      note_offer(object, request) -- so that a later call checks whether the waiter has taken its message
    end
  end
  if request.followed then
    wake_followers(request.id) -- the holder's further requests can join the lease now
  end
  if is_caller then
    call('UNLINK', request_key(request.id), wake_key(request.id))
    CALLER_TOKENS = tokens
  elseif must_ask then
    wake(request.id, 'look')
  else
    wake(request.id, 'granted ' .. text(NOW) .. ' ' .. table.concat(grant_texts, ' '))
  end
end

-- Opens the other objects of the waiters from a rank on, so that this call serves those too. A grant has brought a
-- namespace to its cap, and its waiters must then give up the turns that they keep at other objects.
local function open_others(object, rank)
  for _, holder in ipairs(members(object.queue, rank, PAGE)) do
    local id = may_go_on() and call('HGET', object.waiting, holder)
    local request = id and read_request(id)
    -- A request keeps turns at other objects only once it has moved as often as it names objects: see lib/places.
    local may_keep_turns = request and (request.moves or 0) >= #request.items
    if may_keep_turns then
      for _, item in ipairs(request.items) do
        if may_go_on() then
          object_named(item.id)
        end
      end
    end
  end
end

-- True if later waiters may pass a request that does not fit. The policy Backfill allows that until `request.aged`,
-- when it has waited for `maxBypass`.
local function may_be_bypassed(object, request)
  return terms_of(object).policy == 'Backfill' and request.aged > NOW
end

-- Grants to the waiters of one object whose turn it is, and moves those that wait for another object to its queue.
-- Returns true if it has done either. The first waiter that does not fit stops the queue, unless it may be bypassed.
local function serve_queue(object)
  local rank = 0 -- where the search for the next waiter begins
  local passed = {} -- what `next_contender` has noted of the waiters before that rank which wait for their cap
  local bypassed, has_progressed = 0, false
  while not object.pause and in_use(object) < object.permits and bypassed < BACKFILL_SCAN do
    local request, requests_rank = next_contender(object, rank, passed) -- the next living waiter that its cap allows
    if not request then
      break
    end
    -- `settle` checks all objects of the request, and may move it to the queue of one that it cannot have.
    local can_go, has_moved = settle(request, object)
    if can_go then
      admit(request)
      -- `several` is set once a request for several objects has queued here.
      if object.cap and terms_of(object).several and not shares.allow(object, request.holder, 1) then
        open_others(object, requests_rank)
      end
      has_progressed = true
      if bypassed > 0 or #request.items > 1 then
        rank, passed, bypassed = 0, {}, 0 -- the grant may have changed what the waiters ahead can do, so begin again
      else
        rank = requests_rank -- the waiters ahead wait for their cap, and still do
      end
    elseif has_moved then
      has_progressed = true
      rank = requests_rank
    elseif may_be_bypassed(object, request) then
      bypassed = bypassed + 1
      rank = requests_rank + 1
    else
      break
    end
  end
  return has_progressed
end

-- Serves all objects that this call has opened, until nothing changes: a request for several objects that is granted or
-- leaves a queue may unblock each of them.
local function serve()
  repeat
    local must_repeat = false
    for _, object in ipairs(OBJECTS) do -- the list grows if a waiter names further objects
      if object.has_new_spec then
        eject_all(object) -- removes the waiters that the new spec rules out
      end
      if object.waiters > 0 then
        check_grants(object) -- takes back the grants of waiters that are gone
        promote(object) -- moves those that have waited for `maxBypass` to the front
        if serve_queue(object) and #OBJECTS > 1 then -- a single object has no other to unblock
          must_repeat = true
        end
      end
      -- Ends the waiters and the hold that lose under `onConflict`, which may free the mutex that was just served.
      if object.conflict and object.epoch and conflicts.review(object) then
        must_repeat = true
      end
    end
  until not must_repeat
end
