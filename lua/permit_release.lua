-- Releases a holder's permits and grants them to the next waiters. With a member, only if no other member is left.
-- With the scope `client`, all acquires of that member's client leave. The history gets the result of the work.
-- With the scope `retry`, the call is `refused` if it could undo another caller's acquire or renewal.
-- A call without a member may have a `caller`, which is a member too. It then ends only the shares that lib/own_shares
-- chooses, or is `refused`.
-- KEY: object
-- ARGV: request holder token event detail member? scope? result? exit_code? caller? scripts?
-- REPLY: code next_change_ms client?
-- REPLY: if the member's client has left and the lease stays, `client` is one that keeps it, or `adopted`
-- REPLY: `left` if the shares of a `caller` have ended, and the lease stays
-- REPLY: with `held`, nothing is released, and `client` has the scripts that `scripts` must name: see lib/scripts
-- GUARANTEE: frees before any other write; a retry gets the first reply; never frees twice.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name. A member's
-- name is '<uid> <node> <client>/<ID of the acquire> <pod>'. `client_of` returns it without the slash and the ID.
-- `membership.read` returns a lease as a table, or nil. It is `claimed` while the waiter that it was granted to has not
-- *confirmed* the grant with another call, and its `request` is the id of the request that it was granted to.
-- `remember` stores a value for a minute, and `recall` reads it.

--@import early_releases: early_releases
--@import finish: finish
--@import journal: announce, record
--@import keys: USES
--@import member_lists: client_of, is_pod_or_host, uid_of
--@import membership: membership
--@import names: is_parked, request_key, wake_key
--@import own_shares: own_shares
--@import permits: conclude, object_for, return_lease
--@import requests: forget_waiter
--@import retries: recall, recall_reply, remember
--@import scripts: scripts
--@import shortcuts: release_shortcut

local NO_HASH = {token = ''} -- stands for a lease whose hash is missing
local FROM_OUTSIDE = 'from outside its pod' -- the detail of an event, for which the controller stops that pod

-- Records the release in the history, with the event, the detail and the result that the arguments give. If only
-- `leaving_member` has left and the lease stays, the event is `left`, and its detail is that member's pod.
local function record_release(object, token, leaving_member, is_from_outside)
  local _, holder, _, event, detail, _, _, result, exit_code = unpack(ARGV, 1, 9)
  if leaving_member then
    event = 'left'
    detail = string.match(leaving_member, '^%S* %S* %S* (.*)')
  elseif is_from_outside then
    detail = FROM_OUTSIDE
  end
  local result_fields = result and result ~= '' and {'result', result, 'code', exit_code or ''}
  record(object, event, holder, token, '', detail, '', nil, result_fields)
end

-- Forgets the waiter of a lease that was released before that waiter had confirmed the grant.
local function forget_unconfirmed(object, lease, token)
  local is_queued_again = call('ZSCORE', object.queue, lease.holder)
  if is_queued_again then
    return
  end
  forget_waiter(object, lease.holder)
  -- A release with the token comes from the waiter itself, which began its work before it had confirmed, so no other
  -- call would remove its request. And a *parked* request, which the controller has made for a pod that has not
  -- started, must not return to its former place, where it would get the same permits again.
  if token ~= '' or is_parked(lease.request) then
    call('UNLINK', request_key(lease.request), wake_key(lease.request))
  end
end

-- Frees the holder's lease, or takes a member out of it. With a token, only the lease that has it counts. Returns
-- false if there is no such lease, and otherwise true and whether the lease has ended.
local function free(object, request_id, holder, token, member, scope, is_from_outside)
  local lease = membership.read(object, holder) or NO_HASH
  local is_another_lease = token ~= '' and token ~= lease.token
  if is_another_lease or not call('ZSCORE', object.leases, holder) then
    return false
  end
  local lives_on = false
  if member and lease ~= NO_HASH and not lease.claimed then -- a grant that is not confirmed ends as a whole
    lives_on = membership.leave(lease, member, scope == 'client')
  else
    return_lease(object, holder)
  end
  if lives_on then
    membership.note_left(object, holder, member) -- so that no renewal that is still on its way adds the member again
    if membership.has_client(lease, member) then
      remember(object, request_id, RELEASED)
      return true -- without an event: the history has clients, not each of their acquires
    end
  elseif lease.claimed then
    forget_unconfirmed(object, lease, token)
  end
  remember(object, request_id, RELEASED)
  record_release(object, lease.token, lives_on and member, is_from_outside)
  return true, not lives_on
end

-- Returns the code that says why a release has found no lease to free.
local function why_not_freed(object, holder)
  if not object.epoch then
    return ABSENT
  end
  local has_expired = recall(object, 'expired/' .. holder) == object.epoch -- and the object was not reset since
  if has_expired and not call('ZSCORE', object.leases, holder) then
    return EXPIRED
  end
  return NOT_HELD
end

-- Notes a release that has freed nothing. Redis may have lost the lease with its data, and the controller, which then
-- *restores* the leases, must not bring this one back.
local function note_release(object, holder, member, scope)
  if not member then
    remember(object, 'released/' .. holder, text(NOW))
  elseif scope == 'client' then
    membership.note_left(object, holder, client_of(member))
  else
    membership.note_left(object, holder, member)
  end
end

-- Returns the client that keeps a lease which the client of a member has left, or nil. Returns 'adopted' instead if a
-- caller that is no member has renewed the lease with its token.
local function kept_by(object, holder, token, member)
  local lease = membership.read(object, holder)
  if not lease or lease.token ~= token or membership.has_client(lease, member) then
    return nil
  end
  local client = membership.any_client(lease)
  if client and lease.adopted then
    return 'adopted'
  end
  return client
