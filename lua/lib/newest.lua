-- The newest request of a mutex with `onConflict`. The mutex remembers that request after its end, so that older work
-- which asks late still loses.
--
-- Keeps the field `latest` of the object's hash: '<time> <work> <token> <holder>'. The token is that of the lease which
-- the request has asked to stop, if any; `legacy.deferred_stop` marks one that is still to be asked. Only a request
-- with a later time replaces the newest one. With Skip, however, it is the request that was granted last.
--
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import journal: set
--@import legacy: legacy
--@export newest

local newest = {}

do
  -- Returns the `time`, `work` and `holder` of the newest request, and as `stops` the token of the lease that is to
  -- stop. Without a newest request, the time is 0.
  function newest.of(object)
    if not object.newest then
      local note = weigh({call('HGET', object.meta, 'latest')})[1]
      local time, work, stops, holder = string.match(note or '', '^(%d+) (%S*) (%d*) (.*)$')
      object.newest = {time = tonumber(time or '0'), work = work or '', stops = stops or '', holder = holder or ''}
    end
    return object.newest
  end

  function newest.put(object, request, stops)
    object.newest = {time = request.time, work = request.work, stops = stops, holder = request.holder}
    set(object, 'latest', text(request.time) .. ' ' .. request.work .. ' ' .. stops .. ' ' .. request.holder)
    object.changed = true
  end

  -- True if one time is surely before another. Kubernetes has only seconds, so a whole second stands for all of it.
  function newest.is_before(time, other)
    return (legacy.is_from_kubernetes(time) and time + 999 or time) < other
  end

  -- True if a newer request has superseded one of this time. Requests without a time, or with 0, only queue.
  function newest.supersedes(object, time)
    return object.conflict and object.conflict ~= 'Skip' and (time or 0) > 0
      and newest.is_before(time, newest.of(object).time)
  end

  -- True if Replace has asked the lease with this token to stop.
  function newest.stops(object, token)
    return object.conflict == 'Replace' and newest.of(object).stops == token
  end
end
