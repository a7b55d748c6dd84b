-- Adds a named member, or a number of unnamed ones.
-- KEY: object
-- ARGV: request member count (name|attempt|pool|caller value)*
-- REPLY: code next_change_ms epoch cycle counter anonymous phase
-- GUARANTEE: a name counts once an epoch; a retry answers as the first call did.
--
-- A *member* is a task that the wait group counts.
-- A *round*, stored as `cycle`, lasts until all members are done.
-- A participant's *work* has an id that retries share, such as a Job's name. An *attempt* is a Job or pod that does it.
-- A *pool* is work whose pieces have no names, such as the pods of a Job without indexes.
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import journal: record
--@import keys: MAKES
--@import latch: change, number, store_name
--@import notes: notes
--@import waitgroup: begin_round, change_counter, count_repeat, counter

-- A `participant` has these fields from the arguments:
--   id        the member, which is the id of its work; or '' for unnamed members
--   name      the name that people see, or ''
--   attempt   the uid of its Job or pod, or '' for any other caller
--   pool      the name of its pool, or ''
--   uid       the id of this one attempt, under which the zset `finished` lists it

-- True if a member cannot be added, because this attempt has finished it, or because its work has counted in a round
-- that has not ended. A new attempt can add the member again for a later round.
local function was_finished(object, participant)
  if call('ZSCORE', object.finished, participant.uid) then
    return true
  end
  if object.state.phase == 'Done' then
    return false
  end
  -- *Notes* are facts about the participants of this round. `counted` marks work that counts, and `withdrawn` work that
  -- had counted, and is being done again.
  return notes.get(object, 'counted', participant.id) or notes.get(object, 'withdrawn', participant.id)
end

-- Adds the participant's member, or `count` unnamed ones if its id is empty. Returns the code of the reply.
local function add(object, participant, count)
  local member = participant.id
  local is_unnamed = member == ''
  if is_unnamed then
    change(object, 'anonymous', text(number(object, 'anonymous') + count))
  elseif call('ZSCORE', object.members, member) or was_finished(object, participant) then
    count_repeat(object)
    return ALREADY
  else
    call('ZADD', object.members, text(NOW), member)
    store_name(object, member, participant.name)
  end
  change(object, 'added', text(number(object, 'added') + count))
  if object.state.phase == 'Idle' or object.state.phase == 'Done' then
    begin_round(object)
  end
  if is_unnamed and participant.pool ~= '' then
    -- So that waitgroup_done lets this Job finish what it has added, even if it repeats an earlier Job.
    notes.add(object, 'added', participant.attempt, count)
  end
  record(object, 'added', member, '', text(count), 'counter=' .. text(counter(object)), participant.name)
  return ADDED
end

operation('waitgroup_add', GROWS, function()
  -- `change_counter` reads the arguments, calls `add` unless the call is a retry, and builds the reply.
  return change_counter(MAKES, add)
end)
