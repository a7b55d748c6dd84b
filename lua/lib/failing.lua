-- Shared by the latches that participants can fail: barriers and wait groups. Writes the fields `phase`, `failed`,
-- `reason` and `superseded` of the latch's hash, and keeps no Redis key of its own. A failure removes no finished work,
-- so a reopened latch continues where it was.
--
-- Each kind adds its table of lib/latch_lifecycle to `failing.kinds`, with these further entries:
--   counted_part                        the field of `object` that names the zset of finished work
--   progress(object)                    returns the count, the target, and a note for waiters
--   after_reopening(object, timeout)    continues after a reopening; `timeout` is a new one, or 0
--   is_blocked(object, lost, at_work)   true if it cannot open, with so many arrivals lost and participants at work
--   take_back(object, row, work)        removes the member `row`, which stands for `work`, from the finished work
--   note_queued(object, is_queued)      only barriers: notes whether a Job of the gang is suspended
--
-- A *latch* is a barrier, wait group or gate.
-- Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it in favour of other work.
-- A *gang* is a group of pods that wait for each other at a barrier, to start together.
-- A *key* is one independent copy of a keyed object, its *parent*: `barrier/etl/monday` is a key of `barrier/etl`.
-- `object.state` has the fields of the latch's hash, and `change` sets one.

--@import journal: record
--@import keys: MENTIONS
--@import latch: change, publish_state, save_and_announce, stored_reply
--@import latch_lifecycle: load_latch
--@import listeners: end_waits
--@import names: id_of
--@import retries: remember
--@export failing

local failing = {kinds = {}}

-- Returns the latch that the call is routed by, up to date, and the table of its kind. The optional `use` is MAKES,
-- which creates a missing key, or USES, which does not.
function failing.load(use)
  local kind_name = string.match(id_of(KEY), '^%a+') -- 'barrier/etl' -> 'barrier'
  local kind = failing.kinds[kind_name]
  if not kind then
    error('KONDUCTOR the key must be that of a barrier or a wait group, got ' .. KEY)
  end
  local object = load_latch(kind, use)
  kind.fail_if_overdue(object)
  return object, kind
end

-- Fails the latch as of `moment`, which is text, and ends all waits with a reason. `count` and `target` show how far
-- the latch has got, such as 2 of 3 arrivals.
function failing.fail(object, moment, reason, count, target)
  change(object, 'phase', 'Failed')
  change(object, 'failed', moment)
  change(object, 'reason', reason)
  end_waits(object)
  record(object, 'failed', '', '', text(count), reason)
  publish_state(object, 'failed', object.state.cycle, count, target, reason)
end

-- Stores whether the latch has failed or cannot open only because of superseded work. That is never so if a user has
-- failed it, which sets the field `aborted`.
function failing.note_superseded(object, is_superseded)
  local flag = ''
  if is_superseded and not object.state.aborted then
    flag = '1'
  end
  if (object.state.superseded or '') ~= flag then
    change(object, 'superseded', flag)
  end
end

-- True if the spec has `onFailure: Fail`: the latch fails as soon as it cannot open any more. For a key this reads the
-- parent, because a key in format 2 lacks the field.
function failing.has_fail_policy(object)
  return call('HGET', object.parent or object.meta, 'onfailure') == 'Fail'
end

-- Loads the latch, and runs `act(object, kind)`, which returns a reply code. A retry of the request with the id
-- `request` gets the same code, and `act` does not run. Returns the reply: code, next_change_ms, phase, reason.
function failing.run_once(request, use, act)
  local code, first_phase = unpack(stored_reply(request) or {})
  local is_retry = code ~= nil
  local object, kind = failing.load(is_retry and MENTIONS or use) -- with MENTIONS, a missing key stays missing
  if not object.epoch then -- the latch does not exist
    return {code or ABSENT, -1, first_phase or '', ''}
  end
  if not is_retry then
    code = act(object, kind)
    remember(object, request, code .. ' ' .. object.state.phase)
  end
  save_and_announce(object)
  local phase = object.state.phase
  local reason = phase == 'Failed' and object.state.reason
  return {code, until_moment(kind.deadline(object)), phase, reason or ''}
end
