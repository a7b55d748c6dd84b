-- The newest request of a mutex with `onConflict`. The mutex remembers that request after its end, so that older work
-- which asks late still loses. Skip ends a request that finds the mutex held, KeepNewest ends older waiters, and
-- Replace also asks the holder to stop.
--
-- Keeps the field `latest` of the object's hash: '<time> <work> <token> <holder>'. The token is that of the lease which
-- the request has asked to stop, if any; a leading zero marks one that is still to be asked. Only a request
-- with a later time replaces the newest one. With Skip, however, it is the request that was granted last.

--@import journal: set
--@export newest

local REST_OF_SECOND = 999 -- ms

local newest = {}

-- Returns the `time`, `work` and `holder` of the newest request, and as `stops` the token of the lease that is to stop,
-- or ''. `work` names the request's Job, task, pod or pipeline. Without a newest request, the time is 0.
function newest.of(object)
  if not object.newest then
    -- `weigh` returns the values as they are. It fails a call that has read too much text in all.
    local stored = weigh({call('HGET', object.meta, 'latest')})[1]
    local time, work, stops, holder = string.match(stored or '', '^(%d+) (%S*) (%d*) (.*)$')
    object.newest = {time = tonumber(time or '0'), work = work or '', stops = stops or '', holder = holder or ''}
  end
  return object.newest
end

-- Makes a request the newest one. `stops` is the token of the lease that is to stop, or ''.
function newest.put(object, request, stops)
  object.newest = {time = request.time, work = request.work, stops = stops, holder = request.holder}
  set(object, 'latest', text(request.time) .. ' ' .. request.work .. ' ' .. stops .. ' ' .. request.holder)
  object.changed = true
end

-- Returns the `stops` of a lease that newer work has made outdated, but whose holder is not asked to stop yet: its
-- fencing token with a leading zero.
function newest.deferred_stop(token)
  return '0' .. token
end

-- True if the time in ms of a request is when a Job was scheduled or created. Kubernetes stores only whole seconds, and
-- all other requests avoid those.
function newest.is_from_kubernetes(time)
  return time % 1000 == 0
end

-- True if one time in ms is surely before another. Kubernetes has only seconds, so a whole second stands for all of it.
function newest.is_before(time, other)
  if newest.is_from_kubernetes(time) then
    return time + REST_OF_SECOND < other
  end
  return time < other
end

-- True if a newer request has superseded one of this time. Requests without a time, or with 0, only queue.
function newest.supersedes(object, time)
  local prefers_newer = object.conflict and object.conflict ~= 'Skip' -- KeepNewest or Replace
  return prefers_newer and (time or 0) > 0 and newest.is_before(time, newest.of(object).time)
end

-- True if Replace has asked the lease with this token to stop.
function newest.stops(object, token)
  return object.conflict == 'Replace' and newest.of(object).stops == token
end
