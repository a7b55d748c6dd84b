-- Renews or ends the lease of a hold. `seen` is from the last reply, or 0. `keep` lists the hold again with it, after a
-- loss of data. `give-up` makes the hold lost. Any other action is the outcome of its Job or barrier, after which the
-- record stays for `memory` ms. Both act only if no pod has joined since.
-- KEY: object
-- ARGV: holder action seen memory
-- REPLY: code next_change_ms seen ttl granted_ms
-- GUARANTEE: never revives a lease that has ended; never ends one while it has a member.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import finish: finish
--@import hold_records: hold_records
--@import holds: holds
--@import keys: USES
--@import leases: moment_after
--@import membership: membership
--@import permits: object_for

-- Renews an active hold, or keeps a lost or superseded one listed. `known` is the caller's `seen`. Returns the code.
local function keep(hold, known)
  if hold.state == 'active' then
    membership.prolong(hold.lease, moment_after(hold.lease.ttl))
    hold_records.tend(hold, NOW)
    hold_records.save(hold)
    return RENEWED
  elseif hold.seen or (known ~= 0 and not hold.token) then
    hold_records.tend(hold, hold.seen or known)
    hold = hold_records.load(hold.object, hold.holder)
    hold_records.save(hold)
    return hold.state == 'superseded' and SUPERSEDED or LOST
  end
  return ABSENT
end

operation('permit_hold', FREES, function()
  local action, known, memory = ARGV[2], whole(3, 'seen', -2 ^ 53), whole(4, 'memory', 1)
  -- `hold.seen` says when the lease was last known to be held, and grows when a pod joins. It is negative for a
  -- superseded hold, and nil unless the namespace's list of holds has this one.
  local hold = hold_records.load(object_for(USES), ARGV[1])
  local code = RELEASED
  if action == 'keep' then
    code = keep(hold, known)
  elseif hold.seen and hold.seen ~= known then
    code = UNCHANGED
  elseif action == 'give-up' then
    holds.let_go(hold, 'its hold was given up')
  elseif hold.seen then
    holds.finish(hold, action, memory)
  end
  finish()
  return {code, -1, text(hold.seen or known), hold.lease and hold.lease.ttl or 0, text(tonumber(hold.granted) or NOW)}
end)
