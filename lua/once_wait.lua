-- Answers whether the object is done, and who runs it. The waiter is counted until it is done.
-- KEY: object
-- ARGV: request who
-- REPLY: code next_change_ms epoch cycle done failures deadline_ms runner
-- GUARANTEE: a waiter that subscribed before this call misses nothing after it.
--
-- A *Once* runs a task one time: its *runner* holds its only permit, and is the *executor* after completing.
-- `finish` ends the call: it grants free permits to waiters, and saves and announces what has changed.
-- With MAKES, naming a missing copy of a keyed object, such as `<name>/monday`, creates that copy.

--@import finish: finish
--@import journal: note_awaited
--@import keys: MAKES
--@import listeners: keep_listener
--@import permits: object_for

-- The reply has the form of barrier_wait's, but a Once has one cycle and no deadline.
local ONLY_CYCLE = 1
local NEVER = -1

operation('once_wait', GROWS, function()
  local request = ARGV[1] -- `keep_listener` reads `who`
  local object = object_for(MAKES)
  -- Register the request as a waiter, which the status shows. `is_new` is true if it was not registered before.
  local is_new = not object.done and keep_listener(object.meta, request)
  if is_new and object.epoch then
    object.changed = true
  end
  finish()
  -- Only an object that exists has an `epoch`.
  if not object.epoch then
    -- Record that somebody waits for the missing object, so that this wait can be diagnosed.
    note_awaited(object, is_new)
    return {ABSENT, NEVER, '', 0, 0, 0, NEVER, ''}
  end
  local failures = tonumber(call('HGET', object.meta, 'failures') or '0')
  if object.done then
    local executor = call('HGET', object.meta, 'executor')
    return {OPEN, NEVER, object.epoch, ONLY_CYCLE, 1, failures, NEVER, executor}
  end
  local runner = call('ZRANGE', object.leases, 0, 0)[1] or ''
  return {WAITING, NEVER, object.epoch, ONLY_CYCLE, 0, failures, NEVER, runner}
end)
