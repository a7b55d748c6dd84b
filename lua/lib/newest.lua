-- The newest request of a mutex with `onConflict`. The mutex remembers it after its end, in the field `latest`:
-- '<time> <work> <token> <holder>'. The token is that of the lease which it has asked to stop, if any. Until then,
-- see `legacy.deferred_stop`. With Skip, the request is the one that was granted last.

--@import journal: set
--@import legacy: legacy
--@export newest

local newest = {}

do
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

  function newest.stops(object, token)
    return object.conflict == 'Replace' and newest.of(object).stops == token
  end
end
