-- Takes back grants to waiters whose connection is gone. A grant to a blocked waiter is a *claim*: a lease that ends
-- after CLAIM_WINDOW unless the waiter confirms it. Without this file, each killed waiter would stop the queue for that
-- long. So one living waiter, the *guard*, asks again soon after a grant, and its call looks for unread messages.
--
-- Keeps the list `<object>:guard`, whose message makes a waiter the guard, and two fields of the object's hash:
-- `offered` is the moment of the first grant that is not checked yet, or 0, and `guarded` is when the guard will ask. A
-- lease is taken back only while its hash has `claim` and the id of the dead request, so never once it is confirmed.
--
-- `terms_of(object)` returns a table with `offered` and `guarded`, which is read once in a call. `object.offers` counts
-- the claims of this call that need a check. The message 'watch <ms>' tells a waiter to ask again after that time.
-- CALLER is the id of the request that this call is for, and CALLER_AT is the object in whose queue it stays, if any.

--@import journal: record, set, wake
--@import names: lease_key, request_key, wake_key
--@import permits: drop_lease, entry_of, head_of, object_named, terms_of
--@import requests: forget_waiter, gone_from, invite_back, is_listening, read_request
--@export call_guard, check_grants, note_offer, stand_guard, test_next_waiters

local CHECK_AFTER = 10 -- ms from a grant until calls check that its message was taken
local GUARD_INTERVAL = 100 -- ms after which a guard asks, in case that no other call comes until then
local CHECKED_AT_ONCE = 500 -- claims
local TESTED_AT_ONCE = 128 -- waiters
local NO_PLAN = -1 -- in place of the ms after which a waiter asks again

