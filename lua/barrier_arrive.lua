-- Counts a distinct arrival, and opens the barrier if it was the last one needed.
-- KEY: object
-- ARGV: request arrival name
-- REPLY: code next_change_ms epoch cycle arrived expected target phase reason
-- GUARANTEE: an id counts once a cycle; a retry answers as the first call did; an acknowledged arrival stays.

local function count_arrival(object, id)
  if object.state.phase == 'Failed' then
    return FAILED
  elseif call('ZSCORE', object.arrivals, id) then
    change(object, 'repeats', text(number(object, 'repeats') + 1))
    return ALREADY
  elseif object.state.phase == 'Open' and arrived(object) >= number(object, 'expected') then
    return OPEN
  end
  add_arrival(object, id, known_as(object, id, ARGV[3]))
  return ARRIVED
end

-- Counts the arrival and returns the reply without its last item, the reason.
local function arrive(object, request, id)
  local cycle = object.state.cycle
  local code = count_arrival(object, id)
  local count, expected, needed = arrived(object), number(object, 'expected'), target(object)
  local next_change = until_moment(deadline(object))
  if code == ARRIVED then
    open_if_complete(object)
    tell_progress(object, arrived(object), target(object), missing_names(object))
  end
  local phase = tonumber(object.state.lastcycle or '0') >= tonumber(cycle) and 'Open' or object.state.phase
  local reply = {code, next_change, object.epoch, cycle, count, expected, needed, phase}
  if code ~= FAILED then
    remember(object, request, table.concat(reply, ' '))
  end
  return reply
end

operation('barrier_arrive', GROWS, function()
  local request, id = ARGV[1], ARGV[2]
  local object = latch_for(MAKES, BARRIER)
  advance(object)
  if not object.epoch then
    return {ABSENT, -1, '', '0', 0, 0, 0, '', ''}
  end
  local before = answered(object, request)
  local reply = before or arrive(object, request, id)
  finish(object)
  reply[#reply + 1] = before and '' or object.state.reason or ''
  return reply
end)
