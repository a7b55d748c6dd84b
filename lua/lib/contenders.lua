-- Finds the next *contender* in a queue: a living waiter that the cap of its namespace, `maxPerNamespace`, allows. The
-- waiters of a namespace at its cap keep their places, and all others pass them. Without a cap, every waiter contends.
--
-- Keeps no Redis key. It notes in `object.queued` which namespaces may have waiters, as ' team-a team-b', and
-- lib/shares stores that. The field is unset if that is not known.
--
-- One search through a queue has a table `passed`. For each namespace with waiters that ask for more than its cap still
-- allows, it has their `count`, and as `blocker` the request that holds back the rest of the namespace, or false.
--
-- A call has a budget of loop iterations, STEPS, so that it does not block Redis. `may_go_on` takes one, and is false
-- if none is left.

--@import names: namespace_of
--@import permits: head_of, terms_of
--@import requests: request_of
--@import shares: shares
--@export BACKFILL_SCAN, has_contender, next_contender

-- How many waiters that do not fit a search may pass, under the policy Backfill.
local BACKFILL_SCAN = 128

-- True if no more waiters of a namespace can go: one of them holds back the rest, or it uses all that its cap allows.
local function is_blocked(object, namespace, passed)
  local has_blocker = passed[namespace] and passed[namespace].blocker
  return has_blocker or shares.of(object, namespace) >= object.cap
end

-- True if all waiters are known to be of blocked namespaces, so that a long queue need not be read.
local function are_all_blocked(object, passed)
  if not object.queued then
    return false
  end
  for namespace in string.gmatch(object.queued, '%S+') do
    if not is_blocked(object, namespace, passed) then
      return false
    end
  end
  return true
end

-- Sets `object.queued` after a search from `rank` to the end of the queue, which has met the set `namespaces`. This
-- adds those of the waiters before that rank.
local function note_queued(object, namespaces, rank)
  local waiters_by_namespace, counted = shares.count(object.queue, nil, rank)
  for namespace in pairs(waiters_by_namespace) do
    namespaces[namespace] = true
  end
  local words = {''} -- so that the text begins with a space
  for namespace in pairs(namespaces) do
    words[#words + 1] = namespace
  end
  local is_complete = counted == rank -- the count stops early if the steps run out
  object.queued = is_complete and table.concat(words, ' ') or nil
end

-- Returns the first holder from a rank on whose namespace is not blocked, and its rank; or nil.
local function next_unblocked_holder(object, first_rank, passed)
  if not head_of(object) or are_all_blocked(object, passed) then
    return nil
  end
  local blocked_namespaces, rank = {}, first_rank
  while may_go_on() do
    local page = members(object.queue, rank, PAGE)
    for i, holder in ipairs(page) do
      local namespace = namespace_of(holder)
      if not blocked_namespaces[namespace] then
        if not is_blocked(object, namespace, passed) then
          return holder, rank + i - 1
        end
        blocked_namespaces[namespace] = true
      end
    end
    if #page < PAGE then
      note_queued(object, blocked_namespaces, first_rank)
      break
    end
    rank = rank + PAGE
  end
  return nil
end

-- Returns the next holder to consider from a rank on, and its rank. The holder is nil or false if there is none.
local function next_holder(object, rank, passed)
  if object.cap then
    return next_unblocked_holder(object, rank, passed)
  elseif rank == 0 then
    return head_of(object), rank
  end
  return call('ZRANGE', object.queue, rank, rank)[1], rank
end

-- Returns how many permits a request asks of one of its objects.
local function permits_of(request, object)
  for _, item in ipairs(request.items) do
    if item.id == object.id then
      return item.permits
    end
  end
end

-- Notes in `passed` a request that asks for more than the cap of its namespace still allows. It holds back the later
-- ones of that namespace. Under the policy Backfill they may pass it until `request.aged`, when it has waited too long.
local function pass_over(object, request, namespace, passed)
  local count = 1
  if passed[namespace] then
    count = passed[namespace].count + 1
  end
  local may_be_passed = terms_of(object).policy == 'Backfill' and request.aged > NOW and count < BACKFILL_SCAN
  passed[namespace] = {count = count, blocker = not may_be_passed and request}
end

-- Returns the first living request from a rank on that the cap of its namespace allows, and its rank; or nil. `passed`
-- is empty for a new search.
local function next_contender(object, rank, passed)
  while may_go_on() do
    local holder, holders_rank = next_holder(object, rank, passed)
    if not holder then
      break
    end
    local request = request_of(object, holder)
    if not request then
      rank = holders_rank -- `request_of` has dropped a dead waiter, so the next one has this rank now
    elseif shares.allow(object, holder, permits_of(request, object)) then
      return request, holders_rank
    else
      pass_over(object, request, namespace_of(holder), passed)
      rank = holders_rank + 1
    end
  end
  return nil
end

-- True if a waiter goes before a new request of a holder. Without a cap, any waiter does.
local function has_contender(object, holder)
  local head = head_of(object)
  if not object.cap or not head then
    return head
  end
  local passed = {}
  return next_contender(object, 0, passed)
    or passed[namespace_of(holder)] -- a waiter of the holder's own namespace waits for the cap
    or STEPS < 0 -- the search was cut short, and the request must not jump the queue
end
