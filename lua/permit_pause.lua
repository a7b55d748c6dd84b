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
--@import retries: recall_request, remember
--@import slot_pauses: slot_pauses
--@import slots: slots

-- Pauses the slots `slot_names` until the moment `ends`, or the whole object if that list is empty.
local function pause(object, slot_names, ends, who, reason)
  local stored = end_of(ends) .. ' ' .. text(NOW) .. ' ' .. who .. '\n' .. reason -- the format of lib/pauses
  if #slot_names == 0 then
    pauses.begin(object, stored)
  end
  for _, name in ipairs(slot_names) do
    slot_pauses.begin(object, name, stored)
  end
end

operation('permit_pause', GROWS, function()
  local request_id, _, who, reason, slot_list = unpack(ARGV, 1, 5)
  local ends = moment_after(whole(2, 'ms', 0))
  -- With MAKES, a pause creates a missing key. Without it, the call may name a keyed object as a whole.
  local names_key = split_id(id_of(KEY)) ~= nil
  local is_retry = recall_request(request_id)
  local may_create_key = names_key and not is_retry
  local object = object_for(may_create_key and MAKES or nil)
  local slot_names = slots.named(object, slot_list) -- nil if the object lacks one of them
  local code
  if is_retry then
    code = PAUSED
  elseif not object.epoch then
    code = ABSENT
  elseif not slot_names then
    code = IMPOSSIBLE
  else
    code = PAUSED
    remember(object, request_id, code)
    pause(object, slot_names, ends, who, reason)
  end
  finish()
  local own_pause, parents_pause = pauses.both(object)
  local paused_slots = object.slots and object.slots.lines or ''
  return {code, until_moment(next_moment(object)), text(NOW), own_pause, parents_pause, paused_slots}
end)
