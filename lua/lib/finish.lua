-- The end of a call on objects with permits: grant to the heads of the queues, then tell waiters when to *look*, which
-- is to ask again. No code runs when a lease expires, so a waiter has to call at that moment. The first few behind the
-- head, the *watchers*, look a little later, in case that the head is dead.
--
-- Keeps the field `watched` of the object's hash, when the watchers look, and the fields `look` and `told` of a
-- request's hash: when its waiter will look, and when that was noted.
--
-- A waiter has *aged* once it has waited for `maxBypass`, and then goes ahead of all priorities.
-- STEPS is the call's budget of loop iterations, its *steps*, which keeps it from blocking Redis.

--@import claims: call_guard, test_next
--@import journal: announce, set, wake
--@import max_hold: max_hold
--@import names: request_key
--@import permits: conclude, head_of, in_use, next_expiry, terms_of
--@import slot_pauses: slot_pauses
--@import turns: serve
--@export WATCHERS, finish, look_again, next_moment, note_look

local WATCHERS = 6

-- Returns when the object changes by itself: at the next expiry or `maxHold`, at the end of a pause or, with free
-- permits, when the next waiter ages.
local function next_moment(object)
  if STEPS < 0 then
    return NOW -- the next call continues
  end
  local moment = math.min(next_expiry(object), max_hold.next_moment(object), object.resumes or math.huge)
  if object.slots then
    moment = math.min(moment, slot_pauses.ends(object)[1] or moment)
  end
  if object.pause then
    return math.min(moment, object.pause.ends, (object.own_pause or object.pause).ends)
  end
  if object.waiters > 0 and in_use(object) < object.permits then
    local first = call('ZRANGE', object.ageing, 0, 0, 'WITHSCORES')
    if first[2] then
      moment = math.min(moment, tonumber(first[2]))
    end
  end
  return moment
end

-- Returns in how many ms the waiter of a rank (0 is the head) should look again, or -1. The head looks at the next
-- change. The others follow, in case that those ahead are dead: the next few every 25 ms, those behind them ever later.
-- While grants are made and released, all look sooner, so that a new head needs no message.
local function look_again(object, rank)
  local moment = object.moment or next_moment(object)
  local is_watched = rank > 0 and terms_of(object).watched > NOW
  if is_watched then
    moment = math.min(moment, terms_of(object).watched)
  end
  local left = until_moment(moment)
  if left < 0 then
    return -1
  end
  return left + math.floor(25 * rank * (is_watched and 1 or math.max(1, rank / WATCHERS)))
end

-- Records when a waiter will look by itself. At maxmemory this fails, which costs one message too many.
local function note_look(id, ms)
  try('HSET', request_key(id), 'look', text(ms < 0 and 0 or NOW + ms), 'told', text(NOW))
end

-- Tells a waiter when to look, unless it will have looked by then. A missed look stays recorded.
local function tell_to_look(object, holder, word, ms)
  local id = call('HGET', object.waiting, holder)
  if not id or id == CALLER then
    return
  end
  local planned = tonumber(call('HGET', request_key(id), 'look') or '')
  if ms >= 0 and planned and planned > NOW and planned <= NOW + ms then
    return
  end
  wake(id, word .. ' ' .. text(ms))
  if planned and (planned == 0 or planned > NOW) then -- a forgotten request must not return without a TTL
    note_look(id, ms)
  end
end

-- Tells the first few waiters when to look, if they would look too late. `watched` is the moment at which all
-- of them will. New grants lapse after a claim window, so this costs a few messages in that time.
local function arm_watchers(object, moment)
  if not object.epoch or not (object.changed or CALLER) or moment == math.huge then
    return
  end
  local terms = terms_of(object)
  if NOW < terms.watched and terms.watched <= moment then
    return
  end
  local watchers = call('ZRANGE', object.queue, 0, WATCHERS)
  for i, holder in ipairs(watchers) do
    tell_to_look(object, holder, 'watch', until_moment(moment) + 25 * (i - 1))
  end
  if #watchers > 0 then
    terms.watched = moment
    set(object, 'watched', text(moment))
  end
end

-- Tells the head when to look, if it is a new head or its moment is earlier now. After a grant to a waiter a guard
-- looks soon, and its call tells those behind the head. So a release need not.
local function arm(object, is_guarded)
  local head = head_of(object)
  if not head then
    return
  end
  local moment = next_moment(object)
  object.moment = moment -- final: no later step changes it
  if head ~= object.head_before or moment < object.expiry_before then
    tell_to_look(object, head, 'arm', until_moment(moment))
  end
  if not is_guarded then
    arm_watchers(object, moment)
  end
end

-- Ends a call, for all objects that it has opened: grants, tells waiters when to look, saves, and announces last.
local function finish()
  serve()
  for _, object in ipairs(OBJECTS) do
    test_next(object)
    arm(object, call_guard(object))
    conclude(object)
  end
  for _, object in ipairs(OBJECTS) do
    if object.changed then
      announce(object)
    end
  end
end
