-- Ends a lease whose pod has ended, and grants its permits to the next waiters.
-- KEY: object
-- ARGV: holder token uid
-- REPLY: code next_change_ms
-- GUARANTEE: ends only the lease that was looked at; one of another pod, or a later grant, stays.

--@import finish: finish, next_moment
--@import guests: read_pod
--@import journal: record
--@import names: lease_key
--@import permits: object_of_key, return_lease
--@import requests: forget_waiter

operation('permit_reclaim', FREES, function()
  local holder, token, uid = ARGV[1], ARGV[2], ARGV[3]
  local object = object_of_key()
  local current = call('HGET', lease_key(object, holder), 'token')
  local _, owner = read_pod(lease_key(object, holder))
  local code = NOT_HELD
  if not object.window and current == token and (owner or '') == uid and return_lease(object, holder) then
    record(object, 'reclaimed', holder, token, '', uid ~= '' and 'pod ' .. uid .. ' has ended' or 'its pod has ended')
    if not call('ZSCORE', object.queue, holder) then
      forget_waiter(object, holder)
    end
    code = RELEASED
  end
  finish()
  return {code, until_moment(next_moment(object))}
end)
