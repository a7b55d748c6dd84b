-- `onConflict` of a mutex: Skip ends a request that finds it held, KeepNewest ends older waiters, and Replace also asks
-- the holder to stop. `winner_over` is the rule. `judge` applies it to the caller, and `review` to all that wait, also
-- at other objects, whenever the mutex has a new holder or a new newest request. lib/ages dates the requests.
--
-- Keeps the zset `<object>:entrants`, which may still list requests that have ended; the fields `winner` and `lostat`
-- of a request that has lost; and `<object>:did:told/<uid>` for a pod that has learnt of its loss. Nothing here takes a
-- lease from a living member: Replace only asks, and the newest request waits until the lease has ended.
--
-- A *competitor* is a hold, Job, task or pod that has asked for a mutex with `onConflict`.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import ages: ages
--@import competitors: competitors
--@import enqueue: conflict_fields, leave_queues
--@import holds: holds
--@import journal: record, wake
--@import legacy: legacy
--@import membership: membership
--@import names: request_key
--@import newest: newest
--@import requests: read_request, wake_followers
--@import retries: memory_key, recall
--@export conflicts

local WEEK = 604800000

local conflicts = {}

local function holder_of(object)
  return members(object.leases, 0, 1)[1]
end

-- The requests that name a mutex, wherever they queue.
local function entrants_key(object)
  return object.meta .. ':entrants'
end

-- Returns the holder to which a request loses at a mutex as it is now, or nil. Nothing loses to its own holder or work.
local function winner_over(object, request)
  local holder, latest = holder_of(object), newest.of(object)
  if holder == request.holder or not request.time then
    return nil
  elseif object.conflict == 'Skip' then
    return not ages.is_own_work(object, request, latest.work) and holder or nil
  end
  return newest.supersedes(object, request.time) and latest.holder or nil
end

-- Returns the holder to which the competitor of a request has lost before, or nil. A pod that lives on, such as a
-- program that polls, learns that once, and then competes again.
local function earlier_winner(object, request)
  local competitor = competitors.get(object, request.competitor or '')
  if competitor and (request.final or request.is_hold or not recall(object, 'told/' .. request.uid)) then
    return competitor.winner
  end
  return nil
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
    holds.supersede(object, request.holder, request.run)
  end
  record(object, 'superseded', request.holder, '', '', winner)
end

-- Returns a mutex at which the caller's request loses, or nil.
function conflicts.judge(request)
  ages.identify(request)
  local lost_at = (request.is_known or request.competitor) and call('HGET', request_key(request.id), 'lostat')
  for _, item in ipairs(request.items) do
    if item.id == lost_at then
      return item.object
    end
  end
  for _, item in ipairs(ages.contested(request)) do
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
  if not winner then
    winner = winner_over(object, request) or earlier_winner(object, request) or newest.of(object).holder
    leave_queues(request)
    record_loss(object, request, winner)
  end
  if request.uid ~= '' and not request.final then
    call('SET', memory_key(object, 'told/' .. request.uid), '1', 'PX', WEEK)
  end
  return winner
end

-- Returns the requests that wait for a mutex. Those of 0.2.0 are only in its queue.
local function waiting_requests(object)
  local ids, requests, is_read = members(entrants_key(object), 0, LONGEST_ARGS), {}, {}
  -- A request may be listed twice: as an entrant, and in the queue.
  for _, holder in ipairs(members(object.queue, 0, LONGEST_ARGS)) do
    ids[#ids + 1] = call('HGET', object.waiting, holder) or nil
  end
  for _, id in ipairs(ids) do
    if not is_read[id] and may_go_on() then
      local request = read_request(id)
      if request and not request.winner then
        requests[#requests + 1] = request
      else
        call('ZREM', entrants_key(object), id)
      end
      is_read[id] = true
    end
  end
  return requests
end

local function holding_lease(object)
  local holder = holder_of(object)
  return holder and membership.read(object, holder)
end

-- Under Replace, asks a holder that is older than the newest request to stop. Its hold ends, so that no pod follows.
-- That waits until no pause is in force, and the caller or another request wants the mutex.
local function stop_outdated_holder(object, is_wanted)
  local lease = object.conflict == 'Replace' and not object.pause and holding_lease(object)
  local latest = lease and newest.of(object)
  if lease and latest.stops == legacy.deferred_stop(lease.token) and (is_wanted or waiting_requests(object)[1]) then
    newest.put(object, latest, lease.token)
    record(object, 'superseded', lease.holder, lease.token, '', latest.holder)
    if lease.is_hold then
      holds.supersede(object, lease.holder)
    end
  end
end

-- Asks an outdated holder to stop and, if the mutex `needs_review`, ends the waiting requests that lose. `is_wanted`
-- says that the caller wants the mutex. Returns true if a waiter has lost, and so has left its queues.
function conflicts.review(object, is_wanted)
  local has_loser = false
  stop_outdated_holder(object, is_wanted)
  for _, request in ipairs(object.needs_review and waiting_requests(object) or {}) do
    local winner = winner_over(object, request)
    if winner and may_go_on() then
      leave_queues(request)
      if request.competitor then -- a client of 0.2.0 records its loss when it asks again
        record_loss(object, request, winner)
      end
      wake(request.id, 'look')
      wake_followers(request.id)
      has_loser = true
    end
  end
  object.needs_review = false
  return has_loser
end

-- Notes that a request has got a mutex.
function conflicts.note_grant(object, request)
  if not object.conflict then
    return
  end
  call('ZREM', entrants_key(object), request.id)
  if object.conflict == 'Skip' or (request.time or 0) > newest.of(object).time then
    newest.put(object, {time = request.time or 0, work = request.work, holder = request.holder}, '')
    object.needs_review = true
  end
end

-- Lets a request that has not lost compete. It may be the newest.
function conflicts.enter(request)
  for _, item in ipairs(ages.contested(request)) do
    local object = item.object
    local before, lease = newest.of(object), holding_lease(object)
    if object.conflict ~= 'Skip' and request.time > before.time then
      local outdates = lease and lease.token ~= before.stops and newest.is_before(before.time, request.time)
      newest.put(object, request, outdates and legacy.deferred_stop(lease.token) or before.stops)
      object.needs_review = true
    end
    if request.is_known and call('HGET', request_key(request.id), 'holder') then
      call('HSET', request_key(request.id), unpack(conflict_fields(request)))
    end
    conflicts.review(object, request.time > 0)
    call('ZADD', entrants_key(object), text(NOW), request.id)
    call('PEXPIRE', entrants_key(object), WEEK)
  end
end
