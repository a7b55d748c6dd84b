-- What a mutex with `onConflict` remembers of each *competitor*: a hold, Job, task or pod that has asked for it. So the
-- retry of a Job is as old as its first pod, and is known to have lost if that pod has. See `Competitor` in
-- models/mutex.py.
--
-- Keeps the hash `<object>:competitors`, name -> '<time> <hold> <winner>', and the zset `<object>:competed`, name ->
-- when that was written. Both have the same names, at most KEPT. A record counts for a week, or until a reset.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.

--@import records: FIELDS, records
--@export competitors

local WEEK = 604800000 -- ms
local KEPT = 1000 -- records of one mutex
local SHOWN = 50 -- records in a reply

local competitors = {}

local function keys_of(object)
  return object.meta .. ':competitors', object.meta .. ':competed'
end

function competitors.clear(object)
  call('UNLINK', keys_of(object))
end

-- Returns the record of a competitor, or nil if there is none from the last week. Replies and restores carry the record
-- by its field names, so those are as in the model:
--   name     the argument
--   time     the moment by which the competitor is compared with others, or 0 if that is unknown
--   hold     the name of the hold that it has joined, or false
--   winner   the holder to which it has lost, or false
function competitors.get(object, name)
  local hash, index = keys_of(object)
  -- `weigh` returns the values as they are. It fails a call that has read too much text in all.
  local stored = weigh({call('HGET', hash, name)})[1]
  local time, hold, winner = string.match(stored or '', '^(%d+) (%S*) (.*)$')
  if not time then
    return nil
  end
  local written_at = score_of(call('ZSCORE', index, name) or '0')
  if written_at + WEEK < NOW then
    return nil
  end
  return {name = name, time = tonumber(time), hold = hold ~= '' and hold, winner = winner ~= '' and winner}
end

-- Stores a record. Beyond KEPT, the one that was written longest ago is forgotten.
function competitors.put(object, competitor)
  local hash, index = keys_of(object)
  local time, hold, winner = tonumber(competitor.time) or 0, competitor.hold or '', competitor.winner or ''
  call('HSET', hash, competitor.name, text(time) .. ' ' .. hold .. ' ' .. winner)
  call('ZADD', index, text(NOW), competitor.name)
  if call('ZCARD', index) > KEPT then
    local oldest = members(index, 0, 1)[1]
    call('HDEL', hash, oldest)
    call('ZREMRANGEBYRANK', index, 0, 0)
  end
  call('PEXPIRE', hash, WEEK)
  call('PEXPIRE', index, WEEK)
  object.changed = true
end

-- Returns up to `limit` records as a table for a reply, the last written first. Returns nil if there are none.
function competitors.tabulate(object, limit)
  local _, index = keys_of(object)
  local rows = {}
  for _, name in ipairs(members(index, 0, math.min(limit, SHOWN), 'REV')) do
    local competitor = competitors.get(object, name)
    if competitor then
      competitor.time = competitor.time > 0 and text(competitor.time) -- an unknown time stays empty
      rows[#rows + 1] = competitor
    end
  end
  return records.tabulate(rows, FIELDS.competitor)
end
