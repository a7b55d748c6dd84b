-- Marks a named member done, or a number of unnamed ones. The last one ends the round and releases all waiters.
-- KEY: object
-- ARGV: request member count (name|attempt|pool|caller value)*
-- REPLY: code next_change_ms epoch cycle counter anonymous phase
-- GUARANTEE: a name counts once an epoch; never below zero; a retry answers as the first call did.
--
-- A *member* is a task that the wait group counts.
-- A *round*, stored as `cycle`, lasts until all members are done.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- A *pool* is work whose pieces have no names, such as the pods of a Job without indexes.
-- A *note* is a stored fact about a participant, such as `added`: the unnamed members that an attempt has added.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import attempts: attempts
--@import coming: coming
--@import journal: record
--@import keys: USES
--@import latch: change, number, store_name
--@import notes: notes
--@import participants: participants
--@import waitgroup: change_counter, count_repeat, counter, end_round

-- A `participant` has these fields from the arguments:
--   id        the member, which is the id of its work; or '' for unnamed members
--   name      the name that people see, or ''
--   attempt   the uid of its Job or pod, or '' for any other caller; for unnamed members, the start of a container
--   pool      the name of its pool, or ''
--   uid       the id of this one attempt, under which the zset `finished` lists it

-- Subtracts from the unnamed members. Returns false, and changes nothing, if there are too few.
local function take_unnamed(object, count)
  local left = number(object, 'anonymous') - count
  local has_enough = left >= 0
  if has_enough then
    change(object, 'anonymous', text(left))
  end
  return has_enough
end

-- Finishes `count` unnamed members. Returns how many of them count, or nil if the group has too few.
-- A container of a Job that starts again must not count its work twice. So in a pool, only those members count that
-- this attempt has added itself, and those that go beyond what earlier attempts have finished.
local function finish_unnamed(object, participant, count)
  if participant.pool == '' then
    return take_unnamed(object, count) and count or nil
  end
  local own_count = math.min(count, notes.count(object, 'added', participant.attempt))
  local other_count = count - own_count
  local new_count = participants.new_pieces(object, participant, other_count) -- those beyond earlier attempts
  if not take_unnamed(object, own_count + new_count) then
    return nil
  end
  notes.add(object, 'added', participant.attempt, -own_count)
  participants.add_pieces(object, participant, other_count, new_count) -- remembers them for later attempts
  return own_count + new_count
end

-- Returns 1 if a named member is done now, and 0 if it was done before. A name that was never added counts for one of
-- the unnamed members; the result is nil if there is none.
local function finish_named(object, participant)
  local was_pending = call('ZREM', object.members, participant.id, participant.uid) > 0
  local finished_at = tonumber(call('ZSCORE', object.finished, participant.uid) or '') or math.huge
  local is_new = true
  if not was_pending then
    -- An attempt counts once in all rounds. `done` is the end of the last round, and `tried` marks a reported attempt.
    local was_reported = finished_at <= number(object, 'done') or notes.last(object, 'tried', participant.uid)
    if was_reported then
      return 0
    end
    is_new = participants.is_new(object, object.finished, participant) -- no attempt at its work counts yet
    if is_new and not take_unnamed(object, 1) then
      return nil
    end
  end
  participants.note(object, participant, is_new) -- remembers the attempt, also if its work counts already
  if not is_new then
    return 0
  end
  local row = participants.unused_row(object.finished, participant.uid) -- the uid, made unique if it is taken
  call('ZADD', object.finished, text(NOW), row)
  store_name(object, participant.uid, participant.name)
  attempts.note_row(object, row, participant)
  return 1
end

-- Marks the participant's member done, or `count` unnamed ones if its id is empty. Returns the code of the reply.
local function finish_members(object, participant, count)
  local is_named = participant.id ~= ''
  local finished_count
  if is_named then
    finished_count = finish_named(object, participant)
  else
    finished_count = finish_unnamed(object, participant, count)
  end
  if not finished_count then
    return BELOW
  end
  if finished_count == 0 then
    if is_named and participant.attempt ~= '' then
      -- The score 0 lists the attempt without counting it, so that it does not count in a later round.
      call('ZADD', object.finished, 'NX', 0, participant.uid)
    end
    count_repeat(object)
    return ALREADY
  end
  local name = coming.display_name(object, participant.id, participant.name)
  record(object, 'finished', participant.id, '', text(finished_count), 'counter=' .. text(counter(object)), name)
  if counter(object) == 0 and object.state.phase ~= 'Failed' then
    end_round(object)
  end
  return FINISHED
end

operation('waitgroup_done', FREES, function()
  -- `change_counter` reads the arguments, calls `finish_members` unless the call is a retry, and builds the reply.
  return change_counter(USES, finish_members)
end)
