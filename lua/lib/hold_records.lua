-- Stores the records of holds. A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has
-- opened; lib/holds has its states. Keeps:
-- - `<object>:hold:<holder>`, the hash with the record of a hold at one object. It has a TTL, and outlives the lease
--   and a reset or deletion of the object.
-- - `<object>:holds`, the *index*: a zset of up to MOST_RECORDS records of an object, in the order of `index_score`.
--   All keys of a keyed object, such as `orders` in `mutex/table/orders`, share one index.
-- - `<namespace>:holds`, a zset of the *tracked* holds: each from its grant until its Job or barrier has ended. The
--   controller renews and ends those holds, and format 4 has only this list. `hold.seen` is the score.
--
-- A record grants nothing, and may be outdated: a lease can end, and another begin, in functions that know nothing of
-- holds. `load` brings it up to date. After that, a hold is `active` exactly if its holder has a live lease with
-- `hold`.
--
-- `may_go_on` is false once the call has used up STEPS, its budget of loop iterations.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import hold_pods: hold_pods
--@import journal: HISTORY_LENGTH
--@import membership: membership
--@import names: hold_key, holds_key, meta_of, split_id
--@import permits: lifecycle, object_named
--@import records: FIELDS, records
--@import slots: slots
--@export hold_records

local WEEK = 604800000
local MOST_RECORDS = 1000 -- of an object with all its keys
local MOST_SHOWN = 50 -- records in a reply
local COMPLETE_OUTCOMES = {Opened = true, JobEnded = true, Unknown = true} -- they leave no run to continue
local ERA = 2 ^ 42 -- more ms than any clock shows
local SCORE_LEAD = 1000 -- ms by which pods that join at once may push `hold.seen` ahead of the clock

-- The fields of `hold`, the table that `load` returns. lib/holds and lib/hold_pods change it, and `save` stores it.
--
-- The record. Each field is text under the name that it has in Redis, or nil. A moment is in ms since 1970.
--   lock         The id of the object, such as 'mutex/staging'.
--   holder       The name under which the hold's pods share the lease.
--   state        'waiting', 'active', 'finished', 'lost' or 'superseded'. Nil if no such hold is known.
--   run          The `konductor.io/run` of its pods, which names one execution of a pipeline.
--   outcome      How its Job or barrier has ended, such as 'Opened' or 'Failed'. Nil until then.
--   since        The moment of its first request.
--   granted      The moment at which it last became active.
--   ended        The moment at which it was last active. Nil while it is, and while it waits to begin from the start.
--   token        The fencing token of its last lease, or '0' if that is not known.
--   slots        The slots, which are named permits, of that lease.
--   room         The number of permits that this lease has left to other holders.
--   overtakenby  The first holder since `ended` that this lease would have kept out. It may have changed what the lock
--                protects, so the run cannot continue in the middle.
--   checked      The object's last token when its history was searched for such a holder.
--   steps        Its Jobs, one on each line: see lib/hold_pods.
--   pods         Its pods, one on each line: see lib/hold_pods.
--   unlisted     '1' if it has had pods that `pods` lacks.
--   asked        The moment at which a pod last asked that waits to replace an earlier pod.
--
-- Only for this call.
--   stored       The record as Redis has it, so that `write` can tell what has changed.
--   object       The opened object.
--   lease        The holder's live lease as `membership.read` returns it, also after the end of the hold. Or nil.
--   seen         Its score among the tracked holds, as a number, or nil if it is not tracked. That is the moment at
--                which the lease was last known to be held, and is negative for a superseded hold.

