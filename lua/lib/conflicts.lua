-- `onConflict` of a mutex: Skip ends a request that finds it held, KeepNewest ends older waiters, and Replace also asks
-- the holder to stop. `winner_over` is the rule. `judge` applies it to the caller, and `review` to all that wait, also
-- at other objects, whenever the mutex has a new holder or a new newest request. lib/ages dates the requests.
--
-- Keeps the zset `<object>:entrants`, which may still list requests that have ended; the fields `winner` and `lostat`
-- of a request that has lost; and `<object>:did:told/<uid>` for a pod that has learnt of its loss. Nothing here takes a
-- lease from a living member: Replace only asks, and the newest request waits until the lease has ended.
--
-- A request's *competitor* is the hold, Job, task or pod for which it asks, and its `time` says how new that is.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- `newest.of(object)` returns the `time`, `work` and `holder` of the mutex's newest request. Its `stops` is the token
-- of the lease that was asked to stop, or `newest.deferred_stop` of that token while the lease is still to be asked.
-- `may_go_on` is false once the call has used up its budget of loop iterations, which keeps it from blocking Redis.

--@import ages: ages
--@import competitors: competitors
--@import enqueue: conflict_fields, leave_queues
--@import holds: holds
--@import journal: record, wake
--@import membership: membership
--@import names: request_key
--@import newest: newest
--@import requests: read_request, wake_followers
--@import retries: memory_key, recall
--@export conflicts

local WEEK = 604800000 -- ms

local conflicts = {}

local function holder_of(object)
  return members(object.leases, 0, 1)[1]
end

-- Returns the Redis key of the sorted set of the requests that name a mutex, wherever they queue.
local function entrants_key(object)
  return object.meta .. ':entrants'
end

-- Returns the holder to which a request loses at a mutex as it is now, or nil. Nothing loses to its own holder or work.
local function winner_over(object, request)
  local holder = holder_of(object)
  local latest = newest.of(object)
  if holder == request.holder or not request.time then
    return nil
  elseif object.conflict == 'Skip' then
    -- With Skip, the newest request is the one that was granted last.
    if ages.is_own_work(object, request, latest.work) then
      return nil
    end
    return holder
  elseif newest.supersedes(object, request.time) then
    return latest.holder
  end
  return nil
end

-- Returns the holder to which the competitor of a request has lost before, if that loss still counts; or else nil or
-- false. A pod that lives on, such as a program that polls, is told of the loss once, and then competes again. For a
-- hold, and for a request with the option `final`, the loss always counts.
local function earlier_winner(object, request)
  local competitor = competitors.get(object, request.competitor or '')
  if not competitor then
    return nil
  end
  local competes_again = not request.final and not request.is_hold and recall(object, 'told/' .. request.uid)
  if competes_again then
    return nil
  end
  return competitor.winner
end

-- Makes a loss final: for the request, its competitor and its hold.
local function record_loss(object, request, winner)
  local competitor = competitors.get(object, request.competitor or '')
  if competitor and not competitor.winner then
    competitor.winner = winner
    competitors.put(object, competitor)
  end
  call('HSET', request_key(request.id), 'winner', winner, 'lostat', object.id)
  call('PEXPIRE', request_key(request.id), MEMORY_TTL, 'NX')
  if request.is_hold then
    holds.supersede(object, request.holder, request.run) -- ends the hold
  end
  record(object, 'superseded', request.holder, '', '', winner)
end

-- Returns a mutex at which the caller's request loses, or nil.
function conflicts.judge(request)
  ages.identify(request) -- sets its `time` and `competitor`
  -- An earlier call may have recorded a loss, with the id of the mutex.
  local may_have_lost = request.is_known or request.competitor
  local lost_at = may_have_lost and call('HGET', request_key(request.id), 'lostat')
  for _, item in ipairs(request.items) do
    if item.id == lost_at then
      return item.object
    end
  end
  for _, item in ipairs(ages.contested(request)) do -- the mutexes with `onConflict`
    if winner_over(item.object, request) or earlier_winner(item.object, request) then
      return item.object
    end
  end
  return nil
end

-- Ends the caller's request, which has lost at a mutex, and returns the winner.
function conflicts.lose(request, object)
  ages.identify(request)
  local winner = call('HGET', request_key(request.id), 'winner')
  if not winner then -- the loss is not recorded yet
    winner = winner_over(object, request) or earlier_winner(object, request) or newest.of(object).holder
    leave_queues(request)
    record_loss(object, request, winner)
  end
  if request.uid ~= '' and not request.final then
    call('SET', memory_key(object, 'told/' .. request.uid), '1', 'PX', WEEK) -- see `earlier_winner`
  end
  return winner
