-- Counts the permits that each namespace uses of an object with a `cap`, its maxPerNamespace.
--
-- Keeps two fields of the object's hash. Both are only caches of the leases and the queue, and begin with a *stamp*:
-- - `shares` is '<token>/<extra>/<total> team-a=2 team-b=1'. The sums are used only while the object still has that
--   token, that `extra`, and that total of permits in use.
-- - `queued` is '<waiters> team-a team-b', the namespaces that may have waiters. It is used only while the object has
--   that number of waiters.
-- Formats 1 and 2 lack these fields, so they are outdated in an object that was last written in those. The stamp shows
-- that, and leases or queue are read again.
--
-- `object.token` is the object's last fencing token, so each grant changes it. `object.extra` is the number of permits
-- in use beyond one per lease, and `object.count` is the number of leases, or false until they are counted.
-- STEPS is the call's budget of work, which keeps it from blocking Redis. Long texts and lists are charged to it.

--@import journal: set
--@import names: namespace_of
--@export shares

local LONGEST_FIELD = 50000 -- characters
local CHARACTERS_PER_STEP = 500
local NAMES_PER_STEP = 4

local shares = {}

-- Makes `object.shares` from the field `shares`, which is `stored`. `token` is the object's last, as text.
--   sums            the permits of each namespace, as ' team-a=2 team-b=1', or false if a grant or a resize has
--                   outdated them. They stay text, because most calls need only one of them.
--   total           the sum of all of them
--   uncounted       false until `sums_of` has checked the sums, and then the permits in use that they leave out
--   token, stored   the arguments, or ''
--   stored_queued   the field `queued` as it was read, once `shares.load_queued` has done so
function shares.load(object, stored, token)
  local stamped_token, stamped_extra, total, sums
  if stored and #stored <= LONGEST_FIELD then
    -- '1700000000000000/0/3 team-a=2 team-b=1'
    stamped_token, stamped_extra, total, sums = string.match(stored, '^(%d+)/(%d+)/(%d+)(.*)')
  end
  local is_current = stamped_token == token and tonumber(stamped_extra) == object.extra
  object.shares = {
    stored = stored or '', token = token or '', sums = is_current and sums, total = total and tonumber(total),
    uncounted = false,
  }
end

