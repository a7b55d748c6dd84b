-- Returns a hold's record after an action. `read` changes nothing. `resume` lets a hold that has ended wait for its
-- lock again, and `restart` also forgets who has had that since. `unstarted` says that the pod with this uid has never
-- run its app; when that is true of all its pods, the hold gives way.
-- KEY: object
-- ARGV: holder action uid
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: never ends a lease while it has a member; a repeated call changes nothing.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import finish: finish
--@import hold_pods: hold_pods
--@import hold_records: hold_records
--@import holds: holds
--@import keys: USES
--@import permits: object_for
--@import records: FIELDS, records

operation('permit_hold_record', FREES, function()
  local hold, action = hold_records.load(object_for(USES), ARGV[1]), ARGV[2]
  if hold.state == 'active' and action == 'unstarted' then
    if hold_pods.strike(hold, ARGV[3]) then
      holds.let_go(hold, 'its hold has never run')
      holds.wait_again(hold, true)
    end
    hold_records.save(hold)
  elseif hold.state and hold.state ~= 'active' and (action == 'resume' or action == 'restart') then
    holds.wait_again(hold, action == 'restart')
    hold_records.save(hold)
  end
  finish()
  if not hold.state then
    return {ABSENT, -1}
  end
  return {READ, -1, 'holds', records.tabulate({hold}, FIELDS.hold)}
end)
