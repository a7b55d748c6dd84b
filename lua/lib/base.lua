-- The base of every function: the state of the current call, exact text for large numbers, checked arguments.
-- It keeps no Redis key.

-- Lua's own functions do not exist while the library is loaded, and Redis makes each use of a global variable a slow
-- lookup. So the first call copies them to these local variables of the same names: see lib/operations.
local function builtins()
  return ipairs, math, pairs, string, tonumber, unpack
end
local ipairs, math, pairs, string, tonumber, unpack

-- Variables of a library keep their values after a call, also after a failed one. These are all others that change, and
-- each call sets them anew: `call` and `try` in lib/operations, and the others in `begin_call`.
local call, try -- redis.call and redis.pcall, which do not exist while the library is loaded
local KEY, ARGV -- the key that routes the call, and the arguments
local PREFIX, NAMESPACE -- the beginning of all keys of the namespace, 'konductor:{ns}:', and its name
local NOW, NOW_US, NOW_TEXT -- the server's time: in milliseconds, in microseconds, and NOW as text
local KEY_HASH -- what a shortcut has read of the hash KEY before it gave up, until the object is opened
local OBJECTS -- the objects with permits that the call has opened, in order and by id
local STEPS -- how many more steps the call may take in loops over data of any length
local TEXT -- how many more characters the call may read of lists
local CALLER, CALLER_TOKENS -- the request that the call is for, if it waits, and the tokens it got
local CALLER_AT -- the object for which that request stays in the queue
local WOKEN -- the requests that the call has sent a message, once there is one
local LISTENING -- whether each listener that the call has asked for is subscribed, once there is one
local INVITED -- the guests of the namespace, once the call has read them
local LAST_HOLDER, LAST_NAMESPACE -- the holder whose namespace was asked for last, and the answer

-- Lists are read in pages, because users may write names of a megabyte: a list of them would take all memory of the
-- server. A call fails once it has read more than any object of Konductor has.
local PAGE = 25
local LONGEST_TEXT = 16777216

-- Redis takes as long to format a numeric argument as to run a small command, so frequent commands get these texts.
local MEMORY_TTL_TEXT, WAITER_TTL_TEXT = MEMORY_TTL .. '', WAITER_TTL .. ''

-- For how many ms a lease that is bound to a pod outlasts the deletion of its custom resource. Nothing renews the lease
-- of a script, so it cannot show that its pod still works. The limit only keeps Redis from storing the lease for ever.
local BOUND_LEASE_TTL = 86400000

-- The texts of small numbers, and the numbers of those texts. Most counters, permits and ranks are among them.
local SMALL_TEXTS, SMALL_NUMBERS = {}, {}
for number = -2, PAGE do
  SMALL_TEXTS[number], SMALL_NUMBERS[number .. ''] = number .. '', number
end

-- Returns the server's time in milliseconds and in microseconds.
local function read_clock()
  local clock = call('TIME')
  local seconds, microseconds = clock[1], clock[2]
  local micros = seconds * 1000000 + microseconds -- `tonumber` would parse each text twice
  return (micros - micros % 1000) / 1000, micros
end

local function set_clock()
  NOW, NOW_US = read_clock()
  NOW_TEXT = string.format('%d', NOW)
end

-- Sets the state of a new call. Fails if the routing key is not in a namespace.
local function begin_call(keys, args, key_hash)
  KEY, ARGV, KEY_HASH = keys[1] or '', args, key_hash
  PREFIX, NAMESPACE = string.match(KEY, '^(konductor:{([^}]+)}:)')
  if not PREFIX then
    error('KONDUCTOR the key must begin with konductor:{<namespace>}:, got ' .. KEY)
  end
  -- While a cluster moves a slot, a server refuses access to keys it no longer has, even halfway through a function.
  -- This key never exists, so such a function fails here, before its first write.
  call('GET', KEY .. ':moving')
  set_clock()
  OBJECTS = {}
  STEPS = 10000
  TEXT = LONGEST_TEXT
  CALLER, CALLER_TOKENS, CALLER_AT = false, false, false
  WOKEN, LISTENING, INVITED, LAST_HOLDER, LAST_NAMESPACE = nil, nil, nil, nil, nil