-- The fields of the record: those of the model in models/holds.py, and two that no status shows.
local STORED = {'asked', 'checked'}
for i = 1, #FIELDS.hold do
  STORED[#STORED + 1] = FIELDS.hold[i]
end

local hold_records = {}

-- Returns the member under which both sorted sets list a hold, such as 'mutex/db\nnightly'.
local function entry_of(hold)
  return hold.lock .. '\n' .. hold.holder
end

-- Returns the Redis key of a record.
local function record_key(hold)
  return hold_key({meta = meta_of(hold.lock)}, hold.holder)
end

-- Returns the Redis key of the index that lists the holds of an object.
local function index_of(object_id)
  local keyed_object_id = split_id(object_id) -- nil unless the object is a key
  return meta_of(keyed_object_id or object_id) .. ':holds'
end

-- True if a hold has ended with an outcome that leaves no run to continue.
function hold_records.is_complete(hold)
  return COMPLETE_OUTCOMES[hold.outcome or '']
end

-- Lists a hold among those that the controller renews and ends. `score` becomes `hold.seen`.
function hold_records.track(hold, score)
  hold.seen = score
  call('ZADD', holds_key(), text(score), entry_of(hold))
  call('PEXPIRE', holds_key(), WEEK)
end

-- Takes a hold off that list, so that the controller no longer renews or ends it.
function hold_records.untrack(hold)
  hold.seen = nil
  call('ZREM', holds_key(), entry_of(hold))
end

-- Returns a record as it is stored, which may be outdated.
local function read(object_id, holder)
  local stored = records.load(record_key({lock = object_id, holder = holder}), STORED)
  local hold = {stored = stored}
  for name, value in pairs(stored) do
    hold[name] = value
  end
  hold.lock, hold.holder = object_id, holder
  return hold
end

-- Writes the fields of a record that have changed.
local function write(hold)
  for _, name in ipairs(STORED) do
    local value, stored_value = hold[name], hold.stored[name]
    if value and value ~= stored_value then
      call('HSET', record_key(hold), name, value)
    elseif not value and stored_value then
      call('HDEL', record_key(hold), name)
    end
    hold.stored[name] = value
  end
end

-- Returns the record that an entry of an index names.
local function read_entry(entry)
  local object_id, holder = string.match(entry, '^([^\n]*)\n?(.*)')
  return read(object_id, holder)
end

-- Returns the score of a record in the index. Active holds have the highest scores and complete ones the lowest, and
-- among equals the newest is highest. A status shows the highest, and a full index drops the lowest.
local function index_score(hold)
  local moment = tonumber(hold.ended or hold.since) or NOW
  if hold.state == 'active' then
    return moment + ERA
  elseif hold_records.is_complete(hold) then
    return moment - ERA
  end
  return moment
end

-- Drops the entry with the lowest score from an index, and deletes its record unless the hold is active.
local function drop_lowest(index)
  local lowest_entry = members(index, 0, 1)[1]
  local hold = read_entry(lowest_entry)
  call('ZREMRANGEBYRANK', index, 0, 0)
  if hold.state ~= 'active' then
    call('UNLINK', record_key(hold))
  end
end

-- Saves a record and lists it in the index. Redis keeps it for `ttl` ms, or else for a week.
function hold_records.save(hold, ttl)
  ttl = ttl or WEEK
  hold.since = hold.since or text(NOW)
  local index = index_of(hold.lock)
  write(hold)
  call('PEXPIRE', record_key(hold), text(ttl))
  call('ZADD', index, text(index_score(hold)), entry_of(hold))
  if call('PTTL', index) < ttl then
    call('PEXPIRE', index, text(ttl))
  end
  if call('ZCARD', index) > MOST_RECORDS then
    drop_lowest(index)
  end
end

-- Makes a hold active under its present lease.
function hold_records.activate(hold)
  local lease = hold.lease
  if hold.state ~= 'active' then
    hold.granted = text(NOW)
  end
  hold.state = 'active'
  hold.outcome, hold.ended, hold.overtakenby = nil, nil, nil
  hold.token, hold.slots = lease.token, lease.slots
  hold.room = text(math.max(0, hold.object.permits - (lease.permits or 1)))
end

-- Returns an entry of a history as a table of its fields, with the moment `at`. `entry_id` is '<moment>-<number>'.
local function parse_event(entry_id, names_and_values)
  local event = {}
  for i = 1, #names_and_values, 2 do
    local name, value = names_and_values[i], names_and_values[i + 1]
    event[name] = value
  end
  event.at = tonumber(string.match(entry_id, '^%d+'))
  return event
end

-- Returns the events `granted` in an object's history, the oldest first.
local function read_grants(object)
  local grants, from = {}, '-'
  local most_events = 2 * tonumber(HISTORY_LENGTH) -- Redis trims a stream only approximately
  for _ = 1, most_events, PAGE do
    local page = call('XRANGE', object.events, from, '+', 'COUNT', PAGE)
    for _, stream_entry in ipairs(page) do
      local entry_id, names_and_values = unpack(stream_entry)
      local event = parse_event(entry_id, weigh(names_and_values))
      STEPS = STEPS - 1
      if event.type == 'granted' then
        grants[#grants + 1] = event
      end
      from = '(' .. entry_id
    end
    if #page < PAGE then
      break
    end
  end
  return grants
end

-- Returns what `read_grants` does. The history is read again only after a further grant, which changes the token.
local function grants_of(object)
  if not object.past_grants or object.past_grants.token ~= object.token then
    object.past_grants = read_grants(object)
    object.past_grants.token = object.token
  end
  return object.past_grants
end

-- True if a hold's last lease would have kept out a grant: that took more permits than were left, or one of its slots.
local function would_have_excluded(hold, grant)
  local permits, permits_left = tonumber(grant.permits) or 1, tonumber(hold.room) or 0
  return permits > permits_left or slots.overlap(grant.slots, hold.slots)
end

-- Returns the value for `hold.overtakenby`: the first holder since the end of a hold that its lease would have kept
-- out, or nil. If the hold has a lease again, but none of its former slots, it returns a phrase that says so.
local function overtaker_of(hold)
  local token, ended = tonumber(hold.token) or 0, tonumber(hold.ended) or 0
  for _, grant in ipairs(grants_of(hold.object)) do
    -- `ended` may come from `hold.seen`, and so be up to SCORE_LEAD ahead of the clock.
    local is_after_hold = (tonumber(grant.token) or 0) > token and grant.at + SCORE_LEAD >= ended
    if is_after_hold and grant.holder ~= hold.holder and would_have_excluded(hold, grant) then
      return grant.holder
    end
  end
  local has_other_slots = hold.slots and hold.lease and not slots.overlap(hold.lease.slots, hold.slots)
  if has_other_slots then
    return 'other slots than ' .. hold.slots .. ' (paused, taken or removed)'
  end
  return nil
end

-- True if a hold has lost or ended its lease in the middle of a run, and no overtaker is known yet.
local function may_be_overtaken(hold)
  return hold.ended and hold.steps and not hold.overtakenby and not hold_records.is_complete(hold)
end

-- Returns the score, among the tracked holds, of a hold that is superseded now: the time with a minus sign. A hold is
-- *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
function hold_records.superseded_score()
  return -NOW
end

-- Returns when a tracked hold with this score was last held, and whether it is superseded.
function hold_records.read_score(score)
  return math.abs(score), score < 0
end

-- Derives the state of a hold from its lease, and from whether the controller tracks it.
local function update_state(hold)
  local is_held = hold.lease and hold.lease.is_hold
  local is_tracked = hold.seen

  -- The hold has begun in format 4, which has no records, or its record is lost. So its earlier pods are not known.
  local has_unrecorded_lease = is_held and hold.token ~= hold.lease.token
  local lacks_record = is_tracked and not hold.token
  if has_unrecorded_lease or lacks_record then
    hold.unlisted, hold.token = '1', '0'
    hold_pods.add_step(hold, '', '') -- a step without a name stands for their work
  end

  if is_held then
    hold_records.activate(hold)
  elseif is_tracked then
    -- Its Job or barrier has not ended, but its lease has.
    local last_held_at, is_superseded = hold_records.read_score(hold.seen)
    hold.state = is_superseded and 'superseded' or 'lost'
    hold.ended = hold.ended or text(last_held_at)
  elseif hold.state and hold.state ~= 'waiting' and not hold.outcome then
    -- It has ended in format 4, where an end only removes it from the tracked holds, and leaves its record as it was.
    hold.state, hold.outcome = 'finished', 'Unknown'
    hold.ended = hold.ended or text(NOW)
    hold.overtakenby = nil
  end
end

-- Returns the moment at which a hold was superseded, or nil if that is not known.
local function superseded_at(hold)
  if not hold.seen then
    return tonumber(hold.ended)
  end
  local moment = hold_records.read_score(hold.seen)
  return moment
end

-- Lets a superseded hold compete again if its mutex was reset since.
local function forget_loss_after_reset(hold)
  local exists = hold.object.epoch
  if not exists then
    return
  end
  -- An epoch is named by the microsecond of the reset or creation that began it. A custom resource that has replaced
  -- another and kept its leases does not count as a reset: `former_epoch` then returns the earlier epoch.
  local reset_at_us = tonumber(lifecycle.former_epoch(hold.object))
  local lost_at = superseded_at(hold)
  if reset_at_us and lost_at and lost_at < math.floor(reset_at_us / 1000) then
    hold.state = hold.outcome and 'finished' or 'waiting'
    hold_records.untrack(hold)
  end
end

-- Returns the hold of a holder at an object as it is now, and stores what has changed in its record.
function hold_records.load(object, holder)
  local hold = read(object.id, holder)
  hold.object = object
  local has_live_lease = score_of(call('ZSCORE', object.leases, holder) or '0') > NOW
  if has_live_lease then
    hold.lease = membership.read(object, holder)
  end
  hold.seen = tonumber(call('ZSCORE', holds_key(), entry_of(hold)) or '')

  update_state(hold)
  if hold.state == 'superseded' then
    forget_loss_after_reset(hold)
  end
  hold_pods.update(hold)
  -- Only a new grant can overtake a hold, and each grant changes the object's token.
  if may_be_overtaken(hold) and hold.checked ~= text(object.token) then
    hold.overtakenby = overtaker_of(hold)
    hold.checked = text(object.token)
  end

  local has_record = hold.stored.state
  if has_record then
    write(hold) -- keeps the record's TTL
  elseif hold.state then
    hold_records.save(hold)
  end
  return hold
end

-- True if a record may differ from what `load` would make of it. That of a complete hold without pods is final.
local function may_be_outdated(hold)
  local has_joined_pods = string.find(hold.pods or '', ' joined ', 1, true)
  return has_joined_pods or not hold_records.is_complete(hold)
end

-- True if a hold has never begun its work, and no pod waits for its lock any more.
local function is_abandoned(hold)
  local is_queued = call('HGET', hold.object.waiting, hold.holder)
  return hold.state == 'waiting' and not hold.ended and not hold.lease and not is_queued
end

-- Returns the hold that an entry of an index names, or nil if the index should drop the entry.
local function hold_to_show(index, entry)
  local hold = read_entry(entry)
  if not hold.state or index_of(hold.lock) ~= index then -- the record has expired, or a user has written the entry
    return nil
  end
  if may_be_outdated(hold) and may_go_on() then
    hold = hold_records.load(object_named(hold.lock), hold.holder)
    if is_abandoned(hold) then
      return nil
    end
  end
  return hold
end

-- Returns up to `limit` holds of an object and its keys as a table for a reply, or nil if there are none. It opens
-- those keys, and drops obsolete entries from the index.
function hold_records.tabulate(object, limit)
  local index, rows = index_of(object.id), {}
  for _, entry in ipairs(members(index, 0, math.min(limit, MOST_SHOWN), 'REV')) do
    local hold = hold_to_show(index, entry)
    if hold then
      rows[#rows + 1] = hold
    else
      call('ZREM', index, entry)
    end
  end
  return records.tabulate(rows, FIELDS.hold)
end

-- Restores a record that Redis has lost, from the status of its custom resource. A hold that was active counts as lost
-- unless its lease is restored too.
function hold_records.restore(hold)
  local present = read(hold.lock, hold.holder)
  local has_begun_again = present.granted
  local has_never_begun = hold.state == 'waiting' and not hold.ended
  if has_begun_again or has_never_begun then
    return
  end
  hold.stored = present.stored
  hold_records.save(hold)
  local was_tracked = hold.state ~= 'waiting' and not hold.outcome
  if not was_tracked then
    return
  end
  if hold.state == 'superseded' then
    hold_records.track(hold, hold_records.superseded_score())
  else
    hold_records.track(hold, tonumber(hold.ended) or NOW)
  end
end
