-- What competes at a mutex with `onConflict`, and how new it is: the hold, else the `work` that the request names (its
-- Job, task or pod), else the request. The first request of a competitor dates it.
--
-- Stores those times through lib/competitors, and keeps two strings for a day: `<object>:did:asked/<work>`, the time of
-- work whose requests bring none, and `<object>:did:parked/<work>`, the hold in whose name the controller has asked.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A *run* is one execution of a pipeline, such as tonight's.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.

--@import competitors: competitors
--@import enqueue: leader_of
--@import legacy: legacy
--@import names: is_parked
--@import newest: newest
--@import requests: read_request
--@import retries: memory_key, recall
--@export ages

local POD_MEMORY = 86400000
local UNFINISHED_RUN = {Failed = true, MaxHoldExceeded = true} -- outcomes after which a retry is as old as its hold

local ages = {}

-- Returns the items of a request whose objects have `onConflict`.
function ages.contested(request)
  local items = {}
  for _, item in ipairs(request.items) do
    items[#items + 1] = item.object.conflict and item.object.epoch and item or nil
  end
  return items
end

-- Returns the time of a request that brings none. That of a pod is also kept where its containers of 0.2.0 look.
local function time_of_request(request, items, since)
  local time = since or NOW
  for _, item in ipairs(since and {} or items) do
    time = math.max(time, newest.of(item.object).time + 1)
  end
  -- A whole second would be taken for the time of a Job, which Kubernetes has only in seconds.
  if legacy.is_from_kubernetes(time) then
    time = time + 1
  end
  if request.work ~= '' then
    time = tonumber(recall(items[1].object, 'asked/' .. request.work) or '') or time
    call('SET', memory_key(items[1].object, 'asked/' .. request.work), text(time), 'PX', POD_MEMORY)
  end
  return time
end

-- Returns the first record of a competitor that has a time, or nil.
local function dated(items, name)
  for _, item in ipairs(items) do
    local competitor = competitors.get(item.object, name)
    if competitor and competitor.time > 0 then
      return competitor
    end
  end
  return nil
end

-- True if a request belongs to the hold that a record describes, and not to a later one under the same holder.
local function continues(hold, request)
  if hold.lease or hold.seen or call('HGET', hold.object.waiting, hold.holder) then
    return true
  end
  return request.run and request.run == (hold.run or request.run) and UNFINISHED_RUN[hold.outcome or 'Failed']
end

-- Returns the time of a hold: the recorded one if the request continues the hold, or else that of the request.
local function time_of_hold(request, items)
  local continued = {}
  for _, item in ipairs(items) do
    continued[#continued + 1] = item.hold_record and continues(item.hold_record, request) and item or nil
  end
  local time = (dated(continued, request.work) or request).time
  for _, item in ipairs(items) do
    local latest = newest.of(item.object)
    if latest.holder == request.holder then -- 0.2.0 may have dated it by another of its Jobs
      time = math.max(time, latest.time)
    end
  end
  return time
end

-- Notes in the name of which hold the controller asks for an unscheduled pod of a Job or task.
local function note_parked_hold(request, items)
  for _, item in ipairs(items) do
    if item.object.conflict == 'Skip' and is_parked(request.id) and request.own_work ~= '' then
      call('SET', memory_key(item.object, 'parked/' .. request.own_work), request.work, 'PX', POD_MEMORY)
    end
  end
end

-- True if a mutex that was granted to `work` is held for the request's own work. If the barrier of a hold is open, a
-- pod asks under its own name, while the hold may still have the grant for another pod of its Job.
function ages.is_own_work(object, request, work)
  return request.work ~= '' and (request.work == work or recall(object, 'parked/' .. request.work) == work)
end

-- Gives a request its `time`, its `work`, and the name of its `competitor`.
function ages.identify(request)
  local items = ages.contested(request)
  if #items == 0 or request.competitor then
    return
  end
  local known, own = request.is_known and read_request(request.id), request.work ~= '' and dated(items, request.work)
  request.own_work, request.competitor = request.work, request.work
  request.time = own and own.time or request.time or known and known.time
    or time_of_request(request, items, known and known.since)
  request.work = own and own.hold or request.work
  if request.is_hold then
    request.work = string.gsub(request.holder, '%s', '+')
    request.competitor, request.time = request.work, time_of_hold(request, items)
    note_parked_hold(request, items)
  end
  for _, item in ipairs(request.competitor ~= '' and items or {}) do
    local stored = competitors.get(item.object, request.competitor)
    if not stored or stored.time ~= request.time then
      competitors.put(item.object, {name = request.competitor, time = request.time})
    end
  end
  -- Members that queue as one have one time.
  local first = not request.is_hold and (leader_of(request) or known and known.competitor and known)
  if first then
    request.time, request.work = first.time or first.since, first.work
  end
end

-- Notes that the Job or task of a request has joined a hold. Its pods stay as old as that, also after the hold's end.
function ages.note_member(request)
  for _, item in ipairs(request.own_work ~= '' and ages.contested(request) or {}) do
    competitors.put(item.object, {name = request.own_work, time = request.time, hold = request.work})
  end
end
