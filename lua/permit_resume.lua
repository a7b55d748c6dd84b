-- Ends the pause of an object or of one key, and grants to its waiters. The pauses of a parent and of its keys are
-- independent.
-- KEY: object
-- ARGV: request who
-- REPLY: code next_change_ms now_ms own_pause parents_pause
-- GUARANTEE: a retry gets the first code, and spares a pause that has begun since.

--@import finish: finish, next_moment
--@import keys: keys
--@import pauses: pauses
--@import permits: object_for
--@import retries: recall, remember

operation('permit_resume', FREES, function()
  local request, object = ARGV[1], object_for()
  local code = recall(object, request)
  if not code and not object.epoch then
    code = object.inherited and object.inherited.version and UNCHANGED or ABSENT
  elseif not code then
    code = object.own_pause and RESUMED or UNCHANGED
    remember(object, request, code)
    pauses.remove(object, object.own_pause and ARGV[2])
  end
  finish()
  if code == RESUMED then
    keys.wake_waiters(object)
    if object.conflict == 'Replace' and object.waiters > 0 then
      keys.wake_first(object.meta) -- they stop a holder that the pause has spared
    end
  end
  return {code, until_moment(next_moment(object)), text(NOW), pauses.both(object)}
end)
