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
local LEFT_PODS_LISTED = 20
local LINES_PER_ITERATION = 20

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
  STEPS = STEPS - math.floor(#lines / LINES_PER_ITERATION)
  return lines
end

-- Returns the pods of a hold as a list of tables, without the one that has `except_uid`.
local function read_pods(hold, except_uid)
  local pods = {}
  for _, line in ipairs(lines_of(hold.pods)) do
    local uid, name, state, index, step = string.match(line, '^(%S*) (%S*) (%S*) (%S*) (.*)')
    if uid and uid ~= except_uid then
      pods[#pods + 1] = {uid = uid, name = name, state = state, index = index, step = step}
    end
  end
  return pods
end

-- Sets `hold.pods` from a list of pods, or to nil for an empty list.
local function write_pods(hold, pods)
  local lines = {}
  for i, pod in ipairs(pods) do
    lines[i] = table.concat({pod.uid, pod.name, pod.state, pod.index, pod.step}, ' ')
  end
  hold.pods = nil
  if #lines > 0 then
    hold.pods = table.concat(lines, '\n')
  end
end

-- True if pods that are `replacing` still wait. They repeat their acquire meanwhile, which sets `hold.asked`, and count
-- as gone if none has done so for CLAIM_WINDOW, a few seconds.
local function do_replacements_wait(hold)
  local last_asked_at = tonumber(hold.asked) or 0
  return last_asked_at + CLAIM_WINDOW > NOW
end

-- Brings the states of a hold's pods up to date with the members of its lease. Drops replacements that are gone, and
-- pods that have left beyond the first LEFT_PODS_LISTED.
function hold_pods.update(hold)
  local member_uids = {}
  if hold.pods and hold.lease then
    member_uids = membership.pods(hold.lease)
  end
  local listed_pods, left_count = {}, 0
  for _, pod in ipairs(read_pods(hold)) do
    local stays_listed = true
    if pod.state == 'replacing' then
      stays_listed = do_replacements_wait(hold)
    elseif member_uids[pod.uid] then
      pod.state = 'joined'
    elseif left_count < LEFT_PODS_LISTED then
      pod.state = 'left'
      left_count = left_count + 1
    else
      stays_listed = false
      hold.unlisted = '1'
    end
    if stays_listed then
      listed_pods[#listed_pods + 1] = pod
    end
  end
  write_pods(hold, listed_pods)
end

-- Lists the pod of a request with a state. A pod that is listed already keeps its position. Returns true if that is
-- a change.
function hold_pods.put(hold, request, state)
  local text_before = hold.pods
  local pods = read_pods(hold)
  local position = 1
  while pods[position] and pods[position].uid ~= request.uid do
    position = position + 1
  end
  local name = string.match(request.pod, '^%S*') -- a space would break the line
  pods[position] = {uid = request.uid, name = name, state = state, index = request.index, step = request.step}
  write_pods(hold, pods)
  return hold.pods ~= text_before
end

-- Takes a pod off the list that has never run its app. Returns true if it was listed, and the hold has had no other pod
-- that joined: the hold has then done no work, and can give its lease back.
function hold_pods.remove_unstarted(hold, uid)
  local text_before = hold.pods
  local other_pods = read_pods(hold, uid)
  write_pods(hold, other_pods)
  for _, pod in ipairs(other_pods) do
    local has_joined = pod.state ~= 'replacing'
    if has_joined then
      return false
    end
  end
  local was_listed = hold.pods ~= text_before
  return was_listed and not hold.unlisted
end

-- Returns the name of a pod that must end before the pod of a request may join, or nil. At most `request.parallelism`
-- pods may do the same work at once, which is the same completion index of the same step.
function hold_pods.predecessor(hold, request)
  if request.step == '' then
    return nil
  end
  local working_pods = {}
  for _, pod in ipairs(read_pods(hold)) do
    if pod.state == 'joined' and pod.uid == request.uid then
      return nil -- the pod has joined before, and repeats its request
    elseif pod.state == 'joined' and pod.step == request.step and pod.index == request.index then
      working_pods[#working_pods + 1] = pod.name
    end
  end
  if #working_pods >= request.parallelism then
    return working_pods[1]
  end
  return nil
end

-- True if a pod has left the lease, and another one does its work now.
function hold_pods.is_replaced(hold, uid)
  for _, pod in ipairs(read_pods(hold)) do
    if pod.uid == uid then
      -- Ask whom the pod would have to wait for if it joined again. That is nobody while it is still joined itself.
      return hold_pods.predecessor(hold, {uid = uid, step = pod.step, index = pod.index, parallelism = 1}) ~= nil
    end
  end
  return false
end

-- Returns the position of a step among those of a hold, from 1, or nil if it is not listed.
function hold_pods.step_number(hold, step)
  for position, line in ipairs(lines_of(hold.steps)) do
    local listed_step = string.match(line, '^%S* (.*)')
    if listed_step == step then
      return position
    end
  end
  return nil
end

-- Appends a step, unless it is listed or the list is full.
function hold_pods.add_step(hold, job, step)
  if hold_pods.step_number(hold, step) or #lines_of(hold.steps) >= STEPS_LISTED then
    return
  end
  local line = job .. ' ' .. step
  if hold.steps then
    hold.steps = hold.steps .. '\n' .. line
  else
    hold.steps = line
  end
end
