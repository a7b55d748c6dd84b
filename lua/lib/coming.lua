-- The participants that a barrier or a wait group is known to wait for, and why some of them have failed.
--
-- Reads the zset `<object>:coming`, which latch_expect writes. A member is an id, a line break and a name. Failed
-- participants have a score of 0 or less, and all others 1. An arrival does not remove its entry, so `coming.list`
-- leaves out the work that counts.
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

  -- Returns the failure of a participant, or nil. It has the moment `at`, the number of arrivals that are `lost`,
  -- whether that `is_final`, a `sentence` for people, and `json`. It `needs_action` unless superseded work has caused
  -- it.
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
        local done = failure and notes.count(object, 'pool', id) or 0 -- by any attempt
        if failure then
          failure.lost = failure.lost - done
        end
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

  -- Returns the `given` name of an id, else that of the pod which is known to arrive under it: a user arrives for it.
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
