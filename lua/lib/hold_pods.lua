-- The pods and the steps of a hold, which is a lease that outlasts its pods: see lib/holds. A *step* is one piece of
-- the hold's work, such as a Job, under a name that all attempts at it share.
--
-- Keeps no Redis key. It changes these fields of a hold's record, which lib/hold_records stores:
-- - `steps` has a line '<job> <step>' for each of the first STEPS_LISTED steps, in the order in which they joined.
-- - `pods` has one line '<uid> <name> <state> <index> <step>' for each pod. The state is `joined`, `left`, or
--   `replacing` while the pod waits for an earlier attempt to end.
-- - `unlisted` is set if the hold has had pods that `pods` lacks.

--@import member_lists: MEMBERS_LIMIT
--@import membership: membership
--@export hold_pods

local STEPS_LISTED = 100
local LEFT_LISTED = 20
local LINES_PER_STEP = 20

local hold_pods = {}

-- Splits a text into lines, up to a limit, and charges them to the call's budget of loop iterations, STEPS. That budget
-- has nothing to do with the steps of a hold.
local function lines_of(list)
  local lines = {}
  for line in string.gmatch(list or '', '[^\n]+') do
    if #lines == 2 * MEMBERS_LIMIT then
      break
    end
    lines[#lines + 1] = line
  end
  STEPS = STEPS - math.floor(#lines / LINES_PER_STEP)
  return lines
end

-- Returns the pods of a hold, without the one that has the uid `except`.
local function read(hold, except)
  local pods = {}
  for _, line in ipairs(lines_of(hold.pods)) do
    local uid, name, state, index, step = string.match(line, '^(%S*) (%S*) (%S*) (%S*) (.*)')
    if uid and uid ~= except then
      pods[#pods + 1] = {uid = uid, name = name, state = state, index = index, step = step}
    end
  end
  return pods
end

local function write(hold, pods)
  local lines = {}
  for i, pod in ipairs(pods) do
    lines[i] = table.concat({pod.uid, pod.name, pod.state, pod.index, pod.step}, ' ')
  end
  hold.pods = lines[1] and table.concat(lines, '\n')
end

-- Notes which pods have left the lease. Pods that are `replacing` repeat their acquire while they wait, which sets
-- `hold.asked`. If none has done so for CLAIM_WINDOW, a few seconds, they count as gone and are dropped.
function hold_pods.update(hold)
  -- `is_member` is the set of the uids that are members of the lease now.
  local is_member, pods, left = hold.pods and hold.lease and membership.pods(hold.lease) or {}, {}, 0
  for _, pod in ipairs(read(hold)) do
    local is_listed = true
    if pod.state == 'replacing' then
      is_listed = (tonumber(hold.asked) or 0) + CLAIM_WINDOW > NOW
    elseif is_member[pod.uid] then
      pod.state = 'joined'
    elseif left < LEFT_LISTED then
      pod.state, left = 'left', left + 1
    else
      is_listed, hold.unlisted = false, '1'
    end
    pods[#pods + 1] = is_listed and pod or nil
  end
  write(hold, pods)
end

-- Lists the pod of a request with a state. A pod that is listed already keeps its position. Returns true if that is
-- a change.
function hold_pods.put(hold, request, state)
  local before, pods, at = hold.pods, read(hold), 1
  while pods[at] and pods[at].uid ~= request.uid do
    at = at + 1
  end
  pods[at] = {
    uid = request.uid, name = string.match(request.pod, '^%S*'), state = state, index = request.index,
    step = request.step,
  }
  write(hold, pods)
  return hold.pods ~= before
end

-- Takes a pod off the list that has never run its app. Returns true if it was listed, and the hold has had no other pod
-- that joined: the hold has then done no work, and can give its lease back.
function hold_pods.strike(hold, uid)
  local before, pods = hold.pods, read(hold, uid)
  write(hold, pods)
  for _, pod in ipairs(pods) do
    if pod.state ~= 'replacing' then
      return false
    end
  end
  return hold.pods ~= before and not hold.unlisted
end

-- Returns the name of a pod that a request must wait for, or nil. That is a joined pod with the same step and index, if
-- `request.parallelism` of them have joined already.
function hold_pods.predecessor(hold, request)
  local names = {}
  for _, pod in ipairs(request.step ~= '' and read(hold) or {}) do
    if pod.state == 'joined' and pod.uid == request.uid then
      return nil
    elseif pod.state == 'joined' and pod.step == request.step and pod.index == request.index then
      names[#names + 1] = pod.name
    end
  end
  return #names >= request.parallelism and names[1] or nil
end

-- True if a pod has left the lease, and another one does its work now.
function hold_pods.is_replaced(hold, uid)
  for _, pod in ipairs(read(hold)) do
    if pod.uid == uid then
      -- Ask whom the pod would have to wait for if it joined again. That is nobody while it is still joined itself.
      return hold_pods.predecessor(hold, {uid = uid, step = pod.step, index = pod.index, parallelism = 1}) ~= nil
    end
  end
  return false
end

-- Returns the place of a step among those of a hold, or nil.
function hold_pods.place_of(hold, step)
  for place, line in ipairs(lines_of(hold.steps)) do
    if string.match(line, '^%S* (.*)') == step then
      return place
    end
  end
  return nil
end

-- Appends a step, unless it is listed or the list is full.
function hold_pods.add_step(hold, job, step)
  if not hold_pods.place_of(hold, step) and #lines_of(hold.steps) < STEPS_LISTED then
    hold.steps = (hold.steps and hold.steps .. '\n' or '') .. job .. ' ' .. step
  end
end
