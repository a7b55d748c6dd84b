-- Restores an object that Redis has lost, from its last status: its epoch, each lease for one more ttl, and a
-- completion. Each lease is: holder token permits since ttl pod uid node client hold members slots. The state is: done
-- by result delay latest paused. No key and no slot is granted during `delay`.
-- KEY: object
-- ARGV: the arguments of permit_define, then: within epoch created state leases*
-- REPLY: code next_change_ms epoch owner restored
-- GUARANTEE: acts only where no such object exists; restores no lease released and no epoch ended since.

--@import finish: finish, next_moment
--@import guests: pod_fields
--@import holds: holds
--@import journal: record, set, wake
--@import keys: keys
--@import leases: add_lease, moment_after, set_permits
--@import member_lists: MEMBER, MEMBERS_LIMIT, client_of, member_name
--@import membership: membership
--@import names: lease_key
--@import pauses: pauses
--@import permits: in_use, lifecycle, object_for
--@import requests: leave_queue
--@import restore: restore
--@import retries: recall

local ROW = 12

-- Returns the state to restore. All arguments are checked before the first write.
local function read_arguments()
  local lost = {
    spec = lifecycle.read_spec(), within = ARGV[13], epoch = text(whole(14, 'epoch', 0)),
    created = text(whole(15, 'created', 0)), done = whole(16, 'done', 0), executor = ARGV[17], result = ARGV[18],
    delay = whole(19, 'delay', 0), latest = ARGV[20], paused = ARGV[21], leases = {},
  }
  lost.spec.owner = ARGV[1]
  for i = 22, #ARGV, ROW do
    lost.leases[#lost.leases + 1] = {
      holder = ARGV[i], token = whole(i + 1, 'token', 0), permits = whole(i + 2, 'permits', 1),
      since = whole(i + 3, 'since', 0), ttl = whole(i + 4, 'lease ttl', 0), pod = ARGV[i + 5], uid = ARGV[i + 6],
      node = ARGV[i + 7], client = ARGV[i + 8], hold = whole(i + 9, 'hold', 0, 1) == 1, members = ARGV[i + 10],
      slots = ARGV[i + 11] ~= '' and ARGV[i + 11],
    }
  end
  return lost
end

-- True if the holder, or one of its members, released the lease while the object was missing; that left a tombstone.
local function was_released(object, lease, member)
  if not member then
    return (tonumber(recall(object, 'released/' .. lease.holder) or '') or 0) >= lease.since
  end
  return membership.left_at(object, lease.holder, member) >= lease.since
    or membership.left_at(object, lease.holder, client_of(member)) >= lease.since
end

-- True if a lease is still in use. A shared one gets the list of its members that are `left`.
local function is_in_use(object, lease)
  if was_released(object, lease) then
    return false
  elseif lease.members == '' and not lease.hold then
    return not was_released(object, lease, member_name(lease.pod, lease.uid, lease.node, lease.client))
  end
  lease.left, lease.pod, lease.uid, lease.node, lease.client = {}, '', '', '', '' -- a shared lease names no pod
  for member in string.gmatch(lease.members, '[^\n]+') do
    if #lease.left == MEMBERS_LIMIT then
      break
    end
    lease.left[#lease.left + 1] = not (may_go_on() and was_released(object, lease, member)) and member or nil
  end
  return lease.hold or #lease.left > 0
end

-- Sends a waiter with the name of a restored lease to ask again; it continues with that lease.
local function call_off_wait(object, lease)
  local request = call('HGET', object.waiting, lease.holder)
  if request then
    leave_queue(object, lease.holder)
    wake(request, 'look')
  end
end

local function bring_back(object, lease)
  local moment, twin = moment_after(lease.ttl), lease_key(object, lease.holder)
  call_off_wait(object, lease)
  add_lease(object, lease.holder, moment)
  if lease.permits ~= 1 then
    set_permits(object, lease.holder, lease.permits, 1)
  end
  local pod, uid = pod_fields(lease.holder)
  call('UNLINK', twin)
  call('HSET', twin, 'token', text(lease.token), 'permits', text(lease.permits), 'since', text(lease.since), 'ttl',
    text(lease.ttl), 'request', '', pod, lease.pod, uid, lease.uid, 'node', lease.node)
  if lease.client ~= '' then
    call('HSET', twin, 'client', lease.client)
  end
  if lease.slots then
    call('HSET', twin, 'slots', lease.slots)
  end
  for _, member in ipairs(lease.left or {}) do
    call('HSET', twin, 'shared', '1', MEMBER .. member, end_of(moment))
  end
  if lease.hold then
    call('HSET', twin, 'shared', '1', 'hold', '1')
    holds.note(object, lease.holder, NOW)
  end
  if moment ~= math.huge then
    call('PEXPIREAT', twin, text(moment))
  end
  object.token = math.max(object.token, lease.token)
end

-- Fills the window of an object that counts starts: it is not known how many it had.
local function fill_window(object)
  bring_back(object, {
    holder = 'before the loss', token = object.token, permits = object.permits, since = NOW, ttl = object.window,
    pod = '', uid = '', node = '', client = '',
  })
end

-- Restores the object and returns how many leases it got back.
local function revive(object, lost)
  lifecycle.begin_epoch(object)
  lifecycle.end_ttls(object)
  object.epoch = lost.epoch
  keys.list_restored(object, lost.spec, lost.within)
  lifecycle.write_spec(object, lost.spec)
  call('HSET', object.meta, 'epoch', lost.epoch, 'created', lost.created)
  local delay = math.max(lost.delay, object.keyed and object.window or 0)
  pauses.begin(object, lost.paused)
  if delay > 0 and object.slots then
    pauses.begin(object, text(NOW + delay) .. ' ' .. text(NOW) .. ' the controller\nleases with slots were lost')
  elseif delay > 0 then
    set(object, 'resumes', text(NOW + delay))
  end
  if lost.latest ~= '' then
    set(object, 'latest', lost.latest)
  end
  if object.window and object.permits > 0 then
    fill_window(object)
  end
  if lost.done > 0 then
    object.done = text(lost.done)
    call('HSET', object.meta, 'done', object.done, 'executor', lost.executor, 'sealed', '', 'result', lost.result)
  end
  local restored = 0
  for _, lease in ipairs(lost.leases) do
    if is_in_use(object, lease) then
      bring_back(object, lease)
      restored = restored + 1
    end
  end
  set(object, 'token', text(object.token))
  record(object, 'restored', '', '', text(in_use(object)), text(restored) .. ' leases, for ' .. lost.spec.owner)
  return restored
end

operation('permit_import', GROWS, function()
  local lost = read_arguments()
  local object, restored = object_for(), 0
  if not object.epoch and not lifecycle.drop_leases(object) then
    return {UNFINISHED, 0}
  end
  local code = restore(object, tonumber(lost.epoch), function() restored = revive(object, lost) end, finish)
  return {code, until_moment(next_moment(object)), object.epoch or '', lost.spec.owner, restored}
end)