end

-- True if another caller may rely on a member of the lease with a token. The late retry of a release must spare it.
local function may_be_relied_on(object, holder, token, member)
  local lease = membership.read(object, holder)
  if not lease or lease.token ~= token then
    return false
  elseif lease.adopted or call('HGET', lease.key, 'byname') then
    return true -- a caller has renewed it without becoming a member of its own
  end
  -- A lease has no `request` after a restore, and once a second request has joined it. A joined one may be `listed`,
  -- which means that lib/acquires has its members. A lease that was just restored is not.
  local is_joined_or_restored = lease.request == ''
  local has_acquire_id = member and client_of(member) ~= member
  if has_acquire_id then
    -- No later acquire has this member's ID. But a restore has erased `adopted` and `byname`.
    local is_restored = is_joined_or_restored and not lease.listed
    return is_restored
  end
  -- The member is a pod or host, so a request that has joined the lease may be that same member. A lease lacks an
  -- `only_member` if it is listed, or shared by several clients.
  return is_joined_or_restored or not lease.only_member
end

-- Ends the shares of a lease that are those of a `caller`, or else the whole lease. `named_scripts` is the argument
-- `scripts`. Returns the code of the reply, and with HELD the scripts that keep the lease.
local function release_for_caller(lease, request_id, scope, caller, named_scripts)
  local object, holder, uid = lease.object, lease.holder, uid_of(caller)
  local keepers = scripts.keepers_of(object, holder, named_scripts)
  if keepers then
    return HELD, keepers
  end
  local shares, may_end_all = own_shares.choose(lease, caller, scope, named_scripts ~= nil)
  if #shares == 0 and (not may_end_all or (scope == 'retry' and may_be_relied_on(object, holder, lease.token))) then
    return REFUSED
  end
  if own_shares.include_pod(lease, uid, shares) then
    early_releases.note(object, holder, uid, lease.token)
  end
  local is_from_outside = #shares == 0 and own_shares.has_other_pod(lease, uid)
  for i = 1, math.max(#shares, 1) do -- without a share, `free` ends the whole lease
    free(object, request_id, holder, lease.token, shares[i], nil, is_from_outside)
  end
  if call('ZSCORE', object.leases, holder) then
    remember(object, request_id, LEFT)
    return LEFT
  end
  return RELEASED
end

-- Like `note_release`, for a `caller`. No lease shows which shares the caller means, so a restore is to leave out only
-- those that are surely its own.
local function note_release_of_caller(object, holder, scope, caller, is_by_script)
  local uid = uid_of(caller)
  if uid ~= '' and not is_by_script and scope ~= 'taker' and not object.epoch then
    early_releases.note(object, holder, uid, text(NOW_US))
  end
  local means_all = (scope == '' and not is_by_script) or (uid == '' and scope ~= 'share')
  if means_all then
    note_release(object, holder)
  elseif not is_pod_or_host(caller) then
    note_release(object, holder, caller, 'client')
  else
    membership.note_left(object, holder, scripts.all_of(uid))
  end
end

-- Releases once for each request id, and returns the code of the reply. The second result is true if this call has
-- ended the lease. The third has the scripts that keep it.
local function release(object, request_id, holder, token, member, scope)
  local first_code = recall_reply(object, request_id)
  if first_code then
    return first_code -- a retry must not free a lease that the holder got since
  end
  local caller, named_scripts = ARGV[10], ARGV[11]
  local lease = caller and call('ZSCORE', object.leases, holder) and membership.read(object, holder)
  if lease and (token == '' or token == lease.token) then
    local code, keepers = release_for_caller(lease, request_id, scope, caller, named_scripts)
    return code, false, keepers
  elseif scope == 'retry' and may_be_relied_on(object, holder, token, member) then
    return REFUSED
  end
  local is_freed, has_ended = free(object, request_id, holder, token, member, scope)
  if is_freed then
    return RELEASED, has_ended
  end
  if member and early_releases.covers(object, holder, uid_of(member), token) then
    return RELEASED -- the caller is the sidecar, which has not noticed yet that its pod has released
  end
  local code = why_not_freed(object, holder)
  remember(object, request_id, code)
  if caller then
    note_release_of_caller(object, holder, scope, caller, named_scripts ~= nil)
  else
    note_release(object, holder, member, scope)
  end
  return code
end

operation('permit_release', FREES, function()
  local request_id, holder, token, _, _, member, scope = unpack(ARGV, 1, 7)
  if member == '' then
    member = nil
  end
  local object = object_for(USES) -- with USES, naming a missing key of a keyed object does not create it
  if object.window then
    -- A rate limit counts each grant until it has left the window, so there is nothing to release.
    finish() -- opening the object may have ended older grants
    return {COUNTED, -1}
  end
  local code, has_ended, remaining_client = release(object, request_id, holder, token, member, scope)
  if code == RELEASED and member and not has_ended then
    remaining_client = kept_by(object, holder, token, member)
  end
  -- `finish` grants to waiters. Without any, it is enough to save the object and announce the change.
  if object.waiters > 0 then
    finish()
    local next_change = object.moment and until_moment(object.moment) or -1 -- `finish` sets it if waiters are left
    return {code, next_change, remaining_client}
  end
  conclude(object)
  if object.changed then
    announce(object)
  end
  return {code, -1, remaining_client}
end, release_shortcut)
