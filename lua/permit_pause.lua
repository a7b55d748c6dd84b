-- Pauses an object, all keys of a keyed one, or one key: for `ms`, or with 0 until it is resumed. Leases go on, and
-- waiters keep their places.
-- KEY: object
-- ARGV: request ms who reason
-- REPLY: code next_change_ms now_ms own_pause parents_pause
-- GUARANTEE: of two pauses the later end counts; a retry changes nothing.

--@import finish: finish, next_moment
--@import keys: MAKES
--@import leases: moment_after
--@import names: id_of, split_id
--@import pauses: pauses
--@import permits: object_for
--@import retries: recall, remember

operation('permit_pause', GROWS, function()
  local request, ends = ARGV[1], moment_after(whole(2, 'ms', 0))
  local object = object_for(split_id(id_of(KEY)) and MAKES)
  if object.epoch and not recall(object, request) then
    remember(object, request, PAUSED)
    pauses.begin(object, end_of(ends) .. ' ' .. text(NOW) .. ' ' .. ARGV[3] .. '\n' .. ARGV[4])
  end
  finish()
  return {object.epoch and PAUSED or ABSENT, until_moment(next_moment(object)), text(NOW), pauses.both(object)}
end)