end

-- Takes a step of a loop over data of any length; false if the call may take no more. The server runs one function at a
-- time, and users may write anything under the Redis keys of their namespace.
local function may_go_on()
  STEPS = STEPS - 1
  return STEPS >= 0
end

-- Formats a number in full. Lua numbers are doubles: tostring and '..' would round a token to 14 digits.
-- A whole number that a double has exactly is formatted as an integer, which takes half the time.
local function text(number)
  local known = number == NOW and NOW_TEXT or SMALL_TEXTS[number]
  if known then
    return known
  end
  if number % 1 == 0 and number < 2 ^ 53 and number > -2 ^ 53 then
    return string.format('%d', number)
  end
  return string.format('%.0f', number)
end

-- Like `tonumber`, but quicker for a stored value that is mostly small or missing.
local function number_in(stored)
  return stored and (SMALL_NUMBERS[stored] or tonumber(stored)) or nil
end

-- Charges the length of values that were read to TEXT, and returns them. Fails if the call has read too much text.
local function weigh(values)
  for i = 1, #values do
    local value = values[i]
    if value then
      TEXT = TEXT - #value
    end
  end
  if TEXT < 0 then
    error('WRONGTYPE ' .. KEY .. ' has more text than an object', 0)
  end
  return values
end

-- Returns up to `limit` members of a list, which `read(from, count)` returns in pages.
local function read_pages(limit, read)
  local list = {}
  for from = 0, limit - 1, PAGE do
    local page = weigh(read(from, math.min(PAGE, limit - from)))
    for i = 1, #page do
      list[#list + 1] = page[i]
    end
    if #page < PAGE then -- the last page. With scores, one that is over half full takes another, empty read
      break
    end
  end
  return list
end

-- Returns up to `limit` members of a sorted set from a rank on. `option` is WITHSCORES, REV or nothing.
local function members(key, rank, limit, option)
  return read_pages(limit, function(from, count)
    local first, last = text(rank + from), text(rank + from + count - 1)
    if option then
      return call('ZRANGE', key, first, last, option)
    end
    return call('ZRANGE', key, first, last)
  end)
end

-- Returns up to `limit` members of a sorted set with scores from `least` to `most`. `option` is WITHSCORES or nothing.
local function members_between(key, least, most, limit, option)
  return read_pages(limit, function(from, count)
    if option then
      return call('ZRANGEBYSCORE', key, least, most, option, 'LIMIT', text(from), text(count))
    end
    return call('ZRANGEBYSCORE', key, least, most, 'LIMIT', text(from), text(count))
  end)
end

-- Converts the score of a sorted set. A lease without an end has the score 'inf', written as '+inf'.
local function score_of(value)
  if value == 'inf' or value == '+inf' then
    return math.huge
  end
  return tonumber(value)
end

-- Formats a moment, or returns '+inf' for math.huge, the end of a lease that never expires.
local function end_of(moment)
  return moment == math.huge and '+inf' or text(moment)
end

-- Returns the milliseconds from now until a moment: 0 if it has passed, and -1 for never.
local function until_moment(moment)
  if moment == math.huge then
    return -1
  end
  return math.max(0, moment - NOW)
end

-- The longest lists that a reply has, and those of which the members become the arguments of one command.
local LONGEST_LIST = 20000
local LONGEST_ARGS = 5000

-- Returns ARGV[i] as a whole number from `least` to `most`, or fails before the first write.
local function whole(i, name, least, most)
  local number = number_in(ARGV[i])
  if not number or number % 1 ~= 0 or number < least or number > (most or 2 ^ 53) then
    error('KONDUCTOR argument ' .. name .. ' must be a whole number, got ' .. tostring(ARGV[i]))
  end
  return number
end
