-- What competes at a mutex with `onConflict`, and how new it is: the hold, else the `work` that the request names (its
-- Job, task or pod), else the request. The first request of a competitor dates it.

--@import competitors: competitors
--@import enqueue: leader_of
--@import legacy: legacy
--@import newest: newest
--@import requests: read_request
--@import retries: memory_key, recall
--@export ages

local POD_MEMORY = 86400000
local UNFINISHED_RUN = {Failed = true, MaxHoldExceeded = true} -- outcomes after which a retry is as old as its hold

local ages = {}

-- Returns the items of a request whose objects have `onConflict`.
function ages.contested(ask)
  local items = {}
  for _, item in ipairs(ask.items) do
    items[#items + 1] = item.object.conflict and item.object.epoch and item or nil
  end
  return items
end

-- Returns the time of a request that brings none. That of a pod is also kept where its containers of 0.2.0 look.
local function time_of_request(ask, items, since)
  local time = since or NOW
  for _, item in ipairs(since and {} or items) do
    time = math.max(time, newest.of(item.object).time + 1)
  end
  if legacy.is_from_kubernetes(time) then
    time = time + 1
  end
  if ask.work ~= '' then
    time = tonumber(recall(items[1].object, 'asked/' .. ask.work) or '') or time
    call('SET', memory_key(items[1].object, 'asked/' .. ask.work), text(time), 'PX', POD_MEMORY)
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
local function continues(hold, ask)
  if hold.lease or hold.seen or call('HGET', hold.object.waiting, hold.holder) then
    return true
  end
  return ask.run and ask.run == (hold.run or ask.run) and UNFINISHED_RUN[hold.outcome or 'Failed']
end

local function time_of_hold(ask, items)
  local continued = {}
  for _, item in ipairs(items) do
    continued[#continued + 1] = item.hold and continues(item.hold, ask) and item or nil
  end
  local time = (dated(continued, ask.work) or ask).time
  for _, item in ipairs(items) do
    local latest = newest.of(item.object)
    if latest.holder == ask.holder then -- 0.2.0 may have dated it by another of its Jobs
      time = math.max(time, latest.time)
    end
  end
  return time
end

-- Gives a request its `time`, its `work`, and the name of its `competitor`, which is empty if only the request
-- competes.
function ages.identify(ask)
  local items = ages.contested(ask)
  if #items == 0 or ask.competitor then
    return
  end
  local known, own = ask.is_known and read_request(ask.id), ask.work ~= '' and dated(items, ask.work)
  ask.own_work, ask.competitor = ask.work, ask.work
  ask.time = own and own.time or ask.time or known and known.time or time_of_request(ask, items, known and known.since)
  ask.work = own and own.hold or ask.work
  if ask.hold then
    ask.work = string.gsub(ask.holder, '%s', '+')
    ask.competitor, ask.time = ask.work, time_of_hold(ask, items)
  end
  for _, item in ipairs(ask.competitor ~= '' and items or {}) do
    local stored = competitors.get(item.object, ask.competitor)
    if not stored or stored.time ~= ask.time then
      competitors.put(item.object, {name = ask.competitor, time = ask.time})
    end
  end
  -- Members that queue as one have one time.
  local first = not ask.hold and (leader_of(ask) or known and known.competitor and known)
  if first then
    ask.time, ask.work = first.time or first.since, first.work
  end
end

-- Notes that the Job or task of a request has joined a hold. Its pods stay as old as that, also after the hold's end.
function ages.note_member(ask)
  for _, item in ipairs(ask.own_work ~= '' and ages.contested(ask) or {}) do
    competitors.put(item.object, {name = ask.own_work, time = ask.time, hold = ask.work})
  end
end
