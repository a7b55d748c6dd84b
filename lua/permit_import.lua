-- Restores an object that Redis has lost, from its last status: its epoch, each lease for one more ttl, and a
-- completion. No key and no slot is granted during `delay`. The `members` of a holder are names, one on each line.
-- The lists are `holders`, `bound`, `placeholders`, `holds` and `competitors`.
-- KEY: object
-- ARGV: owner labels within delay (field value)* + state (field value)* (+ list (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: acts only where no such object exists; restores no lease released and no epoch ended since.
--
-- An *epoch* is one life of an object, from its creation or reset. An object without one does not exist.
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- A *slot* is a permit with a name, such as that of a test database.
-- A *bound* lease has no expiry: the controller releases it when its pod has ended.
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.

--@import competitors: competitors
--@import finish: finish, next_moment
--@import hold_records: hold_records
--@import journal: record, set
--@import keys: keys
--@import lasting_keys: lasting_keys
--@import lost_leases: lost_leases
--@import pauses: pauses
--@import permits: in_use, lifecycle, object_for
--@import placeholders: placeholders
--@import records: records
--@import restore: is_lost, read_lost, restore
--@import slots: slots

-- Writes the spec and the state of a lost object, with its former epoch. `lost` has the arguments: the tables `spec`
-- and `state`, and for a key `within`, the epoch of its keyed object.
local function restore_hash(object, lost)
  local state = lost.state
  lifecycle.begin_epoch(object)
  lifecycle.end_ttls(object) -- its Redis keys had TTLs while it was missing
  object.epoch = state.epoch
  keys.list_restored(object, lost.spec, lost.within) -- in the namespace's index, or among the keys of its object
  lifecycle.write_spec(object, lost.spec)
  if lost.spec.keyttl and not object.parent then
    lasting_keys.follow_spec(object, lost.spec) -- its keys were restored before it, with TTLs
  end
  pauses.begin(object, state.paused) -- stores the pause only if it has not ended meanwhile
  state.paused = nil
  if state.done then -- a Once that was completed
    object.done = state.done
    state.sealed = '' -- the token of that task, which no status has
    state.result = state.result or ''
  end
  records.write(object.meta, state)
  slots.define(object, lost.spec.slots) -- again, to read the pauses of slots that were just written
end

-- Lets an object grant no slot and no key for `delay` ms, because holders that the status lacks may still work.
local function delay_grants(object, delay)
  local is_keyed_rate_limit = object.keyed and object.window -- the starts of its keys are lost too
  delay = math.max(delay, is_keyed_rate_limit and object.window or 0)
  if delay > 0 and object.slots then
    pauses.begin(object, text(NOW + delay) .. ' ' .. text(NOW) .. ' the controller\nleases with slots were lost')
  elseif delay > 0 then
    set(object, 'resumes', text(NOW + delay)) -- its keys grant nothing until then; no other object heeds this
  end
end

-- Takes all permits of a rate limit for one `window`, because it is not known how many starts it had before the loss.
local function fill_window(object)
  lost_leases.bring_back(object, {
    holder = 'before the loss', token = text(object.token), permits = text(object.permits), since = text(NOW),
    ttl = text(object.window),
  })
end

-- Restores those of some leases that were not released meanwhile, and returns their number.
local function restore_leases(object, leases)
  local count = 0
  for _, lease in ipairs(leases) do
    if lost_leases.is_in_use(object, lease) then
      lost_leases.bring_back(object, lease)
      count = count + 1
    end
  end
  return count
end

-- Restores the records of *holds*, the leases that outlast their pods until a Job has ended or a barrier has opened.
local function restore_holds(object, holds)
  for _, hold in ipairs(holds) do
    local is_complete_record = hold.lock and hold.holder and hold.state
    if is_complete_record and may_go_on() then
      hold_records.restore(hold)
      object.token = math.max(object.token, tonumber(hold.token) or 0) -- later grants must have greater tokens
    end
  end
end

-- Restores what a mutex with `onConflict` remembers of the holds, Jobs, tasks and pods that have asked for it.
local function restore_competitors(object, rows)
  for _, competitor in ipairs(rows) do
    if competitor.name and may_go_on() then
      competitors.put(object, competitor)
    end
  end
end

-- Writes a lost object. `lost` has the arguments, as `read_lost` returns them.
local function revive(object, lost)
  restore_hash(object, lost)
  delay_grants(object, lost.delay)
  if object.window and object.permits > 0 then
    fill_window(object)
  end
  local lease_count = restore_leases(object, lost.lists.holders or {})
  restore_holds(object, lost.lists.holds or {})
  restore_competitors(object, lost.lists.competitors or {})
  lost_leases.bring_back_bound(object, lost.lists.bound)
  placeholders.add_missing(object, lost.lists.placeholders) -- for running pods that have no lease by now
  set(object, 'token', text(object.token))
  record(object, 'restored', '', '', text(in_use(object)), text(lease_count) .. ' leases, for ' .. lost.spec.owner)
end

operation('permit_import', GROWS, function()
  local lost = read_lost()
  lost_leases.check(lost.lists.holders)
  lost_leases.check(lost.lists.bound)
  placeholders.check(lost.lists.placeholders)
  local object = object_for()
  -- Leases of the lost object may be left. If there are more than one call may end, the client calls again.
  -- Those of a deleted object stay, for a custom resource that replaces it.
  if is_lost(object, lost) and not lifecycle.drop_leases(object) then
    return {UNFINISHED, 0}
  end
  -- Calls `revive` only if the object is still missing and its epoch was not ended since, and `finish` in any case.
  local code = restore(object, lost, revive, finish)
  return {code, until_moment(next_moment(object))}
end)
