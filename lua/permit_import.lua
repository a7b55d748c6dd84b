-- Restores an object that Redis has lost, from its last status: its epoch, each lease for one more ttl, and a
-- completion. No key and no slot is granted during `delay`. The `members` of a holder are names, one on each line.
-- KEY: object
-- ARGV: owner labels within delay (field value)* + state (field value)* (+ holders|holds|competitors (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: acts only where no such object exists; restores no lease released and no epoch ended since.

--@import competitors: competitors
--@import finish: finish, next_moment
--@import guests: pod_fields
--@import hold_records: hold_records
--@import journal: record, set, wake
--@import keys: keys
--@import leases: add_lease, moment_after, set_permits
--@import member_lists: MEMBER, MEMBERS_LIMIT, client_of, member_name
--@import membership: membership
--@import names: lease_key
--@import pauses: pauses
--@import permits: in_use, lifecycle, object_for
--@import records: FIELDS, records
--@import requests: leave_queue
--@import restore: read_lost, restore
--@import retries: recall
--@import slots: slots

-- True if the holder, or one of its members, released the lease while the object was missing; that left a tombstone.
local function was_released(object, lease, member)
  local since = tonumber(lease.since)
  if not member then
    return (tonumber(recall(object, 'released/' .. lease.holder) or '') or 0) >= since
  end
  return membership.left_at(object, lease.holder, member) >= since
    or membership.left_at(object, lease.holder, client_of(member)) >= since
end

-- True if a lease is still in use. A shared one gets the list of its members that are `left`.
local function is_in_use(object, lease)
  if was_released(object, lease) then
    return false
  elseif not lease.members and not lease.hold then
    return not was_released(object, lease, member_name(lease.pod, lease.uid, lease.node, lease.client))
  end
  lease.left, lease.pod, lease.uid, lease.node, lease.client = {}, nil, nil, nil, nil -- a shared lease names no pod
  for member in string.gmatch(lease.members or '', '[^\n]+') do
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
  local moment, twin = moment_after(tonumber(lease.ttl)), lease_key(object, lease.holder)
  call_off_wait(object, lease)
  add_lease(object, lease.holder, moment)
  if lease.permits ~= '1' then
    set_permits(object, lease.holder, tonumber(lease.permits), 1)
  end
  local fields = {request = '', shared = lease.left and '1'}
  for _, field in ipairs(FIELDS.holder) do
    fields[field] = lease[field]
  end
  local pod, uid = pod_fields(lease.holder)
  fields.holder, fields.pod, fields.uid = nil, nil, nil
  fields[pod], fields[uid], fields.node = lease.pod or '', lease.uid or '', lease.node or ''
  call('UNLINK', twin)
  records.write(twin, fields)
  for _, member in ipairs(lease.left or {}) do
    call('HSET', twin, MEMBER .. member, end_of(moment))
  end
  if lease.hold then
    hold_records.tend({lock = object.id, holder = lease.holder}, NOW)
  end
  if moment ~= math.huge then
    call('PEXPIREAT', twin, text(moment))
  end
  object.token = math.max(object.token, tonumber(lease.token))
end

-- Fills the window of an object that counts starts: it is not known how many it had.
local function fill_window(object)
  bring_back(object, {
    holder = 'before the loss', token = text(object.token), permits = text(object.permits), since = text(NOW),
    ttl = text(object.window),
  })
end

local function revive(object, lost)
  lifecycle.begin_epoch(object)
  lifecycle.end_ttls(object)
  object.epoch = lost.state.epoch
  keys.list_restored(object, lost.spec, lost.within)
  lifecycle.write_spec(object, lost.spec)
  pauses.begin(object, lost.state.paused)
  lost.state.paused = nil -- it may have ended meanwhile
  if lost.state.done then
    object.done, lost.state.sealed, lost.state.result = lost.state.done, '', lost.state.result or ''
  end
  records.write(object.meta, lost.state)
  slots.define(object, lost.spec.slots) -- with their pauses
  local delay = math.max(lost.delay, object.keyed and object.window or 0)
  if delay > 0 and object.slots then
    pauses.begin(object, text(NOW + delay) .. ' ' .. text(NOW) .. ' the controller\nleases with slots were lost')
  elseif delay > 0 then
    set(object, 'resumes', text(NOW + delay))
  end
  if object.window and object.permits > 0 then
    fill_window(object)
  end
  local restored = 0
  for _, lease in ipairs(lost.lists.holders or {}) do
    if is_in_use(object, lease) then
      bring_back(object, lease)
      restored = restored + 1
    end
  end
  for _, hold in ipairs(lost.lists.holds or {}) do
    if hold.lock and hold.holder and hold.state and may_go_on() then
      hold_records.restore(hold)
      object.token = math.max(object.token, tonumber(hold.token) or 0)
    end
  end
  for _, competitor in ipairs(lost.lists.competitors or {}) do
    if competitor.name and may_go_on() then
      competitors.put(object, competitor)
    end
  end
  set(object, 'token', text(object.token))
  record(object, 'restored', '', '', text(in_use(object)), text(restored) .. ' leases, for ' .. lost.spec.owner)
end

operation('permit_import', GROWS, function()
  local lost = read_lost()
  for _, lease in ipairs(lost.lists.holders or {}) do
    if not (lease.holder and lease.token and lease.since and lease.ttl) or (lease.permits or '0') == '0' then
      error('KONDUCTOR a lease must have a holder, a token, a start, a ttl and permits')
    end
  end
  local object = object_for()
  if not object.epoch and not lifecycle.drop_leases(object) then
    return {UNFINISHED, 0}
  end
  local code = restore(object, lost, revive, finish)
  return {code, until_moment(next_moment(object))}
end)
