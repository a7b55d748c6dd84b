-- Encodes and decodes information that the stored formats have only inside a number or a name. Earlier releases read
-- and write it so, and docs/redis.md lists the cases. Add none: new information gets a field. values/legacy.py has the
-- cases that Python reads. This file keeps no Redis key.
--
-- A *hold* is a lease that outlasts its pods, until a Job has ended or a barrier has opened.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- A *latch* is a barrier, wait group or gate.

--@export legacy

local UID = '^%x%x%x%x%x%x%x%x%-%x%x%x%x%-%x%x%x%x%-%x%x%x%x%-%x%x%x%x%x%x%x%x%x%x%x%x'
local SUFFIX_LENGTH = 6 -- of a generated name of a pod: '-x7k2p'

local legacy = {}

-- Returns what `latest` has for an outdated lease that is not asked to stop yet: its token with a leading zero.
function legacy.deferred_stop(token)
  return '0' .. token
end

-- Returns the arrivals that a failed participant owes, as its note has them. A leading zero says that the failure may
-- be repaired, and fails no latch.
function legacy.owed_text(count, is_final)
  return is_final and count or '0' .. count
end

-- True if a count from `owed_text` is that of a failure which cannot be repaired.
function legacy.is_final(owed_text)
  return string.sub(owed_text, 1, 1) ~= '0'
end

-- Returns the score in the list of holds for one that is superseded now.
function legacy.superseded_score()
  return -NOW
end

-- Returns when a hold with this score was last held, and whether it is superseded.
function legacy.read_hold_score(score)
  return math.abs(score), score < 0
end

-- True if the time of a request is that of a Job. Kubernetes has only seconds, and other requests avoid whole ones.
function legacy.is_from_kubernetes(time)
  return time % 1000 == 0
end

-- True if an arrival is counted under the uid of a Job or pod, as the earlier formats 1 and 2 count all of them.
function legacy.is_uid(id)
  return string.match(id, UID)
end

-- Returns the arrival ID for an arrival that is counted under a uid: '<uid>/2', 'extract-2' -> 'extract/2'.
function legacy.work_of(uid, name)
  local index = string.match(uid, UID .. '(/%d+)$')
  return index and string.sub(name, 1, -#index - 1) .. index or name
end

-- Returns the Job in the generated name of a pod: 'extract-x7k2p' -> 'extract'. Returns '' for any other name.
function legacy.pool_of(name)
  local is_generated = string.match(string.sub(name, -SUFFIX_LENGTH), '^%-[bcdfghj-np-tvwxz24-9]+$')
  return is_generated and string.sub(name, 1, -SUFFIX_LENGTH - 1) or ''
end
