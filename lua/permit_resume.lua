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
--@import retries: recall_reply, remember
--@import slot_pauses: slot_pauses
--@import slots: slots

-- Ends the pauses of the slots `slot_names`, or the object's own if that list is empty. True if there was a pause.
local function end_pauses(object, slot_names, who)
  if #slot_names == 0 and object.own_pause then
    pauses.remove(object, who)
    return true
  end
  local had_pause = false
  for _, name in ipairs(slot_names) do
    if slot_pauses.remove(object, name, who) then
      had_pause = true
    end
  end
  return had_pause
end

-- Resumes the object, or the slots that the text `slot_list` names. Returns the code, and remembers it for a retry.
local function resume(object, request_id, who, slot_list)
  if not object.epoch then -- it does not exist
    -- A missing key of an existing keyed object has no pause to end. `inherited` is what was read of the parent.
    local has_keyed_parent = object.inherited and object.inherited.version
    return has_keyed_parent and UNCHANGED or ABSENT
  end
  local slot_names = slots.named(object, slot_list) -- nil if the object lacks one of them
  if not slot_names then
    return IMPOSSIBLE
  end
  local code = end_pauses(object, slot_names, who) and RESUMED or UNCHANGED
  remember(object, request_id, code)
  return code
end

operation('permit_resume', FREES, function()
  local request_id, who, slot_list = unpack(ARGV, 1, 3)
  local object = object_for()
  local first_code = recall_reply(object, request_id) -- set if the call is a retry
  local code = first_code or resume(object, request_id, who, slot_list)
  finish()
  if code == RESUMED and not first_code then
    keys.wake_waiters(object) -- the keys of a keyed object have queues of their own, which `finish` has not served
  end
  local own_pause, parents_pause = pauses.both(object)
  local paused_slots = object.slots and object.slots.lines or ''
  return {code, until_moment(next_moment(object)), text(NOW), own_pause, parents_pause, paused_slots}
end)
