-- Forecasts when a refused request is worth another try: when its rate limits have room, and its pauses have ended.
-- The end of an ordinary lease is not forecast, because its holder may renew or release it. This file only reads.
--
-- An object with a `window` is a rate limit: each grant is a *start*, which counts until it has left the window. The
-- zset `object.leases` has the starts, scored by that moment. An object's `cap` is `maxPerNamespace`, the most permits
-- that one namespace may use, and its *slots* are permits with names.

--@import contenders: BACKFILL_SCAN
--@import names: namespace_of
--@import permits: in_use
--@import shares: shares
--@import slot_pauses: slot_pauses
--@export retry_after

-- Returns the permits of a start. The hash `object.weights` lists only the starts with more than one. It is empty if
-- `object.extra`, the number of permits in use beyond one per start, is 0.
local function permits_of_start(object, start)
  local weight = object.extra > 0 and call('HGET', object.weights, start)
  return tonumber(weight or 1)
end

-- Returns the rank in `leases` of the last start that must leave the window to free `lacking` permits, for an object
-- whose starts differ in size. If more must leave than one call may read, the result is a lower bound.
local function rank_that_frees(object, lacking)
  -- Begin with a lower bound, which matters if the loop cannot read far enough. `extra` is the permits in use beyond
  -- one per start, and at best the earliest starts have them all.
  local rank = math.max(0, lacking - 1 - object.extra)
  for i, start in ipairs(members(object.leases, 0, math.min(lacking, LONGEST_ARGS))) do
    lacking = lacking - permits_of_start(object, start)
    rank = math.max(rank, i - 1)
    if lacking <= 0 then
      break
    end
  end
  return rank
end

-- Returns when enough starts have left an object's window for `permits` more.
local function room_at(object, permits)
  local lacking = in_use(object) + math.min(permits, object.permits) - object.permits
  local rank = lacking - 1 -- of the last start that must leave, if each has one permit
  if object.extra > 0 then
    rank = rank_that_frees(object, lacking)
  end
  if rank >= 0 then
    local start, ends = unpack(call('ZRANGE', object.leases, text(rank), text(rank), 'WITHSCORES'))
    if start then
      return score_of(ends)
    end
  end
  return NOW
end

-- Returns when enough starts of a namespace have left an object's window for `permits` more within its cap. If that
-- takes more starts than one call may read, the result is a lower bound.
local function room_within_cap_at(object, namespace, permits)
  local lacking = shares.of(object, namespace) + math.min(permits, object.cap) - object.cap
  local moment = NOW
  for rank = 0, LONGEST_ARGS - 1, PAGE do
    if lacking > 0 and may_go_on() then -- false once the call has used up its budget of loop iterations
      local rows = members(object.leases, rank, PAGE, 'WITHSCORES')
      for i = 1, #rows, 2 do
        local start, ends = rows[i], rows[i + 1]
        if lacking > 0 then
          moment = score_of(ends)
          if namespace_of(start) == namespace then
            lacking = lacking - permits_of_start(object, start)
          end
        end
      end
    end
  end
  return moment
end

-- Returns when an object's window has room for a request, and for one start of each waiter, whatever its priority.
local function turn_at(object, holder, permits)
  if not object.cap then
    return room_at(object, permits + call('ZCARD', object.queue))
  end
  local own_namespace = namespace_of(holder)
  local waiters_by_namespace = shares.count(object.queue, nil, BACKFILL_SCAN) -- among the first BACKFILL_SCAN
  -- Of each namespace, only as many waiters go first as its cap still allows.
  local ahead = 0
  for namespace, waiters in pairs(waiters_by_namespace) do
    local allowed = math.max(0, object.cap - shares.of(object, namespace))
    ahead = ahead + math.min(waiters, allowed)
  end
  local own_waiters = waiters_by_namespace[own_namespace] or 0
  return math.max(room_at(object, permits + ahead), room_within_cap_at(object, own_namespace, permits + own_waiters))
end

-- Returns the time until the windows of a refused request have room for it and its pauses have ended. Returns nil if
-- it waits for neither, or a pause has no end.
local function retry_after(request)
  local moment = NOW
  for _, item in ipairs(request.items) do
    local object = item.object
    if object.window and object.permits > 0 then
      moment = math.max(moment, turn_at(object, request.holder, item.permits))
    end
    if object.pause then
      moment = math.max(moment, object.pause.ends)
    end
    moment = math.max(moment, slot_pauses.lacking_until(object, item.permits) or 0) -- until enough slots have no pause
  end
  if moment > NOW and moment < math.huge then
    return until_moment(moment)
  end
  return nil
end
