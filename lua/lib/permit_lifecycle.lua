-- Starts and ends the epochs of objects that grant permits, and gives them their specs. An *epoch* is one life of an
-- object, from its creation or reset. A *successor* is a custom resource that replaces one of the same name.
--
-- Keeps the spec and the fields `epoch`, `created` and `former` of the object's hash.
-- - `begin_epoch` raises the epoch, and never lowers the token. For a minute after a deletion, it finds both in
--   `<object>:did:last-epoch` and `<object>:did:last-token`. After that it relies on the clock.
-- - A new epoch begins without leases, unless it is a successor's. `former` is then the first epoch whose leases still
--   count.
-- - A hash with `former` but no `epoch` is what a deleted custom resource leaves for a minute. It grants nothing.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import competitors: competitors
--@import journal: record, save, wake
--@import key_lists: key_lists
--@import keys: keys
--@import names: acquire_keys, index_key, lease_key
--@import pauses: pauses
--@import permits: drop_lease, lifecycle
--@import plain: plain
--@import records: FIELDS, records
--@import requests: leave_queue
--@import retries: next_epoch, recall, remember
--@import shares: shares
--@import slots: slots

do
  local BATCH = 500
  local ENDLESS_KEPT = 2000 -- each pod without a sidecar has such a lease
  local PASSED_ON = {'shared', 'latest', 'paused', 'slotpauses', 'reach'} -- fields that a successor takes over
  local STATE_OF = {cap = 'several', conflict = 'latest', slots = 'slotpauses'} -- fields that go with those of the spec

  -- Ends all leases without a message to their holders: their next renewal answers `lost`. Those of keys end with the
  -- epoch, unless they have no end. Returns false if there are more than one call may end; the client then repeats it.
  function lifecycle.drop_leases(object)
    repeat
      local holders = members(object.leases, 0, BATCH)
      for _, holder in ipairs(holders) do
        if not may_go_on() then
          save(object)
          return false
        end
        drop_lease(object, holder)
        if not call('ZSCORE', object.queue, holder) then
          leave_queue(object, holder)
        end
      end
    until #holders == 0
    return not object.keyed or object.parent or key_lists.end_endless(object)
  end

  -- Sends queued requests a message after which they ask again. Returns false if there are more than one call may wake.
  function lifecycle.dismiss_queue(object, message)
    repeat
      local holders = members(object.queue, 0, BATCH)
      for _, holder in ipairs(holders) do
        if not may_go_on() then
          save(object)
          return false
        end
        local request = call('HGET', object.waiting, holder)
        leave_queue(object, holder)
        if request then
          wake(request, message)
        end
      end
    until #holders == 0
    return true
  end

  -- Runs `command`, PEXPIRE or PERSIST, on the Redis keys of each lease without an end. Does nothing, and returns
  -- false, if there are more such leases than a successor takes over.
  local function for_endless(object, command, ...)
    local holders = members_between(object.leases, '+inf', '+inf', ENDLESS_KEPT)
    for _, holder in ipairs(#holders < ENDLESS_KEPT and holders or {}) do
      for _, key in ipairs({lease_key(object, holder), acquire_keys(object.meta, holder)}) do
        call(command, key, ...)
      end
    end
    return #holders < ENDLESS_KEPT
  end

  -- Deletes the object of a custom resource but for its leases, its pause and the lists of its keys. A successor that
  -- is created within a minute takes them over; until then, holders can renew and release. Returns false if there are
  -- too many.
  function lifecycle.leave_leases(object)
    if not for_endless(object, 'PEXPIRE', MEMORY_TTL) or (object.keyed and not key_lists.end_endless(object)) then
      return false
    end
    local former, kept = lifecycle.former_epoch(object), call('HMGET', object.meta, unpack(PASSED_ON))
    call('UNLINK', object.meta)
    call('HSET', object.meta, 'former', former, 'ttl', text(object.ttl), 'extra', text(object.extra),
      unpack(object.window and {'window', text(object.window)} or {}))
    for i, field in ipairs(PASSED_ON) do
      if kept[i] then
        call('HSET', object.meta, field, kept[i])
      end
    end
    for _, part in ipairs({object.meta, object.leases, object.weights}) do
      call('PEXPIRE', part, MEMORY_TTL)
    end
    call('SREM', index_key(), object.id)
    key_lists.leave(object.meta)
    return true
  end

  -- Returns the first of the epochs whose leases a new one would take over, or false if there is none.
  function lifecycle.former_epoch(object)
    return call('HGET', object.meta, 'former') or object.epoch
  end

  -- Keeps the leases of the epochs since `former`. Those of keys are kept at their next use, see `keys.follow`.
  local function take_over_leases(object, former)
    for_endless(object, 'PERSIST')
    for _, part in ipairs({object.meta, object.leases, object.weights}) do
      call('PERSIST', part)
    end
    key_lists.take_over(object.meta)
    call('HSET', object.meta, 'former', former)
  end

  -- Starts a new epoch with counters at zero. Nothing is held, except for the leases of the epochs since `former`, if
  -- that is given. Waiters continue to wait. Tokens and epochs still grow after a deletion, even if the clock has gone
  -- back.
  function lifecycle.begin_epoch(object, former)
    object.is_new = not object.epoch
    if former then
      take_over_leases(object, former)
    else
      lifecycle.drop_leases(object)
      call('UNLINK', object.leases, object.weights)
      call('HDEL', object.meta, 'former', 'latest', 'paused', 'slotpauses')
      slots.define(object, object.slots and object.slots.list)
      competitors.clear(object)
      pauses.load(object, false)
      object.count, object.ends, object.extra, object.newest = 0, false, 0, nil
    end
    object.epoch = next_epoch(object)
    object.token = math.max(object.token, tonumber(recall(object, 'last-token') or '0'))
    object.grants = 0
    object.calm = 0
    object.done = false
    object.expiries = 0
    object.kept = 0 -- so that a key is listed again: the end of its parent's epoch has emptied the lists
    call('HDEL', object.meta, 'refusals', 'timeouts', 'waited', 'longest', 'renewals', 'last', 'transitions',
      'done', 'executor', 'sealed', 'result', 'failures', 'failed', 'failer', 'reason')
    call('HSET', object.meta, 'epoch', object.epoch, 'created', text(NOW), 'token', text(object.token), 'extra',
      text(object.extra), 'grants', '0', 'expiries', '0', 'calm', '0')
    object.fields = {}
    if object.cap then
      shares.forget(object)
    end
    object.changed = true
    if object.keyed and not object.parent and not former then
      keys.end_all(object)
    end
  end

  -- Ends the epoch of an object that does not exist any more. Its waiters continue to wait for a new one.
  function lifecycle.clear(object)
    lifecycle.drop_leases(object)
    call('UNLINK', object.meta, object.leases, object.weights)
    for _, part in ipairs({object.queue, object.ageing, object.waiting, object.events}) do
      call('PEXPIRE', part, WAITER_TTL)
    end
    remember(object, 'last-epoch', object.epoch)
    remember(object, 'last-token', text(object.token))
    object.epoch, object.keyed, object.done, object.permits, object.fields = false, false, false, 0, {}
    pauses.load(object, false)
  end

  -- Removes the TTLs of a new object. Its queue and its history have one if requests waited for it, and its hash has
  -- one if a deleted custom resource has left it.
  function lifecycle.end_ttls(object)
    for _, part in ipairs({object.meta, object.queue, object.ageing, object.waiting, object.events}) do
      call('PERSIST', part)
    end
  end

  -- Gives the object a spec, which includes its owner and labels.
  function lifecycle.write_spec(object, spec)
    records.write(object.meta, spec)
    local unset = {'narrowed'}
    for _, field in ipairs(FIELDS.permit_spec) do
      if not spec[field] then
        unset[#unset + 1] = field
        unset[#unset + 1] = STATE_OF[field]
      end
    end
    call('HDEL', object.meta, unpack(unset))
    plain.note_spec(object, spec)
    object.permits, object.ttl, object.terms = tonumber(spec.permits), tonumber(spec.ttl), nil
    slots.define(object, spec.slots)
    object.is_hidden = false
    if (not object.cap) ~= (not spec.cap) then
      shares.forget(object)
    end
    object.keyttl, object.window = tonumber(spec.keyttl or ''), tonumber(spec.window or '')
    object.cap, object.conflict = tonumber(spec.cap or ''), spec.conflict
    object.has_new_spec = true -- for `serve`: ejecting waiters here would open objects while this one is being opened
  end

  -- The kind of all objects that grant permits, for `keys.follow`.
  lifecycle.fields = {}
  for i = 1, #FIELDS.permit_spec do
    local field = FIELDS.permit_spec[i]
    if field ~= 'overrides' and field ~= 'slots' then -- keys have neither
      lifecycle.fields[#lifecycle.fields + 1] = field
    end
  end
  lifecycle.update = lifecycle.write_spec

  function lifecycle.create(object, spec)
    lifecycle.begin_epoch(object)
    lifecycle.write_spec(object, spec)
    record(object, 'created', '', '', spec.permits, 'by ' .. spec.owner)
  end
end
