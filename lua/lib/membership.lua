-- The members of a lease: the pods and clients that hold it under one name. Each has an end of its own, and the lease
-- lasts until the last of them. The hash of a lease with one member only names that member's pod and client. Once it is
-- `shared`, it names no pod, because controllers of earlier releases would end the lease with that pod.

--@import grace: keep_spare, prolong_spare, read_pulse
--@import leases: moment_after, set_expiry
--@import member_lists: MEMBER, is_crowded, member_name, read_members
--@import names: lease_key
--@import permits: return_lease
--@export membership

local membership = {}

do
  -- Returns a holder's lease, or nil if it has no hash. `member` is its only member, unless it is shared.
  function membership.read(object, holder)
    local key = lease_key(object, holder)
    local t = weigh(call('HMGET', key, 'token', 'ttl', 'permits', 'claim', 'request', 'guestpod', 'guestuid', 'pod',
      'uid', 'node', 'client', 'shared', 'hold', 'slots'))
    local pod, uid = t[6] or t[8], t[7] or t[9]
    return t[1] and {
      object = object, holder = holder, key = key, token = t[1], ttl = tonumber(t[2]), permits = tonumber(t[3]),
      claimed = t[4], request = t[5], pod = pod, uid = uid, client = t[11], hold = t[13], slots = t[14],
      member = not t[12] and member_name(pod, uid, t[10], t[11]),
    } or nil
  end

  local function end_of_lease(lease)
    return score_of(call('ZSCORE', lease.object.leases, lease.holder) or '0')
  end

  -- Returns until when a member counts. A pod that could not renew in an outage has the grace period.
  local function end_of_member(member)
    local ends = score_of(member.value) or 0
    return ends <= NOW and string.byte(member.name) ~= 32 and math.max(read_pulse()) or ends
  end

  local function has_ended(member)
    return end_of_member(member) <= NOW
  end

  -- Returns the names of a shared lease's members.
  function membership.list(key)
    local names = {}
    for _, member in ipairs(read_members(key)) do
      names[#names + 1] = not has_ended(member) and member.name or nil
    end
    return names
  end

  function membership.is_crowded(lease, member)
    return not lease.member and is_crowded(lease.key, member, has_ended)
  end

  -- Lists the only member of a lease like any other. From now on, cancelling its request does not end the lease.
  function membership.share(lease)
    if lease.member then
      call('HDEL', lease.key, 'pod', 'uid', 'guestpod', 'guestuid', 'node', 'client')
      call('HSET', lease.key, 'shared', '1', 'request', '', MEMBER .. lease.member, end_of(end_of_lease(lease)))
      lease.member = false
    end
  end

  -- Lets a shared lease end with its last member, or one TTL from now if it belongs to a hold. Ends it and returns
  -- false if it has neither.
  function membership.settle(lease)
    local last = lease.hold and moment_after(lease.ttl) or 0
    for _, member in ipairs(read_members(lease.key)) do
      last = math.max(last, end_of_member(member))
    end
    if last <= NOW then
      return_lease(lease.object, lease.holder)
      return false
    end
    set_expiry(lease.object, lease.holder, last)
    keep_spare(lease.object, lease.holder, last)
    return true
  end

  -- Keeps a shared lease at least until a moment.
  function membership.prolong(lease, moment)
    if moment > end_of_lease(lease) then
      set_expiry(lease.object, lease.holder, moment)
      prolong_spare(lease.object, lease.holder, moment)
    end
  end

  -- Gives a member its end. Returns true if it is new.
  function membership.renew(lease, member, moment)
    membership.share(lease)
    local before = score_of(call('HGET', lease.key, MEMBER .. member) or '')
    call('HSET', lease.key, MEMBER .. member, end_of(moment))
    if before and before <= moment then
      membership.prolong(lease, moment)
    else
      membership.settle(lease)
    end
    return not before
  end

  -- Lets no member of a shared lease end before a moment.
  function membership.renew_all(lease, moment)
    for _, member in ipairs(read_members(lease.key)) do
      if not has_ended(member) then
        call('HSET', lease.key, member.field, end_of(math.max(moment, end_of_member(member))))
      end
    end
    membership.prolong(lease, moment)
  end

  -- Removes the members of a shared lease whose names pass a test. Returns whether the lease lives on, and whether it
  -- had such a member.
  function membership.leave(lease, test)
    local has_left = false
    for _, member in ipairs(read_members(lease.key)) do
      if test(member.name) then
        call('HDEL', lease.key, member.field)
        has_left = true
      end
    end
    return not has_left or membership.settle(lease), has_left
  end
end
