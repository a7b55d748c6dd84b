-- Grants permits to every waiter whose turn it is, as far as they fit. Only `admit` grants from a queue. It does so
-- after `settle` has found that all objects of the request have room, and grants all of them in the same call.
--
-- Keeps no Redis key of its own, but the fields `waited` and `longest` of the object's hash: the sum of all waits, and
-- the longest one.
--
-- A *contender* is a living waiter that the cap of its namespace, `maxPerNamespace`, allows.
-- A *claim* is a grant that its waiter has not confirmed yet.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- A waiter has *aged* once it has waited for `maxBypass`, and then goes ahead of all priorities.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- A *feature* is a field that makes an object special, such as a pause or slots.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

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

-- The features with which a waiter may begin on the message `granted`. With any other it must ask again: where a start
-- counts from the call that confirms it, where a holder may be replaced before, and where only a reply names the slots.
-- A pause has ended at a grant, and a once that was done has been reset.
local MESSAGE_HANDLES = {
  cap = true, conflict = {Skip = true, KeepNewest = true}, done = true, keyttl = true, limit = true, paused = true,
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

-- Grants everything that a queued request names. The caller's own request is granted for good. Any other waiter is
-- woken, and has the claim window to confirm. A pod that is not scheduled yet has the lease's whole TTL.
local function admit(request)
  local mine, parked = request.id == CALLER, is_parked(request.id)
  local tokens, grants, must_ask = {}, {}, false
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local ttl = ttl_for(request, object)
    must_ask = must_ask or not plain.is_plain(object.features, MESSAGE_HANDLES)
    leave_queue(object, entry_of(object, request), not mine)
    if #request.items > 1 then
      key_lists.unwant(object, request.id)
      if not mine then
        mark_waiter(object, request)
      end
    end
    count_wait(object, request)
    local moment = (mine or parked) and moment_after(ttl) or NOW + CLAIM_WINDOW
    local token = grant(object, request, item.permits, moment, not mine)
    conflicts.note_grant(object, request)
    tokens[#tokens + 1] = token
    grants[#grants + 1] = token .. ' ' .. text(ttl)
    if not mine and not parked then
      note_offer(object, request)
    end
  end
  if request.followed then
    wake_followers(request.id)
  end
  if mine then
    call('UNLINK', request_key(request.id), wake_key(request.id))
    CALLER_TOKENS = tokens
  elseif must_ask then
    wake(request.id, 'look')
  else
    wake(request.id, 'granted ' .. text(NOW) .. ' ' .. table.concat(grants, ' '))
  end
end

-- Opens the other objects of the waiters from a rank on. A grant may have brought their namespace to its cap, and then
-- they must give up the turns that they keep there.
local function open_others(object, rank)
  for _, holder in ipairs(members(object.queue, rank, PAGE)) do
    local id = may_go_on() and call('HGET', object.waiting, holder)
    local request = id and read_request(id)
    for _, item in ipairs(request and (request.moves or 0) >= #request.items and request.items or {}) do
      if may_go_on() then
        object_named(item.id)
      end
    end
  end
end

-- Grants to the waiters of one object whose turn it is, and moves those that wait for another object to its queue.
-- Returns true if it has done either. The first contender that does not fit stops the queue. Under the policy Backfill,
-- later ones may pass it until it has aged.
local function serve_queue(object)
  local rank, passed, bypassed, progress = 0, {}, 0, false
  while not object.pause and in_use(object) < object.permits and bypassed < BACKFILL_SCAN do
    local request, at = next_contender(object, rank, passed)
    if not request then
      break
    end
    -- `settle` checks all objects of the request, and may move it to the queue of one that it cannot have.
    local can_go, has_moved = settle(request, object)
    if can_go then
      admit(request)
      if object.cap and terms_of(object).several and not shares.allow(object, request.holder, 1) then
        open_others(object, at)
      end
      rank, progress = at, true -- those that wait for a cap still do
      if bypassed > 0 or #request.items > 1 then
        rank, passed, bypassed = 0, {}, 0
      end
    elseif has_moved then
      rank, progress = at, true
    elseif terms_of(object).policy == 'Backfill' and request.aged > NOW then
      rank, bypassed = at + 1, bypassed + 1
    else
      break
    end
  end
  return progress
end

-- Serves all objects that this call has opened: a request for several objects may unblock each of them.
local function serve()
  local progress
  repeat
    progress = false
    local i = 1
    while OBJECTS[i] do
      local object = OBJECTS[i]
      if object.has_new_spec then
        eject_all(object)
      end
      if object.waiters > 0 then
        check_grants(object)
        promote(object)
        progress = serve_queue(object) or progress
      end
      if object.conflict and object.epoch then
        progress = conflicts.review(object) or progress
      end
      i = i + 1
    end
  until not progress or #OBJECTS == 1
end