end

-- Returns the requests that wait for a mutex, and removes those that have ended or lost from its entrants.
local function waiting_requests(object)
  local requests = {}
  for _, id in ipairs(members(entrants_key(object), 0, LONGEST_ARGS)) do
    if not may_go_on() then
      break
    end
    local request = read_request(id)
    if request and not request.winner then
      requests[#requests + 1] = request
    else
      call('ZREM', entrants_key(object), id)
    end
  end
  return requests
end

-- Returns the lease of a mutex's holder, or nil if it is free.
local function holding_lease(object)
  local holder = holder_of(object)
  return holder and membership.read(object, holder)
end

-- Under Replace, asks a holder that is older than the newest request to stop. Its hold ends, so that no pod follows.
-- That waits until no pause is in force, and the caller (`is_wanted`) or another request wants the mutex.
-- Returns true if it has ended a hold, which frees the mutex at once if the hold has no pod.
local function stop_outdated_holder(object, is_wanted)
  if object.conflict ~= 'Replace' or object.pause then
    return false
  end
  local lease = holding_lease(object)
  if not lease then
    return false
  end
  local latest = newest.of(object)
  local is_still_to_be_asked = latest.stops == newest.deferred_stop(lease.token)
  if is_still_to_be_asked and (is_wanted or #waiting_requests(object) > 0) then
    newest.put(object, latest, lease.token)
    record(object, 'superseded', lease.holder, lease.token, '', latest.holder)
    if lease.is_hold then
      holds.supersede(object, lease.holder)
      return true
    end
  end
  return false
end

-- Ends the waiting requests that lose at a mutex, and tells them to ask again. Returns true if there were any.
local function dismiss_losers(object)
  local has_loser = false
  for _, request in ipairs(waiting_requests(object)) do
    local winner = winner_over(object, request)
    if winner and may_go_on() then
      leave_queues(request)
      record_loss(object, request, winner)
      wake(request.id, 'look')
      wake_followers(request.id) -- the holder's further requests, which wait behind this one
      has_loser = true
    end
  end
  return has_loser
end

-- Asks an outdated holder to stop and, if the newest request has changed, ends the waiting requests that lose.
-- `is_wanted` says that the caller wants the mutex. Returns true if others may now have their turn, because a hold
-- has ended, or a waiter has lost and left its queues.
function conflicts.review(object, is_wanted)
  local has_ended_hold = stop_outdated_holder(object, is_wanted)
  if not object.needs_review then -- the functions below set this when they change the newest request
    return has_ended_hold
  end
  local has_loser = dismiss_losers(object)
  object.needs_review = false
  return has_ended_hold or has_loser
end

-- Notes that a request has got a mutex. It becomes the newest request if it is newer, and with Skip in any case.
function conflicts.note_grant(object, request)
  if not object.conflict then
    return
  end
  call('ZREM', entrants_key(object), request.id)
  local time = request.time or 0
  if object.conflict == 'Skip' or time > newest.of(object).time then
    newest.put(object, {time = time, work = request.work, holder = request.holder}, '') -- no lease is to stop
    object.needs_review = true
  end
end

-- Makes a request the newest of a mutex with KeepNewest or Replace, if it is newer than the one that was. The present
-- lease is then marked as still to be asked to stop, unless it was asked already, or may be of the same second.
local function note_if_newest(object, request)
  local former = newest.of(object)
  local lease = holding_lease(object)
  if object.conflict ~= 'Skip' and request.time > former.time then
    local stops = former.stops
    if lease and lease.token ~= former.stops and newest.is_before(former.time, request.time) then
      stops = newest.deferred_stop(lease.token)
    end
    newest.put(object, request, stops)
    object.needs_review = true
  end
end

-- Lists a waiting request at a mutex with `onConflict`. A newer request ends only those that are listed.
function conflicts.keep_entrant(object, request)
  call('ZADD', entrants_key(object), text(NOW), request.id)
  call('PEXPIRE', entrants_key(object), WEEK)
end

-- Lets the caller's request, which has not lost, compete at each of its mutexes with `onConflict`.
function conflicts.enter(request)
  for _, item in ipairs(ages.contested(request)) do
    local object = item.object
    note_if_newest(object, request)
    local is_stored = request.is_known and call('HGET', request_key(request.id), 'holder')
    if is_stored then -- it may have queued before the mutex had `onConflict`, and `review` judges it by its hash
      call('HSET', request_key(request.id), unpack(conflict_fields(request)))
    end
    conflicts.review(object, request.time > 0) -- a request with the time 0 only queues, and stops no holder
    conflicts.keep_entrant(object, request)
  end
end
