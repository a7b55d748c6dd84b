-- Lets a barrier or a wait group count work once, however often it is attempted. A participant, `who`, has an `id` that
-- names its work, and the `attempt` at it: the uid of its Job or pod. Work without a name of its own, such as the pods
-- of a Job without indexes, belongs to a `pool`. That counts as much as its best attempt has done: if a Job finishes 3
-- pods and its repeat 4, the pool counts 4.
--
-- Keeps no Redis key of its own, only notes: see lib/notes. It reads `counted`, the zset of what has arrived or is
-- done, whose members are called *rows* here. *Formats* 1 to 3 are the ways in which earlier releases have stored
-- those.
--
-- A *cycle* lasts until a barrier opens or a wait group is done. Cyclic barriers and wait groups can have several.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@import latch: number
--@import legacy: legacy
--@import notes: notes
--@import records: records
--@export participants

local participants = {}

do
  -- Returns the participant of a call: its id, and the fields from ARGV[first] on. Formats 1 and 2 count it under its
  -- `uid`.
  function participants.of(id, first)
    local who = records.read(first, {})
    who.id, who.name, who.attempt, who.pool = id, who.name or '', who.attempt or '', who.pool or ''
    who.uid = (who.pool ~= '' or who.attempt == '') and id or who.attempt
    return who
  end

  -- Returns the name of what was counted. Format 2 has that of a finished member only in the history.
  local function name_of(object, id, at)
    local name = weigh({call('HGET', object.called, id)})[1]
    for _, event in ipairs(name and {} or call('XRANGE', object.events, text(at - 1), '+', 'COUNT', PAGE)) do
      local fields = weigh(event[2])
      name = fields[4] == id and fields[12] or name
    end
    return name or ''
  end

  -- Finds the work behind uids in `counted` by their names: earlier formats and a restore leave no notes.
  local function adopt(object, counted)
    local from = notes.get(object, 'adopted', 'until') or '(' .. text(number(object, 'done'))
    local rows = members_between(counted, from, '+inf', LONGEST_ARGS, 'WITHSCORES')
    for i = 1, #rows, 2 do
      local id = rows[i]
      local is_uid = legacy.is_uid(id) and may_go_on()
      if is_uid and not (notes.get(object, 'tried', id) or notes.get(object, 'counted', id)) then
        local name = name_of(object, id, tonumber(rows[i + 1]))
        local pool = legacy.pool_of(name)
        notes.put(object, 'counted', id, pool)
        notes.put(object, 'counted', legacy.work_of(id, name), 'adopted')
        notes.add(object, 'pool', pool, 1)
      end
    end
    if #rows > 0 then
      notes.put(object, 'adopted', 'until', rows[#rows])
    end
  end

  -- Returns the rows of `counted` that do not have the id of their work: those of pools and of earlier formats.
  -- They are listed by work, and read once in a call.
  local function rows_by_work(object, counted)
    if not object.rows_by_work then
      object.rows_by_work = {}
      for _, row in ipairs(members_between(counted, '(' .. text(number(object, 'done')), '+inf', LONGEST_ARGS)) do
        -- `participants.unused` puts a '+' before an id that was taken.
        local id = string.match(row, '^%+?(.*)')
        if legacy.is_uid(id) then
          local pool = notes.get(object, 'counted', id) or ''
          local work = pool ~= '' and pool or legacy.work_of(id, weigh({call('HGET', object.called, row)})[1] or '')
          object.rows_by_work[work] = object.rows_by_work[work] or {}
          table.insert(object.rows_by_work[work], row)
        end
      end
    end
    return object.rows_by_work
  end

  -- Returns the rows of `counted` that stand for some work in the current cycle. Its note may name the row.
  local function rows_of(object, counted, work)
    local noted = notes.get(object, 'counted', work)
    for _, row in ipairs({work, noted}) do
      if (tonumber(call('ZSCORE', counted, row) or '') or 0) > number(object, 'done') then
        return {row}
      end
    end
    return (noted or notes.count(object, 'pool', work) > 0) and rows_by_work(object, counted)[work] or {}
  end

  -- Returns the rows of earlier attempts that `who` does again. A pool keeps as many as this attempt has done.
  function participants.repeated(object, counted, who)
    if notes.get(object, 'tried', who.attempt) then
      return {}
    elseif not object.has_adopted then
      object.has_adopted = true
      adopt(object, counted)
    end
    local rows, earlier = rows_of(object, counted, who.id), {}
    for i = 1, #rows - notes.count(object, 'attempt', who.attempt) do
      local at = tonumber(call('ZSCORE', counted, rows[i]) or '') or 0
      earlier[#earlier + 1] = at > 0 and at < who.before and rows[i] or nil
    end
    return earlier
  end

  -- Notes that the row of an earlier attempt no longer stands for its work.
  function participants.forget_earlier(object, row, work)
    if notes.get(object, 'counted', (string.gsub(row, '^%+', ''))) == work then
      notes.add(object, 'pool', work, -1)
    end
    notes.drop(object, 'counted', work)
    notes.put(object, 'withdrawn', work, '')
  end

  -- True if the work with this id counts in the current cycle. `counted` is the zset of what has arrived or is done.
  function participants.has(object, counted, id)
    return call('ZSCORE', counted, id) or notes.get(object, 'counted', id)
  end

  -- Returns how many of `count` pieces of a pool's work no other attempt has done.
  function participants.beyond(object, who, count)
    local ahead = notes.count(object, 'attempt', who.attempt) + count - notes.count(object, 'pool', who.pool)
    return math.max(0, math.min(count, ahead))
  end

  -- Notes `count` pieces of a pool's work, of which `new` were counted.
  function participants.tally(object, who, count, new)
    notes.add(object, 'attempt', who.attempt, count)
    notes.add(object, 'pool', who.pool, new)
  end

  -- True if the participant's work does not count yet. It may add notes on rows that have none.
  function participants.is_new(object, counted, who)
    if who.attempt == '' then
      return not participants.has(object, counted, who.id)
    end
    adopt(object, counted)
    if who.pool == '' then
      local at = tonumber(call('ZSCORE', counted, who.id) or '') or 0
      return not (at > number(object, 'done') or notes.get(object, 'counted', who.id)
        or call('ZSCORE', counted, who.uid)
        or notes.get(object, 'counted', legacy.work_of(who.uid, who.name)) == 'adopted'
        or notes.count(object, 'attempt', who.attempt) == 0 and notes.count(object, 'pool', who.id) > 0
          and #rows_of(object, counted, who.id) > 0) -- format 3 has a Job of one pod as a pool if it has no completions
    elseif notes.get(object, 'tried', who.uid) then
      return false
    elseif call('ZSCORE', counted, who.id) and notes.get(object, 'counted', who.id) ~= who.pool then
      notes.put(object, 'counted', who.id, who.pool) -- its name did not show its pool
      notes.add(object, 'pool', who.pool, 1)
    end
    return participants.beyond(object, who, 1) > 0
  end

  -- Notes a participant, whose work `is_new` or not. The note `counted` has its pool, or the attempt that counts.
  function participants.note(object, who, is_new)
    if who.attempt == '' or notes.get(object, 'tried', who.uid) then
      return
    elseif who.pool ~= '' then
      participants.tally(object, who, 1, is_new and 1 or 0)
    end
    notes.put(object, 'tried', who.uid, '')
    if who.pool ~= '' or is_new or not notes.get(object, 'counted', who.id) then
      notes.put(object, 'counted', who.id, who.pool ~= '' and who.pool or who.uid)
    end
    notes.drop(object, 'withdrawn', who.id)
  end

  -- Undoes `note`.
  function participants.forget(object, who, was_counted)
    if who.pool ~= '' then
      participants.tally(object, who, -1, was_counted and -1 or 0)
    end
    notes.drop(object, 'tried', who.uid)
    notes.drop(object, 'counted', who.id)
  end

  -- Returns an id that `counted` does not have. An adopted pod may be new work, if another of its Job took its place.
  function participants.unused(counted, id)
    return call('ZSCORE', counted, id) and '+' .. id or id
  end
end
