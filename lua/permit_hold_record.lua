-- Returns a hold's record after an action. `read` changes nothing. `resume` lets a hold that has ended wait for its
-- lock again, and `restart` also forgets who has had that since. `unstarted` says that the pod with this uid has never
-- run its app; when that is true of all its pods, the hold gives way.
-- KEY: object
-- ARGV: holder action uid
-- REPLY: code next_change_ms (field value)*
-- GUARANTEE: never ends a lease while a pod or client is its member; a repeated call changes nothing.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import finish: finish
--@import hold_pods: hold_pods
--@import hold_records: hold_records
--@import holds: holds
--@import keys: USES
--@import permits: object_for
--@import records: FIELDS, records

-- Forgets a pod that has never run its app. If no pod of the hold has, it gives up its lease and waits again.
local function forget_unstarted_pod(hold, uid)
  local has_done_no_work = hold_pods.remove_unstarted(hold, uid)
  if has_done_no_work then
    holds.let_go(hold, 'its hold has never run')
    holds.wait_again(hold, true) -- from the start
  end
  hold_records.save(hold)
end

operation('permit_hold_record', FREES, function()
  local holder, action, uid = unpack(ARGV, 1, 3)
  local object = object_for(USES) -- creates no missing key of a keyed object, such as `<name>/monday`
  local hold = hold_records.load(object, holder)
  local is_known, is_active = hold.state ~= nil, hold.state == 'active'
  if is_active and action == 'unstarted' then
    forget_unstarted_pod(hold, uid)
  elseif is_known and not is_active and (action == 'resume' or action == 'restart') then
    local from_start = action == 'restart'
    holds.wait_again(hold, from_start)
    hold_records.save(hold)
  end
  finish()
  if not is_known then
    return {ABSENT, -1}
  end
  return {READ, -1, 'holds', records.tabulate({hold}, FIELDS.hold)}
end)
