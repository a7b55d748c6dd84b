-- The participants that a barrier or a wait group is known to wait for, and why some of them have failed.
--
-- Reads the zset `<object>:coming`, which latch_expect writes. A member is an id, a line break and a name. Failed
-- participants have a score of 0 or less, and all others 1. An arrival does not remove its entry, so `coming.list`
-- leaves out the participants that have arrived.
--
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.

--@import legacy: legacy
--@import notes: notes
--@import participants: participants
--@export coming

local coming = {}

do
  local SHOWN = 100

  -- True if a field of a failure is true. Its JSON is flat and compact, and decoding thousands would be slow.
  local function has_flag(json, field)
    return string.find(json, '"' .. field .. '":true', 1, true) ~= nil
  end

  -- Returns the failure of a participant as a table, or nil:
  --   at            the moment of the failure
  --   lost          the number of arrivals that the participant would have made, and now will not
  --   is_final      false if the failure may still be repaired. The note has that as a leading 0 of `lost`.
  --   needs_action  true unless superseded work has caused the failure
  --   sentence      the failure for people; `json` has it for programs
  function coming.failure(object, id)
    local noted = notes.get(object, 'failure', id) or ''
    -- The note is '<at> <lost> <sentence>', a line break and the JSON.
    local at, lost, sentence, json = string.match(noted, '^(%d+) (%d+) ([^\n]*)\n(.*)')
    return at and {
      at = tonumber(at), lost = tonumber(lost), is_final = legacy.is_final(lost), sentence = sentence, json = json,
      needs_action = not has_flag(json, 'is_superseded') and not has_flag(json, 'follows_superseded'),
    }
  end

  -- Returns those whose work is not in the zset `counted`, failed ones first: each with id, name and failure.
  function coming.list(object, counted, limit)
    local list = {}
    for _, row in ipairs(members(object.coming, 0, limit or SHOWN)) do
      local id, name = string.match(row, '^([^\n]+)\n(.*)$')
      if id and not participants.has(object, counted, id) then
        local failure = coming.failure(object, id)
        -- Each pod of a non-indexed Job counts by itself, in the note `pool`. Those that have arrived are not lost.
        local done = failure and notes.count(object, 'pool', id) or 0 -- by any attempt
        if failure then
          failure.lost = failure.lost - done
        end
        -- Leave out a failed participant whose arrivals have all been made by now. Appending nil adds nothing.
        list[#list + 1] = (done == 0 or failure.lost > 0) and {id = id, name = name, failure = failure} or nil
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
  function coming.trouble(object, counted)
    local first = coming.list(object, counted, math.min(SHOWN, call('ZCOUNT', object.coming, '-inf', 0)))[1]
    return first and first.failure and first.failure.sentence
  end

  -- Returns the name that people see for an arrival: the `given` one, or else the listed name of that id. So a user who
  -- arrives by hand under a pod's id shows as that pod.
  function coming.name(object, id, given)
    if given ~= '' then
      return given
    end
    for _, row in ipairs(members(object.coming, 0, SHOWN)) do
      if string.sub(row, 1, #id + 1) == id .. '\n' then
        return string.sub(row, #id + 2)
      end
    end
    return ''
  end
end
