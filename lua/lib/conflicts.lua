-- `onConflict` of a mutex: Skip ends a request that finds it held, KeepNewest ends older waiters, and Replace also asks
-- the holder to stop. A request's `work` is its Job or pod, and its `time` says how new it is.

--@import enqueue: leader_of, leave_queues
--@import holds: holds
--@import journal: record, wake
--@import legacy: legacy
--@import membership: membership
--@import newest: newest
--@import permits: in_use
--@import requests: read_request, wake_followers
--@import retries: memory_key, recall
--@export conflicts

local conflicts = {}

do
  local POD_MEMORY = 86400000

  local function mutexes_of(ask)
    local objects = {}
    for _, item in ipairs(ask.items) do
      objects[#objects + 1] = item.object.conflict and item.object.epoch and item.object or nil
    end
    return objects
  end

  -- Returns the time of a new request without a Job. A pod keeps that of its first one through restarts of containers.
  local function time_of_request(ask, objects)
    local time = NOW
    for _, object in ipairs(objects) do
      time = math.max(time, newest.of(object).time + 1)
    end
    if legacy.is_from_kubernetes(time) then
      time = time + 1
    end
    if ask.work ~= '' then
      time = tonumber(recall(objects[1], 'asked/' .. ask.work) or '') or time
      call('SET', memory_key(objects[1], 'asked/' .. ask.work), text(time), 'PX', POD_MEMORY)
    end
    return time
  end

  local function is_skipped(object, ask)
    return object.conflict == 'Skip' and in_use(object) > 0 and (ask.work == '' or ask.work ~= newest.of(object).work)
  end

  -- Gives a request its time, and returns a mutex at which it loses, or nil. Members that queue as one have one time.
  function conflicts.judge(ask)
    local objects = mutexes_of(ask)
    if #objects == 0 then
      return nil
    end
    local leader = leader_of(ask)
    local known = leader or ask.is_known and read_request(ask.id)
    ask.time = known and (known.time or known.since) or ask.time or time_of_request(ask, objects)
    ask.work = known and known.work or ask.work
    for _, object in ipairs(objects) do
      if newest.supersedes(object, ask.time) or not leader and is_skipped(object, ask) then
        return object
      end
    end
    return nil
  end

  -- Records that a request has lost, and returns the winner. The later pods of its hold lose, too.
  function conflicts.lose(ask, object)
    local winner = object.conflict == 'Skip' and members(object.leases, 0, 1)[1] or newest.of(object).holder
    if ask.hold then
      holds.supersede(object, ask.holder, ask.run)
    end
    record(object, 'superseded', ask.holder, '', '', winner)
    return winner
  end

  -- Sends the older waiters to ask again: they learn then that they have lost.
  local function dismiss_older(object)
    for _, holder in ipairs(members(object.queue, 0, LONGEST_ARGS)) do
      local id = may_go_on() and call('HGET', object.waiting, holder)
      local request = id and read_request(id)
      if request and newest.supersedes(object, request.time) then
        leave_queues(request)
        wake(id, 'look')
        wake_followers(id)
      end
    end
  end

  local function holding_lease(object)
    local holder = members(object.leases, 0, 1)[1]
    return holder and membership.read(object, holder)
  end

  -- Asks the holder to stop, and returns its token; nil if there is none. Its hold ends, so that no pod follows. During
  -- a pause, that is deferred.
  local function stop_holder(object, ask)
    local lease = holding_lease(object)
    if lease and lease.token ~= newest.of(object).stops then
      if object.pause then
        return legacy.deferred_stop(lease.token)
      end
      record(object, 'superseded', lease.holder, lease.token, '', ask.holder)
      if lease.hold then
        holds.supersede(object, lease.holder)
      end
    end
    return lease and lease.token
  end

  -- True if a pause has ended, and the holder that it has spared is still there.
  local function is_overdue(object)
    local lease = object.conflict == 'Replace' and not object.pause and holding_lease(object)
    return lease and newest.of(object).stops == legacy.deferred_stop(lease.token)
  end

  -- Makes a request that has not lost the newest of its mutexes.
  function conflicts.win(ask)
    for _, object in ipairs(mutexes_of(ask)) do
      local before = newest.of(object)
      if object.conflict == 'Skip' and in_use(object) == 0 then
        newest.put(object, ask, '')
      elseif object.conflict ~= 'Skip' and ask.time > before.time then
        local replaces = object.conflict == 'Replace' and newest.is_before(before.time, ask.time)
        newest.put(object, ask, replaces and stop_holder(object, ask) or before.stops)
        dismiss_older(object)
      elseif ask.time > 0 and is_overdue(object) then
        newest.put(object, before, stop_holder(object, before))
      end
    end
  end
end
