-- Restores an object that Redis has lost, from its last status: its epoch, each lease for one more ttl, and a
-- completion. No key and no slot is granted during `delay`. The `members` of a holder are names, one on each line.
-- The lists are `holders`, `bound`, `holds` and `competitors`.
-- KEY: object
-- ARGV: owner labels within delay (field value)* + state (field value)* (+ list (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: acts only where no such object exists; restores no lease released and no epoch ended since.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- A *slot* is a permit with a name, such as that of a test database.
-- A *bound* lease has no expiry: the controller releases it when its pod has ended.
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- A *competitor* is a hold, Job, task or pod that has asked for a mutex with `onConflict`.
-- An object with a *window* is a rate limit: each grant is a *start*, which counts until it has left the window.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import competitors: competitors
--@import finish: finish, next_moment
--@import hold_records: hold_records
--@import journal: record, set
--@import keys: keys
--@import lost_leases: lost_leases
--@import pauses: pauses
--@import permits: in_use, lifecycle, object_for
--@import records: records
--@import restore: read_lost, restore
--@import slots: slots

-- Takes all permits of a rate limit for one window, because it is not known how many starts it had before the loss.
local function fill_window(object)
  lost_leases.bring_back(object, {
    holder = 'before the loss', token = text(object.token), permits = text(object.permits), since = text(NOW),
    ttl = text(object.window),
  })
end

-- Writes a lost object from what `read_lost` has returned.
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
    if lost_leases.is_in_use(object, lease) then
      lost_leases.bring_back(object, lease)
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
  lost_leases.bring_back_bound(object, lost.lists.bound)
  set(object, 'token', text(object.token))
  record(object, 'restored', '', '', text(in_use(object)), text(restored) .. ' leases, for ' .. lost.spec.owner)
end

operation('permit_import', GROWS, function()
  local lost = read_lost()
  lost_leases.check(lost.lists.holders)
  lost_leases.check(lost.lists.bound)
  local object = object_for()
  -- Leases of the lost object may be left. If there are more than one call may end, the client calls again.
  if not object.epoch and not lifecycle.drop_leases(object) then
    return {UNFINISHED, 0}
  end
  local code = restore(object, lost, revive, finish)
  return {code, until_moment(next_moment(object))}
end)
