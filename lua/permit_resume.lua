-- Ends the pause of an object or of one key, and grants to its waiters. The pauses of a parent and of its keys are
-- independent, and so are those of `slots`. The code is `impossible` if the object lacks one of these.
-- KEY: object
-- ARGV: request who slots?
-- REPLY: code next_change_ms now_ms own_pause parents_pause paused_slots
-- GUARANTEE: a retry gets the first code, and spares a pause that has begun since.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- A *slot* is a permit with a name, such as that of a test database.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish, next_moment
--@import keys: keys
--@import pauses: pauses
--@import permits: object_for
--@import retries: recall, remember
--@import slot_pauses: slot_pauses
--@import slots: slots

operation('permit_resume', FREES, function()
  local request, object = ARGV[1], object_for()
  -- `code` is set only for a retry. `names` is empty for the whole object, and nil if the object lacks one of the
  -- slots.
  local code, names = recall(object, request), slots.named(object, ARGV[3])
  if not code and not object.epoch then
    -- A missing key of an existing keyed object has no pause to end.
    code = object.inherited and object.inherited.version and UNCHANGED or ABSENT
  elseif not code and not names then
    code = IMPOSSIBLE
  elseif not code then
    code = #names == 0 and object.own_pause and RESUMED or UNCHANGED
    if code == RESUMED then
      pauses.remove(object, ARGV[2])
    end
    for _, name in ipairs(names) do
      code = slot_pauses.remove(object, name, ARGV[2]) and RESUMED or code
    end
    remember(object, request, code)
  end
  finish()
  if code == RESUMED then
    keys.wake_waiters(object)
  end
  local own, inherited = pauses.both(object)
  return {code, until_moment(next_moment(object)), text(NOW), own, inherited, object.slots and object.slots.lines or ''}
end)
