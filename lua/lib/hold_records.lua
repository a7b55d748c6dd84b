-- Stores the records of holds, which are leases that outlast their pods: see lib/holds. Keeps:
-- - `<object>:hold:<holder>`, the hash with the record of a hold at one object. models/holds.py has its fields. It
--   outlives the lease, the epoch and the object, and has a TTL.
-- - `<object>:holds`, the *index*: a zset of up to KEPT records of an object and its keys, in the order of `rank_of`.
-- - `<namespace>:holds`, a zset with each hold from its grant until its Job or barrier has ended. The controller renews
--   and ends those holds, and 0.2.0 knows only this list. A score says when the lease was last known to be held, and is
--   negative for a superseded hold.
--
-- A record grants nothing, and may be outdated: a lease can end, and another begin, in functions that know nothing of
-- holds. `load` brings it up to date. After that, a hold is `active` exactly if its holder has a live lease with
-- `hold`.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- A *run* is one execution of a pipeline, such as tonight's.
-- A *slot* is a permit with a name, such as that of a test database.
-- `may_go_on` is false once the call has used up STEPS, its budget of loop iterations.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import hold_pods: hold_pods
--@import journal: HISTORY_LENGTH
--@import legacy: legacy
--@import membership: membership
--@import names: hold_key, holds_key, meta_of, split_id
--@import permits: lifecycle, object_named
--@import records: FIELDS, records
--@import slots: slots
--@export hold_records

local WEEK = 604800000
local KEPT, SHOWN = 1000, 50 -- records of an object with all its keys
local COMPLETE = {Opened = true, JobEnded = true, Unknown = true} -- outcomes that leave no run to continue
local ERA = 2 ^ 42 -- more ms than any clock shows
local SCORE_LEAD = 1000 -- ms by which pods that join at once may push a score ahead of the clock

