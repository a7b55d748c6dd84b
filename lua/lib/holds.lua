-- Holds: leases that outlast their pods, until a Job has ended or a barrier has opened. The controller renews and ends
-- them. The namespace lists each until then, also when its lease is lost, so that no later pod acquires it again.
-- The score of an entry says when the lease was last known to be held, and whether the hold was superseded.

--@import journal: record
--@import legacy: legacy
--@import membership: membership
--@import names: holds_key
--@export holds

local holds = {}

do
  local LIST_TTL = 604800000 -- a week after the last use of any hold

  local function entry(object, holder)
    return object.id .. '\n' .. holder
  end

  function holds.seen(object, holder)
    return tonumber(call('ZSCORE', holds_key(), entry(object, holder)) or '')
  end

  function holds.note(object, holder, score)
    call('ZADD', holds_key(), text(score), entry(object, holder))
    call('PEXPIRE', holds_key(), LIST_TTL)
  end

  function holds.forget(object, holder)
    call('ZREM', holds_key(), entry(object, holder))
  end

  -- Returns the lease that a hold has of an object, or nil.
  function holds.lease_of(object, holder)
    local is_live = score_of(call('ZSCORE', object.leases, holder) or '0') > NOW
    local lease = is_live and membership.read(object, holder)
    return lease and lease.hold and lease or nil
  end

  -- Makes a holder's lease that of a hold.
  function holds.begin(object, holder)
    local lease = membership.read(object, holder)
    if not lease.hold then
      membership.share(lease)
      call('HSET', lease.key, 'hold', '1')
      lease.hold = true
      membership.settle(lease)
    end
    -- Later than a renewal of the same millisecond, so that a verdict from before this pod ends nothing.
    holds.note(object, holder, math.max(NOW, (holds.seen(object, holder) or 0) + 1))
  end

  -- Lets the lease of a hold end with its last member.
  function holds.let_go(lease, why)
    call('HDEL', lease.key, 'hold')
    lease.hold = false
    if not membership.settle(lease) then
      record(lease.object, 'released', lease.holder, lease.token, '', why)
    end
  end

  function holds.supersede(object, holder)
    local lease = holds.lease_of(object, holder)
    if lease then
      holds.let_go(lease, 'its hold was superseded')
    end
    holds.note(object, holder, legacy.superseded_score())
  end

  -- Returns why a request cannot continue its hold, and the object; nil if it can. `ask.hold` is the time at which its
  -- Job was run again, or 0: after a loss, that starts a new hold.
  function holds.objection(ask)
    for _, item in ipairs(ask.items) do
      local seen = holds.seen(item.object, ask.holder)
      local last_held, is_superseded = legacy.read_hold_score(seen or 0)
      if seen and last_held >= ask.hold and not holds.lease_of(item.object, ask.holder) then
        return is_superseded and SUPERSEDED or LOST, item.object
      end
    end
    return nil
  end

  -- Returns the items of a request of which its hold has no lease yet; all if it lacks none.
  function holds.lacking(ask)
    local items = {}
    for _, item in ipairs(ask.items) do
      items[#items + 1] = not holds.lease_of(item.object, ask.holder) and item or nil
    end
    return #items > 0 and items or ask.items
  end
end
