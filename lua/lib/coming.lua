-- The participants that a barrier or a wait group is known to wait for, and why some of them have failed.
--
-- Reads the zset `<object>:coming`, which latch_expect writes. A member is an id, a line break and a name. Failed
-- participants have a score of 0 or less, and all others 1. An arrival does not remove its entry, so `coming.list`
-- leaves out the participants that have arrived.
--
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- The parameter `counted` is the Redis key of the zset of what has arrived or is done.

--@import notes: notes
--@import participants: participants
--@export coming

local coming = {}

local SHOWN = 100 -- participants that a status or a message considers

-- True if a field of a failure is true. Its JSON is flat and compact, and decoding thousands would be slow.
local function has_flag(json, field)
  return string.find(json, '"' .. field .. '":true', 1, true) ~= nil
end

-- Returns the stored form of `count`, the arrivals that a failed participant will not make, which is given as text. A
-- leading zero says that the failure may be repaired, and so does not fail the barrier or wait group.
function coming.lost_text(count, is_final)
  return is_final and count or '0' .. count
end

-- Returns the failure of a participant as a table, or nil:
--   at            the moment of the failure
--   lost          the number of arrivals that the participant would have made, and now will not
--   is_final      false if the failure may still be repaired. The note has that as a leading 0 of `lost`.
--   needs_action  true unless superseded work has caused the failure
--   sentence      the failure for people; `json` has it for programs
function coming.failure(object, id)
  local note = notes.get(object, 'failure', id) or ''
  -- The note is '<at> <lost> <sentence>', a line break and the JSON.
  local at, lost, sentence, json = string.match(note, '^(%d+) (%d+) ([^\n]*)\n(.*)')
  if not at then
    return nil
  end
  local is_superseded = has_flag(json, 'is_superseded') or has_flag(json, 'follows_superseded')
  local is_final = string.sub(lost, 1, 1) ~= '0'
  return {
    at = tonumber(at), lost = tonumber(lost), is_final = is_final, sentence = sentence, json = json,
    needs_action = not is_superseded,
  }
end

-- Subtracts from the `lost` arrivals of a failure those that any attempt at the work has made. Only a Job without
-- indexes has such: each of its pods arrives by itself, and the note `pool` counts them. Returns true if they make up
-- for all that was lost.
local function subtract_arrivals(object, id, failure)
  local arrivals_made = notes.count(object, 'pool', id)
  failure.lost = failure.lost - arrivals_made
  local is_still_missing = arrivals_made == 0 or failure.lost > 0
  return not is_still_missing
end

-- Returns the participants that have not arrived, failed ones first. Each has its `id`, its `name`, and its `failure`
-- or nil. It reads up to `limit` entries, by default SHOWN.
function coming.list(object, counted, limit)
  local list = {}
  for _, entry in ipairs(members(object.coming, 0, limit or SHOWN)) do
    local id, name = string.match(entry, '^([^\n]+)\n(.*)$')
    if id and not participants.is_counted(object, counted, id) then
      local failure = coming.failure(object, id)
      local is_made_up_for = failure and subtract_arrivals(object, id, failure)
      if not is_made_up_for then
        list[#list + 1] = {id = id, name = name, failure = failure}
      end
    end
  end
  return list
end

-- True if a participant has failed for another reason than superseded work.
function coming.needs_action(object, counted)
  for _, participant in ipairs(coming.list(object, counted, LONGEST_ARGS)) do
    if participant.failure and participant.failure.needs_action then
      return true
    end
  end
  return false
end

-- Returns a sentence on the first participant that has failed, or nil.
function coming.first_failure(object, counted)
  local failed_count = call('ZCOUNT', object.coming, '-inf', 0)
  local first = coming.list(object, counted, math.min(SHOWN, failed_count))[1]
  return first and first.failure and first.failure.sentence
end

-- Returns the name that people see for an arrival: `given_name`, or else the listed name of that id, or ''. So a user
-- who arrives by hand under a pod's id shows as that pod.
function coming.display_name(object, id, given_name)
  if given_name ~= '' then
    return given_name
  end
  local prefix = id .. '\n'
  for _, entry in ipairs(members(object.coming, 0, SHOWN)) do
    if string.sub(entry, 1, #prefix) == prefix then
      return string.sub(entry, #prefix + 1)
    end
  end
  return ''
end
