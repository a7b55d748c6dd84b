-- The grace period: after Redis was out of reach, pods renew their leases before others get the permits. Otherwise an
-- outage longer than the TTL would take the lock from a pod that still works. Keeps:
-- - `<namespace>:pulse`, a string with three moments: when a controller last reached Redis, which controllers note
--   every few seconds, and the two that `read_pulse` returns.
-- - `<object>:spare:<holder>`, a copy of a lease's hash, with the lease's expiry as `ends`. The lease's own hash
--   expires in any case, so each renewal by a pod leaves this copy, and so does a restore.
--
-- A spare copy only prolongs a lease that is still in `<object>:leases`, with `ends` as its score. So it never brings
-- back a lease that was released, or whose permits were freed for others.

--@import member_lists: read_whole
--@import names: lease_key, pulse_key, spare_key
--@export LONGEST_OUTAGE, keep_spare, prolong_for_grace, prolong_spare, read_pulse, write_pulse

local LONGEST_SILENCE = 5000 -- ms without a pulse after which Redis counts as out of reach
local GRACE_PERIOD = 30000 -- ms
local LONGEST_OUTAGE = 86400000 -- ms for which the pulse and the spare copies are kept

-- Returns two moments, each 0 for none: the end of the grace period, and, after a change of Redis' address, until when
-- pods may still use the old one. `prolong_for_grace` extends the expired leases of pods until then.
local function read_pulse()
  local pulse = try('GET', pulse_key())
  if type(pulse) ~= 'string' then -- it is missing, or the result is an error
    return 0, 0
  end
  local noted_at, grace_until, moving_until = string.match(pulse, '^(%d+) (%d+) (%d+)$')
  if not noted_at then
    return 0, 0
  end
  local was_out_of_reach = NOW - tonumber(noted_at) > LONGEST_SILENCE
  if was_out_of_reach then
    return NOW + GRACE_PERIOD, tonumber(moving_until)
  end
  return tonumber(grace_until), tonumber(moving_until)
end

-- Notes that a controller reaches Redis now, with the two moments that `read_pulse` returns.
local function write_pulse(grace_until, moving_until)
  local pulse = text(NOW) .. ' ' .. text(grace_until) .. ' ' .. text(moving_until)
  call('SET', pulse_key(), pulse, 'PX', LONGEST_OUTAGE)
end

-- Replaces a hash by a copy of another. At maxmemory, HSET is allowed only after a command such as UNLINK.
local function copy_lease(from, to)
  local fields = read_whole(from)
  call('UNLINK', to)
  call('HSET', to, unpack(fields))
end

-- Notes in the spare copy that a lease was renewed until `moment`. With `prolonged` 0, it may get a grace period again.
local function prolong_spare(object, holder, moment)
  if moment ~= math.huge then
    call('HSET', spare_key(object, holder), 'ends', text(moment), 'prolonged', '0')
    call('PEXPIREAT', spare_key(object, holder), text(moment + LONGEST_OUTAGE))
  end
end

-- Makes the spare copy of a lease that ends at `moment`. A lease without an end needs none.
local function keep_spare(object, holder, moment)
  if moment ~= math.huge then
    copy_lease(lease_key(object, holder), spare_key(object, holder))
    prolong_spare(object, holder, moment)
  end
end

-- Gives a lease that has reached its `expiry` the rest of the grace period; false if it must end. Between two renewals
-- it gets one such period, so the lease of a dead pod also ends while no controller runs.
local function prolong_for_grace(object, holder, expiry)
  local spare = spare_key(object, holder)
  local spare_ends, prolonged, token = unpack(try('HMGET', spare, 'ends', 'prolonged', 'token'), 1, 3)
  if tonumber(spare_ends or '') ~= score_of(expiry) or not token then
    return false -- there is no copy, or it is of an earlier lease
  end
  local grace_until, moving_until = read_pulse()
  if prolonged ~= '0' then
    grace_until = 0 -- it has had its grace period
  end
  local moment = math.max(grace_until, moving_until)
  if moment <= NOW then
    return false
  end
  local lease_hash, ends = lease_key(object, holder), text(moment)
  copy_lease(spare, lease_hash) -- the lease's own hash has expired
  call('HDEL', lease_hash, 'ends', 'prolonged')
  call('PEXPIREAT', lease_hash, ends)
  call('ZADD', object.leases, ends, holder)
  call('HSET', spare, 'ends', ends, 'prolonged', '1')
  object.ends = false -- the object's next expiry must be read again
  object.changed = true
  return true
end
