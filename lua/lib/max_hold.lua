-- `maxHold`: a lease that has lasted so long since its grant becomes *overdue*, which asks its holder to stop. Nothing
-- here ends a lease that a pod or client still uses.
--
-- Keeps the field `overdue` of a lease's hash, the moment at which it was marked, and the field `oldest` of the
-- object's hash. `review_leases` sets that to the earliest grant among the leases that are not overdue, and reads them
-- again only `maxHold` after that moment.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import hold_records: hold_records
--@import holds: holds
--@import journal: record, set
--@import membership: membership
--@import names: lease_key
--@import permits: in_use, lifecycle
--@export max_hold

local STOP_TIME = 60000 -- ms for which an overdue lease is still renewed
local MOST_REVIEWED = 1000 -- leases; further ones become overdue when they are renewed

local max_hold = {}

-- Asks a holder to stop. Its hold ends, so that the lease does not outlast the pods that it has now.
local function mark_overdue(object, holder)
  local lease = membership.read(object, holder)
  membership.set(lease, 'overdue', text(NOW))
  record(object, 'overdue', holder, lease.token, '', object.features.maxhold)
  if lease.is_hold then
    holds.finish(hold_records.load(object, holder), 'MaxHoldExceeded')
  end
end

-- Returns when a lease has become overdue, or will; math.huge without a lease or a limit. Marks it if that is now.
function max_hold.check(object, holder)
  local limit = number_in(object.features.maxhold)
  if not limit then
    return math.huge
  end
  local since, overdue = unpack(call('HMGET', lease_key(object, holder), 'since', 'overdue'))
  local granted_at, marked_at = tonumber(since), tonumber(overdue)
  if marked_at then
    return math.min(marked_at, NOW)
  elseif not granted_at then
    return math.huge
  elseif granted_at + limit > NOW then
    return granted_at + limit
  end
  mark_overdue(object, holder)
  return NOW
end

-- Returns until when a lease is renewed that becomes overdue at a moment.
function max_hold.renewable_until(overdue_at)
  return overdue_at + STOP_TIME
end

-- True if a lease has been overdue for STOP_TIME. permit_renew then refuses it, unless it ends with its pod.
function max_hold.is_out_of_time(object, holder)
  return max_hold.renewable_until(max_hold.check(object, holder)) <= NOW
end

-- Returns the earliest moment at which another lease of an object can become overdue.
function max_hold.next_moment(object)
  local limit = object.epoch and number_in(object.features.maxhold)
  if limit and in_use(object) > 0 then
    return (object.oldest or 0) + limit
  end
  return math.huge
end

-- Marks the leases of an opened object that have reached the limit.
function lifecycle.review_leases(object)
  local limit = tonumber(object.features.maxhold)
  object.oldest = tonumber(call('HGET', object.meta, 'oldest') or '') or 0
  if not limit or object.oldest + limit > NOW then
    return
  end
  local oldest = NOW
  for _, holder in ipairs(members(object.leases, 0, MOST_REVIEWED)) do
    if not may_go_on() then
      return
    end
    local overdue_at = max_hold.check(object, holder)
    if overdue_at > NOW then
      local granted_at = overdue_at - limit
      oldest = math.min(oldest, granted_at)
    end
  end
  object.oldest = oldest
  set(object, 'oldest', text(oldest))
end
