-- Marks a named member done, or a number of unnamed ones. The last one ends the round and releases all waiters.
-- KEY: object
-- ARGV: request member count (name|attempt|pool value)*
-- REPLY: code next_change_ms epoch cycle counter anonymous phase
-- GUARANTEE: a name counts once an epoch; never below zero; a retry answers as the first call did.
--
-- A *member* is a task that the wait group counts.
-- A *round*, stored as `cycle`, lasts until all members are done.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- A *pool* is work whose pieces have no names, such as the pods of a Job without indexes.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import coming: coming
--@import journal: record
--@import keys: USES
--@import latch: change, note_name, number
--@import notes: notes
--@import participants: participants
--@import waitgroup: change_counter, counter, end_round, repeated

-- Subtracts from the unnamed members. Returns false, and changes nothing, if there are too few.
local function take_unnamed(object, count)
  local left = number(object, 'anonymous') - count
  if left >= 0 then
    change(object, 'anonymous', text(left))
  end
  return left >= 0
end

-- Returns how many unnamed members are done, or nil if there are too few. Of a repeated Job, those count that it has
-- added itself, and those beyond its earlier attempts.
local function finish_unnamed(object, who, count)
  if who.pool == '' then
    return take_unnamed(object, count) and count or nil
  end
  local own = math.min(count, notes.count(object, 'added', who.attempt))
  local new = participants.beyond(object, who, count - own)
  if not take_unnamed(object, own + new) then
    return nil
  end
  notes.add(object, 'added', who.attempt, -own)
  participants.tally(object, who, count - own, new)
  return own + new
end

-- Returns 1 if a named member is done now, and 0 if it was done before. A name that was never added counts for one of
-- the unnamed members; the result is nil if there is none.
local function finish_named(object, who)
  local is_member = call('ZREM', object.members, who.id, who.uid) > 0
  local at = tonumber(call('ZSCORE', object.finished, who.uid) or '') or math.huge
  if not is_member and (at <= number(object, 'done') or notes.last(object, 'tried', who.uid)) then
    return 0
  end
  local is_new = is_member or participants.is_new(object, object.finished, who)
  if is_new and not is_member and not take_unnamed(object, 1) then
    return nil
  end
  participants.note(object, who, is_new)
  if is_new then
    call('ZADD', object.finished, text(NOW), participants.unused(object.finished, who.uid))
    note_name(object, who.uid, who.name)
  end
  return is_new and 1 or 0
end

-- Marks the member `who` done, or `count` unnamed ones if its id is empty. Returns the code of the reply.
local function finish_members(object, who, count)
  local done = (who.id == '' and finish_unnamed or finish_named)(object, who, count)
  if not done then
    return BELOW
  elseif done == 0 then
    if who.id ~= '' and who.attempt ~= '' then
      -- The score 0 lists the attempt without counting it.
      call('ZADD', object.finished, 'NX', 0, who.uid)
    end
    return repeated(object)
  end
  local name = coming.name(object, who.id, who.name)
  record(object, 'finished', who.id, '', text(done), 'counter=' .. text(counter(object)), name)
  if counter(object) == 0 and object.state.phase ~= 'Failed' then
    end_round(object)
  end
  return FINISHED
end

operation('waitgroup_done', FREES, function()
  -- `change_counter` reads the arguments, calls `finish_members` unless the call is a retry, and builds the reply.
  return change_counter(USES, finish_members)
end)