-- Takes back a grant, of all objects that the request names. Its message must not be believed any more.
local function take_back(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local holder = entry_of(object, request) -- the name under which the object lists the request
    local granted_to, is_unconfirmed = unpack(call('HMGET', lease_key(object, holder), 'request', 'claim'))
    if granted_to == request.id and is_unconfirmed and drop_lease(object, holder) then
      forget_waiter(object, holder)
      record(object, 'returned', request.holder, '', '', 'its waiter is gone')
      object.lapsed = true -- waiters often die together, so this call checks the next ones too
      object.skipped = object.skipped + 1 -- counts the dead waiters for `test_next_waiters`
      terms_of(object).guarded = 0 -- the guard may be gone as well
    end
  end
  call('UNLINK', wake_key(request.id))
  invite_back(request.id) -- tells the waiter to ask again, in case that it lives
end

-- Checks the claim of the waiting request `id`. Takes it back if the waiter is gone. If it is too early to tell,
-- returns the moment from which the waiter's unread message will prove that. Otherwise returns nil.
local function check_claim(id)
  -- A waiter needs a moment to block again after a message. `told` is when it was last given a time to ask.
  local last_told = tonumber(call('HGET', request_key(id), 'told') or '') or 0
  local gone_at = gone_from(id, last_told) -- nil if no message is unread, and math.huge if that proves nothing
  if not gone_at or gone_at == math.huge then
    return nil
  end
  local request = gone_at <= NOW and read_request(id)
  if not request then
    return gone_at
  end
  -- A request is `followed` if other requests of its holder wait behind it. They can use the grant, so it stays.
  if not request.followed then
    take_back(request)
  end
  return nil
end

-- Takes back those grants since `offered` whose waiters are gone, once in each call. Then `offered` is the moment of
-- the first grant that needs another check, and `object.undecided` is when that check can tell.
local function check_grants(object)
  local terms = terms_of(object)
  local first_offer = terms.offered
  if first_offer == 0 or first_offer + CHECK_AFTER > NOW then
    return -- all messages are known to be taken, or the waiters have had no time for that
  elseif object.undecided then
    return -- this call has checked already
  end
  object.undecided = math.huge
  terms.offered = object.offers > 0 and NOW or 0 -- a request for several objects may have been granted just now
  -- A claim ends CLAIM_WINDOW after its grant, so the scores select the grants since `first_offer`.
  local claims = members_between(object.leases, text(first_offer + CLAIM_WINDOW), text(NOW + CLAIM_WINDOW),
    CHECKED_AT_ONCE, 'WITHSCORES')
  for i = 1, #claims, 2 do
    local holder, ends = claims[i], claims[i + 1]
    local id = call('HGET', object.waiting, holder)
    local decided_at = id and check_claim(id)
    if decided_at then
      object.undecided = math.min(object.undecided, decided_at)
      local first_unchecked = terms.offered > 0 and terms.offered or NOW
      terms.offered = math.min(first_unchecked, tonumber(ends) - CLAIM_WINDOW)
    end
  end
  set(object, 'offered', text(terms.offered))
end

-- Notes that permits were granted to another waiter than the caller, so that a later call checks the grant.
local function note_offer(object, request)
  local terms = terms_of(object)
  local is_guard = request.look == terms.guarded -- `look` is when the waiter will ask again
  if is_guard then
    terms.guarded = 0 -- a guard that has got its permits does not ask again
  end
  -- A *listener* takes the messages of many waiters in one client. While it is subscribed, they are alive, so no guard
  -- is needed, unless earlier grants are still unchecked.
  if terms.offered == 0 and request.listener and is_listening(request.listener) then
    return
  end
  object.offers = object.offers + 1
  if terms.offered == 0 then
    terms.offered = NOW
    set(object, 'offered', text(NOW))
  end
end

-- After this call has `skipped` dead waiters, sends a message to twice as many of the next ones. The message only
-- repeats when each waiter will ask again. If the next call finds it unread, that waiter is gone too.
local function test_next_waiters(object)
  if object.skipped == 0 then
    return
  end
  for _, holder in ipairs(members(object.queue, 0, math.min(2 * object.skipped, TESTED_AT_ONCE))) do
    local id = call('HGET', object.waiting, holder)
    local needs_message = id and id ~= CALLER and call('PTTL', wake_key(id)) < 0 -- it has no unread one
    if needs_message then
      local asks_at = tonumber(call('HGET', request_key(id), 'look') or '') or 0
      local asks_in = asks_at > NOW and asks_at - NOW or NO_PLAN
      wake(id, 'watch ' .. text(asks_in))
    end
  end
end

-- Makes sure that a living waiter asks soon after the grants of this call. Returns false if there is no such grant, or
-- no waiter. All waiters also block on the object's `guard` list, and Redis gives its message to one that is connected.
local function call_guard(object)
  if object.offers == 0 or not head_of(object) then
    return false
  end
  local guard_list = object.meta .. ':guard'
  -- A caller that stays in this queue becomes the guard by its reply: see `stand_guard`.
  local lacks_guard = object ~= CALLER_AT and terms_of(object).guarded <= NOW
  if lacks_guard and call('PTTL', guard_list) < 0 then -- the list has no unread message
    call('RPUSH', guard_list, 'watch ' .. text(CHECK_AFTER))
    call('PEXPIRE', guard_list, WAITER_TTL_TEXT)
  end
  return true
end

-- Returns two times in ms from now, `earliest` and `latest`. The present guard, which asks in `guard_in` ms, stays the
-- guard only if that is between them. A new guard asks at `latest`.
local function range_for_guard(object, guard_in)
  if object.offers > 0 or guard_in <= 0 then
    return 0, CHECK_AFTER -- there are new grants, or there is no guard
  elseif object.undecided and object.undecided < math.huge then
    return 0, math.max(CHECK_AFTER, object.undecided - NOW) -- when an unread message will prove that a waiter is gone
  end
  -- A guard that was chosen a while ago has moved up, and may soon be granted its permits. The caller replaces it then.
  -- The longer the queue, the longer a guard stays: half a millisecond for each waiter.
  return GUARD_INTERVAL - object.waiters / 2, GUARD_INTERVAL
end

-- Makes the caller, which stays in the queue, the guard if one is needed. `asks_in` is the ms after which it would ask
-- again otherwise, or NO_PLAN. Returns the ms after which it should.
local function stand_guard(object, asks_in)
  local terms = terms_of(object)
  if terms.offered == 0 then
    return asks_in
  end
  local guard_in = terms.guarded - NOW
  local earliest, latest = range_for_guard(object, guard_in)
  local has_guard = guard_in > earliest and guard_in <= latest
  local asks_in_time = asks_in >= 0 and asks_in <= latest
  if has_guard or asks_in_time then
    return asks_in
  end
  try('HSET', object.meta, 'guarded', text(NOW + latest))
  return latest
end
