-- The permits that each namespace uses of an object with a `cap`, its maxPerNamespace. The object's hash has the sums
-- in `shares`, behind a stamp. Functions of earlier releases change leases and not the sums. The stamp shows that, and
-- the leases are counted again.

--@import journal: set
--@import names: namespace_of
--@export shares

local LONGEST_FIELD = 50000 -- characters
local NAMES_PER_STEP = 4

local shares = {}

local function stamp_of(object)
  object.count = object.count or call('ZCARD', object.leases)
  return text(object.grants) .. '/' .. text(object.count) .. '/' .. text(object.extra)
end

-- Takes over the stored sums, unless they are outdated, and the namespaces that may have waiters.
function shares.load(object)
  local m = call('HMGET', object.meta, 'shares', 'queued')
  local stored = m[1] and #m[1] <= LONGEST_FIELD and m[1] or ''
  STEPS = STEPS - math.floor(#stored / 100)
  object.queued = m[2] and #m[2] <= LONGEST_FIELD and m[2]
  if string.match(stored, '^%S+') == stamp_of(object) then
    object.shares = {}
    for namespace, permits in string.gmatch(stored, ' ([^ =]+)=(%d+)') do
      object.shares[namespace] = tonumber(permits)
    end
  end
end

-- Counts the members of a sorted set by namespace, with the permits that `weights` has for them. Also returns the sum.
function shares.count(zset, weights)
  local holders = members(zset, 0, math.min(LONGEST_LIST, math.max(0, STEPS) * NAMES_PER_STEP))
  local sums, total = {}, 0
  STEPS = STEPS - math.floor(#holders / NAMES_PER_STEP)
  for _, holder in ipairs(holders) do
    local namespace, permits = namespace_of(holder), weights and tonumber(call('HGET', weights, holder) or '') or 1
    sums[namespace], total = (sums[namespace] or 0) + permits, total + permits
  end
  return sums, total
end

-- Returns the permits that a namespace uses. Leases beyond what one call can count are charged to every namespace.
function shares.of(object, namespace)
  if not object.shares then
    local sums, total = shares.count(object.leases, object.extra > 0 and object.weights)
    object.shares, object.uncounted = sums, call('ZCARD', object.leases) + object.extra - total
  end
  return (object.shares[namespace] or 0) + (object.uncounted or 0)
end

-- True unless so many more permits would take a holder's namespace beyond the cap.
function shares.allow(object, holder, permits)
  return not object.cap or shares.of(object, namespace_of(holder)) + permits <= object.cap
end

function shares.add(object, holder, permits)
  if object.shares then
    local namespace = namespace_of(holder)
    local sum = (object.shares[namespace] or 0) + permits
    object.shares[namespace] = sum > 0 and sum or nil
  end
end

function shares.save(object)
  if object.shares and object.epoch and object.changed and (object.uncounted or 0) == 0 then
    local words = {stamp_of(object)}
    for namespace, permits in pairs(object.shares) do
      words[#words + 1] = namespace .. '=' .. text(permits)
    end
    set(object, 'shares', table.concat(words, ' '))
  end
end

-- Notes that a holder's namespace may have waiters. Without the field `queued`, any may.
function shares.note_waiter(object, holder)
  local word = object.queued and namespace_of(holder) .. ' '
  if word and not string.find(' ' .. object.queued, ' ' .. word, 1, true) then
    object.queued = object.queued .. word
    set(object, 'queued', object.queued)
  end
end

-- Drops the sums and the list of namespaces, for a new spec or epoch.
function shares.forget(object)
  call('HDEL', object.meta, 'shares', 'queued')
  object.shares, object.uncounted, object.queued, object.fields.shares, object.fields.queued = nil, nil, nil, nil, nil
end
