-- Finds the next *contender* in a queue: a living waiter that the cap of its namespace, `maxPerNamespace`, allows. The
-- waiters of a namespace at its cap keep their places, and all others pass them. Without a cap, every waiter contends.
--
-- Keeps no Redis key. It notes in `object.queued` which namespaces wait, and lib/shares stores that.
--
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import names: namespace_of
--@import permits: head_of, terms_of
--@import requests: request_of
--@import shares: shares
--@export BACKFILL_SCAN, has_contender, next_contender

-- How many waiters that do not fit a search may pass, under the policy Backfill.
local BACKFILL_SCAN = 128

-- True if no more waiters of a namespace can go. `passed` has for each the `count` of those that were too large for its
-- cap, and the `blocker` that holds back the rest.
local function is_blocked(object, namespace, passed)
  return passed[namespace] and passed[namespace].blocker or shares.of(object, namespace) >= object.cap
end

-- True if all waiters are known to be of blocked namespaces, so that a long queue need not be read.
local function are_all_blocked(object, passed)
  for namespace in string.gmatch(object.queued or '', '%S+') do
    if not is_blocked(object, namespace, passed) then
      return false
    end
  end
  return object.queued and true
end

-- Notes which namespaces wait: those `seen` from a rank to the end of the queue, and those before it.
local function note_queued(object, seen, rank)
  local before, total = shares.count(object.queue, nil, rank)
  local words = {''}
  for namespace in pairs(before) do
    seen[namespace] = true
  end
  for namespace in pairs(seen) do
    words[#words + 1] = namespace
  end
  object.queued = total == rank and table.concat(words, ' ') or nil
end

-- Returns the first holder from a rank on whose namespace is not blocked, and its rank.
local function next_holder(object, rank, passed)
  if not object.cap then
    return rank == 0 and head_of(object) or rank > 0 and call('ZRANGE', object.queue, rank, rank)[1], rank
  elseif not head_of(object) or are_all_blocked(object, passed) then
    return nil
  end
  local seen, first = {}, rank
  while may_go_on() do
    local page = members(object.queue, rank, PAGE)
    for i, holder in ipairs(page) do
      local namespace = namespace_of(holder)
      if not seen[namespace] then
        if not is_blocked(object, namespace, passed) then
          return holder, rank + i - 1
        end
        seen[namespace] = true
      end
    end
    if #page < PAGE then
      note_queued(object, seen, first)
      break
    end
    rank = rank + PAGE
  end
  return nil
end

-- Returns how many permits a request asks of one of its objects.
local function permits_of(request, object)
  for _, item in ipairs(request.items) do
    if item.id == object.id then
      return item.permits
    end
  end
end

-- Returns the first living request from a rank on that the cap of its namespace allows, and its rank. One that is too
-- large for that holds back the later ones of its namespace, as the policy says. `passed` is empty for a new search.
local function next_contender(object, rank, passed)
  while may_go_on() do
    local holder, at = next_holder(object, rank, passed)
    if not holder then
      break
    end
    local request = request_of(object, holder)
    if request and shares.allow(object, holder, permits_of(request, object)) then
      return request, at
    elseif request then
      local namespace = namespace_of(holder)
      local count = passed[namespace] and passed[namespace].count + 1 or 1
      local may_pass = terms_of(object).policy == 'Backfill' and request.aged > NOW and count < BACKFILL_SCAN
      passed[namespace] = {count = count, blocker = not may_pass and request}
    end
    rank = request and at + 1 or at
  end
  return nil
end

-- True if a waiter goes before a new request of a holder. Under a cap, also true if the call has no steps left to find
-- out, so that the request does not jump the queue.
local function has_contender(object, holder)
  if not object.cap or not head_of(object) then
    return head_of(object)
  end
  local passed = {}
  return next_contender(object, 0, passed) or passed[namespace_of(holder)] or STEPS < 0
end
