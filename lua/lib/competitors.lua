-- What a mutex with `onConflict` remembers of each *competitor*: a hold, Job, task or pod that has asked for it. So the
-- retry of a Job is as old as its first pod, and is known to have lost if that pod has. See `Competitor` in
-- models/mutex.py.
--
-- Keeps the hash `<object>:competitors`, name -> '<time> <hold> <winner>', and the zset `<object>:competed`, name ->
-- when that was written. Both have the same names, at most KEPT. A record counts for a week, or until a reset.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import records: FIELDS, records
--@export competitors

local WEEK = 604800000
local KEPT, SHOWN = 1000, 50

local competitors = {}

local function keys_of(object)
  return object.meta .. ':competitors', object.meta .. ':competed'
end

function competitors.clear(object)
  call('UNLINK', keys_of(object))
end

-- Returns the record of a competitor, or nil. Replies and restores carry the record by its field names, so `hold` is
-- named as in the model. It is the name of the hold that the competitor has joined, or false.
function competitors.get(object, name)
  local hash, index = keys_of(object)
  local stored = weigh({call('HGET', hash, name)})[1]
  local time, hold, winner = string.match(stored or '', '^(%d+) (%S*) (.*)$')
  if not time or score_of(call('ZSCORE', index, name) or '0') + WEEK < NOW then
    return nil
  end
  return {name = name, time = tonumber(time), hold = hold ~= '' and hold, winner = winner ~= '' and winner}
end

-- Stores a record. Beyond KEPT, the one that was written longest ago is forgotten.
function competitors.put(object, competitor)
  local hash, index = keys_of(object)
  local stored = text(tonumber(competitor.time) or 0) .. ' ' .. (competitor.hold or '') .. ' '
  call('HSET', hash, competitor.name, stored .. (competitor.winner or ''))
  call('ZADD', index, text(NOW), competitor.name)
  if call('ZCARD', index) > KEPT then
    call('HDEL', hash, members(index, 0, 1)[1])
    call('ZREMRANGEBYRANK', index, 0, 0)
  end
  call('PEXPIRE', hash, WEEK)
  call('PEXPIRE', index, WEEK)
  object.changed = true
end

-- Returns the last records as a table for a reply, or nil.
function competitors.tabulate(object, limit)
  local _, index = keys_of(object)
  local rows = {}
  for _, name in ipairs(members(index, 0, math.min(limit, SHOWN), 'REV')) do
    local competitor = competitors.get(object, name)
    if competitor then
      competitor.time = competitor.time > 0 and text(competitor.time)
      rows[#rows + 1] = competitor
    end
  end
  return records.tabulate(rows, FIELDS.competitor)
end
