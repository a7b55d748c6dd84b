-- The grace period: after Redis was out of reach, pods renew their leases before others get the permits. Otherwise an
-- outage longer than the TTL would take the lock from a pod that still works. Keeps:
-- - `<namespace>:pulse`, a string with three moments: when a controller last reached Redis, which controllers note
--   every few seconds, and the two that `read_pulse` returns.
-- - `<object>:spare:<holder>`, a copy of a lease's hash, with the lease's expiry as `ends`. The lease's own hash
--   expires in any case, so each renewal by a pod leaves this copy.
--
-- A spare copy only prolongs a lease that is still in `<object>:leases`, with `ends` as its score. So it never brings
-- back a lease that was released, or whose permits were freed for others.

--@import member_lists: read_whole
--@import names: lease_key, pulse_key, spare_key
--@export LONGEST_OUTAGE, keep_spare, prolong_for_grace, prolong_spare, read_pulse, write_pulse

local LONGEST_SILENCE = 5000 -- ms without a pulse after which Redis counts as out of reach
local GRACE_PERIOD = 30000
local LONGEST_OUTAGE = 86400000

-- Returns the end of the grace period, and until when pods may still use the address of another server; 0 for none.
local function read_pulse()
  local pulse = try('GET', pulse_key())
  local at, grace, moving = string.match(type(pulse) == 'string' and pulse or '', '^(%d+) (%d+) (%d+)$')
  if not at then
    return 0, 0
  end
  return NOW - tonumber(at) > LONGEST_SILENCE and NOW + GRACE_PERIOD or tonumber(grace), tonumber(moving)
end

local function write_pulse(grace, moving)
  call('SET', pulse_key(), text(NOW) .. ' ' .. text(grace) .. ' ' .. text(moving), 'PX', LONGEST_OUTAGE)
end

-- Replaces a hash by a copy of another. UNLINK is allowed at maxmemory, and so is what follows.
local function copy_lease(from, to)
  local fields = read_whole(from)
  call('UNLINK', to)
  call('HSET', to, unpack(fields))
end

-- Notes in the spare copy that a lease now ends at `moment`, and may have another grace period.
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
  local t = try('HMGET', spare, 'ends', 'prolonged', 'token')
  if tonumber(t[1] or '') ~= score_of(expiry) or not t[3] then
    return false -- there is no copy, or it is of an earlier lease
  end
  local grace, moving = read_pulse()
  local moment = math.max(t[2] == '0' and grace or 0, moving)
  if moment <= NOW then
    return false
  end
  local lease_hash, ends = lease_key(object, holder), text(moment)
  copy_lease(spare, lease_hash)
  call('HDEL', lease_hash, 'ends', 'prolonged')
  call('PEXPIREAT', lease_hash, ends)
  call('ZADD', object.leases, ends, holder)
  call('HSET', spare, 'ends', ends, 'prolonged', '1')
  object.ends, object.changed = false, true
  return true
end
