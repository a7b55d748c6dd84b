-- Encodes and decodes information that the stored formats have only inside a number or a name. Earlier releases read
-- and write it so, and docs/redis.md lists the cases. Add none: new information gets a field. values/legacy.py has the
-- cases that Python reads. This file keeps no Redis key.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- A *participant* is a Job or pod that a barrier or a wait group counts when it *arrives*.

--@export legacy

local UID = '^%x%x%x%x%x%x%x%x%-%x%x%x%x%-%x%x%x%x%-%x%x%x%x%-%x%x%x%x%x%x%x%x%x%x%x%x'
local SUFFIX_LENGTH = 6 -- of a generated name of a pod: '-x7k2p'
local GENERATED_SUFFIX = '^%-[bcdfghj-np-tvwxz24-9]+$' -- the characters that Kubernetes uses there

local legacy = {}

-- Returns a fencing token with a leading zero. In a mutex's field `latest`, this means that newer work has made the
-- lease with that token outdated, but that its holder is not asked to stop yet.
function legacy.deferred_stop(token)
  return '0' .. token
end

-- Returns the stored form of `count`, the arrivals that a failed participant will not make, which is given as text. A
-- leading zero says that the failure may be repaired, and so does not fail the barrier or wait group.
function legacy.owed_text(count, is_final)
  return is_final and count or '0' .. count
end

-- True if a count from `owed_text` is that of a failure which cannot be repaired.
function legacy.is_final(owed_text)
  return string.sub(owed_text, 1, 1) ~= '0'
end

-- Returns the score, in the namespace's zset of holds, of a hold that is superseded now: the time with a minus sign.
function legacy.superseded_score()
  return -NOW
end

-- Returns when a hold with this score was last held, and whether it is superseded.
function legacy.read_hold_score(score)
  return math.abs(score), score < 0
end

-- True if the time in milliseconds by which `onConflict` compares a request is when a Job was scheduled or created.
-- Kubernetes stores only whole seconds, and all other requests avoid those.
function legacy.is_from_kubernetes(time)
  return time % 1000 == 0
end

-- True if an arrival's id begins with the uid of a Job or pod. The first releases have stored all arrivals so.
function legacy.is_uid(id)
  return string.match(id, UID)
end

-- Returns the id that all attempts at some work share, for an arrival that is stored under a uid and shown as `name`.
-- For an index of a Job, '<uid>/2' and 'extract-2' give 'extract/2'. Otherwise the id is the name.
function legacy.work_of(uid, name)
  local index_suffix = string.match(uid, UID .. '(/%d+)$')
  if not index_suffix then
    return name
  end
  local job_name = string.sub(name, 1, -#index_suffix - 1)
  return job_name .. index_suffix
end

-- Returns the Job in the generated name of a pod: 'extract-x7k2p' -> 'extract'. Returns '' for any other name.
function legacy.pool_of(name)
  local suffix = string.sub(name, -SUFFIX_LENGTH)
  if not string.match(suffix, GENERATED_SUFFIX) then
    return ''
  end
  return string.sub(name, 1, -SUFFIX_LENGTH - 1)
end
