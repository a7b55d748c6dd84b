-- Releases a holder's permits and grants them to the next waiters. With a member, only if no other member is left.
-- With the scope `client`, all acquires of that member's client leave. The history gets the result of the work.
-- With the scope `retry`, the call is `refused` if it could undo another caller's acquire or renewal.
-- KEY: object
-- ARGV: request holder token event detail member? scope? result? exit_code?
-- REPLY: code next_change_ms client?
-- REPLY: if the member's client has left and the lease stays, `client` is one that keeps it, or `adopted`
-- GUARANTEE: frees before any other write; a retry gets the first reply; never frees twice.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *claim* is a grant that its waiter has not confirmed yet.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- With USES, naming a missing copy of a keyed object, such as `<name>/monday`, does not create it.

--@import finish: finish
--@import journal: announce, record
--@import keys: USES
--@import member_lists: client_of
--@import membership: membership
--@import names: is_parked, request_key, wake_key
--@import permits: conclude, object_for, return_lease
--@import requests: forget_waiter
--@import retries: recall, remember
--@import shortcuts: release_shortcut

-- Frees the holder's lease; with a token, only the lease that has it. Returns the code of the reply, or nil if there is
-- no such lease.
local function free(object, request, holder, token, event, detail, member)
  local lease = membership.read(object, holder) or {token = ''}
  if (token ~= '' and token ~= lease.token) or not call('ZSCORE', object.leases, holder) then
    return nil
  elseif not member or not lease.key or lease.claimed then
    return_lease(object, holder)
  elseif membership.leave(lease, member, ARGV[7] == 'client') then
    membership.note_left(object, holder, member)
    if membership.has_client(lease, member) then
      remember(object, request, RELEASED)
      return RELEASED -- the history has clients, not each of their acquires
    end
    -- A member is '<uid> <node> <client> <pod>'. The history gets the pod.
    event, detail = 'left', string.match(member, '^%S* %S* %S* (.*)')
  end
  if lease.claimed and not call('ZSCORE', object.queue, holder) then
    forget_waiter(object, holder)
    -- With its token by the waiter itself, which began before it had confirmed: nothing else knows that. And a pod that
    -- has not started must not return to its former place, where it would get the same permits again.
    if token ~= '' or is_parked(lease.request) then
      call('UNLINK', request_key(lease.request), wake_key(lease.request))
    end
  end
  remember(object, request, RELEASED)
  local result = ARGV[8] and {'result', ARGV[8], 'code', ARGV[9] or ''}
  record(object, event, holder, lease.token, '', detail, '', nil, result)
  return RELEASED
end

-- Returns the code that says why a release freed nothing. It notes the release for a minute, so that a later import
-- does not restore the lease.
local function explain(object, request, holder, member)
  local expired = object.epoch and recall(object, 'expired/' .. holder) == object.epoch
    and not call('ZSCORE', object.leases, holder)
  local code = expired and EXPIRED or object.epoch and NOT_HELD or ABSENT
  remember(object, request, code)
  if member then
    membership.note_left(object, holder, ARGV[7] == 'client' and client_of(member) or member)
  else
    remember(object, 'released/' .. holder, text(NOW))
  end
  return code
end

-- Returns the client that keeps a lease which the client of a member has left, or nil.
local function kept_by(object, holder, token, member)
  local lease = membership.read(object, holder)
  if not lease or lease.token ~= token or membership.has_client(lease, member) then
    return nil
  end
  local client = membership.any_client(lease)
  return client and lease.adopted and 'adopted' or client
end

-- True if another caller may rely on a member of the lease with a token. The late retry of a release must spare it.
local function may_be_relied_on(object, holder, token, member)
  local lease = membership.read(object, holder)
  if not lease or lease.token ~= token then
    return false
  elseif lease.adopted or call('HGET', lease.key, 'byname') then
    return true -- a caller has renewed it without becoming a member of its own
  elseif member and client_of(member) ~= member then
    -- No later acquire has this member's ID. But a restore has erased the two marks above.
    local is_restored = lease.request == '' and not lease.listed
    return is_restored
  end
  -- The member is a pod or host, so a request that has joined the lease may be that same member.
  return lease.request == '' or not lease.only_member
end

operation('permit_release', FREES, function()
  local request, holder, token, event, detail = ARGV[1], ARGV[2], ARGV[3], ARGV[4], ARGV[5]
  local member = ARGV[6] ~= '' and ARGV[6] or nil
  local object = object_for(USES)
  if object.window then
    finish() -- opening the object may have ended starts
    return {COUNTED, -1} -- a start is not held, and stays one
  end
  -- A retry must not free a lease that the holder got since.
  local code = recall(object, request)
    or ARGV[7] == 'retry' and may_be_relied_on(object, holder, token, member) and REFUSED
    or free(object, request, holder, token, event, detail, member)
    or explain(object, request, holder, member)
  local other = code == RELEASED and member and kept_by(object, holder, token, member) or nil
  -- `finish` grants to waiters. Without any, it is enough to save the object and announce the change.
  if object.waiters > 0 then
    finish()
    return {code, object.moment and until_moment(object.moment) or -1, other}
  end
  conclude(object)
  if object.changed then
    announce(object)
  end
  return {code, -1, other}
end, release_shortcut)
