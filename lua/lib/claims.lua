-- Takes back grants to waiters whose connection is gone. A grant to a blocked waiter is a *claim*: a lease that ends
-- after CLAIM_WINDOW unless the waiter confirms it. Without this file, each killed waiter would stop the queue for that
-- long. So one living waiter, the *guard*, asks again soon after a grant, and its call looks for unread messages.
--
-- Keeps the list `<object>:guard`, whose message makes a waiter the guard, and two fields of the object's hash:
-- `offered` is the moment of the first grant that is not checked yet, or 0, and `guarded` is when the guard will ask. A
-- lease is taken back only while its hash has `claim` and the id of the dead request, so never once it is confirmed.
--
-- A *lease* is the permits that one holder has of one object.

--@import journal: record, set, wake
--@import names: lease_key, request_key, wake_key
--@import permits: drop_lease, entry_of, head_of, object_named, terms_of
--@import requests: forget_waiter, gone_from, invite_back, is_listening, read_request
--@export call_guard, check_grants, note_offer, stand_guard, test_next

local CHECK_AFTER = 10 -- ms from a grant until scripts check that its message was taken
local GUARD_INTERVAL = 100 -- ms after which a guard looks, in case that no script runs until then
local CHECKED_AT_ONCE = 500
local TESTED_AT_ONCE = 128

-- Takes back a grant, of all objects that the request names. Its message must not be believed any more.
local function take_back(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local holder = entry_of(object, request)
    local t = call('HMGET', lease_key(object, holder), 'request', 'claim')
    if t[1] == request.id and t[2] and drop_lease(object, holder) then
      forget_waiter(object, holder)
      record(object, 'returned', request.holder, '', '', 'its waiter is gone')
      object.lapsed = true
      object.skipped = object.skipped + 1
      terms_of(object).guarded = 0
    end
  end
  call('UNLINK', wake_key(request.id))
  invite_back(request.id)
end

-- Takes back those grants since `offered` whose waiters are gone, once in each call. `offered` is 0 if all messages are
-- known to be taken.
local function check_grants(object)
  local terms = terms_of(object)
  local first = terms.offered
  if first == 0 or first + CHECK_AFTER > NOW or object.undecided then
    return
  end
  object.undecided = math.huge
  terms.offered = object.offers > 0 and NOW or 0 -- a request for several objects may have been granted just now
  -- A claim ends CLAIM_WINDOW after its grant, so the scores select the grants since `first`.
  local claims = members_between(object.leases, text(first + CLAIM_WINDOW), text(NOW + CLAIM_WINDOW),
    CHECKED_AT_ONCE, 'WITHSCORES')
  for i = 1, #claims, 2 do
    local id = call('HGET', object.waiting, claims[i])
    local gone = id and gone_from(id, tonumber(call('HGET', request_key(id), 'told') or '') or 0)
    local request = gone and gone <= NOW and read_request(id)
    if request and not request.followed then
      take_back(request)
    elseif gone and gone < math.huge and not request then
      object.undecided = math.min(object.undecided, gone)
      terms.offered = math.min(terms.offered > 0 and terms.offered or NOW, tonumber(claims[i + 1]) - CLAIM_WINDOW)
    end
  end
  set(object, 'offered', text(terms.offered))
end

-- Notes that permits were granted to another waiter than the caller. A guard that gets them is no guard any more.
local function note_offer(object, request)
  local terms = terms_of(object)
  if request.look == terms.guarded then
    terms.guarded = 0
  end
  -- A waiter whose listener is subscribed is alive, so no guard need look, unless earlier grants are still unchecked.
  if terms.offered == 0 and request.listener and is_listening(request.listener) then
    return
  end
  object.offers = object.offers + 1
  if terms.offered == 0 then
    terms.offered = NOW
    set(object, 'offered', text(NOW))
  end
end

-- Sends a message to the waiters behind those that were skipped, to twice as many. The next call sees who has gone.
local function test_next(object)
  if object.skipped == 0 then
    return
  end
  for _, holder in ipairs(members(object.queue, 0, math.min(2 * object.skipped, TESTED_AT_ONCE))) do
    local id = call('HGET', object.waiting, holder)
    if id and id ~= CALLER and call('PTTL', wake_key(id)) < 0 then
      local planned = tonumber(call('HGET', request_key(id), 'look') or '') or 0
      wake(id, 'watch ' .. text(planned > NOW and planned - NOW or -1))
    end
  end
end

-- Lets a living waiter look soon after a grant, unless one will do so anyway; returns true if one will. All waiters of
-- an object also block on its `guard` list, and Redis gives the message to one that is connected.
local function call_guard(object)
  if object.offers == 0 or not head_of(object) then
    return false
  end
  local key = object.meta .. ':guard'
  if object ~= CALLER_AT and terms_of(object).guarded <= NOW and call('PTTL', key) < 0 then
    call('RPUSH', key, 'watch ' .. text(CHECK_AFTER))
    call('PEXPIRE', key, WAITER_TTL)
  end
  return true
end

-- Makes the caller, which stays in the queue, the guard if one is needed. Returns in how many ms it should ask again;
-- `ms` is its time otherwise. A guard that would soon be granted its permits is replaced by one further behind.
local function stand_guard(object, ms)
  local terms = terms_of(object)
  if terms.offered == 0 then
    return ms
  end
  local left = terms.guarded - NOW
  local soon, least = GUARD_INTERVAL, GUARD_INTERVAL - object.waiters / 2
  if object.offers > 0 or left <= 0 then
    soon, least = CHECK_AFTER, 0
  elseif object.undecided and object.undecided < math.huge then
    soon, least = math.max(CHECK_AFTER, object.undecided - NOW), 0
  end
  if left > least and left <= soon or ms >= 0 and ms <= soon then
    return ms
  end
  try('HSET', object.meta, 'guarded', text(NOW + soon))
  return soon
end
