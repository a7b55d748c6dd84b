-- Renews or ends a *hold*, which is a lease that outlasts its pods until a Job has ended or a barrier has opened. The
-- controller calls this, with one of these actions:
-- - `keep` renews the lease. After a loss of data, it lists the hold again among those that the controller tracks.
-- - `give-up` makes the hold *lost*: its lease ends before its Job or barrier has.
-- - Any other action is the outcome of the hold's Job or barrier. The record then stays for `memory` ms.
-- `seen` is from the last reply, or 0. `keep` renews it, and so does a pod that joins. If a tracked hold has another
-- value, only `keep` acts.
-- KEY: object
-- ARGV: holder action seen memory
-- REPLY: code next_change_ms seen ttl granted_ms
-- GUARANTEE: never revives a lease that has ended; never ends one while a pod or client is its member.
--
-- The controller *tracks* a hold from its grant until its Job or barrier has ended, and only then is `hold.seen` set.
-- That says when the lease was last known to be held. It is negative if the hold is *superseded*: a mutex's
-- `onConflict` has skipped or cancelled it in favour of other work.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish
--@import hold_records: hold_records
--@import holds: holds
--@import keys: USES
--@import leases: moment_after
--@import membership: membership
--@import permits: object_for

-- Renews an active hold, or keeps a lost or superseded one tracked. Returns the code of the reply.
local function keep(hold, callers_seen)
  if hold.state == 'active' then
    membership.prolong(hold.lease, moment_after(hold.lease.ttl))
    hold_records.track(hold, NOW)
    hold_records.save(hold)
    return RENEWED
  end
  local is_tracked = hold.seen
  local has_redis_lost_it = callers_seen ~= 0 and not hold.token -- the caller knows it, but no record has its token
  if not is_tracked and not has_redis_lost_it then
    return ABSENT
  end
  hold_records.track(hold, hold.seen or callers_seen)
  local reloaded = hold_records.load(hold.object, hold.holder) -- derives the state from the new `hold.seen`
  hold_records.save(reloaded)
  return reloaded.state == 'superseded' and SUPERSEDED or LOST
end

operation('permit_hold', FREES, function()
  local holder, action = unpack(ARGV, 1, 2)
  local callers_seen = whole(3, 'seen', -2 ^ 53)
  local record_ttl = whole(4, 'memory', 1)
  local object = object_for(USES) -- creates no missing key of a keyed object, such as `<name>/monday`
  local hold = hold_records.load(object, holder)

  local is_tracked = hold.seen
  local code = RELEASED
  if action == 'keep' then
    code = keep(hold, callers_seen)
  elseif is_tracked and hold.seen ~= callers_seen then
    code = UNCHANGED -- a pod has joined since the controller decided to end the hold
  elseif action == 'give-up' then
    holds.let_go(hold, 'its hold was given up') -- a tracked hold stays so, and the next `load` finds it lost
  elseif is_tracked then
    holds.finish(hold, action, record_ttl)
  end
  finish()

  local lease_ttl = hold.lease and hold.lease.ttl
  local granted_at = tonumber(hold.granted) or NOW
  return {code, -1, text(hold.seen or callers_seen), lease_ttl or 0, text(granted_at)}
end)
