-- Adds a named member, or a number of unnamed ones.
-- KEY: object
-- ARGV: request member count (name|attempt|pool value)*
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
--@import latch: change, note_name, number
--@import notes: notes
--@import waitgroup: begin_round, change_counter, counter, repeated

-- True if a member is done, or is being done again, and so cannot be added.
-- A new attempt at its work can, in a later round.
local function is_done(object, who)
  return call('ZSCORE', object.finished, who.uid)
    or object.state.phase ~= 'Done'
      and (notes.get(object, 'counted', who.id) or notes.get(object, 'withdrawn', who.id))
end

-- Adds the member `who`, or `count` unnamed ones if its id is empty. Returns the code of the reply.
local function add(object, who, count)
  local member = who.id
  if member == '' then
    change(object, 'anonymous', text(number(object, 'anonymous') + count))
  elseif call('ZSCORE', object.members, member) or is_done(object, who) then
    return repeated(object)
  else
    call('ZADD', object.members, text(NOW), member)
    note_name(object, member, who.name)
  end
  change(object, 'added', text(number(object, 'added') + count))
  if object.state.phase == 'Idle' or object.state.phase == 'Done' then
    begin_round(object)
  end
  if member == '' and who.pool ~= '' then
    notes.add(object, 'added', who.attempt, count)
  end
  record(object, 'added', member, '', text(count), 'counter=' .. text(counter(object)), who.name)
  return ADDED
end

operation('waitgroup_add', GROWS, function()
  -- `change_counter` reads the arguments, calls `add` unless the call is a retry, and builds the reply.
  return change_counter(MAKES, add)
end)
