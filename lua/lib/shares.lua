-- Counts the permits that each namespace uses of an object with a `cap`, its maxPerNamespace.
--
-- Keeps two fields of the object's hash. Both are only caches of the leases and the queue, and begin with a *stamp*:
-- - `shares` is '<token>/<extra>/<total> team-a=2 team-b=1'. The sums are used only while the object still has that
--   token, that `extra`, and that total of permits in use.
-- - `queued` is '<waiters> team-a team-b', the namespaces that may have waiters. It is used only while the object has
--   that number of waiters.
-- Functions of earlier releases change leases and queue, but not these fields. The stamp shows that, and leases or
-- queue are read again.
--
-- STEPS is the call's budget of loop iterations, its *steps*, which keeps it from blocking Redis.

--@import journal: set
--@import names: namespace_of
--@export shares

local LONGEST_FIELD = 50000 -- characters
local CHARACTERS_PER_STEP = 500
local NAMES_PER_STEP = 4

local shares = {}

-- Takes over the stored sums, unless a grant or a resize has followed them. `token` is the object's last, as text. The
-- sums stay text, ' team-a=2 team-b=1', because most calls need only one of them.
function shares.load(object, stored, token)
  local stamp, extra, total, sums
  if stored and #stored <= LONGEST_FIELD then
    -- '1700000000000000/0/3 team-a=2 team-b=1'
    stamp, extra, total, sums = string.match(stored, '^(%d+)/(%d+)/(%d+)(.*)')
  end
  object.shares = {
    stored = stored or '', token = token or '', sums = stamp == token and tonumber(extra) == object.extra and sums,
    total = total and tonumber(total), uncounted = false,
  }
end

-- Returns the sum of a namespace, and the positions in `sums` at which its entry and the next entry begin.
local function find(sums, namespace)
  if #sums >= CHARACTERS_PER_STEP then
    STEPS = STEPS - math.floor(#sums / CHARACTERS_PER_STEP)
  end
  local first, last = string.find(sums, ' ' .. namespace .. '=', 1, true)
  if not first then
    return 0, 1, 1
  end
  local digits = string.match(sums, '^%d*', last + 1)
  return tonumber(digits) or 0, first, last + 1 + #digits
end

-- Takes over the namespaces that may have waiters, unless the number of waiters has changed.
function shares.load_queued(object)
  local stored = call('HGET', object.meta, 'queued') or ''
  -- '5 team-a team-b'
  local waiters, words = string.match(#stored <= LONGEST_FIELD and stored or '', '^(%d+)(.*)')
  object.shares.stored_queued, object.queued = stored, waiters and tonumber(waiters) == object.waiters and words
  STEPS = STEPS - math.floor(#(words or '') / CHARACTERS_PER_STEP)
end

-- Returns the permits of each namespace among the holders in a sorted set, and their total. Without the Redis key
-- `weights`, each holder counts as one. Only the first holders are counted: up to `limit`, and as far as steps are
-- left.
function shares.count(zset, weights, limit)
  local holders = members(zset, 0, math.min(limit or LONGEST_LIST, math.max(0, STEPS) * NAMES_PER_STEP))
  local sums, total = {}, 0
  STEPS = STEPS - math.floor(#holders / NAMES_PER_STEP)
  for _, holder in ipairs(holders) do
    local namespace, permits = namespace_of(holder), weights and tonumber(call('HGET', weights, holder) or '') or 1
    sums[namespace], total = (sums[namespace] or 0) + permits, total + permits
  end
  return sums, total
end

-- Counts the leases again.
function shares.recount(object)
  local state, words = object.shares, {''}
  local sums, total = shares.count(object.leases, object.extra > 0 and object.weights)
  for namespace, permits in pairs(sums) do
    words[#words + 1] = namespace .. '=' .. text(permits)
  end
  state.sums, state.total = table.concat(words, ' '), total
  state.uncounted = math.max(0, call('ZCARD', object.leases) + object.extra - total)
end

-- Returns the sums, checked once in a call. Those that have missed a release are too large.
local function sums_of(object)
  local state = object.shares
  if not state.uncounted then
    object.count, state.uncounted = object.count or call('ZCARD', object.leases), 0
    if not state.sums or state.total ~= object.count + object.extra then
      shares.recount(object)
    end
  end
  return state.sums
end

-- Returns the permits that a namespace uses. Leases beyond what one call can count are charged to every namespace.
function shares.of(object, namespace)
  return find(sums_of(object), namespace) + object.shares.uncounted
end

-- Returns the permits of each namespace.
function shares.all(object)
  local used = {}
  for namespace, permits in string.gmatch(sums_of(object), ' ([^ =]+)=(%d+)') do
    used[namespace] = tonumber(permits)
  end
  return used
end

-- True unless so many more permits would take a holder's namespace beyond the cap. While a few leases stay within it
-- together, no sums are needed.
function shares.allow(object, holder, permits)
  local count = object.count or PAGE
  return not object.cap or count < PAGE and count + object.extra + permits <= object.cap
    or shares.of(object, namespace_of(holder)) + permits <= object.cap
end

-- Changes the sum of a holder's namespace, in an object with a cap.
function shares.add(object, holder, permits)
  local state = object.shares
  if state.sums then
    local namespace = namespace_of(holder)
    local before, first, next_word = find(state.sums, namespace)
    local sum = math.max(0, before + permits)
    local word = sum > 0 and string.format(' %s=%d', namespace, sum) or ''
    state.sums = string.sub(state.sums, 1, first - 1) .. word .. string.sub(state.sums, next_word)
    state.total = state.total + sum - before
  end
end

-- Stores sums and namespaces. What is not known is stored as empty, because an outdated stamp could match again.
function shares.save(object)
  local state, field = object.shares, ''
  if state.sums and state.total > 0 and (state.uncounted or 0) == 0 then
    field = string.format('%s/%d/%d%s', object.fields.token or state.token, object.extra, state.total, state.sums)
  end
  if field ~= state.stored then
    set(object, 'shares', field)
  end
  if object.waiters > 0 or state.stored_queued then
    field = object.queued and text(object.waiters) .. object.queued or ''
    object.fields.queued = field ~= state.stored_queued and field or nil
  end
end

-- Notes that a holder's namespace may have waiters. Without `queued`, any may.
function shares.note_waiter(object, holder)
  local word = object.queued and ' ' .. namespace_of(holder)
  if word and not string.find(object.queued .. ' ', word .. ' ', 1, true) then
    object.queued = object.queued .. word
  end
end

-- Drops sums and namespaces, for a new epoch or a cap that is added or removed.
function shares.forget(object)
  call('HDEL', object.meta, 'shares', 'queued')
  shares.load(object, false, text(object.token))
  object.queued = nil
end
