-- Renews a live lease: it ends `ttl` from now. With its token, this also confirms a grant made to a waiter.
-- KEY: object
-- ARGV: holder token ttl
-- REPLY: code next_change_ms token expires_in_ms permits
-- GUARANTEE: never revives a lease that has ended; works at maxmemory.

--@import finish: finish
--@import grace: keep_spare
--@import journal: announce
--@import keys: USES
--@import leases: moment_after, set_expiry
--@import names: lease_key
--@import permit_lifecycle: object_for
--@import permits: STARTED, conclude
--@import requests: confirm

local function renew(object, holder, token, asked)
  local held = call('ZSCORE', object.leases, holder)
  if not held then
    return {object.epoch and LOST or ABSENT, -1, '', 0, 0}
  end
  local t = call('HMGET', lease_key(object, holder), 'token', 'ttl', 'permits', 'claim', 'request', 'uid',
    'guestuid')
  if not t[1] or score_of(held) <= NOW or ((t[4] or token ~= '') and token ~= t[1]) then
    return {LOST, -1, t[1] or '', 0, 0}
  end
  local ttl = asked < 0 and tonumber(t[2]) or asked
  local moment = moment_after(ttl)
  set_expiry(object, holder, moment)
  if text(ttl) ~= t[2] then
    call('HSET', lease_key(object, holder), 'ttl', text(ttl))
  end
  if t[4] then
    confirm(object, holder, t[5])
  else
    call('HINCRBY', object.meta, 'renewals', 1)
  end
  if t[6] or t[7] then
    keep_spare(object, holder, moment)
  end
  return {RENEWED, -1, t[1], until_moment(moment), tonumber(t[3])}, t[4] and moment >= object.expiry_before
end

operation('permit_renew', FREES, function()
  local ttl, object = whole(3, 'ttl', -1), object_for(USES)
  if object.window then
    return {RENEWED, -1, ARGV[2], STARTED, 1} -- a start needs no renewal
  end
  local reply, is_plain = renew(object, ARGV[1], ARGV[2], ttl)
  if is_plain and object.expiry_before > NOW then -- a confirmation: nothing has become free, and no end is earlier
    conclude(object)
    announce(object)
    return reply
  end
  finish()
  return reply
end)