-- Returns the sum of a namespace, and the positions in `sums` at which its entry and the next entry begin. A namespace
-- without an entry has the sum 0, and an empty entry at the beginning.
local function find_sum(sums, namespace)
  if #sums >= CHARACTERS_PER_STEP then
    STEPS = STEPS - math.floor(#sums / CHARACTERS_PER_STEP)
  end
  local entry_at, equals_at = string.find(sums, ' ' .. namespace .. '=', 1, true)
  if not entry_at then
    return 0, 1, 1
  end
  local digits = string.match(sums, '^%d*', equals_at + 1)
  return tonumber(digits) or 0, entry_at, equals_at + 1 + #digits
end

-- Sets `object.queued` to the namespaces that may have waiters, as ' team-a team-b'. It is false or nil if they are not
-- known, as when the number of waiters has changed since they were stored.
function shares.load_queued(object)
  local stored = call('HGET', object.meta, 'queued') or ''
  local stamped_waiters, namespaces
  if #stored <= LONGEST_FIELD then
    stamped_waiters, namespaces = string.match(stored, '^(%d+)(.*)') -- '5 team-a team-b'
  end
  local is_current = stamped_waiters and tonumber(stamped_waiters) == object.waiters
  object.shares.stored_queued = stored
  object.queued = is_current and namespaces
  STEPS = STEPS - math.floor(#(namespaces or '') / CHARACTERS_PER_STEP)
end

-- Returns the permits of each namespace among the holders in a sorted set, and their total. `weights` is the Redis key
-- of a hash with the holders that have more than one permit. Without it, each counts as one. Only the first holders are
-- counted: up to `limit`, and as far as steps are left.
function shares.count(zset, weights, limit)
  local affordable = math.max(0, STEPS) * NAMES_PER_STEP
  local holders = members(zset, 0, math.min(limit or LONGEST_LIST, affordable))
  STEPS = STEPS - math.floor(#holders / NAMES_PER_STEP)
  local sums, total = {}, 0
  for _, holder in ipairs(holders) do
    local namespace, permits = namespace_of(holder), 1
    if weights then
      permits = tonumber(call('HGET', weights, holder) or '') or 1
    end
    sums[namespace] = (sums[namespace] or 0) + permits
    total = total + permits
  end
  return sums, total
end

-- Makes the sums anew from the leases.
local function recount(object)
  local state = object.shares
  local weights = object.extra > 0 and object.weights -- without extra permits, that hash is empty
  local sums, total = shares.count(object.leases, weights)
  local entries = {''} -- so that the text begins with a space
  for namespace, permits in pairs(sums) do
    entries[#entries + 1] = namespace .. '=' .. text(permits)
  end
  state.sums = table.concat(entries, ' ')
  state.total = total
  state.uncounted = math.max(0, call('ZCARD', object.leases) + object.extra - total)
end

-- Returns the sums as text. The first use in a call compares their total with the permits in use, because a lease that
-- was released in format 1 or 2 has changed neither the sums nor the token.
local function sums_of(object)
  local state = object.shares
  if not state.uncounted then
    object.count = object.count or call('ZCARD', object.leases)
    state.uncounted = 0
    if not state.sums or state.total ~= object.count + object.extra then
      recount(object)
    end
  end
  return state.sums
end

-- Returns the permits that a namespace uses. Leases beyond what one call can count are charged to every namespace.
function shares.of(object, namespace)
  local sum = find_sum(sums_of(object), namespace)
  return sum + object.shares.uncounted
end

-- Returns the permits of each namespace.
function shares.all(object)
  local used = {}
  for namespace, permits in string.gmatch(sums_of(object), ' ([^ =]+)=(%d+)') do
    used[namespace] = tonumber(permits)
  end
  return used
end

-- True unless so many more permits would take a holder's namespace beyond the cap.
function shares.allow(object, holder, permits)
  if not object.cap then
    return true
  end
  -- While a few leases stay within the cap together, no sums are needed.
  local has_few_leases = object.count and object.count < PAGE
  if has_few_leases and object.count + object.extra + permits <= object.cap then
    return true
  end
  return shares.of(object, namespace_of(holder)) + permits <= object.cap
end

-- Adds `permits`, which may be negative, to the sum of a holder's namespace, in an object with a cap.
function shares.add(object, holder, permits)
  local state = object.shares
  if not state.sums then
    return -- they are counted when they are needed
  end
  local namespace = namespace_of(holder)
  local former_sum, entry_at, next_entry_at = find_sum(state.sums, namespace)
  local sum = math.max(0, former_sum + permits)
  local entry = sum > 0 and string.format(' %s=%d', namespace, sum) or ''
  state.sums = string.sub(state.sums, 1, entry_at - 1) .. entry .. string.sub(state.sums, next_entry_at)
  state.total = state.total + sum - former_sum
end

-- Stores the fields `shares` and `queued`. What is not known is stored as empty, because an outdated stamp could match
-- again. `object.fields` has the fields that the end of this call writes to the hash.
function shares.save(object)
  local state = object.shares
  local stamped_sums = ''
  local has_all_sums = state.sums and state.total > 0 and (state.uncounted or 0) == 0
  if has_all_sums then
    local token = object.fields.token or state.token -- a grant of this call has a new one
    stamped_sums = string.format('%s/%d/%d%s', token, object.extra, state.total, state.sums)
  end
  if stamped_sums ~= state.stored then
    set(object, 'shares', stamped_sums)
  end
  if object.waiters > 0 or state.stored_queued then
    local stamped_queued = object.queued and text(object.waiters) .. object.queued or ''
    if stamped_queued == state.stored_queued then
      object.fields.queued = nil -- the hash has this value already
    else
      object.fields.queued = stamped_queued
    end
  end
end

-- Notes that a holder's namespace may have waiters.
function shares.note_waiter(object, holder)
  if not object.queued then
    return -- any namespace may
  end
  local entry = ' ' .. namespace_of(holder)
  local is_listed = string.find(object.queued .. ' ', entry .. ' ', 1, true)
  if not is_listed then
    object.queued = object.queued .. entry
  end
end

-- Drops both fields, when an object is created or reset, or its cap is added or removed.
function shares.forget(object)
  call('HDEL', object.meta, 'shares', 'queued')
  shares.load(object, false, text(object.token))
  object.queued = nil
end
