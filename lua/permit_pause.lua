-- Pauses an object, all keys of a keyed one, or one key: for `ms`, or with 0 until it is resumed. Leases go on, and
-- waiters keep their places. With `slots`, it pauses only those, and answers `impossible` if the object lacks one.
-- KEY: object
-- ARGV: request ms who reason slots?
-- REPLY: code next_change_ms now_ms own_pause parents_pause paused_slots
-- GUARANTEE: of two pauses the later end counts; a retry changes nothing.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- A *slot* is a permit with a name, such as that of a test database.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish, next_moment
--@import keys: MAKES
--@import leases: moment_after
--@import names: id_of, split_id
--@import pauses: pauses
--@import permits: object_for
--@import retries: recall, remember
--@import slot_pauses: slot_pauses
--@import slots: slots

operation('permit_pause', GROWS, function()
  local request, ends = ARGV[1], moment_after(whole(2, 'ms', 0))
  -- With MAKES, a pause creates a missing key. Without a key in the id, it may name a keyed object as a whole.
  local object = object_for(split_id(id_of(KEY)) and MAKES)
  -- The slots to pause: empty for the whole object, and nil if the object lacks one of them.
  local names = slots.named(object, ARGV[5])
  local code = not object.epoch and ABSENT or names and PAUSED or IMPOSSIBLE
  if code == PAUSED and not recall(object, request) then
    remember(object, request, PAUSED)
    -- '<end> <since> <who>', a line break and the reason.
    local stored = end_of(ends) .. ' ' .. text(NOW) .. ' ' .. ARGV[3] .. '\n' .. ARGV[4]
    for _, name in ipairs(names) do
      slot_pauses.begin(object, name, stored)
    end
    if #names == 0 then
      pauses.begin(object, stored)
    end
  end
  finish()
  local own, inherited = pauses.both(object)
  return {code, until_moment(next_moment(object)), text(NOW), own, inherited, object.slots and object.slots.lines or ''}
end)
