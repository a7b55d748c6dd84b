-- Renews or ends the lease of a hold. `seen` is from the last reply, or 0. `keep` lists the hold again with it, after a
-- loss of data. `end` forgets the hold, and `give-up` leaves it listed as lost; both only if no pod has joined since.
-- KEY: object
-- ARGV: holder action seen
-- REPLY: code next_change_ms seen ttl
-- GUARANTEE: never revives a lease that has ended; never ends one while it has a member.

--@import finish: finish
--@import holds: holds
--@import keys: USES
--@import leases: moment_after
--@import legacy: legacy
--@import membership: membership
--@import permits: object_for

local function keep(object, holder, lease, seen)
  if lease then
    membership.prolong(lease, moment_after(lease.ttl))
    holds.note(object, holder, NOW)
    return RENEWED, NOW
  elseif seen == 0 then
    return ABSENT, 0
  end
  holds.note(object, holder, seen)
  local _, is_superseded = legacy.read_hold_score(seen)
  return is_superseded and SUPERSEDED or LOST, seen
end

operation('permit_hold', FREES, function()
  local holder, action, known = ARGV[1], ARGV[2], whole(3, 'seen', -2 ^ 53)
  local object = object_for(USES)
  local lease, seen = holds.lease_of(object, holder), holds.seen(object, holder) or known
  local code = UNCHANGED
  if action == 'keep' then
    code, seen = keep(object, holder, lease, seen)
  elseif seen == known then
    code = RELEASED
    if lease then
      holds.let_go(lease, action == 'end' and 'its hold has ended' or 'its hold was given up')
    end
    if action == 'end' then
      holds.forget(object, holder)
    end
  end
  finish()
  return {code, -1, text(seen), lease and lease.ttl or 0}
end)
