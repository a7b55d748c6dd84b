-- Dates the requests for a mutex with `onConflict`, at which newer work wins. What competes there is the request's
-- hold, else the `work` that it names (its Job, task or pod), else the request itself. The first request of such a
-- *competitor* gives it its time, so the retry of an old Job does not beat a newer Job.
--
-- Stores those times through lib/competitors, and keeps two strings for a day: `<object>:did:asked/<work>`, the time of
-- work whose requests bring none, and `<object>:did:parked/<work>`, the hold in whose name the controller has asked.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- A request has an *item* for each of its objects. Below, `items` are those of the mutexes with `onConflict`.

--@import competitors: competitors
--@import enqueue: leader_of
--@import names: is_parked
--@import newest: newest
--@import requests: read_request
--@import retries: memory_key, recall
--@export ages

local POD_MEMORY = 86400000 -- a day in ms
local UNFINISHED_RUN = {Failed = true, MaxHoldExceeded = true} -- outcomes after which a retry is as old as its hold

local ages = {}

-- Returns the items of a request whose objects exist and have `onConflict`.
function ages.contested(request)
  local items = {}
  for _, item in ipairs(request.items) do
    if item.object.conflict and item.object.epoch then
      items[#items + 1] = item
    end
  end
  return items
end

-- Returns the present time, but later than the newest request of each mutex.
local function newest_time(items)
  local time = NOW
  for _, item in ipairs(items) do
    time = math.max(time, newest.of(item.object).time + 1)
  end
  return time
end

-- Returns the time of a request that brings none. `waits_since` is unset unless the request has queued before.
local function time_of_request(request, items, waits_since)
  local time = waits_since or newest_time(items)
  -- A whole second would be taken for the time of a Job, which Kubernetes has only in seconds.
  if newest.is_from_kubernetes(time) then
    time = time + 1
  end
  if request.work ~= '' then
    -- A pod keeps the time of its first request, also without a record of it as a competitor. Format 4 has none.
    local object, topic = items[1].object, 'asked/' .. request.work
    time = tonumber(recall(object, topic) or '') or time
    call('SET', memory_key(object, topic), text(time), 'PX', POD_MEMORY)
  end
  return time
end

-- Returns the first record that one of the mutexes has of the competitor `name`, with a known `time`; or nil.
local function dated_record(items, name)
  for _, item in ipairs(items) do
    local competitor = competitors.get(item.object, name)
    if competitor and competitor.time > 0 then
      return competitor
    end
  end
  return nil
end

-- True if a request belongs to a hold, and not to a later one under the same holder. `hold` is the record that
-- lib/hold_records keeps of it, also after its end. A hold's request has that in each item, as `hold_record`.
local function continues(hold, request)
  -- `lease` is set while the holder has one, and `seen` while the controller still looks after the hold.
  local is_going_on = hold.lease or hold.seen or call('HGET', hold.object.waiting, hold.holder)
  if is_going_on then
    return true
  end
  -- Otherwise only a retry within an unfinished run continues it. A *run* is one execution of a pipeline.
  local is_of_same_run = request.run and (not hold.run or hold.run == request.run)
  local is_unfinished = not hold.outcome or UNFINISHED_RUN[hold.outcome]
  return is_of_same_run and is_unfinished
end

-- Returns the time of a hold: the recorded one if the request continues the hold, or else that of the request.
local function time_of_hold(request, items)
  local continued = {}
  for _, item in ipairs(items) do
    if item.hold_record and continues(item.hold_record, request) then
      continued[#continued + 1] = item
    end
  end
  local recorded = dated_record(continued, request.work)
  return recorded and recorded.time or request.time
end

-- Notes in the name of which hold the controller asks for an unscheduled pod of a Job or task: see `is_own_work`.
-- Here `request.own_work` names that Job or task, and `request.work` names the hold.
local function note_parked_hold(request, items)
  for _, item in ipairs(items) do
    if item.object.conflict == 'Skip' and is_parked(request.id) and request.own_work ~= '' then
      call('SET', memory_key(item.object, 'parked/' .. request.own_work), request.work, 'PX', POD_MEMORY)
    end
  end
end

-- True if a mutex that was granted to `work` is held for the request's own work, or for the hold in whose name the
-- controller has asked for that. Once the hold's barrier is open, a pod asks under its own name, while the hold may
-- still have the grant for another pod of the same Job.
function ages.is_own_work(object, request, work)
  return request.work ~= '' and (request.work == work or recall(object, 'parked/' .. request.work) == work)
end

-- Gives a request the time that is recorded for its work, else its own, else the one with which it was `stored` by an
-- earlier call, else a new one. Work that has joined a hold takes that hold's name.
local function date_by_work(request, items, stored)
  local recorded = request.work ~= '' and dated_record(items, request.work)
  if recorded then
    request.time = recorded.time
    request.work = recorded.hold or request.work
  elseif not request.time then
    local stored_time, waits_since = stored and stored.time, stored and stored.since
    request.time = stored_time or time_of_request(request, items, waits_since)
  end
end

-- Lets a request compete as its hold, under the name of its holder and with the hold's time.
local function date_by_hold(request, items)
  request.work = string.gsub(request.holder, '%s', '+') -- the stored records are separated by spaces
  request.competitor = request.work
  request.time = time_of_hold(request, items)
  note_parked_hold(request, items)
end

-- Records the time of a request's competitor at each mutex that has another or none.
local function record_time(request, items)
  for _, item in ipairs(items) do
    local recorded = competitors.get(item.object, request.competitor)
    if not recorded or recorded.time ~= request.time then
      competitors.put(item.object, {name = request.competitor, time = request.time})
    end
  end
end

-- Gives a queued request the time and the work of its place in the queue: those of the holder's request behind which it
-- waits, or else those with which it was `stored`. So requests that queue as one have one time.
local function date_by_place(request, stored)
  local first = leader_of(request)
  if not first and stored and stored.competitor then
    first = stored
  end
  if first then
    request.time = first.time or first.since
    request.work = first.work
  end
end

-- Gives a request its `time`, its `work`, and the name of its `competitor`, once in a call. `own_work` keeps the work
-- that its arguments have named. Does nothing unless the request is for a mutex with `onConflict`.
function ages.identify(request)
  local items = ages.contested(request)
  if #items == 0 or request.competitor then
    return
  end
  local stored = request.is_known and read_request(request.id)
  request.own_work, request.competitor = request.work, request.work
  date_by_work(request, items, stored)
  if request.is_hold then
    date_by_hold(request, items)
  end
  if request.competitor ~= '' then
    record_time(request, items)
  end
  if not request.is_hold then
    date_by_place(request, stored)
  end
end

-- Notes that the Job or task of a request has joined a hold. Its pods stay as old as that, also after the hold's end.
function ages.note_member(request)
  if request.own_work == '' then
    return
  end
  for _, item in ipairs(ages.contested(request)) do
    competitors.put(item.object, {name = request.own_work, time = request.time, hold = request.work})
  end
end
