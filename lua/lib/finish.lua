-- The end of a call on objects with permits: grant to the heads of the queues, then tell waiters when to *look*, which
-- is to ask again. No code runs when a lease expires, so a waiter has to call at that moment. The first few behind the
-- head, the *watchers*, look a little later, in case that the head is dead.
--
-- Keeps the field `watched` of the object's hash, when the watchers look, and the fields `look` and `told` of a
-- request's hash: when its waiter will look, and when that was noted.
--
-- A *moment* is a time in ms since 1970, and math.huge means never. `terms_of(object)` returns a table with `watched`.
-- CALLER is the id of the request that this call is for, if that waits. It learns from its reply when to look.

--@import claims: call_guard, test_next_waiters
--@import journal: announce, set, wake
--@import max_hold: max_hold
--@import names: request_key
--@import permits: conclude, head_of, in_use, next_expiry, terms_of
--@import slot_pauses: slot_pauses
--@import turns: serve
--@export WATCHERS, finish, look_again, next_moment, note_look

local WATCHERS = 6
local STAGGER = 25 -- ms between the looks of one watcher and the next
local NEVER = -1 -- in place of the ms until a look
local NO_PLAN = 0 -- in place of the moment of a look

-- Returns when the object next changes without a call, or math.huge.
local function next_moment(object)
  if STEPS < 0 then
    return NOW -- this call has used up its budget of loop iterations, so the next one must continue at once
  end
  -- A lease expires or exceeds `maxHold`, or grants resume that were suspended because Redis had lost leases.
  local moment = math.min(next_expiry(object), max_hold.next_moment(object), object.resumes or math.huge)
  if object.slots then
    local first_slot_resumes = slot_pauses.ends(object)[1]
    moment = math.min(moment, first_slot_resumes or math.huge)
  end
  if object.pause then
    -- A key of a keyed object may have that object's pause, and one of its own that ends sooner.
    local own_pause = object.own_pause or object.pause
    return math.min(moment, object.pause.ends, own_pause.ends)
  end
  -- A waiter that has waited for `maxBypass` moves to the front, where it may get the permits that are free.
  if object.waiters > 0 and in_use(object) < object.permits then
    local _, moves_at = unpack(call('ZRANGE', object.ageing, 0, 0, 'WITHSCORES'))
    if moves_at then
      moment = math.min(moment, tonumber(moves_at))
    end
  end
  return moment
end

-- Returns in how many ms the waiter of a rank (0 is the head) should look again, or NEVER. The head looks at the next
-- change. The others follow, in case that those ahead are dead: the watchers STAGGER apart, and the rest ever later.
local function look_again(object, rank)
  local moment = object.moment or next_moment(object) -- `arm` may have computed it
  local delay = STAGGER * rank
  if rank > 0 and terms_of(object).watched > NOW then
    -- While grants are made and released, all look no later than the watchers, so that a new head needs no message.
    moment = math.min(moment, terms_of(object).watched)
  else
    delay = delay * math.max(1, rank / WATCHERS)
  end
  if moment == math.huge then
    return NEVER
  end
  return until_moment(moment) + math.floor(delay)
end

-- Records that a waiter will look by itself in `ms`, or NEVER. At maxmemory this fails, which costs a needless message.
local function note_look(id, ms)
  local looks_at = ms < 0 and NO_PLAN or NOW + ms
  try('HSET', request_key(id), 'look', text(looks_at), 'told', text(NOW))
end

-- Tells a waiter to look in `ms`, unless it will have looked by then. `word` is 'arm' for the head, or else 'watch'.
local function tell_to_look(object, holder, word, ms)
  local id = call('HGET', object.waiting, holder)
  if not id or id == CALLER then
    return
  end
  local looks_at = tonumber(call('HGET', request_key(id), 'look') or '')
  local will_look = looks_at and looks_at > NOW
  if will_look and ms >= 0 and looks_at <= NOW + ms then
    return
  end
  wake(id, word .. ' ' .. text(ms))
  -- A missed look stays recorded, because it shows that the waiter may be dead. And without `look`, the request's hash
  -- may have expired, and must not return without a TTL.
  if will_look or looks_at == NO_PLAN then
    note_look(id, ms)
  end
end

-- Tells the head and the watchers to look at `moment`, unless they will look by then. At a busy object, `moment` is
-- when a new grant lapses if its waiter does not confirm it within CLAIM_WINDOW. Later grants lapse later still, so
-- they cost no further messages in that time.
local function arm_watchers(object, moment)
  local has_news = object.changed or CALLER -- a call that only reads sends no messages
  if not object.epoch or not has_news or moment == math.huge then
    return
  end
  local terms = terms_of(object)
  local will_look_in_time = NOW < terms.watched and terms.watched <= moment
  if will_look_in_time then
    return
  end
  local watchers = call('ZRANGE', object.queue, 0, WATCHERS)
  for i, holder in ipairs(watchers) do
    tell_to_look(object, holder, 'watch', until_moment(moment) + STAGGER * (i - 1))
  end
  if #watchers > 0 then
    terms.watched = moment
    set(object, 'watched', text(moment))
  end
end

-- Tells the first waiters when to look. `is_guarded` says that some waiter will look very soon, to check a grant of
-- this call. Its call then tells the watchers, so a release need not.
local function arm(object, is_guarded)
  local head = head_of(object)
  if not head then
    return
  end
  local moment = next_moment(object)
  object.moment = moment -- final: no later step changes it
  -- `head_before` and `expiry_before` are the head and the next expiry at the beginning of this call.
  if head ~= object.head_before or moment < object.expiry_before then
    tell_to_look(object, head, 'arm', until_moment(moment))
  end
  if not is_guarded then
    arm_watchers(object, moment)
  end
end

-- Ends a call, for all objects that it has opened: grants, tells waiters when to look, saves, and announces last.
local function finish()
  serve() -- grants to the waiters whose turn it is
  for _, object in ipairs(OBJECTS) do
    test_next_waiters(object) -- after dead waiters, finds out whether the next ones live
    local is_guarded = call_guard(object)
    arm(object, is_guarded)
    conclude(object) -- saves it
  end
  for _, object in ipairs(OBJECTS) do
    if object.changed then
      announce(object)
    end
  end
end
