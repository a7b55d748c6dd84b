-- Marks a named member done, or a number of unnamed ones. The last one ends the round and releases all waiters.
-- KEY: object
-- ARGV: request member count name
-- REPLY: code next_change_ms epoch cycle counter anonymous phase
-- GUARANTEE: a name counts once an epoch; never below zero; a retry answers as the first call did.

-- A name that was never added counts for one of the unnamed members.
local function take_off(object, member, count)
  if member ~= '' and call('ZSCORE', object.finished, member) then
    return repeated(object)
  elseif member ~= '' and call('ZREM', object.members, member) == 1 then
    return FINISHED
  end
  local left = number(object, 'anonymous') - count
  if left < 0 then
    return BELOW
  end
  change(object, 'anonymous', text(left))
  return FINISHED
end

local function finish_members(object, member, count)
  local code = take_off(object, member, count)
  if code == FINISHED then
    if member ~= '' then
      call('ZADD', object.finished, text(NOW), member)
    end
    local name = known_as(object, member, ARGV[4])
    record(object, 'finished', member, '', text(count), 'counter=' .. text(counter(object)), name)
    if counter(object) == 0 then
      end_round(object)
    end
  end
  return code
end

operation('waitgroup_done', FREES, function()
  return change_counter(USES, finish_members)
end)
