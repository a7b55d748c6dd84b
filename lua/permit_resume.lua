-- Ends the pause of an object or of one key, and grants to its waiters. The pauses of a parent and of its keys are
-- independent.
-- KEY: object
-- ARGV: request who
-- REPLY: code next_change_ms now_ms own_pause parents_pause
-- GUARANTEE: a retry gets the first code, and spares a pause that has begun since.

--@import finish: finish, next_moment
--@import journal: wake
--@import key_lists: key_lists
--@import pauses: pauses
--@import permit_lifecycle: object_for
--@import retries: recall, remember

local WOKEN_OF_KEY = 3

-- Lets the first waiters of each key ask again. Beyond the steps of a call, they do so at their heartbeat.
local function wake_keys(object)
  for _, key in ipairs(key_lists.page(object.meta, true, 0, LONGEST_ARGS)) do
    local meta = object.meta .. '/' .. key
    for _, holder in ipairs(may_go_on() and members(meta .. ':queue', 0, WOKEN_OF_KEY) or {}) do
      local request = may_go_on() and call('HGET', meta .. ':waiting', holder)
      if request then
        wake(request, 'look')
      end
    end
  end
end

operation('permit_resume', FREES, function()
  local request, object = ARGV[1], object_for()
  local code = recall(object, request)
  if not code and not object.epoch then
    code = object.inherited and object.inherited.version and UNCHANGED or ABSENT
  elseif not code then
    code = object.own_pause and RESUMED or UNCHANGED
    remember(object, request, code)
    pauses.remove(object, object.own_pause and ARGV[2])
    if code == RESUMED and object.keyed and not object.parent then
      wake_keys(object)
    end
  end
  finish()
  return {code, until_moment(next_moment(object)), text(NOW), pauses.both(object)}
end)