-- `asked` is when a replacement last asked, and `checked` the object's token when its history was last searched.
local STORED = {'asked', 'checked'}
for i = 1, #FIELDS.hold do
  STORED[#STORED + 1] = FIELDS.hold[i]
end

local hold_records = {}

-- Returns the member under which both sorted sets list a hold. `hold.lock` is the id of its object.
local function entry(hold)
  return hold.lock .. '\n' .. hold.holder
end

local function key_of(lock, holder)
  return hold_key({meta = meta_of(lock)}, holder)
end

-- Returns the Redis key of the index that lists the holds of an object. A key shares that of its keyed object.
local function index_of(lock)
  return meta_of(split_id(lock) or lock) .. ':holds'
end

-- True if a hold has ended with an outcome that leaves no run to continue.
function hold_records.is_complete(hold)
  return COMPLETE[hold.outcome or '']
end

-- Puts a hold on the list of the namespace, or without a score takes it off.
function hold_records.tend(hold, score)
  hold.seen = score
  if score then
    call('ZADD', holds_key(), text(score), entry(hold))
    call('PEXPIRE', holds_key(), WEEK)
  else
    call('ZREM', holds_key(), entry(hold))
  end
end

-- Returns a record as it is stored. `stored` has a second copy, so that `write` can tell what has changed.
local function read(lock, holder)
  local hold = {stored = records.load(key_of(lock, holder), STORED)}
  for name, value in pairs(hold.stored) do
    hold[name] = value
  end
  hold.lock, hold.holder = lock, holder
  return hold
end

local function write(hold)
  for _, name in ipairs(STORED) do
    if hold[name] and hold[name] ~= hold.stored[name] then
      call('HSET', key_of(hold.lock, hold.holder), name, hold[name])
    elseif not hold[name] and hold.stored[name] then
      call('HDEL', key_of(hold.lock, hold.holder), name)
    end
    hold.stored[name] = hold[name]
  end
end

-- Returns the record that an entry of an object's index names.
local function read_entry(listed)
  -- 'mutex/db\nnightly' -> 'mutex/db', 'nightly'
  local lock, holder = string.match(listed, '^([^\n]*)\n?(.*)')
  return read(lock, holder)
end

-- Returns the score of a record in the index: active holds come first and complete ones last, each the newest first.
local function rank_of(hold)
  local moment = tonumber(hold.ended or hold.since) or NOW
  if hold.state == 'active' then
    return moment + ERA
  end
  return hold_records.is_complete(hold) and moment - ERA or moment
end

-- Saves a record, and keeps it for `ttl` ms or a week. Beyond the limit, the object forgets the last of its index.
function hold_records.save(hold, ttl)
  local index = index_of(hold.lock)
  ttl, hold.since = ttl or WEEK, hold.since or text(NOW)
  write(hold)
  call('PEXPIRE', key_of(hold.lock, hold.holder), text(ttl))
  call('ZADD', index, text(rank_of(hold)), entry(hold))
  if call('PTTL', index) < ttl then
    call('PEXPIRE', index, text(ttl))
  end
  if call('ZCARD', index) > KEPT then
    local oldest = read_entry(members(index, 0, 1)[1])
    call('ZREMRANGEBYRANK', index, 0, 0)
    if oldest.state ~= 'active' then
      call('UNLINK', key_of(oldest.lock, oldest.holder))
    end
  end
end

-- Makes a hold active under its present lease.
function hold_records.activate(hold)
  local lease = hold.lease
  if hold.state ~= 'active' then
    hold.granted = text(NOW)
  end
  hold.state, hold.outcome, hold.ended, hold.overtakenby = 'active', nil, nil, nil
  hold.token, hold.slots = lease.token, lease.slots
  hold.room = text(math.max(0, hold.object.permits - (lease.permits or 1)))
end

-- Returns the grants in an object's history, read once for each token.
local function grants_of(object)
  if not object.past_grants or object.past_grants.token ~= object.token then
    object.past_grants = {token = object.token}
    local from = '-'
    for _ = 1, 2 * tonumber(HISTORY_LENGTH), PAGE do
      local page = call('XRANGE', object.events, from, '+', 'COUNT', PAGE)
      for _, row in ipairs(page) do
        local event, words = {}, weigh(row[2])
        for i = 1, #words, 2 do
          event[words[i]] = words[i + 1]
        end
        event.at, from, STEPS = tonumber(string.match(row[1], '^%d+')), '(' .. row[1], STEPS - 1
        object.past_grants[#object.past_grants + 1] = event.type == 'granted' and event or nil
      end
      if #page < PAGE then
        break
      end
    end
  end
  return object.past_grants
end

-- Returns the first holder since the end of a hold that could not have had its grant beside the hold's lease, or nil.
-- If the hold has a lease again, but none of its former slots, it returns a phrase that says so.
local function overtaker_of(hold)
  local token, ended, room = tonumber(hold.token) or 0, tonumber(hold.ended) or 0, tonumber(hold.room) or 0
  for _, grant in ipairs(grants_of(hold.object)) do
    local is_later = (tonumber(grant.token) or 0) > token and grant.at + SCORE_LEAD >= ended
    if is_later and grant.holder ~= hold.holder
      and ((tonumber(grant.permits) or 1) > room or slots.overlap(grant.slots, hold.slots)) then
      return grant.holder
    end
  end
  if hold.slots and hold.lease and not slots.overlap(hold.lease.slots, hold.slots) then
    return 'other slots than ' .. hold.slots .. ' (paused, taken or removed)'
  end
  return nil
end

-- True if a hold has lost or ended its lease in the middle of a run, and no overtaker is known yet.
local function may_be_overtaken(hold)
  return hold.ended and hold.steps and not hold.overtakenby and not hold_records.is_complete(hold)
end

-- Sets the state from the lease and from the list of the namespace.
local function update_state(hold)
  local is_held = hold.lease and hold.lease.is_hold
  if (is_held and hold.token ~= hold.lease.token) or (hold.seen and not hold.token) then
    hold.unlisted, hold.token = '1', '0' -- 0.2.0 has begun it, or the record is lost
    hold_pods.add_step(hold, '', '')
  end
  if is_held then
    hold_records.activate(hold)
  elseif hold.seen then
    local last_held, is_superseded = legacy.read_hold_score(hold.seen)
    hold.state, hold.ended = is_superseded and 'superseded' or 'lost', hold.ended or text(last_held)
  elseif hold.state and hold.state ~= 'waiting' and not hold.outcome then -- a controller of 0.2.0 has ended it
    hold.state, hold.outcome, hold.ended, hold.overtakenby = 'finished', 'Unknown', hold.ended or text(NOW), nil
  end
end

-- Lets a superseded hold compete again if its mutex was reset since. An epoch is its start in microseconds.
local function forget_loss(hold)
  local epoch = hold.object.epoch and tonumber(lifecycle.former_epoch(hold.object))
  local lost_at = hold.seen and legacy.read_hold_score(hold.seen) or tonumber(hold.ended)
  if epoch and lost_at and lost_at < math.floor(epoch / 1000) then
    hold.state = hold.outcome and 'finished' or 'waiting'
    hold_records.tend(hold, nil)
  end
end

-- Returns a hold as it is now; it has no `state` if it is not known. `lease` is the holder's, also after the end of
-- the hold, and `seen` its score in the list of the namespace.
function hold_records.load(object, holder)
  local hold = read(object.id, holder)
  local is_live = score_of(call('ZSCORE', object.leases, holder) or '0') > NOW
  hold.object, hold.lease = object, is_live and membership.read(object, holder) or nil
  hold.seen = tonumber(call('ZSCORE', holds_key(), entry(hold)) or '')
  update_state(hold)
  if hold.state == 'superseded' then
    forget_loss(hold)
  end
  hold_pods.update(hold)
  if may_be_overtaken(hold) and hold.checked ~= text(object.token) then
    hold.overtakenby, hold.checked = overtaker_of(hold), text(object.token)
  end
  if hold.stored.state then
    write(hold)
  elseif hold.state then
    hold_records.save(hold)
  end
  return hold
end

-- Returns the records of an object and its keys as a table for a reply, or nil. It opens those keys.
function hold_records.tabulate(object, limit)
  local index, rows = index_of(object.id), {}
  for _, listed in ipairs(members(index, 0, math.min(limit, SHOWN), 'REV')) do
    local hold = read_entry(listed)
    local is_listed = hold.state and index_of(hold.lock) == index
    local has_pods = string.find(hold.pods or '', ' joined ', 1, true)
    if is_listed and (has_pods or not hold_records.is_complete(hold)) and may_go_on() then
      hold = hold_records.load(object_named(hold.lock), hold.holder)
      local is_queued = call('HGET', hold.object.waiting, hold.holder)
      is_listed = hold.state ~= 'waiting' or hold.ended or hold.lease or is_queued -- else its pods have gone
    end
    if is_listed then
      rows[#rows + 1] = hold
    else
      call('ZREM', index, listed)
    end
  end
  return records.tabulate(rows, FIELDS.hold)
end

-- Restores a record from a status, unless the hold has begun anew since. One without its lease counts as lost.
function hold_records.restore(row)
  local known = read(row.lock, row.holder)
  if known.granted or (row.state == 'waiting' and not row.ended) then
    return
  end
  row.stored = known.stored
  hold_records.save(row)
  if row.state ~= 'waiting' and not row.outcome then
    hold_records.tend(row, row.state == 'superseded' and legacy.superseded_score() or tonumber(row.ended) or NOW)
  end
end
