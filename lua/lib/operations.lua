-- Registers the operations of the library, as functions named <library>_<operation>. It keeps no Redis key.
--
-- A server is *full* when it has reached maxmemory. Holders must still be able to release then, and waiters to keep
-- their places. Where a comment elsewhere says that a command "comes first" because it frees memory, it relies on
-- `thrifty_commands`.

-- Whether an operation runs on a full server. One that FREES memory does, or needs next to none. The server refuses one
-- that GROWS, and clients then call <library>_<operation>_at_maxmemory, which has `thrifty_commands`.
local FREES, GROWS = true, false

-- The commands that a server refuses at maxmemory, and those that may free memory.
local GROWING = {
  HINCRBY = true, HSET = true, INCR = true, RPUSH = true, SADD = true, SET = true, XADD = true, ZADD = true,
}
local FREEING = {
  HDEL = true, PERSIST = true, PEXPIRE = true, PEXPIREAT = true, SREM = true, UNLINK = true, ZREM = true,
  ZREMRANGEBYRANK = true,
}

-- The ending of the Redis key of the semaphore with which the controllers elect their leader.
local ELECTION = '}:semaphore:konductor-controller'
-- A Redis key that the controllers' user may write, and no namespace's user.
local INSTALLATION = 'konductor:installation'

-- Returns `call` and `try` that leave every decision to the server. `try` returns an error in place of raising it.
local function all_commands()
  return redis.call, redis.pcall
end

-- Returns `call` and `try` for a full server. As the server does with a plain script, they refuse commands that need
-- memory until one has run that may free some. So a confirmation, a heartbeat or an unchanged definition works, and
-- anything new is refused before it has written. `key` is the Redis key that routes the call.
local function thrifty_commands(key)
  -- The election takes a few kilobytes, and without a leader nothing would free locks or memory. Any namespace can give
  -- a semaphore that name, so check who calls.
  if key and key:sub(-#ELECTION) == ELECTION and redis.acl_check_cmd('SET', INSTALLATION, '') then
    return all_commands()
  end
  local has_freed = false
  -- Returns the error that the server would give for a command, or nil if it may run.
  local function refusal(command)
    if FREEING[command] then
      has_freed = true
    end
    if GROWING[command] and not has_freed then
      return {err = "OOM command not allowed when used memory > 'maxmemory'."}
    end
    return nil
  end
  local function thrifty_call(command, ...)
    local oom_error = refusal(command)
    if oom_error then
      error(oom_error)
    end
    return redis.call(command, ...)
  end
  local function thrifty_try(command, ...)
    return refusal(command) or redis.pcall(command, ...)
  end
  return thrifty_call, thrifty_try
end

-- Registers one Redis function. `commands` returns its `call` and `try`, and `run` returns its reply, unless `shortcut`
-- is given and has returned one. A shortcut that gives up may return what it has read of the hash, as a second result.
local function provide(name, flags, commands, run, shortcut)
  redis.register_function{
    function_name = LIBRARY .. '_' .. name, flags = flags,
    callback = function(keys, args)
      local key, key_hash = keys[1], nil
      call, try = commands(key)
      if not unpack then
        ipairs, math, pairs, string, tonumber, unpack = builtins()
      end
      if shortcut and key then
        local reply
        reply, key_hash = shortcut(key, args)
        if reply then
          return reply
        end
      end
      begin_call(keys, args, key_hash)
      return run()
    end,
  }
end

-- What each operation does, by its name, so that keys_read can run the one that reads an object.
local OPERATIONS = {}

-- Registers an operation. `frees` is FREES or GROWS. `shortcut` may answer a common case first: see lib/shortcuts.
local function operation(name, frees, run, shortcut)
  OPERATIONS[name] = run
  if frees then
    provide(name, {'allow-oom'}, all_commands, run, shortcut)
  else
    provide(name, {}, all_commands, run, shortcut)
    provide(name .. '_at_maxmemory', {'allow-oom'}, thrifty_commands, run)
  end
end

-- Returns the time of the last call of an operation on this server, or of the first question after a restart. The
-- controller removes a version of the library that is not used any more.
redis.register_function{
  function_name = LIBRARY .. '_used', flags = {'no-writes'},
  callback = function()
    call = redis.call
    NOW = NOW or read_clock()
    return NOW
  end,
}

-- When an older library was first asked for its last call on this server, by that library's name: after `began` and
-- before `ended`. Whoever asks does so between the next two functions, and so recognizes a time that is only that of
-- the first question. Each library has its own times, because they are not all loaded at once after a restart.
local first_checks = {}
local UNFINISHED_CHECK = 10000 -- ms for which a check without an end may be one that has got an answer

-- Notes that the library in the argument is about to be asked.
redis.register_function{
  function_name = LIBRARY .. '_check_begins', flags = {'no-writes'},
  callback = function(_, args)
    call = redis.call
    local library, now = args[1], read_clock()
    local check = first_checks[library]
    if not check or (not check.ended and check.began + UNFINISHED_CHECK < now) then
      first_checks[library] = {began = now}
    end
    return now
  end,
}

-- Notes that the library in the argument has answered. Returns `began` and `ended` of its first check.
redis.register_function{
  function_name = LIBRARY .. '_check_answered', flags = {'no-writes'},
  callback = function(_, args)
    call = redis.call
    local library = args[1]
    local check = first_checks[library] or {began = 0} -- the check has begun before a restart or a failover
    check.ended = check.ended or read_clock()
    first_checks[library] = check
    return {check.began, check.ended}
  end,
}
