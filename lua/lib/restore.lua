-- Restores an object that Redis has lost, from the last status of its custom resource. It never overwrites an object
-- that exists, and brings back no epoch that `<object>:did:last-epoch` shows to have ended. It keeps no Redis key of
-- its own.

--@import journal: broadcast
--@import records: records
--@import retries: recall
--@export read_lost, restore

-- Returns the arguments of an import: the `spec` with owner and labels, the fields of the hash as `state`, and the
-- `lists`. `within` is the epoch of a key's parent. All is checked before the first write.
local function read_lost()
  local spec, lists = records.read(5)
  spec.owner, spec.labels = ARGV[1], ARGV[2]
  local state = lists.state[1]
  if not string.match(state.epoch, '^%d+$') then
    error('KONDUCTOR argument epoch must be a whole number, got ' .. state.epoch)
  end
  return {spec = spec, within = ARGV[3], delay = whole(4, 'delay', 0), state = state, lists = lists}
end

-- Calls `revive` to write the object, if that is lost. `conclude` is the `finish` of permits or of latches, and runs in
-- any case. Returns RESTORED or UNCHANGED.
local function restore(object, lost, revive, conclude)
  local ended = tonumber(recall(object, 'last-epoch') or '') or 0
  local is_lost = not object.epoch and ended < tonumber(lost.state.epoch)
  if is_lost then
    revive(object, lost)
  end
  conclude(object)
  if is_lost then
    broadcast(object, 'defined ' .. object.epoch)
  end
  return is_lost and RESTORED or UNCHANGED
end
