#!lua name=konductor_35dddc2e95
local LIBRARY = 'konductor_35dddc2e95'
local BLOCKED_AFTER = 150
local CLAIM_WINDOW = 5000
local DIRTY_TTL = 86400000
local HEARTBEAT = 25000
local MAX_BYPASS = 60000
local MEMORY_TTL = 60000
local PARKED_TTL = 660000
local PROBE_WINDOW = 1000
local UNATTENDED_AFTER = 15000
local WAITER_TTL = 60000
local lib = {}
local function builtins()
  return ipairs, math, pairs, string, tonumber, unpack
end
local ipairs, math, pairs, string, tonumber, unpack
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
local PAGE = 25
local LONGEST_TEXT = 16777216
local MEMORY_TTL_TEXT, WAITER_TTL_TEXT = MEMORY_TTL .. '', WAITER_TTL .. ''
local BOUND_LEASE_TTL = 86400000
local SMALL_TEXTS, SMALL_NUMBERS = {}, {}
for number = -2, PAGE do
  SMALL_TEXTS[number], SMALL_NUMBERS[number .. ''] = number .. '', number
end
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
local function begin_call(keys, args, key_hash)
  KEY, ARGV, KEY_HASH = keys[1] or '', args, key_hash
  PREFIX, NAMESPACE = string.match(KEY, '^(konductor:{([^}]+)}:)')
  if not PREFIX then
    error('KONDUCTOR the key must begin with konductor:{<namespace>}:, got ' .. KEY)
  end
  call('GET', KEY .. ':moving')
  set_clock()
  OBJECTS = {}
  STEPS = 10000
  TEXT = LONGEST_TEXT
  CALLER, CALLER_TOKENS, CALLER_AT = false, false, false
  WOKEN, LISTENING, INVITED, LAST_HOLDER, LAST_NAMESPACE = nil, nil, nil, nil, nil
end
local function may_go_on()
  STEPS = STEPS - 1
  return STEPS >= 0
end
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
local function number_in(stored)
  return stored and (SMALL_NUMBERS[stored] or tonumber(stored)) or nil
end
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
local function members(key, rank, limit, option)
  return read_pages(limit, function(from, count)
    local first, last = text(rank + from), text(rank + from + count - 1)
    if option then
      return call('ZRANGE', key, first, last, option)
    end
    return call('ZRANGE', key, first, last)
  end)
end
local function members_between(key, least, most, limit, option)
  return read_pages(limit, function(from, count)
    if option then
      return call('ZRANGEBYSCORE', key, least, most, option, 'LIMIT', text(from), text(count))
    end
    return call('ZRANGEBYSCORE', key, least, most, 'LIMIT', text(from), text(count))
  end)
end
local function score_of(value)
  if value == 'inf' or value == '+inf' then
    return math.huge
  end
  return tonumber(value)
end
local function end_of(moment)
  return moment == math.huge and '+inf' or text(moment)
end
local function until_moment(moment)
  if moment == math.huge then
    return -1
  end
  return math.max(0, moment - NOW)
end
local LONGEST_LIST = 20000
local LONGEST_ARGS = 5000
local function whole(i, name, least, most)
  local number = number_in(ARGV[i])
  if not number or number % 1 ~= 0 or number < least or number > (most or 2 ^ 53) then
    error('KONDUCTOR argument ' .. name .. ' must be a whole number, got ' .. tostring(ARGV[i]))
  end
  return number
end
local FREES, GROWS = true, false
local GROWING = {
  HINCRBY = true, HSET = true, INCR = true, RPUSH = true, SADD = true, SET = true, XADD = true, ZADD = true,
}
local FREEING = {
  HDEL = true, PERSIST = true, PEXPIRE = true, PEXPIREAT = true, SREM = true, UNLINK = true, ZREM = true,
  ZREMRANGEBYRANK = true,
}
local ELECTION = '}:semaphore:konductor-controller'
local INSTALLATION = 'konductor:installation'
local function all_commands()
  return redis.call, redis.pcall
end
local function thrifty_commands(key)
  if key and key:sub(-#ELECTION) == ELECTION and redis.acl_check_cmd('SET', INSTALLATION, '') then
    return all_commands()
  end
  local has_freed = false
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
local OPERATIONS = {}
local function operation(name, frees, run, shortcut)
  OPERATIONS[name] = run
  if frees then
    provide(name, {'allow-oom'}, all_commands, run, shortcut)
  else
    provide(name, {}, all_commands, run, shortcut)
    provide(name .. '_at_maxmemory', {'allow-oom'}, thrifty_commands, run)
  end
end
redis.register_function{
  function_name = LIBRARY .. '_used', flags = {'no-writes'},
  callback = function()
    call = redis.call
    NOW = NOW or read_clock()
    return NOW
  end,
}
local first_checks = {}
local UNFINISHED_CHECK = 10000 -- ms for which a check without an end may be one that has got an answer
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
do
local FIELDS = {
holder = {'client', 'grace', 'hold', 'holder', 'installation', 'node', 'overdue', 'permits', 'pod', 'since', 'slots', 'token', 'ttl', 'uid'},
arrival = {'at', 'attempt', 'id', 'name', 'poduid', 'pool', 'work'},
hold = {'ended', 'granted', 'holder', 'lock', 'outcome', 'overtakenby', 'pods', 'room', 'run', 'since', 'slots', 'state', 'steps', 'token', 'unlisted'},
competitor = {'hold', 'name', 'time', 'winner'},
barrier_spec = {'cyclic', 'defaultkeyttl', 'expected', 'keyttl', 'onfailure', 'quorum', 'timeout'},
barrier_state = {'created', 'cycle', 'deadline', 'epoch', 'failed', 'opened', 'phase', 'reason', 'reopened', 'superseded'},
permit_spec = {'bypass', 'cap', 'conflict', 'defaultkeyttl', 'keyttl', 'maxhold', 'overrides', 'permits', 'policy', 'slots', 'ttl', 'window'},
permit_state = {'created', 'done', 'epoch', 'executor', 'result'},
waitgroup_spec = {'defaultkeyttl', 'keyttl', 'onfailure'},
waitgroup_state = {'added', 'anonymous', 'created', 'cycle', 'done', 'epoch', 'failed', 'reason', 'reopened', 'superseded'},
gate_spec = {'conditions', 'defaultkeyttl', 'keyttl', 'timeout', 'total'},
gate_state = {'checks', 'created', 'epoch', 'failed', 'met', 'opened', 'outdated', 'override', 'phase', 'reason', 'revised', 'superseded', 'supersededchecks', 'total', 'verdict'},
}
local IS_NUMBER = {['added'] = true, ['anonymous'] = true, ['at'] = true, ['bypass'] = true, ['cap'] = true,
  ['created'] = true, ['cycle'] = true, ['deadline'] = true, ['done'] = true, ['ended'] = true, ['expected'] =
  true, ['failed'] = true, ['grace'] = true, ['granted'] = true, ['keyttl'] = true, ['maxhold'] = true,
  ['met'] = true, ['opened'] = true, ['overdue'] = true, ['permits'] = true, ['quorum'] = true, ['reopened'] =
  true, ['revised'] = true, ['room'] = true, ['since'] = true, ['time'] = true, ['timeout'] = true, ['token']
  = true, ['total'] = true, ['ttl'] = true, ['window'] = true}
local MOST_ROWS = 1500
local records = {}
function records.read(first, numbers)
  numbers = numbers or IS_NUMBER
  local head, lists = {}, {}
  local record = head
  for i = first + 1, #ARGV, 2 do
    local name, value = ARGV[i - 1], ARGV[i]
    if name == '+' then
      local list_name = value
      record = {}
      lists[list_name] = lists[list_name] or {}
      table.insert(lists[list_name], record)
    elseif value ~= '' then
      if numbers[name] then
        value = text(whole(i, name, 0)) -- `whole` fails unless ARGV[i] is a whole number of at least 0
      end
      record[name] = value
    end
  end
  return head, lists
end
function records.rows(first, name, numbers)
  local _, lists = records.read(first, numbers)
  local rows = lists[name] or {}
  return {unpack(rows, 1, math.min(#rows, MOST_ROWS))}
end
function records.append(list, record)
  local count = #list
  for name, value in pairs(record) do
    if value then
      list[count + 1], list[count + 2], count = name, value, count + 2
    end
  end
  return list
end
function records.write(key, record)
  call('HSET', key, unpack(records.append({}, record)))
end
function records.load(key, names)
  local values = weigh(call('HMGET', key, unpack(names)))
  local record = {}
  for i = 1, #names do
    if values[i] then
      record[names[i]] = values[i]
    end
  end
  return record
end
function records.tabulate(rows, columns)
  if #rows == 0 then
    return nil
  end
  local values = {table.concat(columns, ' ')}
  local count = 1
  for _, row in ipairs(rows) do
    for i = 1, #columns do
      values[count + i] = row[columns[i]] or ''
    end
    count = count + #columns
  end
  return values
end
lib[1] = FIELDS
lib[2] = records
end
do
local LONGEST_NAMESPACE = 63 -- characters, as in Kubernetes
local function index_key()
  return PREFIX .. 'index'
end
local function dirty_key()
  return PREFIX .. 'dirty'
end
local function sequence_key()
  return PREFIX .. 'seq'
end
local function request_key(request)
  return PREFIX .. 'request:' .. request
end
local function wake_key(request)
  return PREFIX .. 'wake:' .. request
end
local function is_parked(request)
  return string.sub(request, 1, 4) == 'pod/'
end
local function awaited_key()
  return PREFIX .. 'awaited'
end
local function alive_key(uid)
  return PREFIX .. 'alive:' .. uid
end
local function pulse_key()
  return PREFIX .. 'pulse'
end
local function evaluated_key()
  return PREFIX .. 'evaluated'
end
local function holds_key()
  return PREFIX .. 'holds'
end
local function guests_key()
  return PREFIX .. 'guests'
end
local function namespace_of(holder)
  if holder ~= LAST_HOLDER then
    local namespace = string.match(holder, '^@([-a-z0-9]+)/')
    if not namespace or #namespace > LONGEST_NAMESPACE then
      namespace = NAMESPACE
    end
    LAST_HOLDER, LAST_NAMESPACE = holder, namespace
  end
  return LAST_NAMESPACE
end
local function guest_of(holder)
  local namespace = namespace_of(holder)
  return namespace ~= NAMESPACE and namespace
end
local function waiters_key(meta)
  return meta .. ':waiters'
end
local function names_key(meta)
  return meta .. ':names'
end
local function lease_key(object, holder)
  return object.meta .. ':lease:' .. holder
end
local function acquire_keys(meta, holder)
  return meta .. ':acquires:' .. holder, meta .. ':clients:' .. holder
end
local function hold_key(object, holder)
  return object.meta .. ':hold:' .. holder
end
local function spare_key(object, holder)
  return object.meta .. ':spare:' .. holder
end
local function id_of(meta)
  return (string.gsub(string.sub(meta, #PREFIX + 1), ':', '/', 1))
end
local function split_id(id)
  return string.match(id, '^(%a+/[^/]+)/(.+)$')
end
local function meta_of(id)
  return PREFIX .. string.gsub(id, '/', ':', 1)
end
lib[3] = acquire_keys
lib[4] = alive_key
lib[5] = awaited_key
lib[6] = dirty_key
lib[7] = guest_of
lib[8] = guests_key
lib[9] = hold_key
lib[10] = holds_key
lib[11] = id_of
lib[12] = index_key
lib[13] = is_parked
lib[14] = lease_key
lib[15] = meta_of
lib[16] = names_key
lib[17] = namespace_of
lib[18] = pulse_key
lib[19] = request_key
lib[20] = sequence_key
lib[21] = spare_key
lib[22] = evaluated_key
lib[23] = split_id
lib[24] = waiters_key
lib[25] = wake_key
end
do
local BATCH = 100
local GRANTS_OF_FLOWING_QUEUE = 75 -- with so many grants in a batch, it is leases that push older leases out
local LENGTH = '500'
local EVENTS_READ = 1000 -- more than `<object>:events` has
local WEEK = 604800000
local TYPE_INDEX, HOLDER_INDEX, TOKEN_INDEX = 2, 4, 6
local OF_REQUESTS = {
  queued = true, timeout = true, cancelled = true, abandoned = true, ejected = true, moved = true, replaced = true,
  superseded = true, joined = true,
}
local saved_events = {}
function saved_events.is_of_request(kind, holder, token)
  return OF_REQUESTS[kind] and holder ~= '' and token == ''
end
local function still_has(stream, id)
  return id and try('XRANGE', stream, id, id)[1]
end
local function copy_since(object, last_id)
  local saved_key = object.meta .. ':saved'
  if not still_has(object.events, last_id) then
    try('UNLINK', saved_key)
    last_id = '0-0'
  end
  for _ = 1, EVENTS_READ, PAGE do
    local page = call('XRANGE', object.events, '(' .. last_id, '+', 'COUNT', PAGE)
    for _, event in ipairs(page) do
      local id, fields = event[1], weigh(event[2])
      if not saved_events.is_of_request(fields[TYPE_INDEX], fields[HOLDER_INDEX], fields[TOKEN_INDEX]) then
        try('XADD', saved_key, 'MAXLEN', '~', LENGTH, id, unpack(fields))
      end
      last_id = id
    end
    if #page < PAGE then
      break
    end
  end
  try('HSET', object.meta, 'saveduntil', last_id)
  local history_ttl = call('PTTL', object.events)
  try('PEXPIRE', saved_key, text(history_ttl > 0 and history_ttl or WEEK))
end
function saved_events.note_request(object, kind)
  local count = tonumber(try('HINCRBY', object.meta, 'unsaved', '1')) -- nil if the server refuses, as at maxmemory
  if not count or count < BATCH then
    return
  end
  local grants, grants_before, last_id = unpack(call('HMGET', object.meta, 'grants', 'savedgrants', 'saveduntil'), 1, 3)
  try('HSET', object.meta, 'unsaved', '0', 'savedgrants', grants or '0')
  local grants_in_batch = (tonumber(grants) or 0) - (tonumber(grants_before) or 0)
  local is_flowing = kind == 'queued' and grants_in_batch >= GRANTS_OF_FLOWING_QUEUE
  if not is_flowing then
    copy_since(object, last_id)
  end
end
lib[26] = saved_events
end
do
local awaited_key, dirty_key, is_parked, wake_key = lib[5], lib[6], lib[13], lib[25]
local records = lib[2]
local saved_events = lib[26]
local HISTORY_LENGTH = '500'
local KEYED_HISTORY_LENGTH = '2000'
local KEYED_HISTORY_TTL = '604800000' -- a week
local DIRTY_LIMIT = 10000
local MOST_FIELDS = 200 -- in the hash of an object
local DROPPED_AT_ONCE = 1000
local NOTHING = {}
local REPORTED = {
  opened = true, failed = true, closed = true, expired = true, lost = true, reclaimed = true, ['force-released'] = true,
  reopened = true, superseded = true, overdue = true,
}
local ABOUT_LEASES = {
  granted = true, resized = true, joined = true, superseded = true, overdue = true, released = true, reclaimed = true,
  ['force-released'] = true, expired = true, lapsed = true, returned = true, completed = true, failed = true,
  reset = true, deleted = true, ['hold-ended'] = true,
}
local function set(object, field, value)
  object.fields[field] = value
end
local function save(object)
  local list = records.append({}, object.fields)
  if #list > 0 and (object.epoch or call('HLEN', object.meta) > 0) then
    local write = object.changed and call or redis.pcall
    write('HSET', object.meta, unpack(list))
    object.fields = {}
  end
end
local function check_type(key, wanted)
  local actual = call('TYPE', key).ok
  if actual ~= wanted and actual ~= 'none' then
    error('WRONGTYPE ' .. key .. ' is a ' .. actual .. ' and must be a ' .. wanted)
  end
end
local function check_types(object, types)
  for part, wanted in pairs(types) do
    check_type(object[part], wanted)
  end
  check_type(dirty_key(), 'zset')
end
local function read_fields(meta)
  if call('HLEN', meta) > MOST_FIELDS then
    error('WRONGTYPE ' .. meta .. ' has more fields than an object', 0)
  end
  return weigh(call('HGETALL', meta)) -- `weigh` fails a call that has read too much text in all
end
local function record_in_keyed_history(object, kind, holder, token, permits, detail, more)
  local keyed_meta = object.parent or object.meta
  local history = keyed_meta .. ':history'
  local limit, ttl = '', KEYED_HISTORY_TTL
  local is_parent_known = object.inherited and object.inherited.version -- only an existing parent has a version
  if kind == 'granted' then -- a grant records the key's number of permits, and proves that the object exists
    limit = text(object.permits)
  elseif not is_parent_known and not call('HGET', keyed_meta, 'epoch') then
    ttl = WAITER_TTL -- the keyed object is missing, so its history ends soon
  end
  if kind == 'completed' then
    detail = '' -- this is the result of a Once, which says nothing about its lease
  end
  try('XADD', history, 'MAXLEN', '~', KEYED_HISTORY_LENGTH, '*', 'type', kind, 'holder', holder, 'token', token,
    'permits', permits, 'detail', detail, 'key', object.key or '', 'limit', limit, unpack(more))
  try('PEXPIRE', history, ttl)
end
local function record(object, kind, holder, token, permits, detail, name, slots, more)
  detail, name, more = detail or '', name or '', more or NOTHING
  if slots then
    more = {'slots', slots, unpack(more)}
  end
  call('XADD', object.events, 'MAXLEN', '~', HISTORY_LENGTH, '*', 'type', kind, 'holder', holder,
    'token', token, 'permits', permits, 'detail', detail, 'name', name, unpack(more))
  if object.leases then
    if saved_events.is_of_request(kind, holder, token) then
      if object.epoch then
        saved_events.note_request(object, kind) -- copies the events of leases before requests push them out
      end
    elseif object.parent then
      if ABOUT_LEASES[kind] then
        record_in_keyed_history(object, kind, holder, token, permits, detail, more)
      end
    elseif object.keyed then
      record_in_keyed_history(object, kind, holder, token, permits, detail, more)
    end
  end
  if not object.epoch then
    call('PEXPIRE', object.events, WAITER_TTL) -- nothing else would remove the history of a missing object
  end
  if object.parent and REPORTED[kind] then
    try('XADD', object.parent .. ':events', 'NOMKSTREAM', 'MAXLEN', '~', HISTORY_LENGTH, '*', 'type', kind,
      'holder', holder, 'token', token, 'permits', permits, 'detail', detail, 'name', name, 'key', object.key)
  end
  object.changed = true
end
local function announce_at(prefix, id, now)
  local dirty = prefix .. 'dirty'
  if call('ZADD', dirty, now, id) == 1 then -- the object was not in the set
    call('PEXPIRE', dirty, DIRTY_TTL)
    if call('ZCARD', dirty) > DIRTY_LIMIT then
      call('ZREMRANGEBYRANK', dirty, 0, 0)
    end
  end
  try('PUBLISH', prefix .. 'nudge', id)
end
local function announce(object)
  announce_at(PREFIX, object.parent_id or object.id, text(NOW))
end
local function drop_past(key)
  local past = members_between(key, '-inf', text(NOW), DROPPED_AT_ONCE)
  if #past > 0 then
    call('ZREM', key, unpack(past))
  end
  return past
end
local function note_awaited(object, is_new)
  drop_past(awaited_key())
  call('ZADD', awaited_key(), text(NOW + WAITER_TTL), object.id)
  call('PEXPIRE', awaited_key(), WAITER_TTL)
  if is_new then
    try('PUBLISH', PREFIX .. 'nudge', object.parent_id or object.id)
  end
end
local function broadcast(object, message)
  try('PUBLISH', object.meta .. ':state', message)
end
local function wake(id, message)
  if is_parked(id) then
    try('PUBLISH', PREFIX .. 'nudge', id)
    return
  end
  WOKEN = WOKEN or {}
  WOKEN[id] = true -- lib/requests must not take this unread message for a sign that the waiter is dead
  local list = wake_key(id)
  call('RPUSH', list, message)
  call('PEXPIRE', list, WAITER_TTL_TEXT)
end
lib[27] = HISTORY_LENGTH
lib[28] = announce
lib[29] = announce_at
lib[30] = broadcast
lib[31] = check_types
lib[32] = drop_past
lib[33] = note_awaited
lib[34] = read_fields
lib[35] = record
lib[36] = save
lib[37] = set
lib[38] = wake
end
do
local function memory_key(object, what)
  return object.meta .. ':did:' .. what
end
local function remember(object, what, outcome)
  call('SET', memory_key(object, what), outcome, 'PX', MEMORY_TTL_TEXT)
end
local function recall(object, what)
  return call('GET', memory_key(object, what))
end
local function recall_reply(object, request_id)
  local outcome = recall(object, request_id)
  if outcome then
    call('PEXPIRE', memory_key(object, request_id), MEMORY_TTL)
  end
  return outcome
end
local function recall_request(request_id)
  return recall_reply({meta = KEY}, request_id)
end
local function forget(object, what)
  call('UNLINK', memory_key(object, what))
end
local function next_epoch(object)
  local last_epoch = object.epoch or recall(object, 'last-epoch') or '0'
  return text(math.max(NOW_US, tonumber(last_epoch) + 1))
end
lib[39] = forget
lib[40] = memory_key
lib[41] = next_epoch
lib[42] = recall
lib[43] = recall_reply
lib[44] = recall_request
lib[45] = remember
end
do
local drop_past, set = lib[32], lib[37]
local acquire_keys, meta_of, waiters_key = lib[3], lib[15], lib[24]
local KEYS_LIMIT = 10000
local RUNS_LIMIT = 20000
local OPENS = {barrier = true, waitgroup = true, gate = true, once = true}
local ENDLESS_BATCH = 100
local SWEEP_BATCH = 500
local PARTS = {'', ':leases', ':weights', ':queue', ':ageing', ':waiting', ':events', ':saved', ':wanted'}
local key_lists = {}
local function keys_key(parent)
  return parent .. ':keys'
end
local function busy_key(parent)
  return parent .. ':busy'
end
local function ends_key(parent)
  return parent .. ':ends'
end
local function lasting_key(parent)
  return parent .. ':lasting'
end
local function bound_key(parent)
  return parent .. ':bound'
end
key_lists.keys_key, key_lists.ends_key, key_lists.lasting_key = keys_key, ends_key, lasting_key
key_lists.bound_key = bound_key
local function wanted_key(object)
  return object.meta .. ':wanted'
end
local function last_score(zset)
  local score = call('ZRANGE', zset, '-1', '-1', 'WITHSCORES')[2]
  return score_of(score or '0')
end
local function end_at(key, moment)
  if moment == math.huge then
    call('PERSIST', key)
  else
    call('PEXPIREAT', key, text(moment))
  end
end
local function end_parts(parts, moment)
  for _, part in ipairs(parts) do
    end_at(part, moment)
  end
end
key_lists.end_parts = end_parts
local function end_lists(parent, moment)
  end_at(keys_key(parent), moment)
  end_at(busy_key(parent), moment)
  end_at(ends_key(parent), moment)
end
local function end_with_last_key(parent)
  end_lists(parent, last_score(keys_key(parent)))
end
function key_lists.leave(parent, moment)
  end_lists(parent, moment)
  end_at(lasting_key(parent), moment)
end
key_lists.end_with_last_key = end_with_last_key
function key_lists.clear(parent)
  call('UNLINK', keys_key(parent), busy_key(parent), ends_key(parent), lasting_key(parent), bound_key(parent))
end
function key_lists.remove(parent, key)
  call('ZREM', keys_key(parent), key)
  call('ZREM', busy_key(parent), key)
  call('ZREM', ends_key(parent), key)
  call('ZREM', lasting_key(parent), key)
  end_with_last_key(parent)
end
function key_lists.keep_until(object, moment, parts)
  end_parts(parts, moment)
  try('ZADD', keys_key(object.parent), end_of(moment), object.key)
  object.is_relisted = true
end
function key_lists.note_use(object, count, ends)
  local parent, key = object.parent, object.key
  local is_newly_busy, has_new_end = false, false
  if count > 0 then
    is_newly_busy = try('ZADD', busy_key(parent), text(count), key) == 1
  else
    try('ZREM', busy_key(parent), key)
  end
  if ends then
    local score
    if ends > NOW or count > 0 then
      score = end_of(ends)
    else
      score = text(-NOW) -- idle from now on
    end
    has_new_end = try('ZADD', ends_key(parent), score, key) == 1
  else
    try('ZREM', ends_key(parent), key)
  end
  if has_new_end or object.is_relisted then
    end_with_last_key(parent)
  elseif is_newly_busy then
    end_at(busy_key(parent), last_score(keys_key(parent)))
  end
end
local function note_wanted(object)
  object.wanted = last_score(wanted_key(object))
  set(object, 'wanted', text(object.wanted))
end
function key_lists.want(object, request_id)
  local is_existing_key = object.parent and object.epoch
  if is_existing_key then
    drop_past(wanted_key(object)) -- removes the requests whose heartbeat is overdue
    call('ZADD', wanted_key(object), text(NOW + WAITER_TTL), request_id)
    call('PEXPIRE', wanted_key(object), WAITER_TTL)
    object.used = true -- so that the call renews the key's TTL
    note_wanted(object)
  end
end
function key_lists.unwant(object, request_id)
  if object.wanted > NOW and call('ZREM', wanted_key(object), request_id) == 1 then
    object.changed = true
    note_wanted(object)
  end
end
local function sweep(parent)
  local rows = members_between(ends_key(parent), '0', text(NOW), SWEEP_BATCH, 'WITHSCORES')
  local idle_keys, zadd_args = {}, {}
  for i = 1, #rows, 2 do
    local key, idle_since = rows[i], rows[i + 1]
    idle_keys[#idle_keys + 1] = key
    zadd_args[i], zadd_args[i + 1] = '-' .. idle_since, key
  end
  if #idle_keys > 0 then
    call('ZREM', busy_key(parent), unpack(idle_keys))
    call('ZADD', ends_key(parent), unpack(zadd_args))
  end
  return #idle_keys < SWEEP_BATCH
end
local function end_of_pause(paused)
  return score_of(string.match(paused or '', '^%S*'))
end
local function is_in_use(meta, needed_until)
  local last_expiry = last_score(meta .. ':leases')
  return math.max(needed_until, last_expiry) > NOW
    or call('HLEN', meta .. ':waiting') > 0
    or last_score(waiters_key(meta)) > NOW -- those who wait until a Once is done
end
local function evict(object, key)
  local id = object.parent_id .. '/' .. key
  local meta = meta_of(id)
  local token, wanted_until, done_at, failures, paused =
    unpack(call('HMGET', meta, 'token', 'wanted', 'done', 'failures', 'paused'), 1, 5)
  local is_opened_by_call = OBJECTS[id] -- OBJECTS has the objects that this call works on
  local has_run_once = done_at or failures
  local needed_until = math.max(tonumber(wanted_until) or 0, end_of_pause(paused) or 0)
  if is_opened_by_call or has_run_once or is_in_use(meta, needed_until) then
    return false
  end
  local parts = {}
  for i, part in ipairs(PARTS) do
    parts[i] = meta .. part
  end
  call('UNLINK', unpack(parts))
  key_lists.remove(object.parent, key)
  local parent_token = tonumber(call('HGET', object.parent, 'token')) or 0
  if (tonumber(token) or 0) > parent_token then
    call('HSET', object.parent, 'token', token)
  end
  return true
end
local function evict_one(object)
  local ends_list = ends_key(object.parent)
  sweep(object.parent)
  while may_go_on() do
    local key = call('ZRANGE', ends_list, '(0', '-inf', 'BYSCORE', 'REV', 'LIMIT', 0, 1)[1]
    if not key then
      break
    end
    if evict(object, key) then
      return true
    end
    call('ZREM', ends_list, key) -- it must stay, so the next round tries another key
  end
  for _, key in ipairs(members(keys_key(object.parent), 0, PAGE)) do
    if evict(object, key) then
      return true
    end
  end
  return false
end
local function unlist_expired(parent)
  repeat
    local expired_keys = drop_past(keys_key(parent))
    if #expired_keys > 0 then
      call('ZREM', busy_key(parent), unpack(expired_keys))
      call('ZREM', ends_key(parent), unpack(expired_keys))
    end
    STEPS = STEPS - #expired_keys
  until #expired_keys == 0 or STEPS < 0
end
function key_lists.make_room(object, may_evict)
  local parent = object.parent
  local kind_name = string.match(object.id, '^%a+')
  local limit = OPENS[kind_name] and RUNS_LIMIT or KEYS_LIMIT
  local is_full = call('ZCOUNT', keys_key(parent), text(NOW), '+inf') >= limit
  if is_full then
    local has_made_room = may_evict and evict_one(object)
    if not has_made_room then
      return false
    end
  end
  call('HSET', parent, 'newest', object.key) -- a server at maxmemory refuses this, unless a key has made room
  unlist_expired(parent)
  if object.token then
    local parent_token = tonumber(call('HGET', parent, 'token')) or 0
    object.token = math.max(object.token, parent_token)
  end
  return true
end
local function key_at(zset, rank)
  local key, score = unpack(weigh(call('ZRANGE', zset, rank, rank, 'REV', 'WITHSCORES')))
  return key, score and score_of(score)
end
local function lasting_among_latest(parent, count, lifetime)
  local least, most = 0, math.min(count, call('ZCARD', lasting_key(parent)))
  while least < most do
    local middle = math.ceil((least + most) / 2)
    local _, used_at = key_at(lasting_key(parent), middle - 1)
    local later_count = call('ZCOUNT', keys_key(parent), '(' .. end_of(used_at + lifetime), '(+inf')
    if middle + later_count <= count then
      least = middle
    else
      most = middle - 1
    end
  end
  return least
end
local function merged_page(parent, rank, limit)
  local lifetime = math.floor((tonumber(call('HGET', parent, 'keyttl')) or 0) * 1.25) -- lib/key_ttls adds a quarter
  local lasting_rank = lasting_among_latest(parent, rank, lifetime)
  local expiring_rank = call('ZCOUNT', keys_key(parent), '+inf', '+inf') + rank - lasting_rank
  local page = {}
  while #page < limit do
    local lasting, used_at = key_at(lasting_key(parent), lasting_rank)
    local expiring, expiry = key_at(keys_key(parent), expiring_rank)
    if lasting and (not expiring or used_at + lifetime >= expiry) then
      page[#page + 1], lasting_rank = lasting, lasting_rank + 1
    elseif expiring then
      page[#page + 1], expiring_rank = expiring, expiring_rank + 1
    else
      break
    end
  end
  return page
end
function key_lists.page(parent, of_busy, rank, limit)
  if not sweep(parent) then
    return {}
  end
  end_with_last_key(parent)
  if not of_busy and call('ZCARD', lasting_key(parent)) > 0 then
    return merged_page(parent, rank, limit)
  end
  local list = of_busy and busy_key(parent) or keys_key(parent)
  return members(list, rank, limit, 'REV')
end
function key_lists.counts(parent)
  return call('ZCOUNT', keys_key(parent), text(NOW), '+inf'), call('ZCARD', busy_key(parent))
end
local function endless(zset)
  return members_between(zset, '+inf', '+inf', ENDLESS_BATCH)
end
local function keep_key(parent, key)
  local meta = parent .. '/' .. key
  end_parts({meta, meta .. ':leases', meta .. ':weights', meta .. ':events'}, math.huge)
  call('HSET', meta, 'kept', '+inf') -- the moment at which Redis forgets the key
  call('ZADD', keys_key(parent), '+inf', key)
  call('ZADD', ends_key(parent), 'XX', '+inf', key)
end
function key_lists.keep_paused(object)
  for _, key in ipairs(members_between(ends_key(object.meta), '+inf', '+inf', KEYS_LIMIT)) do
    local meta = meta_of(object.id .. '/' .. key)
    if end_of_pause(call('HGET', meta, 'paused')) == math.huge then
      keep_key(object.meta, key)
    end
  end
end
function key_lists.end_lease_parts(meta, holder, moment)
  end_parts({meta .. ':lease:' .. holder, acquire_keys(meta, holder)}, moment)
end
function key_lists.keep_bound(parent)
  local rows = members(bound_key(parent), 0, ENDLESS_BATCH, 'WITHSCORES')
  for i = 1, #rows, 2 do
    local entry, given_expiry = rows[i], rows[i + 1]
    call('ZREM', bound_key(parent), entry)
    local key, holder = string.match(entry, '^([^\n]*)\n?(.*)')
    local meta = parent .. '/' .. key
    if call('ZSCORE', meta .. ':leases', holder) == given_expiry then
      key_lists.end_lease_parts(meta, holder, math.huge)
      call('ZADD', meta .. ':leases', '+inf', holder)
      keep_key(parent, key)
    end
  end
  return #rows < 2 * ENDLESS_BATCH
end
local function end_leases(parent, key, holders, may_be_replaced)
  local meta = parent .. '/' .. key
  for _, holder in ipairs(holders) do
    local expiry = NOW
    if may_be_replaced and call('HGET', meta .. ':lease:' .. holder, 'grace') then -- only a bound lease has this field
      expiry = NOW + BOUND_LEASE_TTL
      call('ZADD', bound_key(parent), text(expiry), key .. '\n' .. holder)
      end_at(bound_key(parent), expiry)
    end
    key_lists.end_lease_parts(meta, holder, expiry)
    call('ZADD', meta .. ':leases', text(expiry), holder)
  end
  call('HDEL', meta, 'calm')
end
local function end_key(parent, key, meta)
  local needed_until = math.max(NOW, last_score(meta .. ':leases'))
  local pause_end = end_of_pause(call('HGET', meta, 'paused'))
  if pause_end and pause_end < math.huge then
    needed_until = math.max(needed_until, pause_end)
  end
  local expiry = text(needed_until + WAITER_TTL)
  for _, part in ipairs(PARTS) do
    call('PEXPIREAT', meta .. part, expiry)
  end
  call('ZADD', keys_key(parent), expiry, key)
end
function key_lists.end_endless(object, may_be_replaced)
  repeat
    local endless_keys = endless(keys_key(object.meta))
    for _, key in ipairs(endless_keys) do
      local meta = meta_of(object.id .. '/' .. key)
      local holders = endless(meta .. ':leases')
      if #holders > 0 then
        end_leases(object.meta, key, holders, may_be_replaced)
      else
        end_key(object.meta, key, meta)
        STEPS = STEPS - #PARTS -- a command for each
      end
      STEPS = STEPS - #holders
      if not may_go_on() then
        return false
      end
    end
  until #endless_keys == 0
  return true
end
lib[46] = key_lists
end
do
local key_lists = lib[46]
local MOST_KEYS = 25000
local PREFERS_NEWEST = {KeepNewest = true, Replace = true}
local lasting_keys = {}
local function is_once(object)
  return string.sub(object.id, 1, 5) == 'once/'
end
local function needs_its_past(object, spec)
  return PREFERS_NEWEST[spec.conflict] or is_once(object)
end
local function keeps_keys(object, spec)
  local has_default_ttl = spec.keyttl and spec.keyttl == spec.defaultkeyttl
  return has_default_ttl and needs_its_past(object, spec)
end
function lasting_keys.includes(object)
  return keeps_keys(object, object.inherited.features) and (object.done or not is_once(object))
end
function lasting_keys.note_use(object, used_until)
  local list = key_lists.lasting_key(object.parent)
  if object.kept == math.huge and keeps_keys(object, object.inherited.features) then
    try('ZADD', list, end_of(used_until), object.key)
  else
    call('ZREM', list, object.key)
  end
end
local function end_of_use(parent, key)
  local score = call('ZSCORE', key_lists.ends_key(parent), key)
  return score and math.abs(score_of(score)) -- an idle key has the negative moment
end
local function keep(object, key, expiry, latest_use)
  local parent, meta = object.meta, object.meta .. '/' .. key
  local used_until = math.huge
  if expiry < math.huge then
    local epoch, done, ttl = unpack(call('HMGET', meta, 'epoch', 'done', 'keyttl'), 1, 3)
    if not epoch or (is_once(object) and not done) then
      return
    end
    call('PERSIST', meta)
    call('HSET', meta, 'kept', '+inf')
    call('ZADD', key_lists.keys_key(parent), '+inf', key)
    used_until = end_of_use(parent, key) or math.min(expiry - (tonumber(ttl) or 0), latest_use)
  end
  call('ZADD', key_lists.lasting_key(parent), 'NX', end_of(used_until), key)
end
local function keep_all(object)
  local keys_and_expiries = members(key_lists.keys_key(object.meta), 0, MOST_KEYS, 'WITHSCORES')
  for i = 1, #keys_and_expiries, 2 do
    local earlier_key_count = (i - 1) / 2
    keep(object, keys_and_expiries[i], score_of(keys_and_expiries[i + 1]), NOW + earlier_key_count)
  end
  call('PERSIST', key_lists.lasting_key(object.meta)) -- the deletion of a custom resource has given it a TTL
end
local function let_expire(parent, key, used_until, ttl)
  local meta = parent .. '/' .. key
  local expiry = used_until + ttl
  local removal = text(math.max(expiry, NOW + math.min(ttl, MEMORY_TTL)))
  if call('PEXPIREAT', meta, removal) == 0 then
    return -- a call in a format before 11 has removed the key
  end
  for _, part in ipairs({':leases', ':events'}) do
    call('PEXPIREAT', meta .. part, removal, 'LT')
  end
  call('HSET', meta, 'kept', '0', 'keyttl', text(ttl))
  call('ZADD', key_lists.keys_key(parent), 'XX', text(expiry), key)
end
local function let_all_expire(parent, ttl)
  local keys_and_uses = members(key_lists.lasting_key(parent), 0, MOST_KEYS, 'WITHSCORES')
  for i = 1, #keys_and_uses, 2 do
    local key = keys_and_uses[i]
    local used_until = math.max(score_of(keys_and_uses[i + 1]), end_of_use(parent, key) or 0)
    if used_until < math.huge then
      let_expire(parent, key, used_until, ttl)
    end
  end
  call('UNLINK', key_lists.lasting_key(parent))
end
function lasting_keys.follow_spec(object, spec)
  if keeps_keys(object, spec) then
    keep_all(object)
  else
    local changes_key_ttl = object.features.keyttl and object.features.keyttl ~= spec.keyttl
    if changes_key_ttl and needs_its_past(object, spec) then
      keep_all(object) -- lists the keys with their last use, from which the new keyTTL counts
    end
    let_all_expire(object.meta, tonumber(spec.keyttl))
  end
  key_lists.end_with_last_key(object.meta)
end
lib[47] = lasting_keys
end
do
local broadcast, save, set, wake = lib[30], lib[36], lib[37], lib[38]
local key_lists = lib[46]
local lasting_keys = lib[47]
local awaited_key, index_key, meta_of, split_id = lib[5], lib[12], lib[15], lib[23]
local records = lib[2]
local MAKES, USES, MENTIONS = 'makes', 'uses', 'mentions'
local keys = {}
local FIRST_WAITERS = 3
local NO_VERSION = '0'
local function refuse(object, word, id)
  if object.changed then
    save(object)
  end
  error('KONDUCTOR ' .. word .. ' ' .. id)
end
function keys.note_parent(object)
  local parent_id, key = split_id(object.id)
  if parent_id then
    object.parent_id, object.key, object.parent = parent_id, key, meta_of(parent_id)
  end
end
function keys.renew_version(object)
  local epoch, version = string.match(object.keyed or '', '^(%d+)%.(%d+)$')
  local next_version = 1
  if epoch == object.epoch then
    next_version = tonumber(version) + 1
  end
  object.keyed = (object.epoch or '0') .. '.' .. text(next_version)
  set(object, 'keyed', object.keyed)
end
function keys.end_all(object)
  key_lists.clear(object.meta)
  call('HDEL', object.meta, 'newest', 'reach', 'resumes')
  keys.renew_version(object)
end
function keys.changes_keyed(object, spec)
  local is_unkeyed, would_be_unkeyed = not object.keyed, not spec.keyttl
  return is_unkeyed ~= would_be_unkeyed
end
function keys.adapt(object, spec)
  if spec.keyttl then
    keys.renew_version(object)
  elseif object.keyed then
    keys.end_all(object)
    call('HDEL', object.meta, 'keyed', 'keyttl', 'defaultkeyttl')
    object.keyed, object.fields.keyed = false, nil
  end
end
local function count_key(object)
  local may_evict = object.leases and not lasting_keys.includes(object)
  if not key_lists.make_room(object, may_evict) then
    refuse(object, 'KEYLIMIT', object.parent_id)
  end
end
local function inherited_spec(object, fields)
  local spec = records.load(object.parent, {'owner', 'labels', 'keyed', unpack(fields)})
  spec.permits = spec.permits and object.inherited.permits
  local are_grants_suspended = spec.permits and object.resumes
  if are_grants_suspended then
    spec.permits = '0'
    spec.keyed = string.gsub(spec.keyed, '%d+$', NO_VERSION)
  end
  return spec
end
local function has_whole_spec(object, fields)
  local parent = object.inherited
  if not parent then
    return true
  end
  for i = 1, #fields do
    local field = fields[i]
    if parent.features[field] ~= object.features[field] then
      return false
    end
  end
  return tonumber(parent.permits) == object.permits
end
local function parent_version(object)
  if object.inherited and object.inherited.version then
    return object.inherited.version
  end
  return call('HGET', object.parent, 'keyed')
end
local function is_taken_over(epoch, first_kept_epoch)
  return epoch and first_kept_epoch and tonumber(first_kept_epoch) <= tonumber(epoch)
end
local function moment_if_ahead(stored)
  local moment = tonumber(stored) or 0
  return moment > NOW and moment
end
local function update_key(object, kind, has_new_parent)
  if has_new_parent or not object.kept then
    object.kept = 0
  end
  kind.update(object, inherited_spec(object, kind.fields))
end
local function catch_up(object, use, kind, version)
  local parent_epoch, grants_resume_at, newest_key, first_kept_epoch =
    unpack(call('HMGET', object.parent, 'epoch', 'resumes', 'newest', 'former'), 1, 4)
  local copied_epoch = string.match(object.keyed or '', '^%d+')
  local is_of_this_epoch = copied_epoch == parent_epoch
  local keeps_state = is_of_this_epoch or is_taken_over(copied_epoch, first_kept_epoch)
  if parent_epoch then
    if not version and use ~= MENTIONS then -- the parent exists, but is not keyed
      refuse(object, 'NOTKEYED', object.id)
    end
  elseif keeps_state then
    object.permits, object.is_orphan = 0, true
    return
  elseif newest_key then
    return -- the parent is being restored
  end
  object.resumes = moment_if_ahead(grants_resume_at)
  local lives_on = object.epoch and parent_epoch and version and keeps_state
  if lives_on then
    update_key(object, kind, not is_of_this_epoch)
  elseif parent_epoch and object.used then -- the call MAKES the key
    count_key(object)
    kind.create(object, inherited_spec(object, kind.fields))
  elseif object.epoch then -- the key has ended with its parent's epoch, and this call makes no new one
    kind.clear(object)
  end
end
function keys.follow(object, use, kind)
  if not object.parent then
    local needs_key = object.keyed and (use == MAKES or use == USES)
    if needs_key then
      refuse(object, 'KEYED', object.id)
    end
    return
  end
  if use ~= MENTIONS then
    object.used = use == MAKES -- the call may create the key, and renews its TTL
  end
  local version = parent_version(object)
  local is_up_to_date = version and version == object.keyed and has_whole_spec(object, kind.fields)
  if not is_up_to_date then
    catch_up(object, use, kind, version)
  end
end
local function raise_reach(parent, span)
  local reach = score_of(call('HGET', parent, 'reach') or '0')
  if span > reach then
    try('HSET', parent, 'reach', end_of(span))
  end
end
function keys.note_longest(object, span)
  if span > object.ttl then
    raise_reach(object.parent, span)
  end
end
function keys.note_former_ttl(object, new_ttl)
  if new_ttl >= object.ttl then
    return
  end
  local _, busy_count = key_lists.counts(object.meta)
  if busy_count > 0 then
    raise_reach(object.meta, object.ttl)
  end
end
function keys.list_restored(object, spec, parent_epoch)
  if object.parent then
    count_key(object)
    set(object, 'keyed', parent_epoch .. '.' .. NO_VERSION)
  else
    keys.adapt(object, spec)
    call('SADD', index_key(), object.id)
  end
end
function keys.unlist(object)
  if object.parent then
    key_lists.remove(object.parent, object.key)
  else
    call('SREM', index_key(), object.id)
    key_lists.clear(object.meta)
  end
end
local function wake_queue(meta, count)
  for _, holder in ipairs(members(meta .. ':queue', 0, count)) do
    local request_id = may_go_on() and call('HGET', meta .. ':waiting', holder)
    if request_id then
      wake(request_id, 'look')
    end
  end
end
function keys.wake_first(meta)
  if may_go_on() then
    wake_queue(meta, FIRST_WAITERS)
  end
end
function keys.wake_waiters(object)
  local has_keys = object.keyed and not object.parent
  if not has_keys then
    return
  end
  local busy_keys = key_lists.page(object.meta, true, 0, LONGEST_ARGS)
  for _, key in ipairs(busy_keys) do
    keys.wake_first(object.meta .. '/' .. key)
  end
end
function keys.announce_creation(object)
  local message = 'defined ' .. object.epoch
  broadcast(object, message)
  if not object.keyed then
    return
  end
  for _, awaited_id in ipairs(members(awaited_key(), 0, LONGEST_ARGS)) do
    if may_go_on() and split_id(awaited_id) == object.id then
      local key_meta = meta_of(awaited_id)
      wake_queue(key_meta, LONGEST_ARGS)
      broadcast({meta = key_meta}, message)
    end
  end
end
lib[48] = MAKES
lib[49] = MENTIONS
lib[50] = USES
lib[51] = keys
end
do
local drop_past, record = lib[32], lib[35]
local names_key, waiters_key = lib[16], lib[24]
local ENDED_READ = 200
local ENDED_RECORDED = 50
local function forget_dead(waiters, names)
  local dead_ids = drop_past(waiters)
  if #dead_ids > 0 then
    call('HDEL', names, unpack(dead_ids))
  end
end
local function keep_listener(meta, request)
  local waiters, names = waiters_key(meta), names_key(meta)
  local pod_and_holder = ARGV[#ARGV] -- the last argument of every function that waits is '<pod> <holder>', or empty
  forget_dead(waiters, names)
  local is_new = call('ZADD', waiters, text(NOW + WAITER_TTL), request) == 1
  if is_new and pod_and_holder ~= '' then
    call('HSET', names, request, text(NOW) .. ' ' .. pod_and_holder)
  end
  call('PEXPIRE', waiters, WAITER_TTL)
  call('PEXPIRE', names, WAITER_TTL)
  return is_new
end
local function drop_listener(meta, request)
  call('HDEL', names_key(meta), request)
  return call('ZREM', waiters_key(meta), request) == 1
end
local function drop_listeners(meta)
  call('UNLINK', waiters_key(meta), names_key(meta))
end
local function listening(meta)
  return call('ZCOUNT', waiters_key(meta), '(' .. text(NOW), '+inf')
end
local function listeners_of(meta, limit)
  local ids = members_between(waiters_key(meta), '(' .. text(NOW), '+inf', limit)
  local listeners = {}
  for first = 1, #ids, PAGE do
    local last = math.min(#ids, first + PAGE - 1)
    local names = weigh(call('HMGET', names_key(meta), unpack(ids, first, last)))
    for i, name in ipairs(names) do
      listeners[#listeners + 1] = {request = ids[first + i - 1], who = name}
    end
  end
  return listeners
end
local function longest_waits(meta)
  local names = {}
  for _, listener in ipairs(listeners_of(meta, ENDED_READ)) do
    if listener.who then
      names[#names + 1] = listener.who
    end
  end
  table.sort(names) -- each begins with `since`, which always has the same number of digits
  return names
end
local function end_waits(object)
  local names = longest_waits(object.meta)
  drop_listeners(object.meta)
  for i = 1, math.min(#names, ENDED_RECORDED) do
    local since, pod, holder = string.match(names[i], '^(%d+) (%S+) (.+)$')
    if since then
      local is_in_pod = pod ~= '-' and string.sub(pod, 1, 1) ~= '/' -- outside pods, it is '-' or begins with '/'
      local shows_pod = is_in_pod and pod ~= holder
      record(object, 'waited', holder, '', '', since, shows_pod and pod or '')
    end
  end
end
lib[52] = drop_listener
lib[53] = drop_listeners
lib[54] = end_waits
lib[55] = keep_listener
lib[56] = listeners_of
lib[57] = listening
end
do
local INHERITED = 'cr/inherited'
local function is_custom_resource(owner)
  return string.sub(owner, 1, 3) == 'cr/'
end
local function is_foreign(current, owner)
  return owner == 'cli' and is_custom_resource(current)
end
local function is_successor(current, owner)
  return current ~= owner and current ~= INHERITED and is_custom_resource(current) and is_custom_resource(owner)
end
local function may_delete(current, owner)
  return current == owner or (current == INHERITED and owner == 'cli')
end
lib[58] = INHERITED
lib[59] = is_foreign
lib[60] = is_successor
lib[61] = may_delete
end
do
local broadcast = lib[30]
local records = lib[2]
local recall = lib[42]
local function read_lost()
  local owner, labels, parent_epoch = unpack(ARGV, 1, 3)
  local spec, lists = records.read(5)
  spec.owner, spec.labels = owner, labels
  local state = lists.state[1]
  if not string.match(state.epoch, '^%d+$') then
    error('KONDUCTOR argument epoch must be a whole number, got ' .. state.epoch)
  end
  local delay = whole(4, 'delay', 0)
  return {spec = spec, within = parent_epoch, delay = delay, state = state, lists = lists}
end
local function is_lost(object, lost)
  local deleted_epoch = tonumber(recall(object, 'last-epoch') or '') or 0
  return not object.epoch and deleted_epoch < tonumber(lost.state.epoch)
end
local function restore(object, lost, revive, conclude)
  if not is_lost(object, lost) then
    conclude(object)
    return 'unchanged'
  end
  revive(object, lost)
  conclude(object)
  broadcast(object, 'defined ' .. object.epoch) -- waiters that found the object missing ask again
  return 'restored'
end
lib[62] = is_lost
lib[63] = read_lost
lib[64] = restore
end
do
operation('dirty_clean', FREES, function()
  for i = 1, #ARGV, 2 do
    local object_id, looked_at = ARGV[i], whole(i + 1, 'looked_at_ms', 0)
    local changed_at = tonumber(call('ZSCORE', KEY, object_id) or '')
    if changed_at and changed_at < looked_at then
      call('ZREM', KEY, object_id)
    end
  end
  return {'cleaned', -1, text(NOW)}
end)
end
do
operation('marker_set', GROWS, function()
  local token_key = PREFIX .. 'restoring:' .. ARGV[1]
  if not call('GET', token_key) then
    return {'lost', -1}
  end
  call('SET', KEY, '1') -- first, so that a full server refuses the call before it has removed the token
  call('UNLINK', token_key)
  return {'restored', -1}
end)
end
do
local FIELDS = lib[1]
local ORDINARY = {
  bypass = true, created = true, epoch = true, permits = true, policy = true, ttl = true,
  executor = true, result = true,
}
local NONE = {}
local plain = {}
plain.OPTIONS = {block = true, client = true, ended = true, installation = true, time = true, work = true}
local function add_special(list, names)
  for i = 1, #names do
    if not ORDINARY[names[i]] then
      list[#list + 1] = names[i]
    end
  end
end
local FEATURES = {'paused', 'limit'}
add_special(FEATURES, FIELDS.permit_spec)
add_special(FEATURES, FIELDS.permit_state)
local DEPENDENT = {defaultkeyttl = true, overrides = true, slots = true}
local function add_features(features, names, values, first)
  for i = first, #names do
    if values[i] then
      features[names[i]] = values[i]
    end
  end
end
local PARENT_FIELDS = {'keyed', 'permits'}
local FIRST_PARENT_FEATURE = #PARENT_FIELDS + 1
add_special(PARENT_FIELDS, FEATURES)
function plain.read_parent(meta)
  local values, features = call('HMGET', meta, unpack(PARENT_FIELDS)), {}
  add_features(features, PARENT_FIELDS, values, FIRST_PARENT_FEATURE)
  return values, features
end
local MAIN_FIELDS = {'epoch', 'permits', 'ttl', 'token', 'extra', 'grants', 'expiries', 'calm'}
local FURTHER_FIELDS = {'keyed', 'kept', 'wanted', 'shares'}
local FIRST_MAIN_FEATURE, FIRST_FURTHER_FEATURE = #MAIN_FIELDS + 1, #FURTHER_FIELDS + 1
for i = 1, #FEATURES do
  local fields = DEPENDENT[FEATURES[i]] and FURTHER_FIELDS or MAIN_FIELDS
  fields[#fields + 1] = FEATURES[i]
end
function plain.read_main(meta)
  return call('HMGET', meta, unpack(MAIN_FIELDS))
end
function plain.lacks_features(main_values, handled)
  for i = FIRST_MAIN_FEATURE, #MAIN_FIELDS do
    if main_values[i] and MAIN_FIELDS[i] ~= handled then
      return false
    end
  end
  return true
end
function plain.read_further(meta, main_values)
  local values, features = call('HMGET', meta, unpack(FURTHER_FIELDS)), {}
  add_features(features, MAIN_FIELDS, main_values, FIRST_MAIN_FEATURE)
  add_features(features, FURTHER_FIELDS, values, FIRST_FURTHER_FEATURE)
  return values, features
end
function plain.note_spec(object, spec)
  for _, name in ipairs(FIELDS.permit_spec) do
    if not ORDINARY[name] then
      object.features[name] = spec[name]
    end
  end
end
function plain.is_plain(features, handled)
  for name, value in pairs(features) do
    local handled_values = (handled or NONE)[name]
    if not handled_values then
      return false
    elseif handled_values ~= true and not handled_values[value] then
      return false
    end
  end
  return true
end
lib[65] = plain
end
do
local guest_of, guests_key = lib[7], lib[8]
local LONGEST_NOTE = 262144 -- characters, as in all annotations of a namespace
local CHARACTERS_PER_STEP = 5000
local function pod_fields(holder)
  if guest_of(holder) then
    return 'guestpod', 'guestuid'
  end
  return 'pod', 'uid'
end
local function read_invited()
  local note = try('GET', guests_key()) -- an error is returned as a table
  if type(note) ~= 'string' or #note > LONGEST_NOTE then
    return false
  end
  return ' ' .. note .. ' '
end
local function is_uninvited(holder)
  local namespace = guest_of(holder)
  if not namespace then
    return false
  end
  if INVITED == nil then -- it is read once in a call
    INVITED = read_invited()
  end
  if not INVITED then
    return false
  end
  if STEPS < 0 and #INVITED >= CHARACTERS_PER_STEP then
    return false
  end
  STEPS = STEPS - math.floor(#INVITED / CHARACTERS_PER_STEP)
  return not string.find(INVITED, ' ' .. namespace .. ' ', 1, true)
end
lib[66] = is_uninvited
lib[67] = pod_fields
end
do
local POD_NOTE_TTL = '86400000' -- flows/maintenance/pod_notes.py has the same
local function note_pod(prefix, uid, installation)
  if installation and uid ~= '' then
    try('SET', prefix .. 'pod:' .. uid, installation, 'PX', POD_NOTE_TTL)
  end
end
lib[68] = note_pod
end
do
local set = lib[37]
local namespace_of = lib[17]
local LONGEST_FIELD = 50000 -- characters
local CHARACTERS_PER_STEP = 500
local NAMES_PER_STEP = 4
local shares = {}
function shares.load(object, stored, token)
  local stamped_token, stamped_extra, total, sums
  if stored and #stored <= LONGEST_FIELD then
    stamped_token, stamped_extra, total, sums = string.match(stored, '^(%d+)/(%d+)/(%d+)(.*)')
  end
  local is_current = stamped_token == token and tonumber(stamped_extra) == object.extra
  object.shares = {
    stored = stored or '', token = token or '', sums = is_current and sums, total = total and tonumber(total),
    uncounted = false,
  }
end
local function find_sum(sums, namespace)
  if #sums >= CHARACTERS_PER_STEP then
    STEPS = STEPS - math.floor(#sums / CHARACTERS_PER_STEP)
  end
  local entry_at, equals_at = string.find(sums, ' ' .. namespace .. '=', 1, true)
  if not entry_at then
    return 0, 1, 1
  end
  local digits = string.match(sums, '^%d*', equals_at + 1)
  return tonumber(digits) or 0, entry_at, equals_at + 1 + #digits
end
function shares.load_queued(object)
  local stored = call('HGET', object.meta, 'queued') or ''
  local stamped_waiters, namespaces
  if #stored <= LONGEST_FIELD then
    stamped_waiters, namespaces = string.match(stored, '^(%d+)(.*)') -- '5 team-a team-b'
  end
  local is_current = stamped_waiters and tonumber(stamped_waiters) == object.waiters
  object.shares.stored_queued = stored
  object.queued = is_current and namespaces
  STEPS = STEPS - math.floor(#(namespaces or '') / CHARACTERS_PER_STEP)
end
function shares.count(zset, weights, limit)
  local affordable = math.max(0, STEPS) * NAMES_PER_STEP
  local holders = members(zset, 0, math.min(limit or LONGEST_LIST, affordable))
  STEPS = STEPS - math.floor(#holders / NAMES_PER_STEP)
  local sums, total = {}, 0
  for _, holder in ipairs(holders) do
    local namespace, permits = namespace_of(holder), 1
    if weights then
      permits = tonumber(call('HGET', weights, holder) or '') or 1
    end
    sums[namespace] = (sums[namespace] or 0) + permits
    total = total + permits
  end
  return sums, total
end
local function recount(object)
  local state = object.shares
  local weights = object.extra > 0 and object.weights -- without extra permits, that hash is empty
  local sums, total = shares.count(object.leases, weights)
  local entries = {''} -- so that the text begins with a space
  for namespace, permits in pairs(sums) do
    entries[#entries + 1] = namespace .. '=' .. text(permits)
  end
  state.sums = table.concat(entries, ' ')
  state.total = total
  state.uncounted = math.max(0, call('ZCARD', object.leases) + object.extra - total)
end
local function sums_of(object)
  local state = object.shares
  if not state.uncounted then
    object.count = object.count or call('ZCARD', object.leases)
    state.uncounted = 0
    if not state.sums or state.total ~= object.count + object.extra then
      recount(object)
    end
  end
  return state.sums
end
function shares.of(object, namespace)
  local sum = find_sum(sums_of(object), namespace)
  return sum + object.shares.uncounted
end
function shares.all(object)
  local used = {}
  for namespace, permits in string.gmatch(sums_of(object), ' ([^ =]+)=(%d+)') do
    used[namespace] = tonumber(permits)
  end
  return used
end
function shares.allow(object, holder, permits)
  if not object.cap then
    return true
  end
  local has_few_leases = object.count and object.count < PAGE
  if has_few_leases and object.count + object.extra + permits <= object.cap then
    return true
  end
  return shares.of(object, namespace_of(holder)) + permits <= object.cap
end
function shares.add(object, holder, permits)
  local state = object.shares
  if not state.sums then
    return -- they are counted when they are needed
  end
  local namespace = namespace_of(holder)
  local former_sum, entry_at, next_entry_at = find_sum(state.sums, namespace)
  local sum = math.max(0, former_sum + permits)
  local entry = sum > 0 and string.format(' %s=%d', namespace, sum) or ''
  state.sums = string.sub(state.sums, 1, entry_at - 1) .. entry .. string.sub(state.sums, next_entry_at)
  state.total = state.total + sum - former_sum
end
function shares.save(object)
  local state = object.shares
  local stamped_sums = ''
  local has_all_sums = state.sums and state.total > 0 and (state.uncounted or 0) == 0
  if has_all_sums then
    local token = object.fields.token or state.token -- a grant of this call has a new one
    stamped_sums = string.format('%s/%d/%d%s', token, object.extra, state.total, state.sums)
  end
  if stamped_sums ~= state.stored then
    set(object, 'shares', stamped_sums)
  end
  if object.waiters > 0 or state.stored_queued then
    local stamped_queued = object.queued and text(object.waiters) .. object.queued or ''
    if stamped_queued == state.stored_queued then
      object.fields.queued = nil -- the hash has this value already
    else
      object.fields.queued = stamped_queued
    end
  end
end
function shares.note_waiter(object, holder)
  if not object.queued then
    return -- any namespace may
  end
  local entry = ' ' .. namespace_of(holder)
  local is_listed = string.find(object.queued .. ' ', entry .. ' ', 1, true)
  if not is_listed then
    object.queued = object.queued .. entry
  end
end
function shares.forget(object)
  call('HDEL', object.meta, 'shares', 'queued')
  shares.load(object, false, text(object.token))
  object.queued = nil
end
lib[69] = shares
end
do
local MEMBER = 'member ' -- the beginning of such a field
local MEMBERS_LIMIT = 1000
local OTHER_FIELDS = 50 -- the most fields of a lease or request that are no members
local FIELDS_PER_STEP = 20
local SLASH = 47 -- the byte of '/'
local function is_pod(pod)
  return pod and pod ~= '' and string.byte(pod) ~= SLASH
end
local function member_name(pod, uid, node, client)
  if not is_pod(pod) then
    pod = ''
  end
  return (uid or '') .. ' ' .. (node or '') .. ' ' .. (client or '') .. ' ' .. pod
end
local function client_of(member)
  local before_id, after_id = string.match(member, '^(%S* %S* [^ /]*)/%S*( .*)')
  if not before_id then
    return member
  end
  return before_id .. after_id
end
local function uid_of(member)
  return string.match(member, '^%S*')
end
local function is_pod_or_host(member)
  return string.match(member, '^%S* %S*  ') ~= nil
end
local function read_whole(key)
  local count = call('HLEN', key)
  if count > MEMBERS_LIMIT + OTHER_FIELDS then
    error('WRONGTYPE ' .. key .. ' has more fields than a lease', 0)
  end
  STEPS = STEPS - math.floor(count / FIELDS_PER_STEP)
  return weigh(call('HGETALL', key))
end
local function read_members(key)
  local fields, list = read_whole(key), {}
  for i = 1, #fields, 2 do
    local field, value = fields[i], fields[i + 1]
    if string.sub(field, 1, #MEMBER) == MEMBER then
      list[#list + 1] = {field = field, name = string.sub(field, #MEMBER + 1), value = value}
    end
  end
  return list
end
local function is_crowded(key, name, remove_if_ended)
  if call('HLEN', key) < MEMBERS_LIMIT or call('HGET', key, MEMBER .. name) then
    return false
  end
  local living = 0
  for _, member in ipairs(read_members(key)) do
    if not remove_if_ended(member) then
      living = living + 1
    end
  end
  return living >= MEMBERS_LIMIT
end
lib[70] = MEMBER
lib[71] = MEMBERS_LIMIT
lib[72] = client_of
lib[73] = is_crowded
lib[74] = is_pod
lib[75] = member_name
lib[76] = read_members
lib[77] = read_whole
lib[78] = is_pod_or_host
lib[79] = uid_of
end
do
local read_whole = lib[77]
local lease_key, pulse_key, spare_key = lib[14], lib[18], lib[21]
local LONGEST_SILENCE = 5000 -- ms without a pulse after which Redis counts as out of reach
local GRACE_PERIOD = 30000 -- ms
local LONGEST_OUTAGE = 86400000 -- ms for which the pulse and the spare copies are kept
local function read_pulse()
  local pulse = try('GET', pulse_key())
  if type(pulse) ~= 'string' then -- it is missing, or the result is an error
    return 0, 0
  end
  local noted_at, grace_until, moving_until = string.match(pulse, '^(%d+) (%d+) (%d+)$')
  if not noted_at then
    return 0, 0
  end
  local was_out_of_reach = NOW - tonumber(noted_at) > LONGEST_SILENCE
  if was_out_of_reach then
    return NOW + GRACE_PERIOD, tonumber(moving_until)
  end
  return tonumber(grace_until), tonumber(moving_until)
end
local function write_pulse(grace_until, moving_until)
  local pulse = text(NOW) .. ' ' .. text(grace_until) .. ' ' .. text(moving_until)
  call('SET', pulse_key(), pulse, 'PX', LONGEST_OUTAGE)
end
local function copy_lease(from, to)
  local fields = read_whole(from)
  call('UNLINK', to)
  call('HSET', to, unpack(fields))
end
local function prolong_spare(object, holder, moment)
  if moment ~= math.huge then
    call('HSET', spare_key(object, holder), 'ends', text(moment), 'prolonged', '0')
    call('PEXPIREAT', spare_key(object, holder), text(moment + LONGEST_OUTAGE))
  end
end
local function keep_spare(object, holder, moment)
  if moment ~= math.huge then
    copy_lease(lease_key(object, holder), spare_key(object, holder))
    prolong_spare(object, holder, moment)
  end
end
local function prolong_for_grace(object, holder, expiry)
  local spare = spare_key(object, holder)
  local spare_ends, prolonged, token = unpack(try('HMGET', spare, 'ends', 'prolonged', 'token'), 1, 3)
  if tonumber(spare_ends or '') ~= score_of(expiry) or not token then
    return false -- there is no copy, or it is of an earlier lease
  end
  local grace_until, moving_until = read_pulse()
  if prolonged ~= '0' then
    grace_until = 0 -- it has had its grace period
  end
  local moment = math.max(grace_until, moving_until)
  if moment <= NOW then
    return false
  end
  local lease_hash, ends = lease_key(object, holder), text(moment)
  copy_lease(spare, lease_hash) -- the lease's own hash has expired
  call('HDEL', lease_hash, 'ends', 'prolonged')
  call('PEXPIREAT', lease_hash, ends)
  call('ZADD', object.leases, ends, holder)
  call('HSET', spare, 'ends', ends, 'prolonged', '1')
  object.ends = false -- the object's next expiry must be read again
  object.changed = true
  return true
end
lib[80] = LONGEST_OUTAGE
lib[81] = keep_spare
lib[82] = prolong_for_grace
lib[83] = prolong_spare
lib[84] = read_pulse
lib[85] = write_pulse
end
do
local read_pulse, write_pulse = lib[84], lib[85]
operation('pulse_note', FREES, function()
  local moving_ms = whole(1, 'moving_ms', 0)
  local grace_until, moving_until = read_pulse()
  if moving_ms > 0 then -- the address has changed
    moving_until = math.max(moving_until, NOW + moving_ms)
  end
  write_pulse(grace_until, moving_until) -- stores both moments, and the time of this note
  return {'renewed', -1, until_moment(math.max(grace_until, moving_until))}
end)
end
do
local record = lib[35]
local pauses = {}
function pauses.parse(stored)
  if not stored then
    return nil
  end
  local ends = score_of(string.match(stored, '^%S*'))
  if ends and ends > NOW then
    return {ends = ends, stored = stored}
  end
  return nil
end
local function pause_of_parent(object)
  return object.inherited and pauses.parse(object.inherited.paused)
end
function pauses.load(object, stored)
  local own, inherited = pauses.parse(stored), pause_of_parent(object)
  object.paused = stored
  object.own_pause = own
  object.pause = own
  if inherited and (not own or own.ends < inherited.ends) then
    object.pause = inherited
  end
end
function pauses.detail(stored)
  local who, reason = string.match(stored, '^%S* %S* ([^\n]*)\n(.*)')
  if not who then
    return nil
  elseif reason == '' then
    return 'by ' .. who
  end
  return 'by ' .. who .. ': ' .. reason
end
function pauses.begin(object, stored)
  local pause = pauses.parse(stored)
  if not pause then
    return
  end
  local has_longer_pause = object.own_pause and object.own_pause.ends > pause.ends
  if not has_longer_pause then
    call('HSET', object.meta, 'paused', stored)
    pauses.load(object, stored)
    record(object, 'paused', '', '', '', pauses.detail(stored))
  end
end
function pauses.remove(object, who)
  if object.paused then
    call('HDEL', object.meta, 'paused')
    pauses.load(object, false)
    record(object, 'resumed', '', '', '', who and 'by ' .. who or 'its time has passed')
  end
end
function pauses.both(object)
  local inherited = pause_of_parent(object)
  local own_text = object.own_pause and object.paused or ''
  local inherited_text = inherited and inherited.stored or ''
  return own_text, inherited_text
end
lib[86] = pauses
end
do
local record = lib[35]
local pauses = lib[86]
local slot_pauses = {}
function slot_pauses.load(object, most_lines)
  local state = object.slots
  state.paused, state.ended = {}, {}
  local stored_lines = unpack(weigh({call('HGET', object.meta, 'slotpauses')}))
  state.lines = stored_lines or ''
  local next_line = string.gmatch(state.lines, '([^ ]*) ?([^\n]*)\n?') -- splits a line at its first space
  for _ = 1, most_lines do
    local name, stored = next_line()
    if not name or name == '' then
      break
    end
    state.paused[name] = state.has[name] and pauses.parse(stored)
    if not state.paused[name] then
      state.ended[#state.ended + 1] = name
    end
  end
end
function slot_pauses.begin(object, name, stored)
  local on_one_line = string.gsub(stored, '\n', '\t')
  local pause, present_pause = pauses.parse(on_one_line), object.slots.paused[name]
  if not present_pause or present_pause.ends <= pause.ends then
    object.slots.paused[name] = pause
    record(object, 'paused', '', '', '', pauses.detail(stored), '', name)
  end
end
function slot_pauses.remove(object, name, who)
  if not object.slots.paused[name] then
    return false
  end
  object.slots.paused[name] = nil
  record(object, 'resumed', '', '', '', 'by ' .. who, '', name)
  return true
end
function slot_pauses.ends(object)
  local ends = {}
  for _, pause in pairs(object.slots.paused) do
    ends[#ends + 1] = pause.ends
  end
  table.sort(ends)
  return ends
end
function slot_pauses.lacking_until(object, count)
  if not object.slots then
    return nil
  end
  local pause_ends = slot_pauses.ends(object)
  local unpaused_slots = #object.slots.names - #pause_ends
  local lacking_slots = count - unpaused_slots
  if lacking_slots <= 0 then
    return nil
  end
  return pause_ends[lacking_slots] -- so many pauses must end
end
local function record_ended(object)
  local state = object.slots
  for _, name in ipairs(state.ended) do
    if not state.paused[name] then
      local reason = state.has[name] and 'its time has passed' or 'it was removed'
      record(object, 'resumed', '', '', '', reason, '', name)
    end
  end
  state.ended = {}
end
function slot_pauses.save(object)
  local state = object.slots
  local lines, usable = {}, {}
  for _, name in ipairs(state.names) do
    if state.paused[name] then
      lines[#lines + 1] = name .. ' ' .. state.paused[name].stored
    else
      usable[#usable + 1] = name
    end
  end
  local new_text = table.concat(lines, '\n')
  if new_text ~= state.lines then
    call('HDEL', object.meta, 'slotpauses') -- first, so that the other writes work at maxmemory
    if new_text ~= '' then
      call('HSET', object.meta, 'slotpauses', new_text)
    end
    record_ended(object)
    state.lines = new_text
    state.has_freed = true -- so that `slots.save` renews the order of the free slots
  end
  return usable
end
lib[87] = slot_pauses
end
do
local set = lib[37]
local hold_key, lease_key = lib[9], lib[14]
local slot_pauses = lib[87]
local SLOTS_LIMIT = 256
local slots = {}
local function names_in(list)
  local names = {}
  for name in string.gmatch(list or '', '[^ ]+') do
    if #names == SLOTS_LIMIT then
      break
    end
    names[#names + 1] = name
  end
  return names
end
function slots.load(object, list, idle_order)
  if not list then
    object.slots = nil
    return
  end
  object.slots = {list = list, stored = idle_order, order = idle_order, names = names_in(list), has = {}}
  for _, name in ipairs(object.slots.names) do
    object.slots.has[name] = true
  end
  slot_pauses.load(object, SLOTS_LIMIT)
end
function slots.named(object, list)
  local names = names_in(list)
  for _, name in ipairs(names) do
    if not (object.slots and object.slots.has[name]) then
      return nil
    end
  end
  return names
end
local function read_free(object)
  local is_free = {}
  for _, name in ipairs(object.slots.names) do
    is_free[name] = not object.slots.paused[name]
  end
  for _, holder in ipairs(members(object.leases, 0, SLOTS_LIMIT)) do
    local slots_of_lease = unpack(weigh(call('HMGET', lease_key(object, holder), 'slots')))
    for _, name in ipairs(names_in(slots_of_lease)) do
      is_free[name] = nil
      STEPS = STEPS - 1
    end
  end
  return is_free
end
local function append_free(idle, names, is_free)
  for _, name in ipairs(names) do
    if is_free[name] then
      idle[#idle + 1] = name
      is_free[name] = nil
    end
  end
end
function slots.idle(object)
  local state = object.slots
  if not state.idle then
    local is_free = read_free(object)
    state.idle = {}
    append_free(state.idle, names_in(state.order), is_free) -- those that were free before keep their order
    append_free(state.idle, state.names, is_free)
    state.order = table.concat(state.idle, ' ')
  end
  return state.idle
end
function slots.overlap(list, other)
  for _, name in ipairs(names_in(list)) do
    if string.find(' ' .. (other or '') .. ' ', ' ' .. name .. ' ', 1, true) then
      return true
    end
  end
  return false
end
local function move_to_front(idle, preferred)
  for i = 1, #idle do
    if slots.overlap(idle[i], preferred) then
      local name = table.remove(idle, i)
      table.insert(idle, 1, name)
    end
  end
end
function slots.take(object, count, holder)
  local idle, state = slots.idle(object), object.slots
  local slots_of_hold = unpack(weigh({call('HGET', hold_key(object, holder), 'slots')}))
  if slots_of_hold then
    move_to_front(idle, slots_of_hold)
  end
  state.idle = {unpack(idle, count + 1)}
  state.order = table.concat(state.idle, ' ')
  return table.concat(idle, ' ', 1, count)
end
function slots.define(object, list)
  local idle_order = object.slots and object.slots.order
  slots.load(object, list, idle_order)
  if list then
    slots.note_end(object)
  end
end
function slots.note_end(object)
  object.slots.idle = nil -- to be read again
  object.slots.has_freed = true
end
function slots.save(object)
  local state = object.slots
  state.usable = slot_pauses.save(object)
  if state.has_freed then
    slots.idle(object) -- renews `state.order`
  end
  if state.order ~= state.stored then
    set(object, 'idle', state.order)
  end
end
lib[88] = slots
end
do
local set = lib[37]
local keys = lib[51]
local pauses = lib[86]
local plain = lib[65]
local slots = lib[88]
local limits = {}
local function override_of(overrides, key)
  local _, equals_sign = string.find(overrides or '', ' ' .. key .. '=', 1, true)
  if not equals_sign then
    return nil
  end
  return string.match(overrides, '^%d+', equals_sign + 1)
end
local function read_parent(object)
  local values, features = plain.read_parent(object.parent)
  local version, permits = unpack(weigh(values))
  local is_parent_hidden = permits == '0' and features.limit
  if is_parent_hidden then
    permits = features.limit
  end
  return {
    version = version, features = features, paused = features.paused,
    permits = override_of(features.overrides, object.key) or permits,
  }
end
local function load_hidden(object)
  local slot_list = unpack(weigh({object.features.slots or false}))
  local idle_slots, narrowed, real_limit, real_slot_list =
    unpack(weigh(call('HMGET', object.meta, 'idle', 'narrowed', 'alllimit', 'allslots')))
  object.narrowed = narrowed
  local is_still_narrowed = slot_list and narrowed == object.limit .. ' ' .. slot_list
  if is_still_narrowed then
    object.is_narrowed = true
    object.limit, slot_list = real_limit, real_slot_list
  end
  object.permits = tonumber(object.limit) or 0
  slots.load(object, slot_list, idle_slots)
end
function limits.load(object, limit, paused)
  if object.parent then
    object.inherited = read_parent(object)
  end
  object.limit = limit
  object.is_hidden = limit and object.permits == 0
  if object.is_hidden then
    load_hidden(object)
  end
  pauses.load(object, paused)
end
local function narrow(object)
  local slot_state = object.slots
  local has_paused_slots = slot_state.lines ~= '' -- one line for each paused slot; `usable` lists the others
  local needs_no_narrowing = not has_paused_slots and not object.narrowed
  local is_up_to_date = object.is_narrowed and not object.changed
  if needs_no_narrowing or is_up_to_date then
    return
  end
  local limit = text(math.min(object.permits, #slot_state.usable))
  local slot_list = table.concat(slot_state.usable, ' ')
  call('HDEL', object.meta, 'narrowed', 'alllimit', 'allslots')
  set(object, 'limit', limit)
  set(object, 'slots', slot_list)
  if has_paused_slots then
    call('HSET', object.meta, 'narrowed', limit .. ' ' .. slot_list, 'alllimit', object.limit,
      'allslots', slot_state.list)
  end
end
local function hide_or_show(object)
  local must_hide = object.slots or object.pause
  if not must_hide and not object.limit then
    return -- they are shown already
  end
  local limit = must_hide and text(object.permits)
  if must_hide and object.is_hidden and object.limit == limit then
    return -- this number is hidden already
  end
  if not object.slots then
    call('HDEL', object.meta, 'limit', 'slots', 'idle', 'slotpauses', 'alllimit', 'allslots')
  end
  if must_hide then
    set(object, 'permits', '0')
    set(object, 'limit', limit)
    object.limit, object.is_hidden = limit, true
  else
    set(object, 'permits', text(object.permits))
    set(object, 'limit', nil)
    object.limit, object.is_hidden = false, false
  end
  object.changed = true
  local is_parent = object.keyed and not object.parent
  if is_parent then
    keys.renew_version(object) -- so that each key copies the new fields at its next use
  end
end
function limits.save(object)
  if not object.own_pause then
    pauses.remove(object)
  end
  hide_or_show(object)
  if object.slots then
    slots.save(object)
    narrow(object)
  end
end
lib[89] = limits
end
do
local set = lib[37]
local key_lists = lib[46]
local keys = lib[51]
local lasting_keys = lib[47]
local WEIGHT_OF_ENDLESS = 2 ^ 40
local function last_expiry(object)
  if object.count == 0 then
    return 0
  elseif object.count == 1 and object.ends then
    return object.ends
  end
  local _, last_end = unpack(call('ZRANGE', object.leases, '-1', '-1', 'WITHSCORES'))
  return last_end and score_of(last_end) or 0
end
local function used_until(object)
  local busy_until = math.max(last_expiry(object), 0, object.wanted)
  if object.waiters > 0 then
    busy_until = math.max(busy_until, NOW + WAITER_TTL) -- a waiter that does not call again is forgotten then
  end
  local ends = busy_until
  if object.own_pause then
    ends = math.max(busy_until, object.own_pause.ends)
  end
  local is_parent_deleted = object.is_orphan
  if ends == math.huge and is_parent_deleted then
    return ends, math.max(busy_until, NOW + MEMORY_TTL)
  end
  return ends, ends
end
local function renew_ttls(object, needed_until, margin)
  local expiry = math.max(NOW + object.keyttl, needed_until) + margin
  key_lists.end_parts({
    object.leases, object.weights, object.queue, object.ageing, object.waiting, object.events, object.meta .. ':saved',
  }, expiry)
  object.kept = lasting_keys.includes(object) and math.huge or expiry
  set(object, 'kept', end_of(object.kept))
  key_lists.keep_until(object, object.kept, {object.meta})
  lasting_keys.note_use(object, math.max(NOW, needed_until))
  keys.note_longest(object, object.span or 0)
end
local function needs_new_ttls(object, needed_until, margin)
  local expiry_if_unused = NOW + object.keyttl
  local is_kept_long_enough = object.kept >= math.max(expiry_if_unused, needed_until)
  local is_kept_no_longer = object.kept <= expiry_if_unused + margin
  if not is_kept_long_enough or not is_kept_no_longer then
    return true
  end
  local may_lack_ttls = object.has_new_parts or object.waiters > 0
  local has_given_long_lease = (object.span or 0) > object.ttl
  return may_lack_ttls or has_given_long_lease
end
local function conclude_key(object, holders)
  local ends, needed_until = used_until(object)
  local margin = object.keyttl / 4
  if lasting_keys.includes(object) or needs_new_ttls(object, needed_until, margin) then
    renew_ttls(object, needed_until, margin)
  elseif holders == 1 then
    call('PEXPIREAT', object.leases, text(object.kept))
  end
  local users = holders + object.waiters
  if object.own_pause then
    users = users + 1 -- so that a paused key is listed as busy
  end
  if ends == math.huge then
    users = users + WEIGHT_OF_ENDLESS
  end
  local deletable_at = not object.done and ends
  key_lists.note_use(object, users, deletable_at)
end
lib[90] = conclude_key
end
do
local prolong_for_grace = lib[82]
local check_types, record, save, set = lib[31], lib[35], lib[36], lib[37]
local conclude_key = lib[90]
local MENTIONS, keys = lib[49], lib[51]
local lasting_keys = lib[47]
local limits = lib[89]
local acquire_keys, id_of, lease_key, meta_of, spare_key = lib[3], lib[11], lib[14], lib[15], lib[21]
local plain = lib[65]
local forget, remember = lib[39], lib[45]
local shares = lib[69]
local slots = lib[88]
local EXPIRY_BATCHES = 200
local LONGEST_CALM = 3600000 -- ms for which `review` may be skipped
local OBJECTS_LIMIT = 100
local TYPES = {
  leases = 'zset', weights = 'hash', queue = 'zset', ageing = 'zset', waiting = 'hash', events = 'stream',
}
local lifecycle = {}
local STARTED = -2
local function entry_of(object, request)
  if object.window then
    return request.holder .. '#' .. (request.reserved or request.id)
  end
  return request.holder
end
local function in_use(object)
  object.count = object.count or call('ZCARD', object.leases)
  return object.count + object.extra
end
local function fits(object, holder, permits)
  local is_granting = object.epoch and not object.done and not object.pause
  local has_free_permits = is_granting and object.permits - in_use(object) >= permits
  if not has_free_permits then
    return false
  end
  if object.cap and not shares.allow(object, holder, permits) then -- the holder's namespace would exceed its share
    return false
  end
  if object.slots then -- named permits, of which some may be paused
    return #slots.idle(object) >= permits
  end
  return true
end
local function is_too_large(object, permits)
  return object.permits > 0 and permits > math.min(object.permits, object.cap or permits)
end
local function expect_end(object, moment)
  if moment < object.calm then
    object.calm = moment
    set(object, 'calm', text(moment))
  end
end
local function next_expiry(object)
  if not object.ends then
    local _, first_end = unpack(call('ZRANGE', object.leases, '0', '0', 'WITHSCORES'))
    object.ends = first_end and score_of(first_end) or math.huge
  end
  return object.ends
end
local function head_of(object)
  local is_queue_empty = object.waiters <= object.offers
  if is_queue_empty then
    return false
  elseif object.head == nil then
    object.head = call('ZRANGE', object.queue, '0', '0')[1] or false
  end
  return object.head
end
local function drop_lease(object, holder)
  if call('ZREM', object.leases, holder) == 0 then
    return false
  end
  call('UNLINK', lease_key(object, holder), spare_key(object, holder), acquire_keys(object.meta, holder))
  if object.count then
    object.count = object.count - 1
  end
  object.ends = false -- to be read again
  object.changed = true
  local permits = object.extra > 0 and call('HGET', object.weights, holder) -- false for a lease of one permit
  if permits then
    call('HDEL', object.weights, holder)
    object.extra = object.extra - (tonumber(permits) - 1)
    set(object, 'extra', text(object.extra))
  end
  if object.cap then
    shares.add(object, holder, -tonumber(permits or 1))
  end
  if object.slots then
    slots.note_end(object)
  end
  return true
end
local function return_lease(object, holder)
  if not drop_lease(object, holder) then
    return false
  end
  if object.expiries > 0 then
    forget(object, 'expired/' .. holder)
  end
  return true
end
local function end_lease(object, holder, expiry)
  drop_lease(object, holder)
  local was_unconfirmed = object.waiters > 0 and call('HGET', object.waiting, holder)
  if was_unconfirmed then
    call('HDEL', object.waiting, holder)
    object.waiters = object.waiters - 1
    object.lapsed = true -- further waiters may be dead too, so lib/requests checks them
    record(object, 'lapsed', holder, '', '', expiry)
  elseif not object.window then -- at a rate limit, every start ends so
    object.expiries = object.expiries + 1
    set(object, 'expiries', text(object.expiries))
    remember(object, 'expired/' .. holder, object.epoch or '')
    record(object, 'expired', holder, '', '', expiry)
  end
end
local function expire(object)
  for _ = 1, EXPIRY_BATCHES do
    local holders_and_ends = members_between(object.leases, '-inf', text(NOW), PAGE, 'WITHSCORES')
    for i = 1, #holders_and_ends, 2 do
      if not may_go_on() then
        return
      end
      local holder, expiry = holders_and_ends[i], holders_and_ends[i + 1]
      local is_prolonged = not object.window and prolong_for_grace(object, holder, expiry)
      if not is_prolonged then
        end_lease(object, holder, expiry)
      end
    end
    if #holders_and_ends < 2 * PAGE then
      break
    end
  end
end
local function review(object, had_waiters)
  object.waiters = call('HLEN', object.waiting)
  if object.waiters == 0 and not had_waiters then
    check_types(object, TYPES)
  elseif object.waiters > 0 and object.cap then
    shares.load_queued(object) -- which namespaces have waiters, for `maxPerNamespace`
  end
  object.expiry_before = next_expiry(object)
  object.head_before = head_of(object)
  if object.expiry_before <= NOW then
    expire(object)
  end
  if object.epoch and object.waiters == 0 then
    object.calm = math.min(next_expiry(object), NOW + LONGEST_CALM)
    set(object, 'calm', text(object.calm))
  end
end
local function expire_queue(object)
  for _, part in ipairs({object.queue, object.ageing, object.waiting}) do
    call('PEXPIRE', part, WAITER_TTL, 'NX')
  end
end
local function conclude_existing(object)
  local has_pause_or_slots = object.pause or object.slots
  local has_their_fields = object.limit or object.paused
  if has_pause_or_slots or has_their_fields then
    limits.save(object)
  end
  local needs_repair = object.parent and object.kept < math.huge and lasting_keys.includes(object)
  if object.parent and (object.changed or object.used or needs_repair) then
    local holders = in_use(object) - object.extra
    conclude_key(object, holders)
  end
  if object.cap then
    shares.save(object)
  end
end
local function conclude(object)
  if object.epoch then
    conclude_existing(object)
  elseif object.waiters > 0 and object.changed then
    expire_queue(object)
  end
  save(object)
end
local function terms_of(object)
  if not object.terms then
    local policy, bypass, watched, waited, longest, offered, guarded, several = unpack(call('HMGET', object.meta,
      'policy', 'bypass', 'watched', 'waited', 'longest', 'offered', 'guarded', 'several'))
    object.terms = {
      policy = policy, bypass = tonumber(bypass) or 0, watched = number_in(watched) or 0,
      waited = tonumber(waited) or 0, longest = tonumber(longest) or 0, offered = number_in(offered) or 0,
      guarded = number_in(guarded) or 0, several = several,
    }
  end
  return object.terms
end
local function new_object(id, meta, main_values)
  local epoch, permits, ttl, token, extra, grants, expiries, calm = unpack(main_values, 1, 8)
  local object = {
    id = id, meta = meta, leases = meta .. ':leases', weights = meta .. ':weights', queue = meta .. ':queue',
    ageing = meta .. ':ageing', waiting = meta .. ':waiting', events = meta .. ':events', epoch = epoch,
    permits = number_in(permits) or 0, ttl = tonumber(ttl) or 0, token = tonumber(token) or 0,
    extra = number_in(extra) or 0, grants = tonumber(grants) or 0, expiries = number_in(expiries) or 0,
    calm = number_in(calm) or 0, keyed = false, kept = 0, wanted = 0, features = {}, done = false, keyttl = WAITER_TTL,
    waiters = 0, changed = false, fields = {}, count = false, ends = false, offers = 0, skipped = 0,
    has_new_spec = false,
    head = nil, head_before = nil, expiry_before = nil, terms = nil, promoted = nil, moment = nil,
  }
  return object, calm, token
end
local function load_features(object, main_values, stored_token)
  local values, features = plain.read_further(object.meta, main_values)
  local keyed, kept, wanted, stored_sums = unpack(values, 1, 4)
  object.keyed, object.kept, object.wanted = keyed, kept and score_of(kept) or 0, number_in(wanted) or 0
  object.features, object.done, object.conflict = features, features.done or false, features.conflict
  object.cap, object.window = number_in(features.cap), number_in(features.window)
  object.keyttl = tonumber(features.keyttl) or WAITER_TTL
  if features.limit or features.paused or object.parent then
    limits.load(object, features.limit, features.paused) -- pauses, slots, and what a key inherits
  end
  if object.cap then
    shares.load(object, stored_sums, stored_token)
  end
end
local function open(id, meta, use)
  local main_values = meta == KEY and KEY_HASH or plain.read_main(meta)
  KEY_HASH = nil -- the call may write from now on
  local object, stored_calm, stored_token = new_object(id, meta, main_values)
  keys.note_parent(object)
  OBJECTS[#OBJECTS + 1] = object
  OBJECTS[id] = object
  if object.parent or not object.epoch or not plain.lacks_features(main_values) then
    load_features(object, main_values, stored_token)
  end
  if object.calm <= NOW then -- until then, neither the queue nor the leases need to be read
    review(object, stored_calm == '0')
  end
  keys.follow(object, use, lifecycle)
  if object.features.maxhold and object.epoch then
    lifecycle.review_leases(object) -- marks those that have exceeded maxHold
  end
  return object
end
local function check_count(objects)
  if objects > OBJECTS_LIMIT then
    error('KONDUCTOR a request may name ' .. OBJECTS_LIMIT .. ' objects, got ' .. objects, 0)
  end
end
local function object_for(use)
  return open(id_of(KEY), KEY, use)
end
local function object_of_key()
  return object_for(MENTIONS)
end
local function object_named(id, use)
  return OBJECTS[id] or open(id, meta_of(id), use or MENTIONS)
end
lib[91] = STARTED
lib[92] = check_count
lib[93] = conclude
lib[94] = drop_lease
lib[95] = end_lease
lib[96] = entry_of
lib[97] = expect_end
lib[98] = fits
lib[99] = head_of
lib[100] = in_use
lib[101] = is_too_large
lib[102] = lifecycle
lib[103] = next_expiry
lib[104] = object_for
lib[105] = object_named
lib[106] = object_of_key
lib[107] = return_lease
lib[108] = terms_of
end
do
local pod_fields = lib[67]
local record, set = lib[35], lib[37]
local is_pod = lib[74]
local guest_of, lease_key = lib[7], lib[14]
local entry_of, expect_end = lib[96], lib[97]
local shares = lib[69]
local slots = lib[88]
local function moment_after(ttl)
  return ttl == 0 and math.huge or NOW + ttl
end
local function ttl_for(request, object)
  if object.window then
    return object.window -- a start counts until it has left the window
  end
  local asks_for_default = request.ttl < 0
  if asks_for_default and object.ttl then -- a key whose parent has a damaged `ttl` has none
    return object.ttl
  end
  return request.ttl
end
local function moment_for(request, object)
  return moment_after(ttl_for(request, object))
end
local function note_span(object, moment)
  if object.parent then
    object.span = math.max(object.span or 0, moment - NOW)
  end
end
local function ttl_after_deletion(object, holder)
  local is_bound_to_pod = call('HGET', lease_key(object, holder), 'grace')
  return is_bound_to_pod and BOUND_LEASE_TTL or MEMORY_TTL
end
local function keep_endless(object, holder, redis_key)
  local exists = object.epoch
  if exists then
    call('PERSIST', redis_key)
  else
    call('PEXPIRE', redis_key, ttl_after_deletion(object, holder))
  end
end
local function set_expiry(object, holder, moment)
  local lease_hash = lease_key(object, holder)
  if moment == math.huge then
    keep_endless(object, holder, lease_hash)
    call('ZADD', object.leases, '+inf', holder)
  else
    call('PEXPIREAT', lease_hash, text(moment))
    call('ZADD', object.leases, text(moment), holder)
    expect_end(object, moment)
  end
  note_span(object, moment)
  object.ends = false -- the first expiry must be read again
  object.changed = true
end
local function set_permits(object, holder, permits, permits_before)
  if permits == 1 then
    call('HDEL', object.weights, holder)
  else
    call('HSET', object.weights, holder, text(permits))
  end
  object.extra = object.extra + permits - permits_before
  object.has_new_parts = true -- `weights` may be new, and so lack the TTL of its key
  if object.cap then
    shares.add(object, holder, permits - permits_before)
  end
  set(object, 'extra', text(object.extra))
end
local function add_lease(object, holder, moment)
  if call('ZADD', object.leases, 'NX', end_of(moment), holder) == 0 then
    return false
  end
  if object.count == 0 then
    object.ends = moment
  elseif object.ends then
    object.ends = math.min(object.ends, moment)
  end
  if object.count then
    object.count = object.count + 1
  end
  if object.cap then
    shares.add(object, holder, 1)
  end
  if guest_of(holder) then
    set(object, 'shared', '1') -- a holder from another namespace has used the object
  end
  note_span(object, moment)
  expect_end(object, moment)
  return true
end
local function owner_fields(request, is_unconfirmed)
  local fields = is_unconfirmed and {'claim', '1'} or {}
  local pod_field, uid_field = pod_fields(request.holder) -- a holder from another namespace has fields of its own
  if request.pod ~= '' then
    fields[#fields + 1], fields[#fields + 2] = pod_field, request.pod
  end
  if request.uid ~= '' then
    fields[#fields + 1], fields[#fields + 2] = uid_field, request.uid
  end
  if request.node ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'node', request.node
  end
  if request.client ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'client', request.client
  end
  return fields
end
local function count_transition(object, holder)
  local last_holder, transitions = unpack(call('HMGET', object.meta, 'last', 'transitions'))
  if last_holder == holder then
    return
  end
  set(object, 'last', holder)
  if last_holder then
    set(object, 'transitions', text((tonumber(transitions) or 0) + 1))
  end
end
local function grant_fields(request)
  local fields = {}
  if is_pod(request.pod) and request.pod ~= request.holder then
    fields[#fields + 1], fields[#fields + 2] = 'pod', request.pod
  end
  if request.since then
    fields[#fields + 1], fields[#fields + 2] = 'waited', text(math.max(0, NOW - request.since))
  end
  return fields
end
local function describe_lease(object, request, permits, moment, is_unconfirmed)
  object.token = math.max(object.token + 1, NOW_US)
  object.grants = object.grants + 1
  local is_lease_resource = string.sub(object.id, 1, #'lease/') == 'lease/'
  if is_lease_resource then
    count_transition(object, request.holder)
  end
  local holder = entry_of(object, request)
  local token, permits_text, ends = text(object.token), text(permits), end_of(moment)
  if permits ~= 1 then
    set_permits(object, holder, permits, 1)
  end
  local lease_hash = lease_key(object, holder)
  call('HSET', lease_hash, 'token', token, 'permits', permits_text, 'since', text(NOW),
    'ttl', text(ttl_for(request, object)), 'request', request.id, unpack(owner_fields(request, is_unconfirmed)))
  local slot_names = object.slots and slots.take(object, permits, holder) -- slots are permits with names
  if slot_names then
    call('HSET', lease_hash, 'slots', slot_names)
  end
  if moment ~= math.huge then
    call('PEXPIREAT', lease_hash, ends)
  end
  set(object, 'token', token)
  set(object, 'grants', text(object.grants))
  record(object, 'granted', request.holder, token, permits_text, ends, '', slot_names, grant_fields(request))
  return token
end
local function grant(object, request, permits, moment, is_unconfirmed)
  add_lease(object, entry_of(object, request), moment)
  return describe_lease(object, request, permits, moment, is_unconfirmed)
end
lib[109] = add_lease
lib[110] = describe_lease
lib[111] = grant
lib[112] = keep_endless
lib[113] = moment_after
lib[114] = moment_for
lib[115] = set_expiry
lib[116] = set_permits
lib[117] = ttl_after_deletion
lib[118] = ttl_for
end
do
local LONGEST_OUTAGE = lib[80]
local keep_endless = lib[112]
local client_of = lib[72]
local acquire_keys = lib[3]
local AFTER_ALL_TEXT = '\127' -- sorts after every printable ASCII character
local acquires = {}
local function entry(member, moment)
  local sortable_end = moment == math.huge and 'inf' or string.format('%017.0f', moment)
  return client_of(member) .. '\n' .. sortable_end .. '\n' .. member
end
function acquires.clear(lease)
  call('UNLINK', acquire_keys(lease.object.meta, lease.holder))
end
function acquires.end_of(lease, member)
  local by_end = acquire_keys(lease.object.meta, lease.holder)
  return score_of(call('ZSCORE', by_end, member) or '')
end
function acquires.at(lease, rank)
  local by_end = acquire_keys(lease.object.meta, lease.holder)
  local name, ends = unpack(weigh(call('ZRANGE', by_end, text(rank), text(rank), 'WITHSCORES')))
  return name and {name = name, ends = score_of(ends)}
end
function acquires.before(lease, moment)
  local by_end = acquire_keys(lease.object.meta, lease.holder)
  return members_between(by_end, '(' .. text(NOW), '(' .. end_of(moment), LONGEST_ARGS)
end
function acquires.beginning_with(lease, prefix, limit)
  local _, by_client = acquire_keys(lease.object.meta, lease.holder)
  local highest, lowest = '(' .. prefix .. AFTER_ALL_TEXT, '[' .. prefix
  local entries = read_pages(limit, function(from, count)
    return call('ZRANGE', by_client, highest, lowest, 'BYLEX', 'REV', 'LIMIT', from, count)
  end)
  local list = {}
  for _, stored in ipairs(entries) do
    local end_text, name = string.match(stored, '^[^\n]*\n([^\n]*)\n(.*)')
    local ends = score_of(end_text or '')
    if ends then
      list[#list + 1] = {name = name, ends = ends}
    end
  end
  return list
end
function acquires.of_client(lease, client, limit)
  return acquires.beginning_with(lease, client .. '\n', limit)
end
function acquires.put(lease, member, moment)
  local by_end, by_client = acquire_keys(lease.object.meta, lease.holder)
  local former_end = acquires.end_of(lease, member)
  if former_end then
    call('ZREM', by_client, entry(member, former_end))
  end
  if moment then
    call('ZADD', by_end, end_of(moment), member)
    call('ZADD', by_client, '0', entry(member, moment))
  elseif former_end then
    call('ZREM', by_end, member)
  end
  return former_end ~= nil
end
function acquires.put_all(lease, client, moment)
  for _, acquire in ipairs(acquires.of_client(lease, client, LONGEST_ARGS)) do
    if may_go_on() then -- false once the call has used up its budget of loop iterations
      acquires.put(lease, acquire.name, moment)
    end
  end
end
function acquires.keep(lease)
  local last = acquires.at(lease, -1)
  if not last then
    return
  end
  for _, key in ipairs({acquire_keys(lease.object.meta, lease.holder)}) do
    if last.ends == math.huge then
      keep_endless(lease.object, lease.holder, key) -- removes the TTL, unless the object was deleted
    else
      call('PEXPIREAT', key, text(last.ends + LONGEST_OUTAGE))
    end
  end
end
lib[119] = acquires
end
do
local acquires = lib[119]
local keep_spare, prolong_spare, read_pulse = lib[81], lib[83], lib[84]
local moment_after, set_expiry = lib[113], lib[115]
local MEMBER, MEMBERS_LIMIT, client_of, is_crowded, member_name, read_members, uid_of = lib[70], lib[71],
  lib[72], lib[73], lib[75], lib[76], lib[79]
local lease_key, spare_key = lib[14], lib[21]
local return_lease = lib[107]
local recall, remember = lib[42], lib[45]
local FEW_FIELDS = 50 -- a hash up to this size is read whole whenever a member leaves
local SLACK = 1000 -- ms by which a lease with a larger hash may outlast its last member
local SHOWN_OF_A_CLIENT = 20 -- the most acquires of one client that a status lists
local SPACE = 32 -- the byte of ' '
local membership = {}
function membership.read(object, holder)
  local key = lease_key(object, holder)
  local token, ttl, permits, claimed, request_id, guest_pod, guest_uid, pod,
    uid, node, client, is_shared, is_hold, slots, listed, adopted =
    unpack(weigh(call('HMGET', key, 'token', 'ttl', 'permits', 'claim', 'request', 'guestpod', 'guestuid', 'pod',
      'uid', 'node', 'client', 'shared', 'hold', 'slots', 'listed', 'adopted')))
  if not token then
    return nil
  end
  pod, uid = guest_pod or pod, guest_uid or uid -- a pod of another namespace has fields of its own
  local member = not is_shared and member_name(pod, uid, node, client)
  return {
    object = object, holder = holder, key = key, token = token, ttl = tonumber(ttl), permits = number_in(permits),
    claimed = claimed, request = request_id, pod = pod, uid = uid, client = client, is_hold = is_hold and true,
    slots = slots, listed = listed, adopted = adopted,
    only_client = member and client_of(member), only_member = not listed and member,
  }
end
local function set_or_remove(key, field, value)
  if value then
    call('HSET', key, field, value)
  else
    call('HDEL', key, field)
  end
end
function membership.set(lease, field, value)
  local spare = spare_key(lease.object, lease.holder)
  local has_spare = try('HGET', spare, 'token') == lease.token
  set_or_remove(lease.key, field, value)
  if has_spare then
    set_or_remove(spare, field, value)
  end
end
local function end_of_lease(lease)
  return score_of(call('ZSCORE', lease.object.leases, lease.holder) or '0')
end
local function end_of_client(lease, client)
  if not lease.only_client then
    return score_of(call('HGET', lease.key, MEMBER .. client) or '')
  elseif lease.only_client == client then
    return end_of_lease(lease)
  end
  return nil
end
local function with_grace(name, ends)
  if not ends then
    return 0
  end
  local is_in_pod = string.byte(name) ~= SPACE -- outside pods, the uid at the beginning of the name is empty
  if ends <= NOW and is_in_pod then
    local grace_until, moving_until = read_pulse() -- after an outage, and after a change of Redis' address
    return math.max(grace_until, moving_until)
  end
  return ends
end
local function living_clients(lease)
  local clients = {}
  for _, stored in ipairs(read_members(lease.key)) do
    local ends = with_grace(stored.name, score_of(stored.value) or 0)
    if ends > NOW then
      clients[#clients + 1] = {name = stored.name, ends = ends}
    end
  end
  return clients
end
function membership.clients(lease)
  if lease.only_client then
    return {{name = lease.only_client}}
  end
  return living_clients(lease)
end
local function last_acquire_end(lease, client)
  local last = acquires.of_client(lease, client, 1)[1]
  return last and last.ends
end
local function reconcile(lease, client)
  local ends = end_of_client(lease, client)
  local listed_end = last_acquire_end(lease, client)
  if ends == listed_end then
    return ends
  end
  if listed_end then
    acquires.put_all(lease, client, ends)
  else
    acquires.put(lease, client, ends) -- a client without listed acquires is a member under its own name
  end
  acquires.keep(lease) -- renews the TTL of the lists
  return ends
end
local function list_only_acquire(lease)
  acquires.put(lease, lease.only_member, end_of_lease(lease))
  local client_part = string.match(lease.only_client, '^%S* %S* (%S*)') -- of '<uid> <node> <client> <pod>'
  call('HSET', lease.key, 'client', client_part or '')
end
local function list_shared_acquires(lease)
  for _, stored in ipairs(read_members(lease.key)) do
    local client = client_of(stored.name)
    local is_acquire = client ~= stored.name
    if is_acquire then
      local ends = score_of(stored.value) or 0
      acquires.put(lease, stored.name, ends)
      call('HDEL', lease.key, stored.field)
      local client_ends = math.max(ends, end_of_client(lease, client) or 0)
      call('HSET', lease.key, MEMBER .. client, end_of(client_ends))
    end
  end
end
local function list_acquires(lease)
  if lease.listed then
    return
  end
  acquires.clear(lease) -- a lease that has ended in a format before 5 has left the lists behind
  if lease.only_member then
    list_only_acquire(lease)
  else
    list_shared_acquires(lease)
  end
  call('HSET', lease.key, 'listed', '1', 'request', '')
  lease.listed, lease.only_member = true, false
  acquires.keep(lease)
  local may_have_pod = lease.uid or not lease.only_client -- only pods get the grace period
  if may_have_pod then
    keep_spare(lease.object, lease.holder, end_of_lease(lease))
  end
end
function membership.share(lease)
  if lease.only_client then
    list_acquires(lease)
    local ends = end_of_lease(lease)
    call('HDEL', lease.key, 'pod', 'uid', 'guestpod', 'guestuid', 'node', 'client')
    call('HSET', lease.key, 'shared', '1', MEMBER .. lease.only_client, end_of(ends))
    lease.only_client = false
    keep_spare(lease.object, lease.holder, ends)
  end
end
local function listed_client_near_end(lease, earliest_end)
  local last_acquire = acquires.at(lease, -1)
  if not last_acquire then
    return nil
  end
  local client = client_of(last_acquire.name)
  local ends = with_grace(client, reconcile(lease, client))
  if ends > NOW and math.max(ends, earliest_end) + SLACK >= end_of_lease(lease) then
    return {name = client, ends = ends}
  end
  return nil
end
local function last_client(lease, earliest_end)
  local is_large = call('HLEN', lease.key) > FEW_FIELDS
  local estimate = is_large and listed_client_near_end(lease, earliest_end)
  if estimate then
    return estimate, true
  end
  local last
  for _, client in ipairs(living_clients(lease)) do
    if not last or client.ends > last.ends then
      last = client
    end
  end
  return last, false
end
function membership.prolong(lease, moment)
  if moment > end_of_lease(lease) then
    set_expiry(lease.object, lease.holder, moment)
    prolong_spare(lease.object, lease.holder, moment)
  end
end
function membership.settle(lease)
  local earliest_end = lease.is_hold and moment_after(lease.ttl) or 0
  local last, is_estimate = last_client(lease, earliest_end)
  local moment = math.max(earliest_end, last and last.ends or 0)
  if moment <= NOW then
    return_lease(lease.object, lease.holder)
    return false
  elseif is_estimate then
    membership.prolong(lease, moment) -- never shortens it, because an unlisted client may end later
  else
    set_expiry(lease.object, lease.holder, moment)
    keep_spare(lease.object, lease.holder, moment)
  end
  return true
end
local function update_only_client(lease, client, last_end)
  local ends = with_grace(client, last_end)
  if ends <= NOW then
    local has_ended = return_lease(lease.object, lease.holder)
    return not has_ended
  end
  set_expiry(lease.object, lease.holder, ends)
  if lease.uid then
    keep_spare(lease.object, lease.holder, ends)
  end
  return true
end
local function update_client(lease, client, former_end)
  local ends = last_acquire_end(lease, client)
  acquires.keep(lease)
  if lease.only_client then
    return update_only_client(lease, client, ends)
  end
  membership.set(lease, MEMBER .. client, ends and end_of(ends))
  local ends_no_sooner = ends and ends >= (former_end or 0)
  if ends_no_sooner then
    membership.prolong(lease, ends)
    return true
  end
  return membership.settle(lease)
end
local function forget_ended(lease)
  local first = acquires.at(lease, 0)
  local seems_ended = first and with_grace(first.name, first.ends) <= NOW
  if not seems_ended then
    return
  end
  local client = client_of(first.name)
  reconcile(lease, client) -- the hash may have a later end
  if with_grace(client, acquires.end_of(lease, first.name)) <= NOW then
    acquires.put(lease, first.name, nil)
  end
  if not last_acquire_end(lease, client) then
    membership.set(lease, MEMBER .. client, nil)
  end
end
function membership.renew(lease, member, moment)
  local client = client_of(member)
  list_acquires(lease)
  if client ~= lease.only_client then
    membership.share(lease)
  end
  local former_end = reconcile(lease, client)
  local was_listed = acquires.put(lease, member, moment)
  update_client(lease, client, former_end)
  if not lease.only_client then
    prolong_spare(lease.object, lease.holder, end_of_lease(lease))
  end
  if not was_listed then
    lease.object.changed = true
    forget_ended(lease)
  end
  return not former_end
end
function membership.renew_all(lease, moment)
  if lease.listed then
    for _, member in ipairs(acquires.before(lease, moment)) do
      if may_go_on() then
        acquires.put(lease, member, moment)
      end
    end
  end
  acquires.keep(lease)
  for _, client in ipairs(living_clients(lease)) do
    membership.set(lease, MEMBER .. client.name, end_of(math.max(moment, client.ends)))
  end
  membership.prolong(lease, moment)
end
function membership.leave(lease, member, whole_client)
  local client = client_of(member)
  whole_client = whole_client or client == member
  local is_last = member == lease.only_member or (whole_client and client == lease.only_client)
  if is_last then
    local has_ended = return_lease(lease.object, lease.holder)
    return not has_ended, true
  end
  local is_held_by_another = lease.only_member or (lease.only_client and client ~= lease.only_client)
  if is_held_by_another then
    return true, false
  end
  list_acquires(lease)
  local former_end = reconcile(lease, client)
  if not former_end then
    return true, false
  end
  if whole_client then
    acquires.put_all(lease, client, nil)
  else
    local was_listed = acquires.put(lease, member, nil)
    if not was_listed then
      return true, false
    end
  end
  lease.object.changed = true
  return update_client(lease, client, former_end), true
end
local function candidates_of_pod(lease, uid)
  local listed = acquires.beginning_with(lease, uid .. ' ', LONGEST_ARGS)
  if #listed > 0 and call('HLEN', lease.key) > FEW_FIELDS then
    return listed
  end
  return read_members(lease.key)
end
function membership.leave_pod(lease, uid)
  list_acquires(lease)
  local has_left, is_removed = false, {}
  for _, member in ipairs(candidates_of_pod(lease, uid)) do
    local client = client_of(member.name)
    if uid_of(client) == uid and not is_removed[client] then
      has_left = true
      is_removed[client] = true
      acquires.put_all(lease, client, nil)
      membership.set(lease, MEMBER .. client, nil)
    end
  end
  acquires.keep(lease)
  if not has_left then
    return true, false
  end
  return membership.settle(lease), true
end
function membership.note_left(object, holder, member)
  remember(object, 'released/' .. holder .. '\n' .. member, text(NOW))
end
function membership.left_at(object, holder, member)
  return tonumber(recall(object, 'released/' .. holder .. '\n' .. member) or '') or 0
end
function membership.has_client(lease, member)
  local client = client_of(member)
  return with_grace(client, end_of_client(lease, client)) > NOW
end
function membership.end_of(lease, member)
  local client = client_of(member)
  return math.min(with_grace(client, end_of_client(lease, client)), end_of_lease(lease))
end
function membership.pods(lease)
  local uids = {}
  for _, client in ipairs(membership.clients(lease)) do
    uids[uid_of(client.name)] = true
  end
  return uids
end
function membership.any_client(lease)
  if lease.only_client then
    return lease.only_client
  end
  local client = last_client(lease, math.huge) -- with math.huge, any estimate will do
  return client and client.name
end
function membership.is_crowded(lease, member)
  if lease.only_client then
    return false
  end
  local function remove_if_ended(stored)
    local has_ended = with_grace(stored.name, score_of(stored.value) or 0) <= NOW
    if has_ended then
      membership.set(lease, stored.field, nil)
    end
    return has_ended
  end
  return is_crowded(lease.key, client_of(member), remove_if_ended)
end
local function living_acquires(lease, client)
  local names = {}
  if lease.listed and may_go_on() then
    for _, acquire in ipairs(acquires.of_client(lease, client, SHOWN_OF_A_CLIENT + 1)) do
      if with_grace(acquire.name, acquire.ends) > NOW then
        names[#names + 1] = acquire.name
      end
    end
  end
  return names
end
function membership.list(lease)
  local clients = membership.clients(lease)
  local texts, further_names_left = {}, MEMBERS_LIMIT - #clients
  for _, client in ipairs(clients) do
    local names = living_acquires(lease, client.name)
    local most_shown = math.min(SHOWN_OF_A_CLIENT, 1 + further_names_left)
    if #names == 0 or #names > most_shown then
      names = {client.name}
    end
    further_names_left = further_names_left - (#names - 1)
    texts[#texts + 1] = table.concat(names, '\n')
  end
  return texts
end
lib[120] = membership
end
do
local MEMBERS_LIMIT = lib[71]
local membership = lib[120]
local STEPS_LISTED = 100
local LEFT_PODS_LISTED = 20
local LINES_PER_ITERATION = 20
local hold_pods = {}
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
local function do_replacements_wait(hold)
  local last_asked_at = tonumber(hold.asked) or 0
  return last_asked_at + CLAIM_WINDOW > NOW
end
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
function hold_pods.is_replaced(hold, uid)
  for _, pod in ipairs(read_pods(hold)) do
    if pod.uid == uid then
      return hold_pods.predecessor(hold, {uid = uid, step = pod.step, index = pod.index, parallelism = 1}) ~= nil
    end
  end
  return false
end
function hold_pods.step_number(hold, step)
  for position, line in ipairs(lines_of(hold.steps)) do
    local listed_step = string.match(line, '^%S* (.*)')
    if listed_step == step then
      return position
    end
  end
  return nil
end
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
lib[121] = hold_pods
end
do
local hold_pods = lib[121]
local HISTORY_LENGTH = lib[27]
local membership = lib[120]
local hold_key, holds_key, meta_of, split_id = lib[9], lib[10], lib[15], lib[23]
local lifecycle, object_named = lib[102], lib[105]
local FIELDS, records = lib[1], lib[2]
local slots = lib[88]
local WEEK = 604800000
local MOST_RECORDS = 1000 -- of an object with all its keys
local MOST_SHOWN = 50 -- records in a reply
local COMPLETE_OUTCOMES = {Opened = true, JobEnded = true, Unknown = true} -- they leave no run to continue
local ERA = 2 ^ 42 -- more ms than any clock shows
local SCORE_LEAD = 1000 -- ms by which pods that join at once may push `hold.seen` ahead of the clock
local STORED = {'asked', 'checked'}
for i = 1, #FIELDS.hold do
  STORED[#STORED + 1] = FIELDS.hold[i]
end
local hold_records = {}
local function entry_of(hold)
  return hold.lock .. '\n' .. hold.holder
end
local function record_key(hold)
  return hold_key({meta = meta_of(hold.lock)}, hold.holder)
end
local function index_of(object_id)
  local keyed_object_id = split_id(object_id) -- nil unless the object is a key
  return meta_of(keyed_object_id or object_id) .. ':holds'
end
function hold_records.is_complete(hold)
  return COMPLETE_OUTCOMES[hold.outcome or '']
end
function hold_records.track(hold, score)
  hold.seen = score
  call('ZADD', holds_key(), text(score), entry_of(hold))
  call('PEXPIRE', holds_key(), WEEK)
end
function hold_records.untrack(hold)
  hold.seen = nil
  call('ZREM', holds_key(), entry_of(hold))
end
local function read(object_id, holder)
  local stored = records.load(record_key({lock = object_id, holder = holder}), STORED)
  local hold = {stored = stored}
  for name, value in pairs(stored) do
    hold[name] = value
  end
  hold.lock, hold.holder = object_id, holder
  return hold
end
local function write(hold)
  for _, name in ipairs(STORED) do
    local value, stored_value = hold[name], hold.stored[name]
    if value and value ~= stored_value then
      call('HSET', record_key(hold), name, value)
    elseif not value and stored_value then
      call('HDEL', record_key(hold), name)
    end
    hold.stored[name] = value
  end
end
local function read_entry(entry)
  local object_id, holder = string.match(entry, '^([^\n]*)\n?(.*)')
  return read(object_id, holder)
end
local function index_score(hold)
  local moment = tonumber(hold.ended or hold.since) or NOW
  if hold.state == 'active' then
    return moment + ERA
  elseif hold_records.is_complete(hold) then
    return moment - ERA
  end
  return moment
end
local function drop_lowest(index)
  local lowest_entry = members(index, 0, 1)[1]
  local hold = read_entry(lowest_entry)
  call('ZREMRANGEBYRANK', index, 0, 0)
  if hold.state ~= 'active' then
    call('UNLINK', record_key(hold))
  end
end
function hold_records.save(hold, ttl)
  ttl = ttl or WEEK
  hold.since = hold.since or text(NOW)
  local index = index_of(hold.lock)
  write(hold)
  call('PEXPIRE', record_key(hold), text(ttl))
  call('ZADD', index, text(index_score(hold)), entry_of(hold))
  if call('PTTL', index) < ttl then
    call('PEXPIRE', index, text(ttl))
  end
  if call('ZCARD', index) > MOST_RECORDS then
    drop_lowest(index)
  end
end
function hold_records.activate(hold)
  local lease = hold.lease
  if hold.state ~= 'active' then
    hold.granted = text(NOW)
  end
  hold.state = 'active'
  hold.outcome, hold.ended, hold.overtakenby = nil, nil, nil
  hold.token, hold.slots = lease.token, lease.slots
  hold.room = text(math.max(0, hold.object.permits - (lease.permits or 1)))
end
local function parse_event(entry_id, names_and_values)
  local event = {}
  for i = 1, #names_and_values, 2 do
    local name, value = names_and_values[i], names_and_values[i + 1]
    event[name] = value
  end
  event.at = tonumber(string.match(entry_id, '^%d+'))
  return event
end
local function read_grants(object)
  local grants, from = {}, '-'
  local most_events = 2 * tonumber(HISTORY_LENGTH) -- Redis trims a stream only approximately
  for _ = 1, most_events, PAGE do
    local page = call('XRANGE', object.events, from, '+', 'COUNT', PAGE)
    for _, stream_entry in ipairs(page) do
      local entry_id, names_and_values = unpack(stream_entry)
      local event = parse_event(entry_id, weigh(names_and_values))
      STEPS = STEPS - 1
      if event.type == 'granted' then
        grants[#grants + 1] = event
      end
      from = '(' .. entry_id
    end
    if #page < PAGE then
      break
    end
  end
  return grants
end
local function grants_of(object)
  if not object.past_grants or object.past_grants.token ~= object.token then
    object.past_grants = read_grants(object)
    object.past_grants.token = object.token
  end
  return object.past_grants
end
local function would_have_excluded(hold, grant)
  local permits, permits_left = tonumber(grant.permits) or 1, tonumber(hold.room) or 0
  return permits > permits_left or slots.overlap(grant.slots, hold.slots)
end
local function overtaker_of(hold)
  local token, ended = tonumber(hold.token) or 0, tonumber(hold.ended) or 0
  for _, grant in ipairs(grants_of(hold.object)) do
    local is_after_hold = (tonumber(grant.token) or 0) > token and grant.at + SCORE_LEAD >= ended
    if is_after_hold and grant.holder ~= hold.holder and would_have_excluded(hold, grant) then
      return grant.holder
    end
  end
  local has_other_slots = hold.slots and hold.lease and not slots.overlap(hold.lease.slots, hold.slots)
  if has_other_slots then
    return 'other slots than ' .. hold.slots .. ' (paused, taken or removed)'
  end
  return nil
end
local function may_be_overtaken(hold)
  return hold.ended and hold.steps and not hold.overtakenby and not hold_records.is_complete(hold)
end
function hold_records.superseded_score()
  return -NOW
end
function hold_records.read_score(score)
  return math.abs(score), score < 0
end
local function update_state(hold)
  local is_held = hold.lease and hold.lease.is_hold
  local is_tracked = hold.seen
  local has_unrecorded_lease = is_held and hold.token ~= hold.lease.token
  local lacks_record = is_tracked and not hold.token
  if has_unrecorded_lease or lacks_record then
    hold.unlisted, hold.token = '1', '0'
    hold_pods.add_step(hold, '', '') -- a step without a name stands for their work
  end
  if is_held then
    hold_records.activate(hold)
  elseif is_tracked then
    local last_held_at, is_superseded = hold_records.read_score(hold.seen)
    hold.state = is_superseded and 'superseded' or 'lost'
    hold.ended = hold.ended or text(last_held_at)
  elseif hold.state and hold.state ~= 'waiting' and not hold.outcome then
    hold.state, hold.outcome = 'finished', 'Unknown'
    hold.ended = hold.ended or text(NOW)
    hold.overtakenby = nil
  end
end
local function superseded_at(hold)
  if not hold.seen then
    return tonumber(hold.ended)
  end
  local moment = hold_records.read_score(hold.seen)
  return moment
end
local function forget_loss_after_reset(hold)
  local exists = hold.object.epoch
  if not exists then
    return
  end
  local reset_at_us = tonumber(lifecycle.former_epoch(hold.object))
  local lost_at = superseded_at(hold)
  if reset_at_us and lost_at and lost_at < math.floor(reset_at_us / 1000) then
    hold.state = hold.outcome and 'finished' or 'waiting'
    hold_records.untrack(hold)
  end
end
function hold_records.load(object, holder)
  local hold = read(object.id, holder)
  hold.object = object
  local has_live_lease = score_of(call('ZSCORE', object.leases, holder) or '0') > NOW
  if has_live_lease then
    hold.lease = membership.read(object, holder)
  end
  hold.seen = tonumber(call('ZSCORE', holds_key(), entry_of(hold)) or '')
  update_state(hold)
  if hold.state == 'superseded' then
    forget_loss_after_reset(hold)
  end
  hold_pods.update(hold)
  if may_be_overtaken(hold) and hold.checked ~= text(object.token) then
    hold.overtakenby = overtaker_of(hold)
    hold.checked = text(object.token)
  end
  local has_record = hold.stored.state
  if has_record then
    write(hold) -- keeps the record's TTL
  elseif hold.state then
    hold_records.save(hold)
  end
  return hold
end
local function may_be_outdated(hold)
  local has_joined_pods = string.find(hold.pods or '', ' joined ', 1, true)
  return has_joined_pods or not hold_records.is_complete(hold)
end
local function is_abandoned(hold)
  local is_queued = call('HGET', hold.object.waiting, hold.holder)
  return hold.state == 'waiting' and not hold.ended and not hold.lease and not is_queued
end
local function hold_to_show(index, entry)
  local hold = read_entry(entry)
  if not hold.state or index_of(hold.lock) ~= index then -- the record has expired, or a user has written the entry
    return nil
  end
  if may_be_outdated(hold) and may_go_on() then
    hold = hold_records.load(object_named(hold.lock), hold.holder)
    if is_abandoned(hold) then
      return nil
    end
  end
  return hold
end
function hold_records.tabulate(object, limit)
  local index, rows = index_of(object.id), {}
  for _, entry in ipairs(members(index, 0, math.min(limit, MOST_SHOWN), 'REV')) do
    local hold = hold_to_show(index, entry)
    if hold then
      rows[#rows + 1] = hold
    else
      call('ZREM', index, entry)
    end
  end
  return records.tabulate(rows, FIELDS.hold)
end
function hold_records.restore(hold)
  local present = read(hold.lock, hold.holder)
  local has_begun_again = present.granted
  local has_never_begun = hold.state == 'waiting' and not hold.ended
  if has_begun_again or has_never_begun then
    return
  end
  hold.stored = present.stored
  hold_records.save(hold)
  local was_tracked = hold.state ~= 'waiting' and not hold.outcome
  if not was_tracked then
    return
  end
  if hold.state == 'superseded' then
    hold_records.track(hold, hold_records.superseded_score())
  else
    hold_records.track(hold, tonumber(hold.ended) or NOW)
  end
end
lib[122] = hold_records
end
do
local hold_pods = lib[121]
local hold_records = lib[122]
local record = lib[35]
local member_name = lib[75]
local membership = lib[120]
local holds_key = lib[10]
local BARRIER_OUTCOMES = {Opened = true, Failed = true, Deleted = true}
local holds = {}
function holds.let_go(hold, reason)
  hold.object.changed = true
  if hold.state ~= 'active' then
    return
  end
  call('HDEL', hold.lease.key, 'hold')
  hold.lease.is_hold = false
  hold.ended = text(NOW)
  local lease_lives_on = membership.settle(hold.lease)
  if not lease_lives_on then
    record(hold.object, 'released', hold.holder, hold.token, '', reason)
  end
end
function holds.finish(hold, outcome, record_ttl)
  local was_active = hold.state == 'active'
  if was_active and BARRIER_OUTCOMES[outcome] then
    record(hold.object, 'hold-ended', hold.holder, hold.token, '', outcome)
  end
  holds.let_go(hold, 'its hold has ended')
  if was_active then
    hold.state = 'finished'
  end
  hold.outcome = outcome
  if hold_records.is_complete(hold) then
    hold.overtakenby = nil -- no step is left that another holder could have disturbed
  end
  hold_records.untrack(hold)
  hold_records.save(hold, record_ttl)
end
function holds.supersede(object, holder, run)
  local hold = hold_records.load(object, holder)
  holds.let_go(hold, 'its hold was superseded')
  hold.state = 'superseded'
  hold.outcome = nil
  hold.token = hold.token or '0' -- it may never have had a lease
  hold.run = hold.run or run
  hold_records.track(hold, hold_records.superseded_score()) -- sets `hold.seen` to minus NOW
  hold_records.save(hold)
end
local function forget_run(hold)
  hold.since = nil
  hold.steps = nil
end
local function forget_pods(hold)
  hold.pods = nil
  hold.unlisted = nil
end
function holds.wait_again(hold, from_start)
  local is_complete = hold_records.is_complete(hold)
  if is_complete then
    forget_run(hold)
  end
  if from_start or is_complete then
    hold.ended = nil
    hold.overtakenby = nil
    forget_pods(hold)
  end
  hold.state = 'waiting'
  hold.outcome = nil
  hold.object.changed = true
  hold_records.untrack(hold)
end
local function is_out_of_turn(hold, request)
  local is_other_run = hold.run and hold.run ~= request.run
  if not hold.overtakenby or is_other_run then
    return false
  end
  local step_number = request.step ~= '' and hold_pods.step_number(hold, request.step)
  if step_number == 1 then
    return false -- the run starts over
  end
  if hold.run then
    return true
  end
  local is_known_step = step_number
  return is_known_step
end
local function needs_rerun(hold, request)
  local is_tracked = hold.seen
  if hold.state == 'active' or not is_tracked then
    return false
  end
  local last_held_at = hold_records.read_score(hold.seen)
  return last_held_at >= request.rerun_at
end
local function has_former_lease(hold)
  local begins_from_start = hold.state == 'waiting' and not hold.ended
  return begins_from_start and hold.lease and hold.lease.token == hold.token
end
local function note_replacement(hold, request)
  hold.asked = text(NOW)
  local has_changed = hold_pods.put(hold, request, 'replacing')
  if has_changed then
    hold.object.changed = true
  end
  hold_records.save(hold)
end
local function obstacle(hold, request)
  local is_waiting_for_rerun = needs_rerun(hold, request)
  if is_waiting_for_rerun and hold.state == 'superseded' then
    return 'superseded'
  elseif is_out_of_turn(hold, request) then
    return 'lost', {overtaken_by = hold.overtakenby}
  elseif is_waiting_for_rerun then
    return 'lost'
  end
  local predecessor = hold_pods.predecessor(hold, request)
  if predecessor or has_former_lease(hold) then
    note_replacement(hold, request)
    return 'probing', {predecessor = predecessor}
  end
  return nil
end
function holds.objection(request)
  for _, item in ipairs(request.items) do
    local is_rate_limit = item.object.window -- a rate limit counts starts, and has nothing to hold
    if not is_rate_limit then
      item.hold_record = hold_records.load(item.object, request.holder)
      local code, remarks = obstacle(item.hold_record, request)
      if code then
        request.remarks = remarks
        local ask_again_after = code == 'probing' and PROBE_WINDOW or nil
        return code, item.object, ask_again_after
      end
    end
  end
  return nil
end
function holds.lacking(request)
  local lacking = {}
  for _, item in ipairs(request.items) do
    local is_held = item.hold_record and item.hold_record.state == 'active'
    if not is_held then
      lacking[#lacking + 1] = item
    end
  end
  if #lacking == 0 then
    return request.items
  end
  return lacking
end
function holds.queue(hold, request)
  if hold.state == 'active' or hold.lease then
    return
  end
  if hold.state ~= 'waiting' then
    holds.wait_again(hold, false)
  end
  local has_interrupted_run = hold.ended
  if not has_interrupted_run then
    hold.run = request.run
  end
  hold_records.save(hold)
end
local function make_hold(lease)
  membership.share(lease) -- so that it no longer ends with its first pod
  call('HSET', lease.key, 'hold', '1')
  lease.is_hold = true
  membership.settle(lease) -- gives it at least one TTL from now
end
function holds.join(hold, request)
  local lease = hold.lease
  local begins_run = hold.overtakenby or hold_records.is_complete(hold)
  if begins_run then
    forget_run(hold)
    local is_new_lease = lease.token ~= hold.token -- otherwise pods of the run before are still its members
    if is_new_lease then
      forget_pods(hold)
    end
  end
  if not lease.is_hold then
    make_hold(lease)
  end
  hold.run = request.run
  hold_pods.add_step(hold, request.job, request.step)
  hold_pods.put(hold, request, 'joined')
  hold_records.activate(hold)
  hold_records.track(hold, math.max(NOW, (hold.seen or 0) + 1))
  hold_records.save(hold)
end
function holds.of_pod(object, request)
  local namespace_has_holds = call('ZCARD', holds_key()) > 0
  if not namespace_has_holds then
    return nil
  end
  local pod_as_member = member_name(request.pod, request.uid, request.node)
  for _, holder in ipairs(members(object.leases, 0, PAGE)) do
    local lease = membership.read(object, holder)
    if lease and lease.is_hold and membership.has_client(lease, pod_as_member) then
      return holder
    end
  end
  return nil
end
lib[123] = holds
end
do
local hold_records = lib[122]
local holds = lib[123]
local record, set = lib[35], lib[37]
local membership = lib[120]
local lease_key = lib[14]
local in_use, lifecycle = lib[100], lib[102]
local STOP_TIME = 60000 -- ms for which an overdue lease is still renewed
local MOST_REVIEWED = 1000 -- leases; further ones become overdue when they are renewed
local max_hold = {}
local function mark_overdue(object, holder)
  local lease = membership.read(object, holder)
  membership.set(lease, 'overdue', text(NOW))
  record(object, 'overdue', holder, lease.token, '', object.features.maxhold)
  if lease.is_hold then
    holds.finish(hold_records.load(object, holder), 'MaxHoldExceeded')
  end
end
function max_hold.check(object, holder)
  local limit = number_in(object.features.maxhold)
  if not limit then
    return math.huge
  end
  local since, overdue = unpack(call('HMGET', lease_key(object, holder), 'since', 'overdue'))
  local granted_at, marked_at = tonumber(since), tonumber(overdue)
  if marked_at then
    return math.min(marked_at, NOW)
  elseif not granted_at then
    return math.huge
  elseif granted_at + limit > NOW then
    return granted_at + limit
  end
  mark_overdue(object, holder)
  return NOW
end
function max_hold.renewable_until(overdue_at)
  return overdue_at + STOP_TIME
end
function max_hold.is_out_of_time(object, holder)
  return max_hold.renewable_until(max_hold.check(object, holder)) <= NOW
end
function max_hold.next_moment(object)
  local limit = object.epoch and number_in(object.features.maxhold)
  if limit and in_use(object) > 0 then
    return (object.oldest or 0) + limit
  end
  return math.huge
end
function lifecycle.review_leases(object)
  local limit = tonumber(object.features.maxhold)
  object.oldest = tonumber(call('HGET', object.meta, 'oldest') or '') or 0
  if not limit or object.oldest + limit > NOW then
    return
  end
  local oldest = NOW
  for _, holder in ipairs(members(object.leases, 0, MOST_REVIEWED)) do
    if not may_go_on() then
      return
    end
    local overdue_at = max_hold.check(object, holder)
    if overdue_at > NOW then
      local granted_at = overdue_at - limit
      oldest = math.min(oldest, granted_at)
    end
  end
  object.oldest = oldest
  set(object, 'oldest', text(oldest))
end
lib[124] = max_hold
end
do
local set = lib[37]
local REST_OF_SECOND = 999 -- ms
local newest = {}
function newest.of(object)
  if not object.newest then
    local stored = weigh({call('HGET', object.meta, 'latest')})[1]
    local time, work, stops, holder = string.match(stored or '', '^(%d+) (%S*) (%d*) (.*)$')
    object.newest = {time = tonumber(time or '0'), work = work or '', stops = stops or '', holder = holder or ''}
  end
  return object.newest
end
function newest.put(object, request, stops)
  object.newest = {time = request.time, work = request.work, stops = stops, holder = request.holder}
  set(object, 'latest', text(request.time) .. ' ' .. request.work .. ' ' .. stops .. ' ' .. request.holder)
  object.changed = true
end
function newest.deferred_stop(token)
  return '0' .. token
end
function newest.is_from_kubernetes(time)
  return time % 1000 == 0
end
function newest.is_before(time, other)
  if newest.is_from_kubernetes(time) then
    return time + REST_OF_SECOND < other
  end
  return time < other
end
function newest.supersedes(object, time)
  local prefers_newer = object.conflict and object.conflict ~= 'Skip' -- KeepNewest or Replace
  return prefers_newer and (time or 0) > 0 and newest.is_before(time, newest.of(object).time)
end
function newest.stops(object, token)
  return object.conflict == 'Replace' and newest.of(object).stops == token
end
lib[125] = newest
end
do
local is_uninvited = lib[66]
local record, wake = lib[35], lib[38]
local read_members = lib[76]
local is_parked, lease_key, request_key, wake_key = lib[13], lib[14], lib[19], lib[25]
local entry_of, object_named = lib[96], lib[105]
local BAND = 4398046511104 -- 2^42: room for the sequence below each priority
local HIGHEST_PRIORITY = 1000
local LONGEST_ITEMS = 50000 -- characters
local CHARACTERS_PER_STEP = 500
local LISTENER_ID_LENGTH = 32
local PROMOTED_AT_ONCE = 1000
local function order_of(request)
  local band = 0
  local has_aged = request.aged <= NOW -- the field is the moment at which it ages
  if not has_aged then
    band = 1 + HIGHEST_PRIORITY - request.priority
  end
  return text(band * BAND + request.seq)
end
local function parse_items(items_text)
  STEPS = STEPS - math.floor(#items_text / CHARACTERS_PER_STEP)
  local items = {}
  for word in string.gmatch(string.sub(items_text, 1, LONGEST_ITEMS), '%S+') do
    local object_id, permits = string.match(word, '^(.-)=(%d+)$')
    if object_id then
      items[#items + 1] = {id = object_id, permits = number_in(permits)}
    end
  end
  return items
end
local function read_request(id)
  local holder, items, priority, seq, since, aged, ttl,
    pod, uid, node, look, moves, guest_pod, guest_uid,
    client, followed, time, work, competitor, hold, winner, listener = unpack(call('HMGET', request_key(id),
    'holder', 'items', 'priority', 'seq', 'since', 'aged', 'ttl',
    'pod', 'uid', 'node', 'look', 'moves', 'guestpod', 'guestuid',
    'client', 'followed', 'time', 'work', 'competitor', 'hold', 'winner', 'listener'))
  if not holder then
    return nil
  end
  local request = {
    id = id, holder = holder, items = parse_items(items), priority = number_in(priority), seq = tonumber(seq),
    since = tonumber(since), aged = tonumber(aged), ttl = number_in(ttl),
    pod = guest_pod or pod, uid = guest_uid or uid, node = node, look = tonumber(look), moves = number_in(moves),
    client = client or '', followed = followed, time = number_in(time), work = work or '',
    competitor = competitor, is_hold = hold ~= false, winner = winner, listener = listener,
  }
  return request
end
local function item_for(request, object_id)
  for _, item in ipairs(request.items) do
    if item.id == object_id then
      return item
    end
  end
  return nil
end
local function followers_of(id)
  local followers = {}
  if not call('HGET', request_key(id), 'followed') then
    return followers
  end
  for _, follower in ipairs(read_members(request_key(id))) do
    local is_alive = call('HGET', request_key(follower.name), 'holder')
    if is_alive then
      followers[#followers + 1] = follower
    end
  end
  return followers
end
local function waiter_row(request, object_id)
  local item = request and item_for(request, object_id)
  if not item then
    return nil
  end
  return {
    object = object_id, holder = request.holder, request = request.id, permits = text(item.permits),
    priority = text(request.priority), since = text(request.since), pod = request.pod,
  }
end
local function wake_followers(id)
  for _, follower in ipairs(followers_of(id)) do
    wake(follower.name, 'look')
  end
end
local function forget_waiter(object, holder)
  if call('HDEL', object.waiting, holder) == 1 then
    object.waiters = object.waiters - 1
    object.changed = true
  end
end
local function leave_queue(object, holder, keep_mark)
  call('ZREM', object.queue, holder)
  call('ZREM', object.ageing, holder)
  object.head = nil
  if not keep_mark then
    forget_waiter(object, holder)
  end
end
local function confirm(object, holder, request_id)
  call('HDEL', lease_key(object, holder), 'claim')
  forget_waiter(object, holder)
  if not request_id then
    return
  end
  wake_followers(request_id)
  call('UNLINK', request_key(request_id), wake_key(request_id))
end
local function is_listening(listener)
  LISTENING = LISTENING or {}
  if LISTENING[listener] == nil then
    local channel = PREFIX .. 'listener:' .. string.sub(listener, 1, LISTENER_ID_LENGTH)
    local subscribers_or_error = try('PUBLISH', channel, '')
    LISTENING[listener] = subscribers_or_error ~= 0
  end
  return LISTENING[listener]
end
local function may_read_late(id)
  local is_slow, listener = unpack(call('HMGET', request_key(id), 'slow', 'listener'))
  if listener then
    return is_listening(listener)
  end
  return is_slow
end
local function gone_from(id, told_at)
  local message_ttl = call('PTTL', wake_key(id))
  local has_message = message_ttl >= 0
  local is_message_new = message_ttl >= WAITER_TTL or (WOKEN and WOKEN[id])
  if id == CALLER or not has_message or is_message_new then
    return nil
  end
  if may_read_late(id) then
    return math.huge
  end
  local called_at = NOW + call('PTTL', request_key(id)) - WAITER_TTL
  return math.max(called_at, told_at) + BLOCKED_AFTER
end
local function is_dead(object, id)
  if not object.lapsed or id == CALLER or is_parked(id) then
    return false
  end
  local planned_look = tonumber(call('HGET', request_key(id), 'look')) or 0
  local silent_for = WAITER_TTL - call('PTTL', request_key(id))
  local has_missed_look = planned_look > 0 and planned_look + CLAIM_WINDOW <= NOW
  local has_missed_heartbeat = silent_for >= HEARTBEAT + CLAIM_WINDOW
  if has_missed_look or has_missed_heartbeat then
    return true
  end
  local gone_at = gone_from(id, 0)
  return gone_at ~= nil and gone_at <= NOW
end
local function invite_back(id)
  wake(id, 'look')
  call('HDEL', request_key(id), 'listener')
  try('HSET', request_key(id), 'slow', '1')
end
local function skip(object, holder)
  leave_queue(object, holder)
  record(object, 'abandoned', holder, '', '')
  object.skipped = object.skipped + 1
end
local function drop_everywhere(object, holder, request)
  skip(object, holder)
  for _, item in ipairs(request.items) do
    local other = object_named(item.id)
    local entry = entry_of(other, request)
    if call('HGET', other.waiting, entry) == request.id then
      skip(other, entry)
    end
  end
  invite_back(request.id)
end
local function rename(object, holder, request)
  local entry = entry_of(object, request)
  leave_queue(object, holder)
  local is_taken = call('HGET', object.waiting, entry) or call('ZSCORE', object.leases, entry)
  if is_taken then
    wake(request.id, 'look')
    return false
  end
  call('ZADD', object.queue, order_of(request), entry)
  call('ZADD', object.ageing, text(request.aged), entry)
  local added = call('HSET', object.waiting, entry, request.id)
  object.waiters = object.waiters + added
  return true
end
local function request_of(object, holder)
  local id = call('HGET', object.waiting, holder)
  local request = id and read_request(id)
  if not request then
    skip(object, holder)
    return nil
  end
  if not item_for(request, object.id) then -- users may write anything into the hash of a request
    skip(object, holder)
    invite_back(id)
    return nil
  end
  local is_abandoned = not request.followed and is_dead(object, id)
  if is_abandoned or is_uninvited(holder) then
    drop_everywhere(object, holder, request)
    return nil
  end
  local has_outdated_name = holder ~= entry_of(object, request)
  if has_outdated_name and not rename(object, holder, request) then
    return nil
  end
  return request
end
local function promote(object)
  if object.promoted then
    return
  end
  object.promoted = true
  local aged_holders = members_between(object.ageing, '-inf', text(NOW), PROMOTED_AT_ONCE)
  for _, holder in ipairs(aged_holders) do
    if not may_go_on() then
      return
    end
    local score = call('ZSCORE', object.queue, holder)
    call('ZREM', object.ageing, holder) -- comes first: it frees memory, so a full server allows the ZADD
    if score then
      local seq = math.fmod(tonumber(score), BAND)
      call('ZADD', object.queue, text(seq), holder)
      object.head = nil
    end
  end
end
lib[126] = confirm
lib[127] = followers_of
lib[128] = forget_waiter
lib[129] = gone_from
lib[130] = invite_back
lib[131] = leave_queue
lib[132] = order_of
lib[133] = promote
lib[134] = is_listening
lib[135] = read_request
lib[136] = request_of
lib[137] = waiter_row
lib[138] = wake_followers
end
do
local namespace_of = lib[17]
local head_of, terms_of = lib[99], lib[108]
local request_of = lib[136]
local shares = lib[69]
local BACKFILL_SCAN = 128
local function is_blocked(object, namespace, passed)
  local has_blocker = passed[namespace] and passed[namespace].blocker
  return has_blocker or shares.of(object, namespace) >= object.cap
end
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
local function next_holder(object, rank, passed)
  if object.cap then
    return next_unblocked_holder(object, rank, passed)
  elseif rank == 0 then
    return head_of(object), rank
  end
  return call('ZRANGE', object.queue, rank, rank)[1], rank
end
local function permits_of(request, object)
  for _, item in ipairs(request.items) do
    if item.id == object.id then
      return item.permits
    end
  end
end
local function pass_over(object, request, namespace, passed)
  local count = 1
  if passed[namespace] then
    count = passed[namespace].count + 1
  end
  local may_be_passed = terms_of(object).policy == 'Backfill' and request.aged > NOW and count < BACKFILL_SCAN
  passed[namespace] = {count = count, blocker = not may_be_passed and request}
end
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
lib[139] = BACKFILL_SCAN
lib[140] = has_contender
lib[141] = next_contender
end
do
local record, set, wake = lib[35], lib[37], lib[38]
local lease_key, request_key, wake_key = lib[14], lib[19], lib[25]
local drop_lease, entry_of, head_of, object_named, terms_of = lib[94], lib[96], lib[99], lib[105], lib[108]
local forget_waiter, gone_from, invite_back, is_listening, read_request = lib[128], lib[129], lib[130],
  lib[134], lib[135]
local CHECK_AFTER = 10 -- ms from a grant until calls check that its message was taken
local GUARD_INTERVAL = 100 -- ms after which a guard asks, in case that no other call comes until then
local CHECKED_AT_ONCE = 500 -- claims
local TESTED_AT_ONCE = 128 -- waiters
local NO_PLAN = -1 -- in place of the ms after which a waiter asks again
local function take_back(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local holder = entry_of(object, request) -- the name under which the object lists the request
    local granted_to, is_unconfirmed = unpack(call('HMGET', lease_key(object, holder), 'request', 'claim'))
    if granted_to == request.id and is_unconfirmed and drop_lease(object, holder) then
      forget_waiter(object, holder)
      record(object, 'returned', request.holder, '', '', 'its waiter is gone')
      object.lapsed = true -- waiters often die together, so this call checks the next ones too
      object.skipped = object.skipped + 1 -- counts the dead waiters for `test_next_waiters`
      terms_of(object).guarded = 0 -- the guard may be gone as well
    end
  end
  call('UNLINK', wake_key(request.id))
  invite_back(request.id) -- tells the waiter to ask again, in case that it lives
end
local function check_claim(id)
  local last_told = tonumber(call('HGET', request_key(id), 'told') or '') or 0
  local gone_at = gone_from(id, last_told) -- nil if no message is unread, and math.huge if that proves nothing
  if not gone_at or gone_at == math.huge then
    return nil
  end
  local request = gone_at <= NOW and read_request(id)
  if not request then
    return gone_at
  end
  if not request.followed then
    take_back(request)
  end
  return nil
end
local function check_grants(object)
  local terms = terms_of(object)
  local first_offer = terms.offered
  if first_offer == 0 or first_offer + CHECK_AFTER > NOW then
    return -- all messages are known to be taken, or the waiters have had no time for that
  elseif object.undecided then
    return -- this call has checked already
  end
  object.undecided = math.huge
  terms.offered = object.offers > 0 and NOW or 0 -- a request for several objects may have been granted just now
  local claims = members_between(object.leases, text(first_offer + CLAIM_WINDOW), text(NOW + CLAIM_WINDOW),
    CHECKED_AT_ONCE, 'WITHSCORES')
  for i = 1, #claims, 2 do
    local holder, ends = claims[i], claims[i + 1]
    local id = call('HGET', object.waiting, holder)
    local decided_at = id and check_claim(id)
    if decided_at then
      object.undecided = math.min(object.undecided, decided_at)
      local first_unchecked = terms.offered > 0 and terms.offered or NOW
      terms.offered = math.min(first_unchecked, tonumber(ends) - CLAIM_WINDOW)
    end
  end
  set(object, 'offered', text(terms.offered))
end
local function note_offer(object, request)
  local terms = terms_of(object)
  local is_guard = request.look == terms.guarded -- `look` is when the waiter will ask again
  if is_guard then
    terms.guarded = 0 -- a guard that has got its permits does not ask again
  end
  if terms.offered == 0 and request.listener and is_listening(request.listener) then
    return
  end
  object.offers = object.offers + 1
  if terms.offered == 0 then
    terms.offered = NOW
    set(object, 'offered', text(NOW))
  end
end
local function test_next_waiters(object)
  if object.skipped == 0 then
    return
  end
  for _, holder in ipairs(members(object.queue, 0, math.min(2 * object.skipped, TESTED_AT_ONCE))) do
    local id = call('HGET', object.waiting, holder)
    local needs_message = id and id ~= CALLER and call('PTTL', wake_key(id)) < 0 -- it has no unread one
    if needs_message then
      local asks_at = tonumber(call('HGET', request_key(id), 'look') or '') or 0
      local asks_in = asks_at > NOW and asks_at - NOW or NO_PLAN
      wake(id, 'watch ' .. text(asks_in))
    end
  end
end
local function call_guard(object)
  if object.offers == 0 or not head_of(object) then
    return false
  end
  local guard_list = object.meta .. ':guard'
  local lacks_guard = object ~= CALLER_AT and terms_of(object).guarded <= NOW
  if lacks_guard and call('PTTL', guard_list) < 0 then -- the list has no unread message
    call('RPUSH', guard_list, 'watch ' .. text(CHECK_AFTER))
    call('PEXPIRE', guard_list, WAITER_TTL_TEXT)
  end
  return true
end
local function range_for_guard(object, guard_in)
  if object.offers > 0 or guard_in <= 0 then
    return 0, CHECK_AFTER -- there are new grants, or there is no guard
  elseif object.undecided and object.undecided < math.huge then
    return 0, math.max(CHECK_AFTER, object.undecided - NOW) -- when an unread message will prove that a waiter is gone
  end
  return GUARD_INTERVAL - object.waiters / 2, GUARD_INTERVAL
end
local function stand_guard(object, asks_in)
  local terms = terms_of(object)
  if terms.offered == 0 then
    return asks_in
  end
  local guard_in = terms.guarded - NOW
  local earliest, latest = range_for_guard(object, guard_in)
  local has_guard = guard_in > earliest and guard_in <= latest
  local asks_in_time = asks_in >= 0 and asks_in <= latest
  if has_guard or asks_in_time then
    return asks_in
  end
  try('HSET', object.meta, 'guarded', text(NOW + latest))
  return latest
end
lib[142] = call_guard
lib[143] = check_grants
lib[144] = note_offer
lib[145] = stand_guard
lib[146] = test_next_waiters
end
do
local next_contender = lib[141]
local record, set, wake = lib[35], lib[37], lib[38]
local guest_of, lease_key, namespace_of, request_key = lib[7], lib[14], lib[17], lib[19]
local newest = lib[125]
local entry_of, expect_end, fits, is_too_large, object_named, terms_of = lib[96], lib[97], lib[98], lib[101],
  lib[105], lib[108]
local leave_queue, order_of, promote = lib[131], lib[132], lib[133]
local shares = lib[69]
local slot_pauses = lib[87]
local function is_narrower(one, other)
  if one.narrowness == other.narrowness then
    return one.object.id < other.object.id
  end
  return one.narrowness > other.narrowness
end
local function narrowest_first(request)
  local items = {}
  for i, item in ipairs(request.items) do
    local object = object_named(item.id)
    local narrowness = math.min(1, item.permits / math.max(1, object.permits))
    if object.parent then
      narrowness = narrowness + 1 -- a key goes before any share
    end
    items[i] = {object = object, permits = item.permits, narrowness = narrowness}
  end
  table.sort(items, is_narrower)
  return items
end
local function stands_in(object, request)
  return object.waiters > 0 and call('HGET', object.waiting, entry_of(object, request)) == request.id
end
local function is_placed(request)
  for _, item in ipairs(request.items) do
    if stands_in(object_named(item.id), request) then
      return true
    end
  end
  return false
end
local function mark_waiter(object, request)
  object.waiters = object.waiters + call('HSET', object.waiting, entry_of(object, request), request.id)
  if object.epoch then
    expect_end(object, 0)
  end
end
local function enter_queue(object, request, permits)
  local holder = entry_of(object, request)
  call('ZADD', object.queue, order_of(request), holder)
  call('ZADD', object.ageing, text(request.aged), holder) -- from then on, it goes ahead of all priorities
  object.head = nil -- it must be read again
  object.promoted = object.promoted and request.aged > NOW -- if the request has aged already, `promote` must run again
  mark_waiter(object, request)
  shares.note_waiter(object, holder)
  if object.epoch and guest_of(holder) then
    set(object, 'shared', '1') -- another namespace uses the object
  end
  if object.epoch and object.cap and #request.items > 1 then
    terms_of(object).several = '1'
    set(object, 'several', '1')
  end
  record(object, 'queued', request.holder, '', text(permits), 'seq=' .. text(request.seq) .. ' priority=' ..
    text(request.priority))
end
local function goes_before(request, other)
  return tonumber(order_of(request)) < tonumber(order_of(other))
end
local function is_held_back(object, request)
  if object.waiters > 0 then
    promote(object) -- moves the waiters that have aged to the front
  end
  local passed = {} -- gets, for each namespace that waits for its cap, the `blocker` that holds back the rest of it
  local first_waiter = next_contender(object, 0, passed)
  local of_own_namespace = object.cap and passed[namespace_of(request.holder)]
  local blocker = of_own_namespace and of_own_namespace.blocker
  return blocker and goes_before(blocker, request), first_waiter
end
local function has_turn(object, request)
  local is_behind, first_waiter = is_held_back(object, request)
  if is_behind then
    return false
  elseif not first_waiter or entry_of(object, first_waiter) == entry_of(object, request) then
    return STEPS >= 0 -- a search that was cut short may have missed a waiter
  elseif goes_before(request, first_waiter) then
    return true
  end
  return terms_of(object).policy == 'Backfill' and first_waiter.aged > NOW
end
local function is_capped_or_paused(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local is_paused = object.pause or slot_pauses.lacking_until(object, item.permits) -- as a whole, or too many slots
    if is_paused then
      return true
    end
    if object.cap and (not shares.allow(object, request.holder, item.permits) or is_held_back(object, request)) then
      return true
    end
  end
  return false
end
local function waits_elsewhere(holder, object, places)
  for _, item in ipairs(places) do
    if item.object ~= object and call('ZSCORE', item.object.queue, holder) then
      return true
    end
  end
  return false
end
local function has_waiting_hold(object, places)
  if #places <= 1 or not may_go_on() then
    return false
  end
  for _, holder in ipairs(members(object.leases, 0, PAGE)) do
    local is_hold = may_go_on() and call('HGET', lease_key(object, holder), 'hold')
    if is_hold and waits_elsewhere(holder, object, places) then
      return true
    end
  end
  return false
end
local function may_keep_turns(request, awaited, places)
  if (request.moves or 0) < #request.items then
    return false -- it has not been passed often enough
  elseif is_capped_or_paused(request) then
    return false -- others would have to wait for its cap or pause too
  end
  return not has_waiting_hold(awaited, places) -- it would wait for the hold, and the hold for it
end
local function places_for(request, served_object)
  local places = {}
  for i, item in ipairs(narrowest_first(request)) do
    places[i] = item
    local object = item.object
    local can_have = fits(object, request.holder, item.permits)
      and (object == served_object or has_turn(object, request))
    if not can_have then
      return may_keep_turns(request, object, places) and places or {item}
    end
  end
  return {}
end
local function is_hopeless(object, request, permits)
  return not object.epoch -- it does not exist
    or (object.keyed and not object.parent) -- it is keyed, and the request names none of its keys
    or object.done -- it is a Once that was completed
    or is_too_large(object, permits)
    or newest.supersedes(object, request.time) -- its `onConflict` prefers a newer request
end
local function has_other_request(object, request)
  local holder = entry_of(object, request)
  local waiting_id = object.waiters > 0 and call('HGET', object.waiting, holder)
  if waiting_id then
    return waiting_id ~= request.id
  end
  return call('ZSCORE', object.leases, holder)
end
local function sticking_point(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    if is_hopeless(object, request, item.permits) or has_other_request(object, request) then
      return object
    end
  end
  return nil
end
local function move(request, places, cause)
  local belongs, has_left, has_entered = {}, false, false
  for _, item in ipairs(places) do
    belongs[item.object] = true
  end
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    if not belongs[object] and stands_in(object, request) then
      leave_queue(object, entry_of(object, request))
      record(object, 'moved', entry_of(object, request), '', '', cause.id)
      has_left = true
    end
  end
  for _, item in ipairs(places) do
    if not stands_in(item.object, request) then
      leave_queue(item.object, entry_of(item.object, request))
      enter_queue(item.object, request, item.permits)
      has_entered = true
    end
  end
  if has_entered then
    call('HINCRBY', request_key(request.id), 'moves', 1)
  end
  return has_left or has_entered
end
local function settle(request, served_object)
  if #request.items == 1 then
    return fits(served_object, request.holder, request.items[1].permits), false
  end
  local stuck_at = sticking_point(request)
  if stuck_at then
    move(request, {}, stuck_at) -- out of all queues
    wake(request.id, 'look') -- tells its waiter to ask again
    return false, true
  end
  local places = places_for(request, served_object)
  if #places == 0 then
    return true, false
  elseif STEPS < 0 then
    return false, false -- a search was cut short, so these places may be wrong
  end
  return false, move(request, places, places[#places].object)
end
lib[147] = enter_queue
lib[148] = is_placed
lib[149] = mark_waiter
lib[150] = places_for
lib[151] = settle
lib[152] = stands_in
lib[153] = sticking_point
end
do
local pod_fields = lib[67]
local note_awaited, record, wake = lib[33], lib[35], lib[38]
local key_lists = lib[46]
local MEMBER, MEMBERS_LIMIT = lib[70], lib[71]
local is_parked, lease_key, request_key, sequence_key, wake_key = lib[13], lib[14], lib[19], lib[20], lib[25]
local entry_of, object_named, terms_of = lib[96], lib[105], lib[108]
local enter_queue, is_placed, places_for, stands_in = lib[147], lib[148], lib[150], lib[152]
local records = lib[2]
local followers_of, leave_queue, read_request, wake_followers = lib[127], lib[131], lib[135], lib[138]
local NO_NEXT_CHANGE = -1
local function leave_queues(request)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local holder = entry_of(object, request)
    if call('HGET', object.waiting, holder) == request.id then
      leave_queue(object, holder)
    end
    key_lists.unwant(object, request.id) -- a key of a keyed object need no longer be kept for the request
  end
end
local function take_place(request, object, old_id)
  local old = read_request(old_id)
  leave_queues(old)
  wake_followers(old_id)
  call('UNLINK', request_key(old_id), wake_key(old_id))
  request.seq, request.since, request.aged = old.seq, old.since, old.aged
  record(object, 'replaced', request.holder, '', '', '')
end
local function asks_the_same(request, other)
  local permits = {}
  for _, item in ipairs(other.items) do
    permits[item.id] = item.permits
  end
  for _, item in ipairs(request.items) do
    if permits[item.id] ~= item.permits then
      return false
    end
  end
  return #request.items == #other.items
end
local function drop_outdated(request)
  local stored = request.is_known and read_request(request.id) -- it is known if an earlier call has stored it
  if stored and not asks_the_same(request, stored) then
    take_place(request, request.items[1].object, request.id)
  end
end
local function leader_of(request)
  for _, item in ipairs(request.items) do
    local may_have_leader = item.object.waiters > 0 and string.sub(item.id, 1, #'once/') ~= 'once/'
    local id = may_have_leader and call('HGET', item.object.waiting, entry_of(item.object, request))
    local is_another = id and id ~= request.id and id ~= 'pod/' .. request.uid -- a pod replaces its own parked request
    local leader = is_another and read_request(id)
    if leader and asks_the_same(request, leader) then
      return leader, item.object
    end
  end
  return nil
end
local function hand_over_places(request, heir)
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    local is_queued = stands_in(object, request) and call('ZSCORE', object.queue, request.holder) -- and not granted
    if is_queued then
      leave_queue(object, request.holder)
      enter_queue(object, heir, item.permits)
    end
  end
end
local function pass_place(id)
  local first_follower = followers_of(id)[1]
  if first_follower then
    local request = read_request(id)
    local heir = read_request(first_follower.name) -- the name of a follower is its id
    if request and heir then
      hand_over_places(request, heir)
    end
  end
  wake_followers(id)
end
local function use_reservation(request)
  if request.uid == '' or is_parked(request.id) then
    return
  end
  local parked_id = 'pod/' .. request.uid
  for _, item in ipairs(request.items) do
    local object = item.object
    if object.window then
      local entry = entry_of(object, {holder = request.holder, id = parked_id})
      local has_unconfirmed_grant = call('HGET', lease_key(object, entry), 'claim')
      if has_unconfirmed_grant then
        request.reserved = parked_id -- `entry_of` now gives the request that name
      elseif call('HGET', object.waiting, entry) == parked_id and read_request(parked_id) then
        take_place(request, object, parked_id)
      end
    end
  end
end
local function challenge(request, object, rival_id)
  if rival_id == 'pod/' .. request.uid then -- the place was kept for this pod
    take_place(request, object, rival_id)
    return nil, NO_NEXT_CHANGE
  elseif is_parked(rival_id) then -- it is parked for another pod, so it cannot answer, and goes first
    return 'probing', PROBE_WINDOW
  end
  local prober_id, probed_at, answered_id = unpack(call('HMGET', request_key(rival_id), 'probe', 'probed', 'answered'))
  if answered_id == request.id then
    return 'duplicate', NO_NEXT_CHANGE
  end
  if prober_id ~= request.id then
    call('HSET', request_key(rival_id), 'probe', request.id, 'probed', text(NOW))
    wake(rival_id, 'probe')
    return 'probing', PROBE_WINDOW
  end
  local time_to_answer = tonumber(probed_at) + PROBE_WINDOW - NOW
  if time_to_answer > 0 then
    return 'probing', time_to_answer
  end
  take_place(request, object, rival_id)
  return nil, NO_NEXT_CHANGE
end
local function conflict_fields(request)
  return records.append({}, {
    time = text(request.time), work = request.work, competitor = request.competitor,
    hold = request.competitor and request.is_hold and '1',
  })
end
local function optional_fields(request)
  local fields = request.time and conflict_fields(request) or {}
  if request.client ~= '' then
    fields[#fields + 1], fields[#fields + 2] = 'client', request.client
  end
  return fields
end
local function store_request(request, key)
  local max_bypass, item_texts = math.huge, {}
  for i, item in ipairs(request.items) do
    local exists = item.object.epoch
    max_bypass = math.min(max_bypass, exists and terms_of(item.object).bypass or MAX_BYPASS)
    item_texts[i] = item.id .. '=' .. text(item.permits)
  end
  if not request.seq then
    request.seq = call('INCR', sequence_key())
    request.since, request.aged = NOW, NOW + max_bypass
    if request.seq == 1 then
      call('PEXPIRE', sequence_key(), WAITER_TTL) -- the counter is new, and GT below sets no first TTL
    end
  end
  local pod_field, uid_field = pod_fields(request.holder)
  call('HSET', key, 'holder', request.holder, 'items', table.concat(item_texts, ' '),
    'priority', text(request.priority), 'seq', text(request.seq), 'since', text(request.since),
    'aged', text(request.aged), 'ttl', text(request.ttl), 'pod', '', 'uid', '', pod_field, request.pod,
    uid_field, request.uid, 'node', request.node, unpack(optional_fields(request)))
end
local function answer_probe(key)
  local prober_id = call('HGET', key, 'probe')
  if prober_id then
    call('HSET', key, 'answered', prober_id)
    call('HDEL', key, 'probe', 'probed')
  end
end
local function keep_request(request)
  local key = request_key(request.id)
  local stored = request.is_known and read_request(request.id) -- it is known if an earlier call has stored it
  if stored then
    answer_probe(key)
  else
    store_request(request, key)
  end
  local ttl = is_parked(request.id) and PARKED_TTL or WAITER_TTL_TEXT
  call('PEXPIRE', key, ttl)
  call('PEXPIRE', sequence_key(), ttl, 'GT') -- it lasts as long as the last request
  return stored or request
end
local function has_missed_heartbeat(key)
  local silent_for = WAITER_TTL - call('PTTL', key)
  return silent_for >= HEARTBEAT + CLAIM_WINDOW
end
local function follow(request, leader, object)
  local leaders_key = request_key(leader.id)
  if not is_parked(leader.id) and has_missed_heartbeat(leaders_key) then
    take_place(request, object, leader.id)
    return nil
  end
  local is_full = call('HLEN', leaders_key) >= MEMBERS_LIMIT and not call('HGET', leaders_key, MEMBER .. request.id)
  if is_full then
    return 'probing' -- it asks again until its holder has the lease
  end
  request.seq, request.since, request.aged = leader.seq, leader.since, leader.aged
  keep_request(request)
  local is_new_follower = call('HSET', leaders_key, 'followed', '1', MEMBER .. request.id, request.member) > 0
  if is_new_follower then
    record(object, 'joined', request.holder, '', '', request.pod)
  end
  return is_parked(request.id) and 'probing' or 'queued' -- the controller asks again and again for a parked follower
end
local function await_creation(object)
  for _, key in ipairs({object.queue, object.ageing, object.waiting}) do
    call('PEXPIRE', key, WAITER_TTL)
  end
  note_awaited(object)
end
local function items_to_queue(request, stored)
  if request.missing then
    return request.missing -- it waits only for the objects that do not exist
  elseif #request.items == 1 then
    return request.items
  elseif is_placed(stored) then
    return {} -- a request for several objects that stands in any queue is moved when it has its turn there
  end
  local places = places_for(stored)
  if #places > 0 then
    return places
  end
  return {request.items[1]} -- it could be granted now, but `serve` grants only to requests in a queue
end
local function join_queues(request, stored)
  for _, item in ipairs(items_to_queue(request, stored)) do
    local object = item.object
    if item.is_new or not call('ZSCORE', object.queue, entry_of(object, request)) then
      enter_queue(object, stored, item.permits)
    end
    if not object.epoch then
      await_creation(object)
    end
  end
  if #request.items > 1 then
    for _, item in ipairs(request.items) do
      key_lists.want(item.object, request.id) -- keeps a key of a keyed object while the request waits elsewhere
    end
  end
end
lib[154] = await_creation
lib[155] = challenge
lib[156] = drop_outdated
lib[157] = follow
lib[158] = join_queues
lib[159] = keep_request
lib[160] = leader_of
lib[161] = leave_queues
lib[162] = conflict_fields
lib[163] = pass_place
lib[164] = use_reservation
end
do
local FIELDS, records = lib[1], lib[2]
local WEEK = 604800000 -- ms
local KEPT = 1000 -- records of one mutex
local SHOWN = 50 -- records in a reply
local competitors = {}
local function keys_of(object)
  return object.meta .. ':competitors', object.meta .. ':competed'
end
function competitors.clear(object)
  call('UNLINK', keys_of(object))
end
function competitors.get(object, name)
  local hash, index = keys_of(object)
  local stored = weigh({call('HGET', hash, name)})[1]
  local time, hold, winner = string.match(stored or '', '^(%d+) (%S*) (.*)$')
  if not time then
    return nil
  end
  local written_at = score_of(call('ZSCORE', index, name) or '0')
  if written_at + WEEK < NOW then
    return nil
  end
  return {name = name, time = tonumber(time), hold = hold ~= '' and hold, winner = winner ~= '' and winner}
end
function competitors.put(object, competitor)
  local hash, index = keys_of(object)
  local time, hold, winner = tonumber(competitor.time) or 0, competitor.hold or '', competitor.winner or ''
  call('HSET', hash, competitor.name, text(time) .. ' ' .. hold .. ' ' .. winner)
  call('ZADD', index, text(NOW), competitor.name)
  if call('ZCARD', index) > KEPT then
    local oldest = members(index, 0, 1)[1]
    call('HDEL', hash, oldest)
    call('ZREMRANGEBYRANK', index, 0, 0)
  end
  call('PEXPIRE', hash, WEEK)
  call('PEXPIRE', index, WEEK)
  object.changed = true
end
function competitors.tabulate(object, limit)
  local _, index = keys_of(object)
  local rows = {}
  for _, name in ipairs(members(index, 0, math.min(limit, SHOWN), 'REV')) do
    local competitor = competitors.get(object, name)
    if competitor then
      competitor.time = competitor.time > 0 and text(competitor.time) -- an unknown time stays empty
      rows[#rows + 1] = competitor
    end
  end
  return records.tabulate(rows, FIELDS.competitor)
end
lib[165] = competitors
end
do
local competitors = lib[165]
local leader_of = lib[160]
local is_parked = lib[13]
local newest = lib[125]
local read_request = lib[135]
local memory_key, recall = lib[40], lib[42]
local POD_MEMORY = 86400000 -- a day in ms
local UNFINISHED_RUN = {Failed = true, MaxHoldExceeded = true} -- outcomes after which a retry is as old as its hold
local ages = {}
function ages.contested(request)
  local items = {}
  for _, item in ipairs(request.items) do
    if item.object.conflict and item.object.epoch then
      items[#items + 1] = item
    end
  end
  return items
end
local function newest_time(items)
  local time = NOW
  for _, item in ipairs(items) do
    time = math.max(time, newest.of(item.object).time + 1)
  end
  return time
end
local function time_of_request(request, items, waits_since)
  local time = waits_since or newest_time(items)
  if newest.is_from_kubernetes(time) then
    time = time + 1
  end
  if request.work ~= '' then
    local object, topic = items[1].object, 'asked/' .. request.work
    time = tonumber(recall(object, topic) or '') or time
    call('SET', memory_key(object, topic), text(time), 'PX', POD_MEMORY)
  end
  return time
end
local function dated_record(items, name)
  for _, item in ipairs(items) do
    local competitor = competitors.get(item.object, name)
    if competitor and competitor.time > 0 then
      return competitor
    end
  end
  return nil
end
local function continues(hold, request)
  local is_going_on = hold.lease or hold.seen or call('HGET', hold.object.waiting, hold.holder)
  if is_going_on then
    return true
  end
  local is_of_same_run = request.run and (not hold.run or hold.run == request.run)
  local is_unfinished = not hold.outcome or UNFINISHED_RUN[hold.outcome]
  return is_of_same_run and is_unfinished
end
local function time_of_hold(request, items)
  local continued = {}
  for _, item in ipairs(items) do
    if item.hold_record and continues(item.hold_record, request) then
      continued[#continued + 1] = item
    end
  end
  local recorded = dated_record(continued, request.work)
  return recorded and recorded.time or request.time
end
local function note_parked_hold(request, items)
  for _, item in ipairs(items) do
    if item.object.conflict == 'Skip' and is_parked(request.id) and request.own_work ~= '' then
      call('SET', memory_key(item.object, 'parked/' .. request.own_work), request.work, 'PX', POD_MEMORY)
    end
  end
end
function ages.is_own_work(object, request, work)
  return request.work ~= '' and (request.work == work or recall(object, 'parked/' .. request.work) == work)
end
local function date_by_work(request, items, stored)
  local recorded = request.work ~= '' and dated_record(items, request.work)
  if recorded then
    request.time = recorded.time
    request.work = recorded.hold or request.work
  elseif not request.time then
    local stored_time, waits_since = stored and stored.time, stored and stored.since
    request.time = stored_time or time_of_request(request, items, waits_since)
  end
end
local function date_by_hold(request, items)
  request.work = string.gsub(request.holder, '%s', '+') -- the stored records are separated by spaces
  request.competitor = request.work
  request.time = time_of_hold(request, items)
  note_parked_hold(request, items)
end
local function record_time(request, items)
  for _, item in ipairs(items) do
    local recorded = competitors.get(item.object, request.competitor)
    if not recorded or recorded.time ~= request.time then
      competitors.put(item.object, {name = request.competitor, time = request.time})
    end
  end
end
local function date_by_place(request, stored)
  local first = leader_of(request)
  if not first and stored and stored.competitor then
    first = stored
  end
  if first then
    request.time = first.time or first.since
    request.work = first.work
  end
end
function ages.identify(request)
  local items = ages.contested(request)
  if #items == 0 or request.competitor then
    return
  end
  local stored = request.is_known and read_request(request.id)
  request.own_work, request.competitor = request.work, request.work
  date_by_work(request, items, stored)
  if request.is_hold then
    date_by_hold(request, items)
  end
  if request.competitor ~= '' then
    record_time(request, items)
  end
  if not request.is_hold then
    date_by_place(request, stored)
  end
end
function ages.note_member(request)
  if request.own_work == '' then
    return
  end
  for _, item in ipairs(ages.contested(request)) do
    competitors.put(item.object, {name = request.own_work, time = request.time, hold = request.work})
  end
end
lib[166] = ages
end
do
local ages = lib[166]
local competitors = lib[165]
local conflict_fields, leave_queues = lib[162], lib[161]
local holds = lib[123]
local record, wake = lib[35], lib[38]
local membership = lib[120]
local request_key = lib[19]
local newest = lib[125]
local read_request, wake_followers = lib[135], lib[138]
local memory_key, recall = lib[40], lib[42]
local WEEK = 604800000 -- ms
local conflicts = {}
local function holder_of(object)
  return members(object.leases, 0, 1)[1]
end
local function entrants_key(object)
  return object.meta .. ':entrants'
end
local function winner_over(object, request)
  local holder = holder_of(object)
  local latest = newest.of(object)
  if holder == request.holder or not request.time then
    return nil
  elseif object.conflict == 'Skip' then
    if ages.is_own_work(object, request, latest.work) then
      return nil
    end
    return holder
  elseif newest.supersedes(object, request.time) then
    return latest.holder
  end
  return nil
end
local function earlier_winner(object, request)
  local competitor = competitors.get(object, request.competitor or '')
  if not competitor then
    return nil
  end
  local competes_again = not request.final and not request.is_hold and recall(object, 'told/' .. request.uid)
  if competes_again then
    return nil
  end
  return competitor.winner
end
local function record_loss(object, request, winner)
  local competitor = competitors.get(object, request.competitor or '')
  if competitor and not competitor.winner then
    competitor.winner = winner
    competitors.put(object, competitor)
  end
  call('HSET', request_key(request.id), 'winner', winner, 'lostat', object.id)
  call('PEXPIRE', request_key(request.id), MEMORY_TTL, 'NX')
  if request.is_hold then
    holds.supersede(object, request.holder, request.run) -- ends the hold
  end
  record(object, 'superseded', request.holder, '', '', winner)
end
function conflicts.judge(request)
  ages.identify(request) -- sets its `time` and `competitor`
  local may_have_lost = request.is_known or request.competitor
  local lost_at = may_have_lost and call('HGET', request_key(request.id), 'lostat')
  for _, item in ipairs(request.items) do
    if item.id == lost_at then
      return item.object
    end
  end
  for _, item in ipairs(ages.contested(request)) do -- the mutexes with `onConflict`
    if winner_over(item.object, request) or earlier_winner(item.object, request) then
      return item.object
    end
  end
  return nil
end
function conflicts.lose(request, object)
  ages.identify(request)
  local winner = call('HGET', request_key(request.id), 'winner')
  if not winner then -- the loss is not recorded yet
    winner = winner_over(object, request) or earlier_winner(object, request) or newest.of(object).holder
    leave_queues(request)
    record_loss(object, request, winner)
  end
  if request.uid ~= '' and not request.final then
    call('SET', memory_key(object, 'told/' .. request.uid), '1', 'PX', WEEK) -- see `earlier_winner`
  end
  return winner
end
local function waiting_requests(object)
  local requests = {}
  for _, id in ipairs(members(entrants_key(object), 0, LONGEST_ARGS)) do
    if not may_go_on() then
      break
    end
    local request = read_request(id)
    if request and not request.winner then
      requests[#requests + 1] = request
    else
      call('ZREM', entrants_key(object), id)
    end
  end
  return requests
end
local function holding_lease(object)
  local holder = holder_of(object)
  return holder and membership.read(object, holder)
end
local function stop_outdated_holder(object, is_wanted)
  if object.conflict ~= 'Replace' or object.pause then
    return false
  end
  local lease = holding_lease(object)
  if not lease then
    return false
  end
  local latest = newest.of(object)
  local is_still_to_be_asked = latest.stops == newest.deferred_stop(lease.token)
  if is_still_to_be_asked and (is_wanted or #waiting_requests(object) > 0) then
    newest.put(object, latest, lease.token)
    record(object, 'superseded', lease.holder, lease.token, '', latest.holder)
    if lease.is_hold then
      holds.supersede(object, lease.holder)
      return true
    end
  end
  return false
end
local function dismiss_losers(object)
  local has_loser = false
  for _, request in ipairs(waiting_requests(object)) do
    local winner = winner_over(object, request)
    if winner and may_go_on() then
      leave_queues(request)
      record_loss(object, request, winner)
      wake(request.id, 'look')
      wake_followers(request.id) -- the holder's further requests, which wait behind this one
      has_loser = true
    end
  end
  return has_loser
end
function conflicts.review(object, is_wanted)
  local has_ended_hold = stop_outdated_holder(object, is_wanted)
  if not object.needs_review then -- the functions below set this when they change the newest request
    return has_ended_hold
  end
  local has_loser = dismiss_losers(object)
  object.needs_review = false
  return has_ended_hold or has_loser
end
function conflicts.note_grant(object, request)
  if not object.conflict then
    return
  end
  call('ZREM', entrants_key(object), request.id)
  local time = request.time or 0
  if object.conflict == 'Skip' or time > newest.of(object).time then
    newest.put(object, {time = time, work = request.work, holder = request.holder}, '') -- no lease is to stop
    object.needs_review = true
  end
end
local function note_if_newest(object, request)
  local former = newest.of(object)
  local lease = holding_lease(object)
  if object.conflict ~= 'Skip' and request.time > former.time then
    local stops = former.stops
    if lease and lease.token ~= former.stops and newest.is_before(former.time, request.time) then
      stops = newest.deferred_stop(lease.token)
    end
    newest.put(object, request, stops)
    object.needs_review = true
  end
end
function conflicts.keep_entrant(object, request)
  call('ZADD', entrants_key(object), text(NOW), request.id)
  call('PEXPIRE', entrants_key(object), WEEK)
end
function conflicts.enter(request)
  for _, item in ipairs(ages.contested(request)) do
    local object = item.object
    note_if_newest(object, request)
    local is_stored = request.is_known and call('HGET', request_key(request.id), 'holder')
    if is_stored then -- it may have queued before the mutex had `onConflict`, and `review` judges it by its hash
      call('HSET', request_key(request.id), unpack(conflict_fields(request)))
    end
    conflicts.review(object, request.time > 0) -- a request with the time 0 only queues, and stops no holder
    conflicts.keep_entrant(object, request)
  end
end
lib[167] = conflicts
end
do
local leave_queues = lib[161]
local record, set, wake = lib[35], lib[37], lib[38]
local guest_of = lib[7]
local entry_of, is_too_large, object_named = lib[96], lib[101], lib[105]
local leave_queue, request_of = lib[131], lib[136]
local BATCH = 500 -- waiters that are read at once
local function must_ask_again(object, request)
  local is_unjudged = object.conflict and not request.competitor
  local must_rejoin_others = object.is_new and #request.items > 1
  return is_unjudged or must_rejoin_others
end
local function eject_if_too_large(object, holder, request)
  for _, item in ipairs(request.items) do
    if item.id == object.id then
      if is_too_large(object, item.permits) then
        leave_queues(request)
        record(object, 'ejected', holder, '', text(item.permits), '')
        wake(request.id, 'look')
        return true
      end
    elseif object.cap and may_go_on() then
      set(object, 'several', '1')
      object_named(item.id)
    end
  end
  return false
end
local function eject(object, holder)
  local request = request_of(object, holder) -- drops a dead waiter, and returns nil then
  if guest_of(holder) then
    set(object, 'shared', '1')
  end
  if not request then
    return true
  elseif must_ask_again(object, request) then
    leave_queue(object, entry_of(object, request))
    wake(request.id, 'look')
    return true
  end
  return eject_if_too_large(object, holder, request)
end
local function eject_all(object)
  object.has_new_spec = false
  local staying = 0 -- the checked waiters that stay, and so the rank of the first unchecked one
  while object.waiters > 0 and (object.permits > 0 or object.is_new) do
    local holders = members(object.queue, staying, BATCH)
    if #holders == 0 then
      return
    end
    for _, holder in ipairs(holders) do
      if not may_go_on() then
        return
      end
      if not eject(object, holder) then
        staying = staying + 1
      end
    end
  end
end
lib[168] = eject_all
end
do
local check_grants, note_offer = lib[143], lib[144]
local conflicts = lib[167]
local BACKFILL_SCAN, next_contender = lib[139], lib[141]
local eject_all = lib[168]
local set, wake = lib[37], lib[38]
local key_lists = lib[46]
local grant, moment_after, ttl_for = lib[111], lib[113], lib[118]
local is_parked, request_key, wake_key = lib[13], lib[19], lib[25]
local entry_of, in_use, object_named, terms_of = lib[96], lib[100], lib[105], lib[108]
local mark_waiter, settle = lib[149], lib[151]
local plain = lib[65]
local leave_queue, promote, read_request, wake_followers = lib[131], lib[133], lib[135], lib[138]
local shares = lib[69]
local FEATURES_OF_MESSAGE = {
  cap = true, conflict = {Skip = true, KeepNewest = true}, defaultkeyttl = true, done = true, keyttl = true,
  limit = true, paused = true,
}
local function count_wait(object, request)
  local terms = terms_of(object)
  local waited = math.max(0, NOW - request.since)
  terms.waited = terms.waited + waited
  terms.longest = math.max(terms.longest, waited)
  set(object, 'waited', text(terms.waited))
  set(object, 'longest', text(terms.longest))
end
local function dequeue(object, request, is_caller)
  leave_queue(object, entry_of(object, request), not is_caller)
  if #request.items > 1 then
    key_lists.unwant(object, request.id) -- a key of a keyed object need no longer be kept for the request
    if not is_caller then
      mark_waiter(object, request) -- it may have stood in the queue of only another object
    end
  end
end
local function admit(request)
  local is_caller = request.id == CALLER
  local must_confirm_soon = not is_parked(request.id) and not is_caller
  local tokens, grant_texts, must_ask = {}, {}, false
  for i, item in ipairs(request.items) do
    local object = object_named(item.id)
    local ttl = ttl_for(request, object)
    must_ask = must_ask or not plain.is_plain(object.features, FEATURES_OF_MESSAGE)
    dequeue(object, request, is_caller)
    count_wait(object, request)
    local ends = must_confirm_soon and NOW + CLAIM_WINDOW or moment_after(ttl)
    local token = grant(object, request, item.permits, ends, not is_caller)
    conflicts.note_grant(object, request)
    tokens[i] = token
    grant_texts[i] = token .. ' ' .. text(ttl)
    if must_confirm_soon then
      note_offer(object, request) -- so that a later call checks whether the waiter has taken its message
    end
  end
  if request.followed then
    wake_followers(request.id) -- the holder's further requests can join the lease now
  end
  if is_caller then
    call('UNLINK', request_key(request.id), wake_key(request.id))
    CALLER_TOKENS = tokens
  elseif must_ask then
    wake(request.id, 'look')
  else
    wake(request.id, 'granted ' .. text(NOW) .. ' ' .. table.concat(grant_texts, ' '))
  end
end
local function open_others(object, rank)
  for _, holder in ipairs(members(object.queue, rank, PAGE)) do
    local id = may_go_on() and call('HGET', object.waiting, holder)
    local request = id and read_request(id)
    local may_keep_turns = request and (request.moves or 0) >= #request.items
    if may_keep_turns then
      for _, item in ipairs(request.items) do
        if may_go_on() then
          object_named(item.id)
        end
      end
    end
  end
end
local function may_be_bypassed(object, request)
  return terms_of(object).policy == 'Backfill' and request.aged > NOW
end
local function serve_queue(object)
  local rank = 0 -- where the search for the next waiter begins
  local passed = {} -- what `next_contender` has noted of the waiters before that rank which wait for their cap
  local bypassed, has_progressed = 0, false
  while not object.pause and in_use(object) < object.permits and bypassed < BACKFILL_SCAN do
    local request, requests_rank = next_contender(object, rank, passed) -- the next living waiter that its cap allows
    if not request then
      break
    end
    local can_go, has_moved = settle(request, object)
    if can_go then
      admit(request)
      if object.cap and terms_of(object).several and not shares.allow(object, request.holder, 1) then
        open_others(object, requests_rank)
      end
      has_progressed = true
      if bypassed > 0 or #request.items > 1 then
        rank, passed, bypassed = 0, {}, 0 -- the grant may have changed what the waiters ahead can do, so begin again
      else
        rank = requests_rank -- the waiters ahead wait for their cap, and still do
      end
    elseif has_moved then
      has_progressed = true
      rank = requests_rank
    elseif may_be_bypassed(object, request) then
      bypassed = bypassed + 1
      rank = requests_rank + 1
    else
      break
    end
  end
  return has_progressed
end
local function serve()
  repeat
    local must_repeat = false
    for _, object in ipairs(OBJECTS) do -- the list grows if a waiter names further objects
      if object.has_new_spec then
        eject_all(object) -- removes the waiters that the new spec rules out
      end
      if object.waiters > 0 then
        check_grants(object) -- takes back the grants of waiters that are gone
        promote(object) -- moves those that have waited for `maxBypass` to the front
        if serve_queue(object) and #OBJECTS > 1 then -- a single object has no other to unblock
          must_repeat = true
        end
      end
      if object.conflict and object.epoch and conflicts.review(object) then
        must_repeat = true
      end
    end
  until not must_repeat
end
lib[169] = serve
end
do
local call_guard, test_next_waiters = lib[142], lib[146]
local announce, set, wake = lib[28], lib[37], lib[38]
local max_hold = lib[124]
local request_key = lib[19]
local conclude, head_of, in_use, next_expiry, terms_of = lib[93], lib[99], lib[100], lib[103], lib[108]
local slot_pauses = lib[87]
local serve = lib[169]
local WATCHERS = 6
local STAGGER = 25 -- ms between the looks of one watcher and the next
local NEVER = -1 -- in place of the ms until a look
local NO_PLAN = 0 -- in place of the moment of a look
local function next_moment(object)
  if STEPS < 0 then
    return NOW -- this call has used up its budget of loop iterations, so the next one must continue at once
  end
  local moment = math.min(next_expiry(object), max_hold.next_moment(object), object.resumes or math.huge)
  if object.slots then
    local first_slot_resumes = slot_pauses.ends(object)[1]
    moment = math.min(moment, first_slot_resumes or math.huge)
  end
  if object.pause then
    local own_pause = object.own_pause or object.pause
    return math.min(moment, object.pause.ends, own_pause.ends)
  end
  if object.waiters > 0 and in_use(object) < object.permits then
    local _, moves_at = unpack(call('ZRANGE', object.ageing, 0, 0, 'WITHSCORES'))
    if moves_at then
      moment = math.min(moment, tonumber(moves_at))
    end
  end
  return moment
end
local function look_again(object, rank)
  local moment = object.moment or next_moment(object) -- `arm` may have computed it
  local delay = STAGGER * rank
  if rank > 0 and terms_of(object).watched > NOW then
    moment = math.min(moment, terms_of(object).watched)
  else
    delay = delay * math.max(1, rank / WATCHERS)
  end
  if moment == math.huge then
    return NEVER
  end
  return until_moment(moment) + math.floor(delay)
end
local function note_look(id, ms)
  local looks_at = ms < 0 and NO_PLAN or NOW + ms
  try('HSET', request_key(id), 'look', text(looks_at), 'told', text(NOW))
end
local function tell_to_look(object, holder, word, ms)
  local id = call('HGET', object.waiting, holder)
  if not id or id == CALLER then
    return
  end
  local looks_at = tonumber(call('HGET', request_key(id), 'look') or '')
  local will_look = looks_at and looks_at > NOW
  if will_look and ms >= 0 and looks_at <= NOW + ms then
    return
  end
  wake(id, word .. ' ' .. text(ms))
  if will_look or looks_at == NO_PLAN then
    note_look(id, ms)
  end
end
local function arm_watchers(object, moment)
  local has_news = object.changed or CALLER -- a call that only reads sends no messages
  if not object.epoch or not has_news or moment == math.huge then
    return
  end
  local terms = terms_of(object)
  local will_look_in_time = NOW < terms.watched and terms.watched <= moment
  if will_look_in_time then
    return
  end
  local watchers = call('ZRANGE', object.queue, 0, WATCHERS)
  for i, holder in ipairs(watchers) do
    tell_to_look(object, holder, 'watch', until_moment(moment) + STAGGER * (i - 1))
  end
  if #watchers > 0 then
    terms.watched = moment
    set(object, 'watched', text(moment))
  end
end
local function arm(object, is_guarded)
  local head = head_of(object)
  if not head then
    return
  end
  local moment = next_moment(object)
  object.moment = moment -- final: no later step changes it
  if head ~= object.head_before or moment < object.expiry_before then
    tell_to_look(object, head, 'arm', until_moment(moment))
  end
  if not is_guarded then
    arm_watchers(object, moment)
  end
end
local function finish()
  serve() -- grants to the waiters whose turn it is
  for _, object in ipairs(OBJECTS) do
    test_next_waiters(object) -- after dead waiters, finds out whether the next ones live
    local is_guarded = call_guard(object)
    arm(object, is_guarded)
    conclude(object) -- saves it
  end
  for _, object in ipairs(OBJECTS) do
    if object.changed then
      announce(object)
    end
  end
end
lib[170] = WATCHERS
lib[171] = finish
lib[172] = look_again
lib[173] = next_moment
lib[174] = note_look
end
do
local competitors = lib[165]
local record, save, wake = lib[35], lib[36], lib[38]
local key_lists = lib[46]
local keys = lib[51]
local ttl_after_deletion = lib[117]
local index_key, lease_key = lib[12], lib[14]
local pauses = lib[86]
local drop_lease, in_use, lifecycle = lib[94], lib[100], lib[102]
local plain = lib[65]
local FIELDS, records = lib[1], lib[2]
local leave_queue = lib[131]
local next_epoch, recall, remember = lib[41], lib[42], lib[45]
local shares = lib[69]
local slots = lib[88]
local BATCH = 500
local ENDLESS_KEPT = 2000 -- each pod without a sidecar has a lease without an end
local PASSED_ON = {'shared', 'latest', 'paused', 'slotpauses', 'reach', 'resumes'}
local STATE_OF = {cap = 'several', conflict = 'latest', slots = 'slotpauses'}
local function run_on_each(redis_keys, command, ...)
  for _, key in ipairs(redis_keys) do
    call(command, key, ...)
  end
end
local function holding_parts(object)
  return {object.meta, object.leases, object.weights}
end
local function waiting_parts(object)
  return {object.queue, object.ageing, object.waiting, object.events}
end
local function is_parent(object)
  return object.keyed and not object.parent
end
local function drain(object, sorted_set, remove)
  repeat
    local holders = members(sorted_set, 0, BATCH)
    for _, holder in ipairs(holders) do
      if not may_go_on() then
        save(object)
        return false
      end
      remove(holder)
    end
  until #holders == 0
  return true
end
function lifecycle.drop_leases(object)
  local is_drained = drain(object, object.leases, function(holder)
    drop_lease(object, holder)
    local is_queued = call('ZSCORE', object.queue, holder)
    if not is_queued then
      leave_queue(object, holder) -- if it still had to confirm this lease, it no longer counts as a waiter
    end
  end)
  if not is_drained then
    return false
  end
  if is_parent(object) then
    return key_lists.end_endless(object) -- ends its keys' leases that have no end; the others end with the epoch
  end
  return true
end
function lifecycle.dismiss_queue(object, message)
  return drain(object, object.queue, function(holder)
    local request_id = call('HGET', object.waiting, holder)
    leave_queue(object, holder)
    if request_id then
      wake(request_id, message)
    end
  end)
end
local function endless_holders(object)
  return members_between(object.leases, '+inf', '+inf', ENDLESS_KEPT)
end
local function ttl_of_remains(object)
  if call('ZCARD', key_lists.bound_key(object.meta)) > 0 then
    return BOUND_LEASE_TTL
  end
  local max_hold = tonumber(object.features.maxhold)
  local _, busy_key_count = key_lists.counts(object.meta)
  if max_hold and in_use(object) + busy_key_count > 0 then
    return math.min(max_hold + MEMORY_TTL, BOUND_LEASE_TTL)
  end
  return MEMORY_TTL
end
local function strip_hash(object)
  local former = lifecycle.former_epoch(object)
  local passed_values = call('HMGET', object.meta, unpack(PASSED_ON))
  call('UNLINK', object.meta)
  local fields = {'former', former, 'ttl', text(object.ttl), 'extra', text(object.extra)}
  if object.window then
    records.append(fields, {window = text(object.window)})
  end
  call('HSET', object.meta, unpack(fields))
  for i, field in ipairs(PASSED_ON) do
    if passed_values[i] then
      call('HSET', object.meta, field, passed_values[i])
    end
  end
end
function lifecycle.leave_leases(object)
  local holders = endless_holders(object)
  if #holders >= ENDLESS_KEPT then
    return false
  end
  if object.keyed and not key_lists.end_endless(object, true) then
    return false
  end
  local ttl = ttl_of_remains(object)
  for _, holder in ipairs(holders) do
    local lease_ttl = ttl_after_deletion(object, holder)
    key_lists.end_lease_parts(object.meta, holder, NOW + lease_ttl)
    ttl = math.max(ttl, lease_ttl)
  end
  strip_hash(object)
  run_on_each(holding_parts(object), 'PEXPIRE', text(ttl))
  call('SREM', index_key(), object.id)
  key_lists.leave(object.meta, NOW + ttl)
  return true
end
function lifecycle.keep_left_leases(object, lease_end)
  if object.epoch and not object.is_orphan then
    return
  end
  local moment = math.max(NOW + MEMORY_TTL, lease_end < math.huge and lease_end or 0)
  if object.is_orphan then
    call('PEXPIREAT', object.parent, text(moment), 'GT')
    key_lists.leave(object.parent, NOW + call('PTTL', object.parent))
  elseif not object.parent then
    run_on_each(holding_parts(object), 'PEXPIREAT', text(moment), 'GT')
  end
end
function lifecycle.former_epoch(object)
  return call('HGET', object.meta, 'former') or object.epoch
end
local function take_over_leases(object, former)
  for _, holder in ipairs(endless_holders(object)) do
    if call('HGET', lease_key(object, holder), 'token') then
      key_lists.end_lease_parts(object.meta, holder, math.huge)
    else
      drop_lease(object, holder) -- its hash has expired after its minute, while a pod's lease kept the object
    end
  end
  run_on_each(holding_parts(object), 'PERSIST')
  key_lists.end_with_last_key(object.meta)
  call('HSET', object.meta, 'former', former)
end
local function discard_leases_and_pauses(object)
  lifecycle.drop_leases(object)
  call('UNLINK', object.leases, object.weights)
  call('HDEL', object.meta, 'former', 'latest', 'paused', 'slotpauses', 'resumes')
  slots.define(object, object.slots and object.slots.list) -- reads its named permits again, now free and unpaused
  competitors.clear(object)
  pauses.load(object, false)
  object.count, object.extra = 0, 0
  object.ends, object.newest = false, nil
end
local function write_next_epoch(object)
  object.epoch = next_epoch(object)
  local token_before_deletion = tonumber(recall(object, 'last-token') or '0')
  object.token = math.max(object.token, token_before_deletion)
  object.grants, object.expiries, object.calm = 0, 0, 0
  object.done = false
  object.kept = 0 -- so that a key is listed again: the end of its parent's epoch has emptied the lists
  call('HDEL', object.meta, 'refusals', 'timeouts', 'waited', 'longest', 'renewals', 'last', 'transitions',
    'calm', 'done', 'executor', 'sealed', 'result', 'failures', 'failed', 'failer', 'reason')
  call('HSET', object.meta, 'epoch', object.epoch, 'created', text(NOW), 'token', text(object.token),
    'extra', text(object.extra), 'grants', '0', 'expiries', '0')
  object.fields = {} -- unsaved changes belong to the epoch before
end
function lifecycle.begin_epoch(object, former)
  object.is_new = not object.epoch
  if former then
    take_over_leases(object, former)
  else
    discard_leases_and_pauses(object)
  end
  write_next_epoch(object)
  if object.cap then
    shares.forget(object)
  end
  object.changed = true
  if is_parent(object) and not former then
    keys.end_all(object)
  end
end
function lifecycle.clear(object)
  lifecycle.drop_leases(object)
  call('UNLINK', unpack(holding_parts(object)))
  run_on_each(waiting_parts(object), 'PEXPIRE', WAITER_TTL)
  remember(object, 'last-epoch', object.epoch)
  remember(object, 'last-token', text(object.token))
  object.epoch, object.keyed, object.done = false, false, false
  object.permits = 0
  object.fields = {}
  pauses.load(object, false)
end
function lifecycle.end_ttls(object)
  call('PERSIST', object.meta)
  run_on_each(waiting_parts(object), 'PERSIST')
end
local function delete_unset_fields(object, spec)
  local unset = {'narrowed'} -- see lib/limits
  for _, field in ipairs(FIELDS.permit_spec) do
    if not spec[field] then
      unset[#unset + 1] = field
      if STATE_OF[field] then
        unset[#unset + 1] = STATE_OF[field]
      end
    end
  end
  call('HDEL', object.meta, unpack(unset))
end
function lifecycle.write_spec(object, spec)
  records.write(object.meta, spec)
  delete_unset_fields(object, spec)
  plain.note_spec(object, spec)
  object.permits, object.ttl = tonumber(spec.permits), tonumber(spec.ttl)
  object.terms = nil -- to be read again
  slots.define(object, spec.slots)
  object.is_hidden = false -- the hash has the real `permits` again, where lib/limits may have put 0
  local gains_or_loses_cap = (not object.cap) ~= (not spec.cap)
  if gains_or_loses_cap then
    shares.forget(object) -- the permits by namespace, which are counted only under `maxPerNamespace`
  end
  object.keyttl, object.window = tonumber(spec.keyttl), tonumber(spec.window)
  object.cap, object.conflict = tonumber(spec.cap), spec.conflict
  object.has_new_spec = true -- for `serve`: ejecting waiters here would open objects while this one is being opened
end
lifecycle.fields = {}
for i = 1, #FIELDS.permit_spec do -- `ipairs` does not exist while the library is loaded
  local field = FIELDS.permit_spec[i]
  local is_inherited_by_keys = field ~= 'overrides' and field ~= 'slots'
  if is_inherited_by_keys then
    lifecycle.fields[#lifecycle.fields + 1] = field
  end
end
lifecycle.update = lifecycle.write_spec
function lifecycle.create(object, spec)
  lifecycle.begin_epoch(object)
  lifecycle.write_spec(object, spec)
  record(object, 'created', '', '', spec.permits, 'by ' .. spec.owner)
end
end
do
local HISTORY_LENGTH, announce_at = lib[27], lib[29]
local is_pod, member_name = lib[74], lib[75]
local plain = lib[65]
local note_pod = lib[68]
local PLAIN_KEY = '^(konductor:{[^}]+}:)(%a+):([^/]+)$'
local AT_SIGN, SLASH = 64, 47 -- the bytes of '@' and '/'
local FIRST_OPTION = 10 -- its position in the arguments of permit_acquire
local LONGEST_TTL = 2 ^ 40
local NO_NEXT_CHANGE = -1
local CALM_INDEX = 8 -- of the field `calm` in the result of `plain.read_main`
local function is_ordinary(request_id, holder, priority, permits)
  if permits ~= '1' or priority ~= '0' then
    return false
  end
  local may_be_guest = string.byte(holder) == AT_SIGN
  local may_be_parked = string.byte(request_id, #'pod/') == SLASH
  return not may_be_guest and not may_be_parked
end
local function read_options(args)
  local client, installation = '', nil
  for i = FIRST_OPTION, #args, 2 do
    local option, value = args[i], args[i + 1]
    if not plain.OPTIONS[option] or not value then
      return nil
    elseif option == 'time' and not string.match(value, '^%d+$') then
      return nil
    elseif option == 'client' then
      client = value
    elseif option == 'installation' then
      installation = value
    end
  end
  return client, installation
end
local function split_for_acquire(meta)
  local prefix, kind, name = string.match(meta, PLAIN_KEY)
  if kind == 'lease' then
    return nil
  end
  return prefix, kind, name
end
local function calm_until_of(hash, handled)
  local calm = hash[CALM_INDEX]
  if not calm or calm == '0' or not plain.lacks_features(hash, handled) then
    return nil
  end
  return tonumber(calm)
end
local function counters_of(hash)
  local permits, ttl, token, extra, grants = unpack(hash, 2, 6)
  return number_in(permits), ttl, tonumber(token), number_in(extra), tonumber(grants)
end
local function choose_ttl(asked_ttl, object_ttl)
  local ttl_text
  local asks_for_default = asked_ttl == '-1' or asked_ttl == '-2'
  if asks_for_default then
    ttl_text = object_ttl
  else
    ttl_text = string.match(asked_ttl, '^[1-9]%d*$')
  end
  local ttl = tonumber(ttl_text)
  if not ttl or ttl < 1 or ttl > LONGEST_TTL then
    return nil
  end
  return ttl, ttl_text
end
local function token_after(last_token)
  if last_token < NOW_US then
    return text(NOW_US)
  end
  return text(last_token + 1)
end
local function member_fields(pod, uid, node, client)
  local has_only_pod = pod ~= '' and uid == '' and node == '' and client == ''
  if has_only_pod then -- as for a program outside pods, whose acquire a table would slow down
    return 'pod', pod
  end
  local fields = {}
  for field, value in pairs({pod = pod, uid = uid, node = node, client = client}) do
    if value ~= '' then
      fields[#fields + 1], fields[#fields + 2] = field, value
    end
  end
  return unpack(fields)
end
local function add_event(meta, event, holder, token, permits, detail, ...)
  call('XADD', meta .. ':events', 'MAXLEN', '~', HISTORY_LENGTH, '*', 'type', event, 'holder', holder,
    'token', token, 'permits', permits, 'detail', detail, 'name', '', ...)
end
local function record_grant(meta, holder, token, ends, pod)
  if not is_pod(pod) or pod == holder then
    add_event(meta, 'granted', holder, token, '1', ends)
  else
    add_event(meta, 'granted', holder, token, '1', ends, 'pod', pod)
  end
end
local function store_grant(meta, token, grants, ends_during_calm, ends)
  if ends_during_calm then
    call('HSET', meta, 'token', token, 'grants', text(grants), 'calm', ends)
  else
    call('HSET', meta, 'token', token, 'grants', text(grants))
  end
end
local function acquire_shortcut(meta, args)
  local request_id, holder, _, priority, asked_ttl, pod, uid, node, asked_permits = unpack(args, 1, FIRST_OPTION - 1)
  local client, installation = read_options(args)
  local prefix, kind, name = split_for_acquire(meta)
  if not prefix or not client or not is_ordinary(request_id, holder, priority, asked_permits) then
    return nil
  end
  local hash = plain.read_main(meta)
  local calm_until = calm_until_of(hash)
  if not calm_until then
    return nil, hash
  end
  local has_waited = call('HLEN', prefix .. 'request:' .. request_id) > 0
  if has_waited then
    return nil, hash
  end
  set_clock()
  local permits, object_ttl, last_token, extra_permits, grants = counters_of(hash)
  local ttl, ttl_text = choose_ttl(asked_ttl, object_ttl)
  local has_all_numbers = ttl and permits and last_token and extra_permits and grants
  if calm_until <= NOW or not has_all_numbers then
    return nil, hash
  end
  local leases, now, ends = meta .. ':leases', NOW_TEXT, text(NOW + ttl)
  local in_use = call('ZCARD', leases) + extra_permits
  if in_use + 1 > permits then
    return nil, hash
  end
  if call('ZADD', leases, 'NX', ends, holder) == 0 then
    return nil, hash
  end
  local lease_hash, token = meta .. ':lease:' .. holder, token_after(last_token)
  call('HSET', lease_hash, 'token', token, 'permits', '1', 'since', now, 'ttl', ttl_text, 'request', request_id,
    member_fields(pod, uid, node, client))
  note_pod(prefix, uid, installation) -- records which installation of Konductor has marked the pod
  call('PEXPIREAT', lease_hash, ends)
  record_grant(meta, holder, token, ends, pod)
  local ends_during_calm = NOW + ttl < calm_until
  store_grant(meta, token, grants + 1, ends_during_calm, ends)
  announce_at(prefix, kind .. '/' .. name, now)
  return {'granted', NO_NEXT_CHANGE, token, ttl}
end
local function token_of_sole_member(lease_hash, member)
  local token, is_unconfirmed, is_shared, pod, uid, node, client, has_several_acquires =
    unpack(call('HMGET', lease_hash, 'token', 'claim', 'shared', 'pod', 'uid', 'node', 'client', 'listed'))
  if is_unconfirmed or is_shared or has_several_acquires then
    return nil
  end
  if member and member ~= member_name(pod, uid, node, client) then
    return nil
  end
  return token
end
local function release_shortcut(meta, args)
  local request_id, holder, asked_token, event, detail, member, scope, result = unpack(args, 1, 8)
  local prefix, kind, name = string.match(meta, PLAIN_KEY)
  local lacks_arguments = not detail
  if not prefix or lacks_arguments or result or scope == 'retry' then
    return nil
  end
  local hash = plain.read_main(meta)
  local epoch, _, _, _, extra_permits, _, expiries = unpack(hash, 1, 7)
  local calm_until = calm_until_of(hash, 'conflict')
  if not calm_until or not epoch or extra_permits ~= '0' then
    return nil, hash
  end
  local reply_key = meta .. ':did:' .. request_id
  local is_repeated_call = call('GET', reply_key) -- the general path answers it with the stored reply
  if is_repeated_call then
    return nil, hash
  end
  set_clock()
  local lease_hash = meta .. ':lease:' .. holder
  local token = token_of_sole_member(lease_hash, member)
  local is_callers_lease = token and (asked_token == '' or asked_token == token)
  if calm_until <= NOW or not is_callers_lease then
    return nil, hash
  end
  if call('ZREM', meta .. ':leases', holder) == 0 then
    return nil, hash
  end
  call('UNLINK', lease_hash, meta .. ':spare:' .. holder) -- the second is a copy of the hash, for outages
  if expiries ~= '0' then
    call('UNLINK', meta .. ':did:expired/' .. holder) -- or a later release would answer `expired`
  end
  call('SET', reply_key, 'released', 'PX', MEMORY_TTL_TEXT)
  add_event(meta, event, holder, token, '', detail)
  announce_at(prefix, kind .. '/' .. name, NOW_TEXT)
  return {'released', NO_NEXT_CHANGE}
end
lib[175] = acquire_shortcut
lib[176] = release_shortcut
end
do
local membership = lib[120]
local SCRIPT = '^(%S*) %S* script' -- matches the name of a script, and captures the uid of its pod
local scripts = {}
local function has_line(lines, line)
  return string.find('\n' .. lines .. '\n', '\n' .. line .. '\n', 1, true) ~= nil
end
function scripts.is_script(member)
  return string.match(member, SCRIPT) ~= nil
end
function scripts.all_of(uid)
  return uid .. ' scripts'
end
local function rivals_at(request, lease)
  local rivals = {}
  for _, client in ipairs(membership.clients(lease)) do
    if client.name ~= request.member and string.match(client.name, SCRIPT) == request.uid then
      rivals[#rivals + 1] = client.name
    end
  end
  return rivals
end
function scripts.rivals_of(request)
  local rivals, have_all_ended = {}, true
  for _, item in ipairs(request.items) do
    for _, rival in ipairs(rivals_at(request, item.lease)) do
      rivals[#rivals + 1] = rival
      have_all_ended = have_all_ended and has_line(request.ended or '', rival)
    end
  end
  if have_all_ended then
    return nil
  end
  return table.concat(rivals, '\n')
end
function scripts.remove_ended(request, lease)
  for _, rival in ipairs(rivals_at(request, lease)) do
    membership.leave(lease, rival)
  end
end
function scripts.keepers_of(object, holder, named)
  local lease = named and call('ZSCORE', object.leases, holder) and membership.read(object, holder)
  local keepers, are_all_named = {}, true
  for _, client in ipairs(lease and membership.clients(lease) or {}) do
    if string.match(client.name, SCRIPT) then
      keepers[#keepers + 1] = client.name
      are_all_named = are_all_named and has_line(named, client.name)
    end
  end
  if are_all_named then
    return nil
  end
  return table.concat(keepers, '\n')
end
lib[177] = scripts
end
do
local LONGEST_OUTAGE = lib[80]
local alive_key = lib[4]
local forget, memory_key, recall = lib[39], lib[40], lib[42]
local early_releases = {}
local function record_name(holder, uid)
  return 'early/' .. uid .. '/' .. holder
end
function early_releases.note(object, holder, uid, token)
  call('SET', memory_key(object, record_name(holder, uid)), token, 'PX', LONGEST_OUTAGE)
  call('SET', alive_key(uid), 'released', 'XX', 'KEEPTTL')
  try('PUBLISH', PREFIX .. 'nudge', 'pod/' .. uid)
end
function early_releases.covers(object, holder, uid, token)
  local released_token = uid ~= '' and tonumber(recall(object, record_name(holder, uid)) or '')
  return released_token and released_token >= (tonumber(token) or math.huge)
end
function early_releases.forget(object, holder, uid)
  forget(object, record_name(holder, uid))
end
lib[178] = early_releases
end
do
local early_releases = lib[178]
local client_of, is_pod_or_host, uid_of = lib[72], lib[78], lib[79]
local membership = lib[120]
local scripts = lib[177]
local own_shares = {}
local function shares_where(lease, test)
  local shares = {}
  for _, client in ipairs(membership.clients(lease)) do
    if test(client.name) then
      shares[#shares + 1] = client.name
    end
  end
  return shares
end
function own_shares.has_other_pod(lease, uid)
  local function is_other_pod(share)
    return is_pod_or_host(share) and uid_of(share) ~= '' and uid_of(share) ~= uid
  end
  return #shares_where(lease, is_other_pod) > 0
end
function own_shares.choose(lease, caller, scope, is_by_script)
  local uid, is_within_exec = uid_of(caller), scope == 'share'
  if is_by_script then
    return shares_where(lease, scripts.is_script), lease.only_client and not is_within_exec
  end
  if scope == '' or (uid == '' and not is_within_exec) then
    return {}, true
  end
  local function is_own_client(share)
    return share == client_of(caller) and not is_pod_or_host(share)
  end
  if scope == 'taker' then
    local has_pod = own_shares.include_pod(lease, uid, {})
    return has_pod and shares_where(lease, is_own_client) or {}, not has_pod
  end
  local function is_own(share)
    return is_own_client(share) or (uid_of(share) == uid and (is_pod_or_host(share) or scripts.is_script(share)))
  end
  local may_have_left = not lease.only_client
    and (own_shares.has_other_pod(lease, uid) or early_releases.covers(lease.object, lease.holder, uid, lease.token))
  return shares_where(lease, is_own), not is_within_exec and not may_have_left
end
function own_shares.include_pod(lease, uid, shares)
  local function is_pod(share)
    return uid ~= '' and uid_of(share) == uid and is_pod_or_host(share)
  end
  for _, share in ipairs(shares) do
    if is_pod(share) then
      return true
    end
  end
  return #shares == 0 and #shares_where(lease, is_pod) > 0
end
lib[179] = own_shares
end
do
local early_releases = lib[178]
local finish = lib[171]
local announce, record = lib[28], lib[35]
local USES = lib[50]
local client_of, is_pod_or_host, uid_of = lib[72], lib[78], lib[79]
local membership = lib[120]
local is_parked, request_key, wake_key = lib[13], lib[19], lib[25]
local own_shares = lib[179]
local conclude, object_for, return_lease = lib[93], lib[104], lib[107]
local forget_waiter = lib[128]
local recall, recall_reply, remember = lib[42], lib[43], lib[45]
local scripts = lib[177]
local release_shortcut = lib[176]
local NO_HASH = {token = ''} -- stands for a lease whose hash is missing
local FROM_OUTSIDE = 'from outside its pod' -- the detail of an event, for which the controller stops that pod
local function record_release(object, token, leaving_member, is_from_outside)
  local _, holder, _, event, detail, _, _, result, exit_code = unpack(ARGV, 1, 9)
  if leaving_member then
    event = 'left'
    detail = string.match(leaving_member, '^%S* %S* %S* (.*)')
  elseif is_from_outside then
    detail = FROM_OUTSIDE
  end
  local result_fields = result and result ~= '' and {'result', result, 'code', exit_code or ''}
  record(object, event, holder, token, '', detail, '', nil, result_fields)
end
local function forget_unconfirmed(object, lease, token)
  local is_queued_again = call('ZSCORE', object.queue, lease.holder)
  if is_queued_again then
    return
  end
  forget_waiter(object, lease.holder)
  if token ~= '' or is_parked(lease.request) then
    call('UNLINK', request_key(lease.request), wake_key(lease.request))
  end
end
local function free(object, request_id, holder, token, member, scope, is_from_outside)
  local lease = membership.read(object, holder) or NO_HASH
  local is_another_lease = token ~= '' and token ~= lease.token
  if is_another_lease or not call('ZSCORE', object.leases, holder) then
    return false
  end
  local lives_on = false
  if member and lease ~= NO_HASH and not lease.claimed then -- a grant that is not confirmed ends as a whole
    lives_on = membership.leave(lease, member, scope == 'client')
  else
    return_lease(object, holder)
  end
  if lives_on then
    membership.note_left(object, holder, member) -- so that no renewal that is still on its way adds the member again
    if membership.has_client(lease, member) then
      remember(object, request_id, 'released')
      return true -- without an event: the history has clients, not each of their acquires
    end
  elseif lease.claimed then
    forget_unconfirmed(object, lease, token)
  end
  remember(object, request_id, 'released')
  record_release(object, lease.token, lives_on and member, is_from_outside)
  return true, not lives_on
end
local function why_not_freed(object, holder)
  if not object.epoch then
    return 'absent'
  end
  local has_expired = recall(object, 'expired/' .. holder) == object.epoch -- and the object was not reset since
  if has_expired and not call('ZSCORE', object.leases, holder) then
    return 'expired'
  end
  return 'not-held'
end
local function note_release(object, holder, member, scope)
  if not member then
    remember(object, 'released/' .. holder, text(NOW))
  elseif scope == 'client' then
    membership.note_left(object, holder, client_of(member))
  else
    membership.note_left(object, holder, member)
  end
end
local function kept_by(object, holder, token, member)
  local lease = membership.read(object, holder)
  if not lease or lease.token ~= token or membership.has_client(lease, member) then
    return nil
  end
  local client = membership.any_client(lease)
  if client and lease.adopted then
    return 'adopted'
  end
  return client
end
local function may_be_relied_on(object, holder, token, member)
  local lease = membership.read(object, holder)
  if not lease or lease.token ~= token then
    return false
  elseif lease.adopted or call('HGET', lease.key, 'byname') then
    return true -- a caller has renewed it without becoming a member of its own
  end
  local is_joined_or_restored = lease.request == ''
  local has_acquire_id = member and client_of(member) ~= member
  if has_acquire_id then
    local is_restored = is_joined_or_restored and not lease.listed
    return is_restored
  end
  return is_joined_or_restored or not lease.only_member
end
local function release_for_caller(lease, request_id, scope, caller, named_scripts)
  local object, holder, uid = lease.object, lease.holder, uid_of(caller)
  local keepers = scripts.keepers_of(object, holder, named_scripts)
  if keepers then
    return 'held', keepers
  end
  local shares, may_end_all = own_shares.choose(lease, caller, scope, named_scripts ~= nil)
  if #shares == 0 and (not may_end_all or (scope == 'retry' and may_be_relied_on(object, holder, lease.token))) then
    return 'refused'
  end
  if own_shares.include_pod(lease, uid, shares) then
    early_releases.note(object, holder, uid, lease.token)
  end
  local is_from_outside = #shares == 0 and own_shares.has_other_pod(lease, uid)
  for i = 1, math.max(#shares, 1) do -- without a share, `free` ends the whole lease
    free(object, request_id, holder, lease.token, shares[i], nil, is_from_outside)
  end
  if call('ZSCORE', object.leases, holder) then
    remember(object, request_id, 'left')
    return 'left'
  end
  return 'released'
end
local function note_release_of_caller(object, holder, scope, caller, is_by_script)
  local uid = uid_of(caller)
  if uid ~= '' and not is_by_script and scope ~= 'taker' and not object.epoch then
    early_releases.note(object, holder, uid, text(NOW_US))
  end
  local means_all = (scope == '' and not is_by_script) or (uid == '' and scope ~= 'share')
  if means_all then
    note_release(object, holder)
  elseif not is_pod_or_host(caller) then
    note_release(object, holder, caller, 'client')
  else
    membership.note_left(object, holder, scripts.all_of(uid))
  end
end
local function release(object, request_id, holder, token, member, scope)
  local first_code = recall_reply(object, request_id)
  if first_code then
    return first_code -- a retry must not free a lease that the holder got since
  end
  local caller, named_scripts = ARGV[10], ARGV[11]
  local lease = caller and call('ZSCORE', object.leases, holder) and membership.read(object, holder)
  if lease and (token == '' or token == lease.token) then
    local code, keepers = release_for_caller(lease, request_id, scope, caller, named_scripts)
    return code, false, keepers
  elseif scope == 'retry' and may_be_relied_on(object, holder, token, member) then
    return 'refused'
  end
  local is_freed, has_ended = free(object, request_id, holder, token, member, scope)
  if is_freed then
    return 'released', has_ended
  end
  if member and early_releases.covers(object, holder, uid_of(member), token) then
    return 'released' -- the caller is the sidecar, which has not noticed yet that its pod has released
  end
  local code = why_not_freed(object, holder)
  remember(object, request_id, code)
  if caller then
    note_release_of_caller(object, holder, scope, caller, named_scripts ~= nil)
  else
    note_release(object, holder, member, scope)
  end
  return code
end
operation('permit_release', FREES, function()
  local request_id, holder, token, _, _, member, scope = unpack(ARGV, 1, 7)
  if member == '' then
    member = nil
  end
  local object = object_for(USES) -- with USES, naming a missing key of a keyed object does not create it
  if object.window then
    finish() -- opening the object may have ended older grants
    return {'counted', -1}
  end
  local code, has_ended, remaining_client = release(object, request_id, holder, token, member, scope)
  if code == 'released' and member and not has_ended then
    remaining_client = kept_by(object, holder, token, member)
  end
  if object.waiters > 0 then
    finish()
    local next_change = object.moment and until_moment(object.moment) or -1 -- `finish` sets it if waiters are left
    return {code, next_change, remaining_client}
  end
  conclude(object)
  if object.changed then
    announce(object)
  end
  return {code, -1, remaining_client}
end, release_shortcut)
end
do
local early_releases = lib[178]
local finish = lib[171]
local keep_spare = lib[81]
local hold_pods = lib[121]
local hold_records = lib[122]
local announce = lib[28]
local USES = lib[50]
local moment_after, set_expiry = lib[113], lib[115]
local max_hold = lib[124]
local client_of, uid_of = lib[72], lib[79]
local membership = lib[120]
local STARTED, conclude, lifecycle, object_for = lib[91], lib[93], lib[102], lib[104]
local confirm = lib[126]
local scripts = lib[177]
local function renew_alone(lease, ttl, ends)
  local object, holder = lease.object, lease.holder
  set_expiry(object, holder, ends)
  if ttl ~= lease.ttl then
    call('HSET', lease.key, 'ttl', text(ttl))
  end
  if lease.claimed then
    confirm(object, holder, lease.request)
  end
  if lease.uid then
    keep_spare(object, holder, ends)
  end
end
local function may_join(lease, member)
  if not membership.has_client(lease, member) then
    local uid = uid_of(member)
    local has_released = scripts.is_script(member) or membership.left_at(lease.object, lease.holder, member) > 0
      or early_releases.covers(lease.object, lease.holder, uid, lease.token)
    if has_released then
      return false
    end
    if lease.is_hold and hold_pods.is_replaced(hold_records.load(lease.object, lease.holder), uid) then
      return false
    end
  end
  local has_left = client_of(member) ~= member and membership.left_at(lease.object, lease.holder, member) > 0
  return not has_left and not membership.is_crowded(lease, member)
end
local function may_renew(lease, token, member)
  local needs_token = lease.claimed or token ~= '' -- only the waiter itself may confirm a grant
  if needs_token and token ~= lease.token then
    return false
  end
  return not member or member == lease.only_member or may_join(lease, member)
end
local function extend(lease, token, ttl, member, by_name)
  local ends = moment_after(ttl)
  if not member and token ~= '' and not lease.adopted and not lease.claimed then
    membership.set(lease, 'adopted', '1')
    if lease.pod and string.find(lease.pod, '^//process/') then -- the process that has asked may have handed it on
      membership.set(lease, 'pod', nil)
    end
  end
  local is_alone = lease.only_member and (lease.claimed or not member or member == lease.only_member)
  if not member or (by_name and is_alone) then
    membership.set(lease, 'byname', '1')
  end
  if is_alone then
    renew_alone(lease, ttl, ends)
  elseif member then
    membership.renew(lease, member, ends)
  else
    membership.renew_all(lease, ends)
  end
  return ends
end
local function renew(object, holder, token, ttl, member, ends_with_pod, by_name)
  local is_refused = max_hold.is_out_of_time(object, holder) and not ends_with_pod
  local expiry = call('ZSCORE', object.leases, holder)
  if not expiry then
    return {object.epoch and 'lost' or 'absent', -1, '', 0, 0} -- an object without an epoch does not exist
  end
  local lease = membership.read(object, holder)
  if not lease then
    return {'lost', -1, '', 0, 0}
  elseif score_of(expiry) <= NOW or not may_renew(lease, token, member) then
    return {'lost', -1, lease.token, 0, 0}
  elseif is_refused then
    return {'refused', -1, lease.token, object.features.maxhold, 0}
  end
  if ttl < 0 and lease.ttl then
    ttl = lease.ttl
  end
  local ends = extend(lease, token, ttl, member, by_name)
  if ends_with_pod then
    lifecycle.keep_left_leases(object, ends) -- if its custom resource was deleted
  end
  local reply = {'renewed', -1, lease.token, until_moment(ends), lease.permits, lease.slots or nil}
  if lease.claimed then
    return reply, ends
  end
  call('HINCRBY', object.meta, 'renewals', 1)
  return reply
end
local function leaves_queue_alone(object, ends)
  local first_expiry = object.expiry_before
  return first_expiry and first_expiry > NOW and ends >= first_expiry
    and not object.has_new_spec and not object.features.maxhold
end
local function answer_sidecar(reply, object, holder, token, member)
  local uid = uid_of(member)
  if reply[1] == 'renewed' then
    early_releases.forget(object, holder, uid)
  elseif early_releases.covers(object, holder, uid, token) then
    reply[1] = 'released'
  end
end
operation('permit_renew', FREES, function()
  local holder, token, _, member, pod_flag, by_name = unpack(ARGV, 1, 6)
  local ttl = whole(3, 'ttl', -1)
  local ends_with_pod = pod_flag and pod_flag ~= ''
  local object = object_for(USES) -- with USES, naming a missing key of a keyed object does not create it
  if object.window then
    finish() -- opening the object may have ended older grants
    local token_or_zero = token ~= '' and token or '0' -- clients read a number, and no grant has the token 0
    return {'renewed', -1, token_or_zero, STARTED, 1}
  end
  local reply, confirmed_until = renew(object, holder, token, ttl, member, ends_with_pod, by_name)
  if ends_with_pod then
    answer_sidecar(reply, object, holder, token, member)
  end
  if confirmed_until and leaves_queue_alone(object, confirmed_until) then
    conclude(object) -- only saves it
    announce(object)
  else
    finish() -- grants free permits to waiters, and saves and announces what has changed
  end
  return reply
end)
end
do
local set_expiry = lib[115]
local membership = lib[120]
local lifecycle = lib[102]
local binding = {}
function binding.mark(lease, grace, installation)
  membership.set(lease, 'grace', text(grace))
  membership.set(lease, 'installation', installation)
end
function binding.bind(lease, member, grace, installation)
  local object = lease.object
  binding.mark(lease, grace, installation) -- first, because `grace` decides how long the lease outlasts a deletion
  if lease.only_member == member then
    set_expiry(object, lease.holder, math.huge)
  else
    membership.renew(lease, member, math.huge)
  end
  lifecycle.keep_left_leases(object, NOW + BOUND_LEASE_TTL) -- if its custom resource was deleted
  object.span = nil
end
lib[180] = binding
end
do
local binding = lib[180]
local finish = lib[171]
local moment_after, set_expiry = lib[113], lib[115]
local membership = lib[120]
local newest = lib[125]
local check_count, entry_of, object_named = lib[92], lib[96], lib[105]
local confirm = lib[126]
local FIRST_OBJECT = 6 -- its position in ARGV
local function own_lease(object, request)
  local lease = membership.read(object, entry_of(object, request)) -- the holder, or at a rate limit '<holder>#<id>'
  if not lease or not membership.has_client(lease, request.member) then
    return nil
  elseif lease.claimed and newest.stops(object, lease.token) then
    return nil
  end
  return lease
end
operation('permit_bind', FREES, function()
  local holder, member, request_id, _, installation = unpack(ARGV, 1, FIRST_OBJECT - 1)
  local grace = whole(4, 'grace', 1)
  local request = {holder = holder, member = member, id = request_id}
  check_count(#ARGV - FIRST_OBJECT + 1) -- fails for too many objects
  local leases = {}
  for i = FIRST_OBJECT, #ARGV do
    local lease = own_lease(object_named(ARGV[i]), request)
    if not lease then
      finish()
      return {'lost', -1}
    end
    table.insert(leases, lease)
  end
  local reply = {'renewed', -1}
  for _, lease in ipairs(leases) do
    local object = lease.object
    if object.window then
      set_expiry(object, lease.holder, moment_after(object.window))
    else
      if lease.only_member == member then
        membership.set(lease, 'ttl', '0') -- so that a restore after data loss gives it no expiry either
      end
      binding.bind(lease, member, grace, installation)
    end
    if lease.claimed then
      confirm(object, lease.holder, lease.request)
    end
    table.insert(reply, lease.token)
    table.insert(reply, call('HGET', lease.key, 'since'))
    table.insert(reply, lease.slots or '')
  end
  finish()
  return reply
end)
end
do
local binding = lib[180]
local finish = lib[171]
local membership = lib[120]
local check_count, lifecycle, object_named = lib[92], lib[102], lib[105]
local FIRST_OBJECT = 6 -- its position in ARGV
local MOST_HOLDERS = 3
local BIND_AT = 1 / 3 -- the part of the TTL that is left when a lease is bound
local CHECK_AT = 0.3
local function until_check(left, ttl)
  return math.ceil(left - ttl * CHECK_AT)
end
local function lease_of(object, holder, member)
  local lease = call('ZSCORE', object.leases, holder) and membership.read(object, holder)
  if lease and not lease.claimed and membership.has_client(lease, member) then
    return lease
  end
  return nil
end
local function prolong(lease, pod)
  local moment = NOW + MEMORY_TTL
  if not lease.only_client and membership.end_of(lease, pod.member) < moment then
    membership.renew(lease, pod.member, moment)
  end
  membership.prolong(lease, moment)
end
local function ttl_of(lease)
  local default_ttl = lease.object.ttl
  if lease.only_client or default_ttl == 0 then
    return lease.ttl
  end
  return lease.ttl > 0 and math.min(lease.ttl, default_ttl) or default_ttl
end
local function retain(lease, pod)
  local object = lease.object
  local is_bound = call('HGET', lease.key, 'grace')
  local may_expire = not pod.may_bind and not is_bound
  if may_expire then
    return math.huge
  elseif object.is_orphan then
    prolong(lease, pod)
    return math.huge
  end
  local ttl = ttl_of(lease)
  local left = membership.end_of(lease, pod.member) - NOW
  if left < math.huge and ttl > 0 and left > ttl * BIND_AT then
    return until_check(left, ttl)
  end
  if left < math.huge or not is_bound or not object.epoch then
    binding.bind(lease, pod.member, pod.grace, pod.installation)
  end
  return ttl > 0 and until_check(ttl, ttl) or math.huge -- a renewal may restore the TTL at any time
end
local function retain_at(object, pod)
  local next_check, has_lease = math.huge, false
  for _, holder in ipairs(pod.holders) do
    local lease = lease_of(object, holder, pod.member)
    if lease then
      has_lease = true
      next_check = math.min(next_check, retain(lease, pod))
      lifecycle.keep_left_leases(object, membership.end_of(lease, pod.member))
    end
  end
  if not has_lease and pod.may_bind and object.ttl > 0 then
    next_check = until_check(object.ttl, object.ttl) -- the pod may get its lease at any time
  end
  return next_check
end
operation('permit_retain', FREES, function()
  local member, _, installation, may_bind, holder_lines = unpack(ARGV, 1, FIRST_OBJECT - 1)
  local pod = {
    member = member, grace = whole(2, 'grace', 1), installation = installation, may_bind = may_bind == '1',
    holders = {},
  }
  for holder in string.gmatch(holder_lines, '[^\n]+') do
    if #pod.holders == MOST_HOLDERS then
      error('KONDUCTOR a pod has at most ' .. MOST_HOLDERS .. ' holder names', 0)
    end
    table.insert(pod.holders, holder)
  end
  check_count(#ARGV - FIRST_OBJECT + 1) -- fails for too many objects
  local code, next_check = 'renewed', math.huge
  for i = FIRST_OBJECT, #ARGV do
    local object = object_named(ARGV[i])
    if not object.window then -- a rate limit only counts starts
      next_check = math.min(next_check, retain_at(object, pod))
    end
    if not object.epoch or object.is_orphan then
      code = 'absent'
    end
  end
  finish()
  return {code, next_check < math.huge and next_check or -1}
end)
end
do
local finish, next_moment = lib[171], lib[173]
local record = lib[35]
local membership = lib[120]
local object_of_key, return_lease = lib[106], lib[107]
local forget_waiter = lib[128]
local function remove_pod(lease, uid)
  if lease.only_client then
    local has_ended = (lease.uid or '') == uid and return_lease(lease.object, lease.holder)
    return not has_ended, has_ended
  elseif uid == '' then
    return true, false
  end
  return membership.leave_pod(lease, uid)
end
local function record_end(lease, uid, lives_on)
  local why = uid ~= '' and 'pod ' .. uid .. ' has ended' or 'its pod has ended'
  if lives_on then
    record(lease.object, 'left', lease.holder, lease.token, '', why)
  else
    record(lease.object, 'reclaimed', lease.holder, lease.token, '', why)
  end
end
local function reclaim(object, holder, token, uid)
  local lease = membership.read(object, holder)
  if not lease or lease.token ~= token then
    return false
  elseif object.window then
    return false -- a rate limit goes on counting a grant when its pod has ended
  end
  local lives_on, was_member = remove_pod(lease, uid)
  if not was_member then
    return false
  end
  record_end(lease, uid, lives_on)
  if not call('ZSCORE', object.queue, holder) then
    forget_waiter(object, holder)
  end
  return true
end
operation('permit_reclaim', FREES, function()
  local holder, token, uid = unpack(ARGV, 1, 3)
  local object = object_of_key() -- the object that KEY names
  local code = reclaim(object, holder, token, uid) and 'released' or 'not-held'
  finish() -- grants free permits to waiters, and saves and announces what has changed
  return {code, until_moment(next_moment(object))}
end)
end
do
local finish = lib[171]
local hold_records = lib[122]
local holds = lib[123]
local USES = lib[50]
local moment_after = lib[113]
local membership = lib[120]
local object_for = lib[104]
local function keep(hold, callers_seen)
  if hold.state == 'active' then
    membership.prolong(hold.lease, moment_after(hold.lease.ttl))
    hold_records.track(hold, NOW)
    hold_records.save(hold)
    return 'renewed'
  end
  local is_tracked = hold.seen
  local has_redis_lost_it = callers_seen ~= 0 and not hold.token -- the caller knows it, but no record has its token
  if not is_tracked and not has_redis_lost_it then
    return 'absent'
  end
  hold_records.track(hold, hold.seen or callers_seen)
  local reloaded = hold_records.load(hold.object, hold.holder) -- derives the state from the new `hold.seen`
  hold_records.save(reloaded)
  return reloaded.state == 'superseded' and 'superseded' or 'lost'
end
operation('permit_hold', FREES, function()
  local holder, action = unpack(ARGV, 1, 2)
  local callers_seen = whole(3, 'seen', -2 ^ 53)
  local record_ttl = whole(4, 'memory', 1)
  local object = object_for(USES) -- creates no missing key of a keyed object, such as `<name>/monday`
  local hold = hold_records.load(object, holder)
  local is_tracked = hold.seen
  local code = 'released'
  if action == 'keep' then
    code = keep(hold, callers_seen)
  elseif is_tracked and hold.seen ~= callers_seen then
    code = 'unchanged' -- a pod has joined since the controller decided to end the hold
  elseif action == 'give-up' then
    holds.let_go(hold, 'its hold was given up') -- a tracked hold stays so, and the next `load` finds it lost
  elseif is_tracked then
    holds.finish(hold, action, record_ttl)
  end
  finish()
  local lease_ttl = hold.lease and hold.lease.ttl
  local granted_at = tonumber(hold.granted) or NOW
  return {code, -1, text(hold.seen or callers_seen), lease_ttl or 0, text(granted_at)}
end)
end
do
local finish = lib[171]
local hold_pods = lib[121]
local hold_records = lib[122]
local holds = lib[123]
local USES = lib[50]
local object_for = lib[104]
local FIELDS, records = lib[1], lib[2]
local function forget_unstarted_pod(hold, uid)
  local has_done_no_work = hold_pods.remove_unstarted(hold, uid)
  if has_done_no_work then
    holds.let_go(hold, 'its hold has never run')
    holds.wait_again(hold, true) -- from the start
  end
  hold_records.save(hold)
end
operation('permit_hold_record', FREES, function()
  local holder, action, uid = unpack(ARGV, 1, 3)
  local object = object_for(USES) -- creates no missing key of a keyed object, such as `<name>/monday`
  local hold = hold_records.load(object, holder)
  local is_known, is_active = hold.state ~= nil, hold.state == 'active'
  if is_active and action == 'unstarted' then
    forget_unstarted_pod(hold, uid)
  elseif is_known and not is_active and (action == 'resume' or action == 'restart') then
    local from_start = action == 'restart'
    holds.wait_again(hold, from_start)
    hold_records.save(hold)
  end
  finish()
  if not is_known then
    return {'absent', -1}
  end
  return {'read', -1, 'holds', records.tabulate({hold}, FIELDS.hold)}
end)
end
do
local finish = lib[171]
local record = lib[35]
local object_of_key = lib[106]
local recall_reply, remember = lib[43], lib[45]
operation('permit_lost', GROWS, function()
  local request_id, holder, token, detail = unpack(ARGV, 1, 4)
  local object = object_of_key() -- the object that KEY names; without an `epoch`, it does not exist
  local code = recall_reply(object, request_id)
  if object.epoch and not code then
    code = 'lost'
    remember(object, request_id, code)
    record(object, 'lost', holder, token, '', detail)
  end
  finish() -- grants free permits to waiters, and saves and announces what has changed
  return {code or 'absent', -1}
end)
end
do
local finish = lib[171]
local max_hold = lib[124]
local lease_key = lib[14]
local object_of_key = lib[106]
operation('permit_time_left', FREES, function()
  local holder, token = unpack(ARGV, 1, 2)
  local object = object_of_key() -- the object that KEY names
  local code, overdue_at = 'lost', math.huge
  if call('HGET', lease_key(object, holder), 'token') == token then
    code = 'read'
    overdue_at = max_hold.check(object, holder) -- also marks the lease and records the event, if that is now
  end
  finish() -- grants free permits to waiters, and saves and announces what has changed
  local renewable_ms = until_moment(max_hold.renewable_until(overdue_at))
  return {code, until_moment(overdue_at), object.features.maxhold or '0', renewable_ms}
end)
end
do
local competitors = lib[165]
local finish, next_moment = lib[171], lib[173]
local hold_records = lib[122]
local read_fields = lib[34]
local listeners_of, listening = lib[56], lib[57]
local membership = lib[120]
local lease_key = lib[14]
local pauses = lib[86]
local in_use, object_for = lib[100], lib[104]
local FIELDS, records = lib[1], lib[2]
local followers_of, request_of, waiter_row = lib[127], lib[136], lib[137]
local shares = lib[69]
local MOST_NAMESPACES = 100
local LEASE_FIELDS = {'shared', 'listed', 'guestpod', 'guestuid', 'expires', 'members', 'claim'}
local FIRST_SHOWN = 5
for i = 1, #FIELDS.holder do
  LEASE_FIELDS[#LEASE_FIELDS + 1] = FIELDS.holder[i]
end
local AT = {}
for i = 1, #LEASE_FIELDS do
  AT[LEASE_FIELDS[i]] = i
end
local function read_holder(object, holder, score)
  local values = weigh(call('HMGET', lease_key(object, holder), unpack(LEASE_FIELDS)))
  values[AT.holder] = holder
  values[AT.expires] = score ~= 'inf' and score -- false for a lease without an end
  values[AT.pod] = values[AT.guestpod] or values[AT.pod]
  values[AT.uid] = values[AT.guestuid] or values[AT.uid]
  local may_have_several_members = values[AT.shared] or values[AT.listed]
  local lease = may_have_several_members and membership.read(object, holder)
  values[AT.members] = lease and table.concat(membership.list(lease), '\n')
  return values
end
local function holders_of(object, limit)
  local holders_and_ends = members(object.leases, 0, limit, 'WITHSCORES')
  if #holders_and_ends == 0 then
    return false
  end
  local cells = {table.concat(LEASE_FIELDS, ' ', FIRST_SHOWN)}
  for i = 1, #holders_and_ends, 2 do
    local holder, score = holders_and_ends[i], holders_and_ends[i + 1]
    local values = read_holder(object, holder, score)
    local offset = #cells + 1 - FIRST_SHOWN
    for column = FIRST_SHOWN, #LEASE_FIELDS do
      cells[offset + column] = values[column] or ''
    end
  end
  return cells
end
local function followers_text(request)
  if not request.followed or not may_go_on() then
    return ''
  end
  local member_names = {}
  for i, follower in ipairs(followers_of(request.id)) do
    member_names[i] = follower.value
  end
  return table.concat(member_names, '\n')
end
local function waiters_of(object, limit)
  local rows = {}
  for _, holder in ipairs(members(object.queue, 0, limit)) do
    local request = request_of(object, holder)
    local row = waiter_row(request, object.id)
    if row then
      row.followers = followers_text(request)
      rows[#rows + 1] = row
    end
  end
  return records.tabulate(rows, {'holder', 'request', 'permits', 'priority', 'since', 'pod', 'followers'})
end
local function is_kind(object, kind)
  return string.sub(object.id, 1, #kind + 1) == kind .. '/'
end
local function permits_by_namespace(object)
  if object.cap then
    return shares.all(object)
  end
  local has_weights = object.extra > 0 and is_kind(object, 'semaphore')
  return shares.count(object.leases, has_weights and object.weights)
end
local function sorted_namespaces(used, waiting)
  local names = {}
  for name in pairs(used) do
    names[#names + 1] = name
  end
  for name in pairs(waiting) do
    if not used[name] then
      names[#names + 1] = name
    end
  end
  table.sort(names, function(one, other)
    if used[one] == used[other] then
      return one < other
    end
    return (used[one] or 0) > (used[other] or 0)
  end)
  return names
end
local function namespaces_of(object)
  if not object.cap and not call('HGET', object.meta, 'shared') then
    return nil
  end
  local used = permits_by_namespace(object)
  local waiting = shares.count(object.queue)
  local names = sorted_namespaces(used, waiting)
  local rows = {}
  for i = 1, math.min(#names, MOST_NAMESPACES) do
    local name = names[i]
    rows[i] = {namespace = name, inuse = used[name], waiting = waiting[name]}
  end
  return records.tabulate(rows, {'namespace', 'inuse', 'waiting'})
end
local function snapshot_of(object, holders_limit, waiters_limit, waiters, holds)
  local snapshot = {
    now = text(NOW), hash = read_fields(object.meta), inuse = in_use(object), waiters = waiters, holds = holds,
    waiting = call('ZCARD', object.queue), pauses = object.pause and {pauses.both(object)},
  }
  if not object.window then -- a rate limit counts starts, which nobody holds
    snapshot.holders, snapshot.holderstotal = holders_of(object, holders_limit), call('ZCARD', object.leases)
  end
  snapshot.competitors = object.conflict and competitors.tabulate(object, holders_limit) -- under `onConflict`
  snapshot.namespaces = namespaces_of(object)
  if is_kind(object, 'once') then -- some waiters only wait until it is done, and stand in no queue
    snapshot.listening = listening(object.meta)
    snapshot.listeners = records.tabulate(listeners_of(object.meta, waiters_limit), {'request', 'who'})
  end
  return snapshot
end
operation('permit_read', FREES, function()
  local holders_limit = whole(1, 'holders_limit', 0, LONGEST_LIST)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = object_for()
  if object.cap then
    shares.all(object) -- counts the leases if the stored sums are outdated, so that `finish` stores new ones
  end
  finish()
  if not object.epoch then -- it does not exist
    return {'absent', -1}
  end
  local opened_before = #OBJECTS
  local waiters = waiters_of(object, waiters_limit)
  local holds = not object.parent and hold_records.tabulate(object, holders_limit)
  if #OBJECTS > opened_before then
    finish()
  end
  local reply = {'read', until_moment(next_moment(object))}
  return records.append(reply, snapshot_of(object, holders_limit, waiters_limit, waiters, holds))
end)
end
do
local listeners_of = lib[56]
local awaited_key, meta_of = lib[5], lib[15]
local records = lib[2]
local read_request, waiter_row = lib[135], lib[137]
local LONGEST_OBSTACLES = 200000 -- characters
local function absent_objects(limit)
  local absent = {}
  for _, id in ipairs(members_between(awaited_key(), '(' .. text(NOW), '+inf', limit)) do
    if not call('HGET', meta_of(id), 'epoch') then
      absent[#absent + 1] = id
    end
  end
  return absent
end
local function add_waiters(rows, id, limit)
  local meta = meta_of(id)
  for _, holder in ipairs(members(meta .. ':queue', 0, limit - #rows)) do
    local request_id = call('HGET', meta .. ':waiting', holder)
    local request = request_id and read_request(request_id)
    local row = waiter_row(request, id) -- nil if the request has expired
    if row then
      rows[#rows + 1] = row
    end
  end
end
local function add_listeners(rows, id, limit)
  for _, listener in ipairs(listeners_of(meta_of(id), limit - #rows)) do
    listener.object = id
    rows[#rows + 1] = listener
  end
end
local function read_obstacles()
  local note = try('GET', PREFIX .. 'obstacles') -- `try` returns a table with `err` in place of failing
  if not note or note.err then
    return ''
  end
  return string.sub(note, 1, LONGEST_OBSTACLES)
end
operation('awaited_read', FREES, function()
  local objects_limit = whole(1, 'objects_limit', 0, LONGEST_ARGS)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local waiters, listeners = {}, {}
  for _, id in ipairs(absent_objects(objects_limit)) do
    add_waiters(waiters, id, waiters_limit)
    add_listeners(listeners, id, waiters_limit)
  end
  return records.append({'read', -1}, {
    now = text(NOW), obstacles = read_obstacles(),
    waiters = records.tabulate(waiters, {'object', 'holder', 'request', 'permits', 'priority', 'since', 'pod'}),
    listeners = records.tabulate(listeners, {'object', 'request', 'who'}),
  })
end)
end
do
local acquires = lib[119]
local has_contender = lib[140]
local is_uninvited, pod_fields = lib[66], lib[67]
local record, wake = lib[35], lib[38]
local moment_for, set_expiry, set_permits, ttl_for = lib[114], lib[115], lib[116], lib[118]
local client_of = lib[72]
local membership = lib[120]
local alive_key, is_parked, request_key = lib[4], lib[13], lib[19]
local newest = lib[125]
local end_lease, entry_of, fits, is_too_large = lib[95], lib[96], lib[98], lib[101]
local confirm = lib[126]
local scripts = lib[177]
local function first_item(request, test)
  local items = request.items
  for i = 1, #items do -- an acquire runs this loop up to ten times, and `ipairs` would treble its cost
    if test(items[i]) then
      return items[i].object
    end
  end
  return nil
end
local function has_fixed_permits(object)
  return string.sub(object.id, 1, #'mutex/') == 'mutex/' or string.sub(object.id, 1, #'rwmutex/') == 'rwmutex/'
end
local function lease_of(request, item)
  local object = item.object
  local holder = entry_of(object, request)
  local ends = call('ZSCORE', object.leases, holder)
  if not ends then
    return nil
  end
  local lease = score_of(ends) > NOW and membership.read(object, holder)
  if lease then
    return lease
  end
  end_lease(object, holder, ends)
  return nil
end
local function is_of_namesake(request, lease)
  local are_uids_known = lease.uid and request.uid ~= ''
  return are_uids_known and lease.uid ~= request.uid and lease.pod == request.pod
end
local function is_of_predecessor(request, lease)
  if not lease or not is_of_namesake(request, lease) then
    return false
  end
  local is_its_sidecar_running = call('PTTL', alive_key(lease.uid)) > 0
  if is_its_sidecar_running then
    return true
  end
  return call('HGET', lease.key, 'grace')
end
local function has_client_ended(request, lease)
  if not request.ended or lease.adopted then
    return false
  end
  return string.find('\n' .. request.ended .. '\n', '\n' .. lease.only_client .. '\n', 1, true)
end
local function is_successor(request, lease)
  if not lease.only_client then
    return false
  end
  if is_of_namesake(request, lease) then
    return true
  end
  local is_own_grant = lease.claimed and (lease.request == request.id or is_parked(lease.request))
  return is_own_grant or has_client_ended(request, lease)
end
local function predecessors_of(request)
  if scripts.is_script(request.member) then
    return scripts.rivals_of(request)
  end
  local client = client_of(request.member)
  local is_single_acquire = client ~= request.member -- and not a whole pod or client
  if request.ended or not is_single_acquire then
    return nil
  end
  local other_clients = {}
  for _, item in ipairs(request.items) do
    local lease = item.lease
    local is_of_other_client = lease.only_client and lease.only_client ~= client
    if is_of_other_client and not lease.claimed and not is_successor(request, lease) then
      other_clients[#other_clients + 1] = lease.only_client
    end
  end
  if #other_clients == 0 then
    return nil
  end
  return table.concat(other_clients, '\n')
end
local function may_shrink(request, lease)
  if is_successor(request, lease) then
    return true
  end
  local is_only_client = lease.only_client == client_of(request.member)
  return is_only_client and not request.block
end
local function change_of_permits(request, item)
  local change = item.permits - item.lease.permits
  local must_stay_larger = change < 0 and not may_shrink(request, item.lease)
  if must_stay_larger and (request.is_hold or not has_fixed_permits(item.object)) then
    return 0
  end
  return change
end
local function objection_to_growth(request, item, change)
  local object = item.object
  if is_uninvited(request.holder) then -- its namespace may no longer use this one's objects
    return 'uninvited'
  elseif is_too_large(object, item.permits) then
    return 'impossible'
  elseif has_contender(object, request.holder) or not fits(object, request.holder, change) then
    return 'refused' -- a waiter goes first, or the permits are not free
  end
  return nil
end
local function objection(request, item)
  local object, lease = item.object, item.lease
  local change = change_of_permits(request, item)
  if newest.stops(object, lease.token) then -- the mutex's `onConflict` has asked this lease to stop
    return 'superseded'
  end
  if membership.is_crowded(lease, request.member) then -- the lease has no room for a further member
    return 'crowded'
  end
  if change ~= 0 and (has_fixed_permits(object) or object.slots or lease.slots) then
    return 'fixed'
  end
  if change > 0 then
    return objection_to_growth(request, item, change)
  end
  return nil
end
local function replace_pod(request, lease)
  local pod_field, uid_field = pod_fields(request.holder) -- a holder from another namespace has fields of its own
  call('HDEL', lease.key, 'pod', 'uid', 'guestpod', 'guestuid', 'node')
  for field, value in pairs({[pod_field] = request.pod, [uid_field] = request.uid, node = request.node}) do
    if value ~= '' then
      call('HSET', lease.key, field, value)
    end
  end
end
local function take_over(request, lease, moment)
  set_expiry(lease.object, lease.holder, moment)
  if lease.listed then -- it has had several members, which lib/acquires lists
    acquires.clear(lease)
    call('HDEL', lease.key, 'listed')
  end
  if request.uid ~= '' or lease.only_member ~= request.member then
    replace_pod(request, lease) -- or the controller would end the lease with an earlier pod
  end
  if request.client ~= (lease.client or '') then
    call('HSET', lease.key, 'client', request.client)
  end
  if lease.request ~= request.id then
    call('HSET', lease.key, 'request', '') -- two requests rely on the lease now, so cancelling one must not end it
  end
end
local function confirm_grant(request, lease)
  local waiter_id = call('HGET', lease.object.waiting, lease.holder)
  confirm(lease.object, lease.holder, waiter_id)
  if waiter_id and waiter_id ~= request.id then
    wake(waiter_id, 'look')
  end
end
local function resize(request, item)
  local lease = item.lease
  set_permits(item.object, lease.holder, item.permits, lease.permits)
  membership.set(lease, 'permits', text(item.permits))
  record(item.object, 'resized', request.holder, lease.token, text(item.permits), '')
end
local function keep_one(request, item)
  local object, lease = item.object, item.lease
  local change = change_of_permits(request, item)
  lease.ttl = ttl_for(request, object)
  if lease.claimed then
    confirm_grant(request, lease)
  end
  if change ~= 0 then
    resize(request, item)
  end
  if lease.only_member == request.member or is_successor(request, lease) then
    take_over(request, lease, moment_for(request, object))
  else
    local is_new_client = membership.renew(lease, request.member, moment_for(request, object))
    if is_new_client then
      record(object, 'joined', request.holder, lease.token, '', request.pod)
    end
    if scripts.is_script(request.member) then
      scripts.remove_ended(request, lease)
    end
  end
  membership.set(lease, 'ttl', text(lease.ttl))
end
local function has_own_grant(request)
  for _, item in ipairs(request.items) do
    if item.lease.request == request.id then
      return true
    end
  end
  return false
end
local function keep_all(request)
  request.predecessors = predecessors_of(request)
  if request.predecessors then
    return 'held' -- the client checks which of them have ended, and asks again
  end
  for _, item in ipairs(request.items) do
    local code = objection(request, item)
    if code then
      return code, item.object
    end
  end
  for _, item in ipairs(request.items) do
    item.token = item.lease.token
    if not is_parked(request.id) then -- the pod itself continues the lease, once it runs
      keep_one(request, item)
    end
  end
  if is_parked(request.id) and not has_own_grant(request) then
    call('UNLINK', request_key(request.id)) -- it has waited behind another request of its holder, and is done
  end
  return 'granted'
end
lib[181] = first_item
lib[182] = is_of_predecessor
lib[183] = keep_all
lib[184] = lease_of
end
do
local use_reservation = lib[164]
local MAKES = lib[48]
local member_name = lib[75]
local id_of, request_key = lib[11], lib[19]
local check_count, conclude, object_named = lib[92], lib[93], lib[105]
local plain = lib[65]
local FIRST_PAIR = 10 -- the position in ARGV of the first further object or option
local NUMBER_OPTIONS = {final = true, parallelism = true, time = true}
local TEXT_OPTIONS = {
  block = true, client = true, ended = true, index = true, installation = true, job = true, run = true, step = true,
  work = true,
}
local function open_items(request)
  for _, item in ipairs(request.items) do
    item.object = object_named(item.id, MAKES)
  end
end
local function open_several_items(request)
  local is_open, refusal = pcall(open_items, request)
  if is_open then
    return
  end
  for _, object in ipairs(OBJECTS) do
    if object.changed then
      conclude(object)
    end
  end
  error(refusal, 0)
end
local function read_pairs(request)
  for i = FIRST_PAIR + 1, #ARGV, 2 do
    local name, value = ARGV[i - 1], ARGV[i]
    request.is_plain = request.is_plain and plain.OPTIONS[name]
    if NUMBER_OPTIONS[name] then
      request[name] = whole(i, name, 0) -- the value as a whole number from 0 on
    elseif TEXT_OPTIONS[name] then
      request[name] = value
    elseif name == 'hold' then
      request.is_hold = true
      request.rerun_at = whole(i, name, 0)
    else
      request.items[#request.items + 1] = {id = name, permits = whole(i, 'permits', 1)}
    end
  end
  check_count(#request.items)
  local is_named = {}
  for _, item in ipairs(request.items) do
    if is_named[item.id] then
      error('KONDUCTOR ' .. item.id .. ' is named twice')
    end
    is_named[item.id] = true
  end
end
local function read_arguments()
  local id, holder, mode, _, _, pod, uid, node = unpack(ARGV, 1, 8)
  local request = {
    id = id, holder = holder, mode = mode, priority = whole(4, 'priority', -1000, 1000), ttl = whole(5, 'ttl', -2),
    pod = pod, uid = uid, node = node, client = '', work = '', is_plain = true,
    items = {{id = id_of(KEY), permits = whole(9, 'permits', 1)}},
  }
  read_pairs(request)
  request.member = member_name(pod, uid, node, request.client)
  local cancel_reason, stored_holder = unpack(call('HMGET', request_key(id), 'cancelled', 'holder'))
  request.is_cancelled = cancel_reason and true
  request.is_known = stored_holder and true
  if #request.items == 1 then
    open_items(request)
  else
    open_several_items(request)
  end
  use_reservation(request) -- at a rate limit, a pod takes over what its parked request has got
  return request
end
lib[185] = read_arguments
end
do
local BACKFILL_SCAN = lib[139]
local namespace_of = lib[17]
local in_use = lib[100]
local shares = lib[69]
local slot_pauses = lib[87]
local function permits_of_start(object, start)
  local weight = object.extra > 0 and call('HGET', object.weights, start)
  return tonumber(weight or 1)
end
local function rank_that_frees(object, lacking)
  local rank = math.max(0, lacking - 1 - object.extra)
  for i, start in ipairs(members(object.leases, 0, math.min(lacking, LONGEST_ARGS))) do
    lacking = lacking - permits_of_start(object, start)
    rank = math.max(rank, i - 1)
    if lacking <= 0 then
      break
    end
  end
  return rank
end
local function room_at(object, permits)
  local lacking = in_use(object) + math.min(permits, object.permits) - object.permits
  local rank = lacking - 1 -- of the last start that must leave, if each has one permit
  if object.extra > 0 then
    rank = rank_that_frees(object, lacking)
  end
  if rank >= 0 then
    local start, ends = unpack(call('ZRANGE', object.leases, text(rank), text(rank), 'WITHSCORES'))
    if start then
      return score_of(ends)
    end
  end
  return NOW
end
local function room_within_cap_at(object, namespace, permits)
  local lacking = shares.of(object, namespace) + math.min(permits, object.cap) - object.cap
  local moment = NOW
  for rank = 0, LONGEST_ARGS - 1, PAGE do
    if lacking > 0 and may_go_on() then -- false once the call has used up its budget of loop iterations
      local rows = members(object.leases, rank, PAGE, 'WITHSCORES')
      for i = 1, #rows, 2 do
        local start, ends = rows[i], rows[i + 1]
        if lacking > 0 then
          moment = score_of(ends)
          if namespace_of(start) == namespace then
            lacking = lacking - permits_of_start(object, start)
          end
        end
      end
    end
  end
  return moment
end
local function turn_at(object, holder, permits)
  if not object.cap then
    return room_at(object, permits + call('ZCARD', object.queue))
  end
  local own_namespace = namespace_of(holder)
  local waiters_by_namespace = shares.count(object.queue, nil, BACKFILL_SCAN) -- among the first BACKFILL_SCAN
  local ahead = 0
  for namespace, waiters in pairs(waiters_by_namespace) do
    local allowed = math.max(0, object.cap - shares.of(object, namespace))
    ahead = ahead + math.min(waiters, allowed)
  end
  local own_waiters = waiters_by_namespace[own_namespace] or 0
  return math.max(room_at(object, permits + ahead), room_within_cap_at(object, own_namespace, permits + own_waiters))
end
local function retry_after(request)
  local moment = NOW
  for _, item in ipairs(request.items) do
    local object = item.object
    if object.window and object.permits > 0 then
      moment = math.max(moment, turn_at(object, request.holder, item.permits))
    end
    if object.pause then
      moment = math.max(moment, object.pause.ends)
    end
    moment = math.max(moment, slot_pauses.lacking_until(object, item.permits) or 0) -- until enough slots have no pause
  end
  if moment > NOW and moment < math.huge then
    return until_moment(moment)
  end
  return nil
end
lib[186] = retry_after
end
do
local stand_guard = lib[145]
local look_again, note_look = lib[172], lib[174]
local retry_after = lib[186]
local first_item = lib[181]
local holds = lib[123]
local moment_for = lib[114]
local lease_key, namespace_of = lib[14], lib[17]
local STARTED, entry_of, in_use = lib[91], lib[96], lib[100]
local records = lib[2]
local shares = lib[69]
local HOLDERS_NAMED = 3 -- a reply names the holders of an object that has at most so many
local NO_NEXT_CHANGE = -1
local NO_TOKENS = {}
local function few_holders(object)
  if object.window then
    return false
  end
  local holders = members(object.leases, 0, HOLDERS_NAMED + 1)
  if #holders == 0 or #holders > HOLDERS_NAMED then
    return false
  end
  table.sort(holders)
  return table.concat(holders, ', ')
end
local function has_slots(item)
  return item.object.slots or (item.lease and item.lease.slots)
end
local function reply_to_grant(request)
  local reply, fields = {'granted', NO_NEXT_CHANGE}, {}
  local tokens_from_queue = CALLER_TOKENS or NO_TOKENS
  for i, item in ipairs(request.items) do
    local object = item.object
    reply[#reply + 1] = tokens_from_queue[i] or item.token
    reply[#reply + 1] = object.window and STARTED or until_moment(moment_for(request, object))
    if object.conflict == 'Replace' then
      fields.replaceable = 1
    end
    if object.features.maxhold then
      fields.limited = 1
    end
  end
  if first_item(request, has_slots) then
    fields.slots = {}
    for i, item in ipairs(request.items) do
      fields.slots[i] = call('HGET', lease_key(item.object, entry_of(item.object, request)), 'slots') or ''
    end
  end
  return records.append(reply, fields)
end
local function describe_obstacle(request, code, object, rank, winner)
  local is_in_pod = request.uid ~= ''
  local is_blocked_in_pod = is_in_pod and not request.is_hold and (code == 'queued' or code == 'refused')
  return {
    own_hold = is_blocked_in_pod and holds.of_pod(object, request), -- a hold of the same pod that has the object
    held_by = is_in_pod and code == 'queued' and few_holders(object),
    object = object.id,
    position = rank + 1,
    waiting = call('ZCARD', object.queue),
    in_use = in_use(object),
    permits = object.permits,
    now_ms = text(NOW),
    retry_after_ms = code == 'refused' and retry_after(request),
    cap = object.cap,
    share = object.cap and shares.of(object, namespace_of(request.holder)), -- the permits that the namespace uses
    paused_slots = object.slots and object.slots.lines,
    inherits_pause = object.pause ~= object.own_pause and 1, -- a key has the pause of its keyed object
    winner = winner,
    pause = object.pause and object.pause.stored,
    must_ask = not request.is_plain and 1, -- the waiter must confirm a grant with this call, not with a renewal
  }
end
local function reply_without_grant(request, code, object, next_change, winner)
  local rank = 0
  if code == 'queued' and object.head ~= entry_of(object, request) then
    rank = call('ZRANK', object.queue, entry_of(object, request)) or 0
  end
  next_change = next_change or look_again(object, rank) -- the ms after which a waiter of this rank should ask again
  if code == 'queued' and CALLER then -- CALLER is false for a parked request, for which no client waits
    next_change = stand_guard(object, next_change)
    note_look(request.id, next_change)
  end
  if code == 'queued' and not object.epoch then
    code = 'absent' -- the request stays queued, and its client learns that it waits for the object's creation
  end
  local reply = records.append({code, next_change}, request.remarks or {})
  return records.append(reply, describe_obstacle(request, code, object, rank, winner))
end
lib[187] = reply_to_grant
lib[188] = reply_without_grant
end
do
local read_arguments = lib[185]
local reply_to_grant, reply_without_grant = lib[187], lib[188]
local ages = lib[166]
local conflicts = lib[167]
local has_contender = lib[140]
local challenge, drop_outdated, follow, join_queues, keep_request, leader_of = lib[155], lib[156], lib[157],
  lib[158], lib[159], lib[160]
local finish = lib[171]
local is_uninvited = lib[66]
local first_item, is_of_predecessor, keep_all, lease_of = lib[181], lib[182], lib[183], lib[184]
local holds = lib[123]
local announce, record = lib[28], lib[35]
local key_lists = lib[46]
local add_lease, describe_lease, grant, moment_for = lib[109], lib[110], lib[111], lib[114]
local max_hold = lib[124]
local is_parked = lib[13]
local STARTED, conclude, entry_of, fits, head_of, is_too_large, lifecycle, return_lease = lib[91], lib[93],
  lib[96], lib[98], lib[99], lib[101], lib[102], lib[107]
local stands_in = lib[152]
local plain = lib[65]
local note_pod = lib[68]
local forget_waiter, leave_queue, read_request, wake_followers = lib[128], lib[131], lib[135], lib[138]
local acquire_shortcut = lib[175]
local serve = lib[169]
local AT_ONCE_FEATURES = {cap = true, defaultkeyttl = true, keyttl = true, window = true}
local NO_NEXT_CHANGE = -1
local function would_never_end(request, object)
  return request.ttl == -1 and object.ttl == 0 and object.epoch and not object.window
end
local function grant_at_once(request)
  local item = request.items[1]
  local object, permits = item.object, item.permits
  if object.waiters > 0 or not plain.is_plain(object.features, AT_ONCE_FEATURES) then
    return nil
  end
  if not fits(object, request.holder, permits) or would_never_end(request, object) then
    return nil
  end
  if is_parked(request.id) or request.is_cancelled or request.is_known or is_uninvited(request.holder) then
    return nil
  end
  local ends = moment_for(request, object)
  if not add_lease(object, entry_of(object, request), ends) then
    return nil -- the holder has a lease already
  end
  local token = describe_lease(object, request, permits, ends, false)
  conclude(object) -- saves it
  announce(object)
  return {'granted', NO_NEXT_CHANGE, token, object.window and STARTED or until_moment(ends)}
end
local function grant_now(request)
  for _, item in ipairs(request.items) do
    key_lists.unwant(item.object, request.id) -- a key need no longer be kept for this request
    item.token = grant(item.object, request, item.permits, moment_for(request, item.object), false)
    conflicts.note_grant(item.object, request)
  end
  return 'granted'
end
local function is_missing(item)
  return not item.object.epoch
end
local function awaited_by(request)
  local last_place
  for _, item in ipairs(request.items) do
    local object = item.object
    if stands_in(object, request) then
      if not fits(object, request.holder, item.permits) or head_of(object) ~= entry_of(object, request) then
        return object
      end
      last_place = object
    end
  end
  return last_place
end
local function displace_rivals(request)
  for _, item in ipairs(request.missing or request.items) do
    local object = item.object
    local holder = entry_of(object, request)
    local waiting_id = object.waiters > 0 and call('HGET', object.waiting, holder)
    item.is_new = not waiting_id
    if waiting_id and not read_request(waiting_id) then
      leave_queue(object, holder) -- its hash has expired: even this request does not get its old place back
    elseif waiting_id and waiting_id ~= request.id then
      local code, next_change = challenge(request, object, waiting_id)
      if code == 'duplicate' and request.is_hold then
        return 'probing', object, PROBE_WINDOW
      elseif code then
        return code, object, next_change
      end
    end
  end
  return nil
end
local function wait_in_line(request)
  local leader, leaders_object = leader_of(request)
  local follower_code = leader and follow(request, leader, leaders_object)
  if follower_code == 'probing' then
    return 'probing', leaders_object, PROBE_WINDOW
  elseif follower_code then
    return follower_code, leaders_object
  end
  local code, object, next_change = displace_rivals(request)
  if code then
    return code, object, next_change
  end
  join_queues(request, keep_request(request)) -- `keep_request` stores the request, or renews its TTL
  serve()
  if CALLER_TOKENS then
    return 'granted'
  end
  local awaited = first_item(request, is_missing)
  if not awaited and #request.items > 1 then
    awaited = awaited_by(request)
  end
  return 'queued', awaited
end
local function give_back_rest(request)
  for _, item in ipairs(request.items) do
    if item.lease then
      local holder = entry_of(item.object, request)
      return_lease(item.object, holder)
      forget_waiter(item.object, holder)
      record(item.object, 'returned', request.holder, item.lease.token, '', 'a part had ended')
    end
  end
end
local function step_aside(request)
  request.missing = {}
  for _, item in ipairs(request.items) do
    local holder = entry_of(item.object, request)
    if is_missing(item) and request.mode == 'wait' then
      request.missing[#request.missing + 1] = item
    elseif call('HGET', item.object.waiting, holder) == request.id then
      leave_queue(item.object, holder)
    end
  end
end
local function turn_away(request)
  for _, item in ipairs(request.items) do
    if stands_in(item.object, request) then
      leave_queue(item.object, entry_of(item.object, request))
      record(item.object, 'abandoned', request.holder, '', '', '')
    end
    key_lists.unwant(item.object, request.id)
  end
  return 'uninvited'
end
local function read_leases(request)
  local held_count = 0
  for _, item in ipairs(request.items) do
    item.is_overdue = max_hold.check(item.object, request.holder) <= NOW -- the moment at which it exceeds `maxHold`
    item.lease = lease_of(request, item)
    if item.lease then
      held_count = held_count + 1
    end
  end
  return held_count
end
local function decide_for_partial_holder(request)
  local held_by_other_request = first_item(request, function(item)
    return item.lease and item.lease.request ~= request.id and item.lease.request ~= 'pod/' .. request.uid
  end)
  if not held_by_other_request then
    give_back_rest(request)
    return nil
  elseif request.is_hold then
    return 'probing', held_by_other_request, PROBE_WINDOW -- a pod of a hold is not refused, but asks again
  end
  return 'fixed', held_by_other_request -- a refusal: the holder must first release what it has
end
local function continue(request)
  local held_count = read_leases(request)
  local overdue = first_item(request, function(item) return item.lease and item.is_overdue end)
  local unjoinable = overdue or first_item(request, function(item) return is_of_predecessor(request, item.lease) end)
  if unjoinable then
    request.remarks = overdue and {overdue = 1}
    local code = request.mode == 'try' and 'refused' or 'probing'
    return code, unjoinable, PROBE_WINDOW
  elseif held_count == #request.items then
    return keep_all(request) -- confirms, renews or joins all leases, or none
  elseif held_count > 0 then
    return decide_for_partial_holder(request)
  end
  return nil
end
local function first_busy(request)
  return first_item(request, function(item) return item.object.pause end)
    or first_item(request, function(item) return not fits(item.object, request.holder, item.permits) end)
    or first_item(request, function(item) return has_contender(item.object, request.holder) end)
end
local function decide_for_new_holder(request)
  local absent = first_item(request, is_missing)
  if absent then
    step_aside(request)
    if request.mode ~= 'wait' then
      return 'absent', absent
    end
  end
  local too_small = first_item(request, function(item) return is_too_large(item.object, item.permits) end)
  if too_small then
    return 'impossible', too_small
  end
  local lost_at = conflicts.judge(request) -- a mutex whose `onConflict` prefers other work
  if lost_at then
    return 'superseded', lost_at
  end
  local busy = absent or first_busy(request)
  if busy and request.mode == 'try' then
    call('HINCRBY', busy.meta, 'refusals', 1)
    return 'refused', busy
  end
  conflicts.enter(request) -- under `onConflict`, the request may now supersede older work
  if not busy and not is_parked(request.id) then
    return grant_now(request)
  end
  return wait_in_line(request)
end
local function decide(request)
  if request.is_cancelled then
    return 'cancelled'
  end
  local completed_once = first_item(request, function(item) return item.object.done end)
  if completed_once then
    lifecycle.dismiss_queue(completed_once, 'look')
    return 'done', completed_once
  end
  local endless = first_item(request, function(item) return would_never_end(request, item.object) end)
  if endless then
    return 'endless', endless
  end
  serve()
  if CALLER_TOKENS then
    return 'granted'
  end
  local code, object, next_change = continue(request)
  if code then
    return code, object, next_change
  elseif is_uninvited(request.holder) then
    return turn_away(request)
  end
  return decide_for_new_holder(request)
end
local function change_holds(items, change, request)
  for _, item in ipairs(items) do
    if item.hold_record then
      change(item.hold_record, request)
    end
  end
end
local function decide_for_hold(request)
  request.step, request.job, request.index = request.step or '', request.job or '', request.index or ''
  request.parallelism = request.parallelism or 1
  local code, object, next_change = holds.objection(request) -- as when the hold has lost its lock
  if code then
    return code, object, next_change
  end
  ages.identify(request) -- dates the request for `onConflict`
  local all_items = request.items
  request.items = holds.lacking(request)
  drop_outdated(request) -- an earlier call may have stored the request with other items
  code, object, next_change = decide(request)
  if code == 'granted' and #request.items < #all_items then
    request.items = all_items
    CALLER_TOKENS = false -- they are of only some of the items
    code, object, next_change = continue(request)
  end
  if code == 'queued' then
    change_holds(all_items, holds.queue, request)
  elseif code == 'granted' and not is_parked(request.id) then
    local refusal, refusing_object, retry_in = holds.objection(request)
    if refusal then
      return refusal, refusing_object, retry_in
    end
    ages.note_member(request)
    change_holds(all_items, holds.join, request)
  end
  return code, object, next_change
end
operation('permit_acquire', GROWS, function()
  local request = read_arguments()
  note_pod(PREFIX, request.uid, request.installation)
  local reply = request.is_plain and grant_at_once(request)
  if reply then
    return reply
  end
  CALLER = not is_parked(request.id) and request.id
  local decide_request = request.is_hold and decide_for_hold or decide
  local code, object, next_change = decide_request(request)
  object = object or request.items[1].object
  local winner = code == 'superseded' and conflicts.lose(request, object) -- ends the request for good
  if code == 'granted' and request.is_known then
    wake_followers(request.id) -- the holder's requests that have waited behind this one can join the lease now
  end
  CALLER_AT = CALLER and code == 'queued' and object -- the object in whose queue the caller stays
  finish()
  if code == 'granted' then
    return reply_to_grant(request)
  elseif code == 'held' then
    return {'held', NO_NEXT_CHANGE, 'clients', request.predecessors}
  end
  return reply_without_grant(request, code, object, next_change, winner)
end, acquire_shortcut)
end
do
local pass_place = lib[163]
local finish = lib[171]
local record = lib[35]
local key_lists = lib[46]
local membership = lib[120]
local lease_key, request_key, wake_key = lib[14], lib[19], lib[25]
local check_count, entry_of, object_named, object_of_key, return_lease = lib[92], lib[96], lib[105], lib[106],
  lib[107]
local leave_queue = lib[131]
local FIRST_OBJECT = 4 -- the position in ARGV of the first object besides that of KEY
local function give_up_lease(object, entry, request_id, member)
  if not call('ZSCORE', object.leases, entry) then
    return false
  end
  local granted_to, is_bound = unpack(call('HMGET', lease_key(object, entry), 'request', 'grace'))
  if granted_to == request_id and not is_bound then
    return_lease(object, entry)
    return true
  elseif not member then
    return false
  end
  local lease = membership.read(object, entry)
  membership.note_left(object, entry, member) -- so that no renewal that is still on its way adds the member again
  if not lease then
    return false
  end
  local lives_on = membership.leave(lease, member)
  return not lives_on
end
local function withdraw(object, request_id, holder, reason, member)
  local entry = entry_of(object, {id = request_id, holder = holder}) -- the holder, or at a rate limit '<holder>#<id>'
  if give_up_lease(object, entry, request_id, member) then
    record(object, 'returned', holder, '', '', reason)
  end
  if call('HGET', object.waiting, entry) == request_id then
    leave_queue(object, entry)
    record(object, reason, holder, '', '', '')
    if reason == 'timeout' and object.epoch then -- an object without an epoch does not exist, and has no counters
      call('HINCRBY', object.meta, 'timeouts', 1)
    end
  end
end
local function read_tail()
  local has_member = #ARGV > FIRST_OBJECT and ARGV[#ARGV - 1] == 'member'
  if has_member then
    return #ARGV - 2, ARGV[#ARGV]
  end
  return #ARGV, nil
end
operation('permit_cancel', FREES, function()
  local request_id, holder, reason = unpack(ARGV, 1, 3)
  local last_object, member = read_tail()
  local further_objects = last_object - FIRST_OBJECT + 1
  check_count(1 + further_objects) -- fails for too many
  object_of_key()
  for i = FIRST_OBJECT, last_object do
    object_named(ARGV[i])
  end
  pass_place(request_id)
  for _, object in ipairs(OBJECTS) do
    withdraw(object, request_id, holder, reason, member)
    key_lists.unwant(object, request_id) -- a key of a keyed object need no longer be kept for the request
  end
  call('UNLINK', request_key(request_id), wake_key(request_id))
  call('HSET', request_key(request_id), 'cancelled', reason)
  call('PEXPIRE', request_key(request_id), MEMORY_TTL)
  finish() -- grants free permits to waiters, and saves and announces what has changed
  return {'cancelled', -1}
end)
end
do
local conflicts = lib[167]
local await_creation = lib[154]
local WATCHERS, finish, look_again, note_look = lib[170], lib[171], lib[172], lib[174]
local is_uninvited = lib[66]
local key_lists = lib[46]
local moment_for, set_expiry = lib[114], lib[115]
local is_parked, lease_key, request_key, sequence_key = lib[13], lib[14], lib[19], lib[20]
local entry_of, object_named = lib[96], lib[105]
local stands_in, sticking_point = lib[152], lib[153]
local read_request = lib[135]
local NOT_DUE = -1 -- in place of the ms until the next heartbeat
local RENEWALS_PER_TTL = 3
local function is_outdated(object)
  if not object.parent then
    return object.has_new_spec or object.keyed
  elseif not call('HGET', object.parent, 'epoch') then
    return false -- the key has outlasted its parent, and asking again would change nothing
  end
  return object.has_new_spec or object.keyed ~= call('HGET', object.parent, 'keyed')
end
local function next_heartbeat_in_queue(object, holder)
  if not object.ranks then -- they are read once in a call
    object.ranks = {}
    for i, waiter in ipairs(call('ZRANGE', object.queue, 0, WATCHERS)) do
      object.ranks[waiter] = i - 1
    end
  end
  local rank = object.ranks[holder]
  if not rank then
    return NOT_DUE
  end
  return look_again(object, rank)
end
local function renew_grant(object, request)
  local holder = entry_of(object, request) -- the name under which the object lists the request
  local granted_to, is_unconfirmed, granted_at =
    unpack(call('HMGET', lease_key(object, holder), 'request', 'claim', 'since'))
  if granted_to ~= request.id or not is_unconfirmed then
    return nil, next_heartbeat_in_queue(object, holder)
  end
  local ends = moment_for(request, object) -- one TTL from now, or math.huge without a TTL
  set_expiry(object, holder, ends)
  if ends == math.huge then
    return tonumber(granted_at), NOT_DUE
  end
  return tonumber(granted_at), math.floor(until_moment(ends) / RENEWALS_PER_TTL)
end
local function places_of(request)
  local places, has_missing_object = {}, false
  for _, item in ipairs(request.items) do
    local object = may_go_on() and object_named(item.id) -- false once the call has used up its budget of iterations
    if not object or is_outdated(object) then
      return nil
    elseif stands_in(object, request) then
      places[#places + 1] = object
    elseif not object.epoch then
      return nil -- it must queue for each of its objects that does not exist
    end
    has_missing_object = has_missing_object or not object.epoch
  end
  if #places == 0 then
    return nil
  end
  local is_stuck = #request.items > 1 and not has_missing_object and sticking_point(request)
  if is_stuck then
    return nil
  end
  return places
end
local function keep_places(request, places)
  local granted_at, soonest = nil, NOT_DUE
  for _, object in ipairs(places) do
    local granted_here_at, due_in = renew_grant(object, request)
    granted_at = granted_here_at or granted_at
    if due_in >= 0 and (soonest == NOT_DUE or due_in < soonest) then
      soonest = due_in
    end
    object.used = object.parent and true -- a key is kept while a request waits for it
    if not object.epoch then
      await_creation(object) -- renews the TTL of its queue
    end
  end
  return granted_at, soonest
end
local function keep_alive(request)
  local places = places_of(request)
  if not places then
    return 'lost', request.since, NOT_DUE
  end
  local granted_at, due_in = keep_places(request, places)
  if granted_at and #places < #request.items then
    return 'lost', request.since, NOT_DUE -- a part of its grant has ended
  elseif granted_at then
    return 'granted', granted_at, due_in
  elseif is_uninvited(request.holder) then
    return 'lost', request.since, NOT_DUE -- the objects are no longer shared with its namespace
  end
  for _, item in ipairs(request.items) do
    local object = object_named(item.id)
    if #request.items > 1 then
      key_lists.want(object, request.id) -- also keeps the keys in whose queues it does not stand
    end
    if object.conflict and object.epoch then
      conflicts.keep_entrant(object, request) -- the list has a TTL, and a pod may wait for longer
    end
  end
  return 'queued', request.since, due_in
end
operation('permit_heartbeat', FREES, function()
  local reply = {'renewed', -1}
  for _, id in ipairs(ARGV) do
    local request = is_parked(id) and read_request(id)
    local state, since, due_in = 'absent', NOW, NOT_DUE
    if request then
      call('PEXPIRE', request_key(id), PARKED_TTL)
      state, since, due_in = keep_alive(request)
      if due_in >= 0 then
        note_look(id, due_in) -- so that other calls need not wake the controller for it
      end
    end
    reply[#reply + 1] = state
    reply[#reply + 1] = math.max(0, NOW - since)
    reply[#reply + 1] = due_in
  end
  call('PEXPIRE', sequence_key(), PARKED_TTL)
  finish() -- grants free permits to waiters, and saves and announces what has changed
  return reply
end)
end
do
local request_key = lib[19]
local FIRST_REQUEST = 3 -- its position in ARGV
local NO_SUCH_KEY = -2 -- as a result of PTTL
local function note_listener(request_id, listener)
  local key = request_key(request_id)
  if call('HGET', key, 'holder') then
    call('HSET', key, 'listener', listener)
  end
end
local function send_once(list, message)
  if call('PTTL', list) == NO_SUCH_KEY then
    call('RPUSH', list, message)
    call('PEXPIRE', list, WAITER_TTL)
  end
end
operation('permit_listen', FREES, function()
  local listener = ARGV[1]
  local request_count = whole(2, 'count', 0, #ARGV - 2)
  local first_list = FIRST_REQUEST + request_count
  for i = FIRST_REQUEST, first_list - 1 do
    if may_go_on() then
      note_listener(ARGV[i], listener)
    end
  end
  for i = first_list, #ARGV - 1, 2 do
    local list, message = ARGV[i], ARGV[i + 1]
    if may_go_on() then
      send_once(list, message)
    end
  end
  return {'queued', -1}
end)
end
do
local meta_of, request_key, sequence_key = lib[15], lib[19], lib[20]
local FAR_BACK = 1000 -- waiters ahead
local function far_back_at(id)
  local holder, items = unpack(weigh(call('HMGET', request_key(id), 'holder', 'items')))
  local object = holder and items and string.match(items, '^([^%s=]+)=%d+$')
  if not object then
    return nil
  end
  local meta = meta_of(object)
  for _, entry in ipairs({holder, holder .. '#' .. id}) do -- see `entry_of`
    if call('HGET', meta .. ':waiting', entry) == id then
      local rank = call('ZRANK', meta .. ':queue', entry)
      local is_far_back = rank and rank >= FAR_BACK
      return is_far_back and object or nil
    end
  end
  return nil
end
operation('permit_stay', FREES, function()
  local reply, has_caller = {'renewed', -1}, {}
  for _, id in ipairs(ARGV) do
    local object = may_go_on() and far_back_at(id)
    if object and has_caller[object] then
      call('PEXPIRE', request_key(id), WAITER_TTL)
      reply[#reply + 1] = id
    elseif object then
      has_caller[object] = true -- if all waiters ahead were dead, no other call would move the queue
    end
  end
  call('PEXPIRE', sequence_key(), WAITER_TTL, 'GT')
  return reply
end)
end
do
local binding = lib[180]
local early_releases = lib[178]
local keep_spare = lib[81]
local pod_fields = lib[67]
local hold_records = lib[122]
local save, set, wake = lib[36], lib[37], lib[38]
local MAKES = lib[48]
local add_lease, moment_after, set_permits = lib[109], lib[113], lib[116]
local MEMBER, MEMBERS_LIMIT, client_of, is_pod_or_host, member_name, uid_of = lib[70], lib[71], lib[72],
  lib[78], lib[75], lib[79]
local membership = lib[120]
local lease_key, split_id = lib[14], lib[23]
local drop_lease, object_named = lib[94], lib[105]
local FIELDS, records = lib[1], lib[2]
local leave_queue = lib[131]
local recall = lib[42]
local scripts = lib[177]
local lost_leases = {}
function lost_leases.check(leases)
  for _, lease in ipairs(leases or {}) do
    local has_permits = lease.permits and lease.permits ~= '0'
    if not (lease.holder and lease.token and lease.since and lease.ttl and has_permits) then
      error('KONDUCTOR a lease must have a holder, a token, a start, a ttl and permits')
    end
  end
end
local function was_released(object, lease)
  local released_at = tonumber(recall(object, 'released/' .. lease.holder)) or 0
  return released_at >= tonumber(lease.since)
end
local function has_left(object, lease, member)
  local holder, granted_at, uid = lease.holder, tonumber(lease.since), uid_of(member)
  return membership.left_at(object, holder, member) >= granted_at
    or membership.left_at(object, holder, client_of(member)) >= granted_at
    or (scripts.is_script(member) and membership.left_at(object, holder, scripts.all_of(uid)) >= granted_at)
    or (is_pod_or_host(member) and early_releases.covers(object, holder, uid, lease.token))
end
local function remaining_members(object, lease)
  local remaining = {}
  for member in string.gmatch(lease.members or '', '[^\n]+') do
    if #remaining == MEMBERS_LIMIT then
      break
    end
    local is_gone = may_go_on() and has_left(object, lease, member)
    if not is_gone then
      remaining[#remaining + 1] = member
    end
  end
  return remaining
end
function lost_leases.is_in_use(object, lease)
  if was_released(object, lease) then
    return false
  end
  local is_shared = lease.members or lease.hold
  if not is_shared then
    local only_member = member_name(lease.pod, lease.uid, lease.node, lease.client)
    return not has_left(object, lease, only_member)
  end
  lease.pod, lease.uid, lease.node, lease.client = nil, nil, nil, nil
  lease.remaining_members = remaining_members(object, lease)
  return lease.hold or #lease.remaining_members > 0
end
local function call_off_wait(object, lease)
  local request_id = call('HGET', object.waiting, lease.holder)
  if request_id then
    leave_queue(object, lease.holder)
    wake(request_id, 'look')
  end
end
local function end_of_member(lease, member)
  if lease.grace and string.find(member, '^%S') then
    return math.huge
  end
  return moment_after(tonumber(lease.ttl))
end
local function write_hash(lease_hash, lease)
  local fields = {request = '', shared = lease.remaining_members and '1'}
  for _, field in ipairs(FIELDS.holder) do
    fields[field] = lease[field]
  end
  local pod_field, uid_field = pod_fields(lease.holder) -- a holder from another namespace has fields of its own
  fields.holder, fields.pod, fields.uid = nil, nil, nil
  fields[pod_field], fields[uid_field], fields.node = lease.pod or '', lease.uid or '', lease.node or ''
  call('UNLINK', lease_hash)
  records.write(lease_hash, fields)
  local moment = end_of_member(lease, lease.uid or '')
  for _, member in ipairs(lease.remaining_members or {}) do
    local member_ends = end_of_member(lease, member)
    call('HSET', lease_hash, MEMBER .. member, end_of(member_ends))
    moment = math.max(moment, member_ends)
  end
  return moment
end
function lost_leases.bring_back(object, lease)
  local lease_hash = lease_key(object, lease.holder)
  local moment = write_hash(lease_hash, lease)
  local longest_lease_before = object.span
  call_off_wait(object, lease)
  add_lease(object, lease.holder, moment)
  if lease.permits ~= '1' then
    set_permits(object, lease.holder, tonumber(lease.permits), 1)
  end
  if lease.hold then
    hold_records.track({lock = object.id, holder = lease.holder}, NOW) -- so that the controller renews it
  end
  if moment ~= math.huge then
    call('PEXPIREAT', lease_hash, text(moment))
  end
  local may_have_pod = (lease.uid or '') ~= '' or lease.remaining_members
  if may_have_pod then
    keep_spare(object, lease.holder, moment)
  end
  local is_bound = lease.grace -- only a bound lease has this field
  if is_bound then
    object.span = longest_lease_before
  end
  object.token = math.max(object.token, tonumber(lease.token))
end
local function belongs_to(new_object, lease)
  local object_id = lease.object or ''
  if new_object.keyed then
    local parent_id = split_id(object_id)
    return parent_id == new_object.id
  end
  return object_id == new_object.id
end
local function put_bound(object, lease)
  local present = call('ZSCORE', object.leases, lease.holder) and membership.read(object, lease.holder)
  if present and present.token == lease.token and not present.only_client then
    binding.bind(present, member_name(lease.pod, lease.uid), tonumber(lease.grace), lease.installation)
  else
    drop_lease(object, lease.holder)
    lost_leases.bring_back(object, lease)
  end
end
function lost_leases.bring_back_bound(new_object, leases)
  local is_rate_limit = new_object.window
  if not leases or is_rate_limit then
    return
  end
  save(new_object) -- a key reads its spec from the hash
  for _, lease in ipairs(leases) do
    if belongs_to(new_object, lease) then
      local object = object_named(lease.object, MAKES) -- creates a missing key
      if lost_leases.is_in_use(object, lease) then
        put_bound(object, lease)
        set(object, 'token', text(object.token))
        object.changed = true
      end
    end
  end
end
lib[189] = lost_leases
end
do
local early_releases = lib[178]
local save, set = lib[36], lib[37]
local MAKES = lib[48]
local lost_leases = lib[189]
local membership = lib[120]
local object_named = lib[105]
local slots = lib[88]
local placeholders = {}
function placeholders.check(list)
  for _, placeholder in ipairs(list or {}) do
    local is_named = placeholder.object and placeholder.holder and placeholder.names
    local has_permits = string.match(placeholder.permits or '', '^[1-9]%d*$')
    if not (is_named and has_permits and placeholder.uid and placeholder.grace) then
      error('KONDUCTOR a placeholder must have an object, a holder, names, permits, a uid and a grace')
    end
  end
end
local function pods_of(object, holder)
  local lease = call('ZSCORE', object.leases, holder) and membership.read(object, holder)
  return lease and membership.pods(lease) or {}
end
local function is_needless(object, placeholder, pods_by_lease)
  if call('ZSCORE', object.leases, placeholder.holder) then
    return true
  end
  for holder in string.gmatch(placeholder.names, '[^\n]+') do
    local lease_id = object.id .. '\n' .. holder
    pods_by_lease[lease_id] = pods_by_lease[lease_id] or pods_of(object, holder)
    if pods_by_lease[lease_id][placeholder.uid] or early_releases.covers(object, holder, placeholder.uid, '0') then
      return true
    end
  end
  return false
end
local function add(object, placeholder)
  placeholder.token = text(math.max(object.token + 1, NOW_US)) -- as for a grant, so greater than the pod's own
  placeholder.since, placeholder.ttl = text(NOW), '0'
  placeholder.slots = object.slots and object.slots.list -- the pod may have any of them
  lost_leases.bring_back(object, placeholder)
  if object.slots then
    slots.note_end(object) -- so that the free slots are read again
  end
  set(object, 'token', text(object.token))
  object.changed = true
end
function placeholders.add_missing(opened_object, list)
  if not list or not opened_object.epoch or opened_object.window then
    return 0
  end
  save(opened_object) -- a key reads its spec from the hash
  local count, pods_by_lease = 0, {}
  for _, placeholder in ipairs(list) do
    if not may_go_on() then
      break
    end
    local object = object_named(placeholder.object, MAKES) -- creates a missing key
    if not is_needless(object, placeholder, pods_by_lease) then
      add(object, placeholder)
      count = count + 1
    end
  end
  return count
end
lib[190] = placeholders
end
do
local finish, next_moment = lib[171], lib[173]
local record, save = lib[35], lib[36]
local key_lists = lib[46]
local keys = lib[51]
local lasting_keys = lib[47]
local lost_leases = lib[189]
local index_key = lib[12]
local is_foreign, is_successor = lib[59], lib[60]
local lifecycle, object_of_key = lib[102], lib[106]
local FIELDS, records = lib[1], lib[2]
local function changes_window(object, spec)
  local is_rate_limit, would_be_rate_limit = object.window ~= nil, spec.window ~= nil
  return is_rate_limit ~= would_be_rate_limit
end
local function changes_kind(object, spec)
  return keys.changes_keyed(object, spec) or changes_window(object, spec)
end
local function field_in_force(object, field)
  if field == 'permits' then
    return text(object.permits)
  elseif field == 'slots' then
    return object.slots ~= nil and object.slots.list
  end
  return call('HGET', object.meta, field)
end
local function differs(object, spec)
  for _, field in ipairs({'labels', unpack(FIELDS.permit_spec)}) do
    if field_in_force(object, field) ~= (spec[field] or false) then
      return true
    end
  end
  return changes_kind(object, spec)
end
local function write(object, owner, spec, event)
  keys.adapt(object, spec) -- each key will copy a keyed spec at its next use; any other spec ends all keys
  if spec.keyttl then
    keys.note_former_ttl(object, tonumber(spec.ttl))
    lasting_keys.follow_spec(object, spec)
  end
  spec.owner = owner
  lifecycle.write_spec(object, spec)
  record(object, event, '', '', spec.permits, 'by ' .. owner)
end
local function first_kept_epoch(object, spec)
  local former = lifecycle.former_epoch(object)
  local changes_keyed = object.epoch and keys.changes_keyed(object, spec)
  if changes_window(object, spec) or changes_keyed then
    return false
  end
  return former
end
local function create(object, owner, spec, event)
  local former = first_kept_epoch(object, spec)
  if not former and not lifecycle.drop_leases(object) then
    return 'unfinished', owner
  end
  if not former then
    keys.wake_waiters(object) -- of a replaced object's keys, which the new epoch forgets
  end
  if former and spec.keyttl and not key_lists.keep_bound(object.meta) then
    save(object)
    return 'unfinished', owner
  end
  local follows_deleted_resource = former and not object.epoch
  if follows_deleted_resource and spec.keyttl then
    key_lists.keep_paused(object) -- paused keys would otherwise expire a minute after the deletion
  end
  lifecycle.begin_epoch(object, former)
  lifecycle.end_ttls(object) -- its Redis keys had TTLs while it was missing
  call('SADD', index_key(), object.id)
  write(object, owner, spec, event)
  return 'created', owner
end
local function define(object, owner, spec)
  if not object.epoch then
    return create(object, owner, spec, 'created')
  end
  local present_owner = call('HGET', object.meta, 'owner')
  if is_successor(present_owner, owner) then -- a custom resource with the same name, and another uid
    return create(object, owner, spec, 'replaced')
  end
  if is_foreign(present_owner, owner) then -- koncli or the library, at the object of a custom resource
    spec.defaultkeyttl = object.features.defaultkeyttl -- the same keyTTL agrees, whichever of the two has written it
    if not differs(object, spec) then
      return 'unchanged', owner
    end
    return 'owned', present_owner
  end
  if present_owner == owner and not differs(object, spec) then
    return 'unchanged', owner
  end
  if changes_kind(object, spec) then
    return 'fixed', object.keyed and 'keyed' or ''
  end
  write(object, owner, spec, 'updated')
  return 'updated', owner
end
operation('permit_define', GROWS, function()
  local caller, labels = unpack(ARGV, 1, 2)
  local spec, lists = records.read(3) -- the arguments from the third on
  lost_leases.check(lists.bound) -- fails for an incomplete lease, before the first write
  spec.labels = labels
  local object = object_of_key()
  local code, owner = define(object, caller, spec)
  if code == 'unfinished' then
    return {code, 0}
  elseif code == 'created' then
    lost_leases.bring_back_bound(object, lists.bound)
  end
  finish()
  if code == 'created' then
    keys.announce_creation(object)
  end
  if code == 'created' or code == 'updated' then
    keys.wake_waiters(object)
  end
  return {code, until_moment(next_moment(object)), object.epoch, owner}
end)
end
do
local competitors = lib[165]
local finish = lib[171]
local announce, broadcast, record = lib[28], lib[30], lib[35]
local keys = lib[51]
local may_delete = lib[61]
local lifecycle, object_for = lib[102], lib[104]
local recall_reply, remember = lib[43], lib[45]
local function remove_leases(object, had_resource)
  local may_be_replaced = had_resource and not object.parent
  if may_be_replaced and lifecycle.leave_leases(object) then
    return true
  end
  if STEPS < 0 then
    return false -- `leave_leases` has only run out of steps, perhaps at its last key, and succeeds in a later call
  end
  if not lifecycle.drop_leases(object) then
    return false
  end
  keys.wake_waiters(object) -- so that the waiters of its keys wait for a new object, whose creation wakes them
  call('UNLINK', object.meta, object.weights)
  competitors.clear(object) -- what `onConflict` remembers
  keys.unlist(object) -- from the index of the namespace, or from the lists of its keyed object
  return true
end
local function delete(object, owner, is_mirror)
  local had_resource = owner ~= 'cli' or is_mirror
  if not lifecycle.dismiss_queue(object, 'deleted') or not remove_leases(object, had_resource) then
    return false
  end
  call('UNLINK', object.queue, object.ageing, object.waiting, object.meta .. ':saved')
  remember(object, 'last-epoch', object.epoch)
  remember(object, 'last-token', text(object.token))
  object.fields = {} -- unsaved changes must not bring the hash back
  record(object, 'deleted', '', '', '', 'by ' .. owner)
  call('PEXPIRE', object.events, WAITER_TTL)
  announce(object) -- to the controller
  broadcast(object, 'deleted ' .. object.epoch) -- to the waiters that stand in no queue
  return true
end
operation('permit_delete', FREES, function()
  local request_id, owner, is_mirror = unpack(ARGV, 1, 3)
  local object = object_for()
  local present_owner = call('HGET', object.meta, 'owner')
  local is_key = object.parent -- anybody may delete a key
  local owner_in_first_reply = recall_reply(object, request_id)
  if owner_in_first_reply then
    finish()
    return {'deleted', -1, owner_in_first_reply}
  elseif not object.epoch then
    finish()
    return {'absent', -1, ''}
  elseif not may_delete(present_owner, owner) and not is_key then
    finish()
    return {'owned', -1, present_owner}
  end
  if not delete(object, owner, is_mirror) then
    return {'unfinished', 0}
  end
  remember(object, request_id, present_owner or '')
  return {'deleted', -1, present_owner}
end)
end
do
local finish, next_moment = lib[171], lib[173]
local broadcast, record = lib[30], lib[35]
local keys = lib[51]
local lifecycle, object_for = lib[102], lib[104]
local recall_reply, remember = lib[43], lib[45]
operation('permit_reset', FREES, function()
  local request_id, detail = unpack(ARGV, 1, 2)
  local object = object_for()
  local epoch_in_first_reply = recall_reply(object, request_id)
  if epoch_in_first_reply then
    finish()
    return {'reset', until_moment(next_moment(object)), epoch_in_first_reply}
  elseif not object.epoch then
    finish() -- opening the object may have ended leases that a deleted custom resource has left
    return {'absent', -1, ''}
  end
  if not lifecycle.drop_leases(object) then
    return {'unfinished', 0}
  end
  keys.wake_waiters(object)
  lifecycle.begin_epoch(object)
  remember(object, request_id, object.epoch)
  record(object, 'reset', '', '', '', detail)
  finish()
  broadcast(object, 'reset ' .. object.epoch)
  return {'reset', until_moment(next_moment(object)), object.epoch}
end)
end
do
local finish, next_moment = lib[171], lib[173]
local MAKES = lib[48]
local moment_after = lib[113]
local id_of, split_id = lib[11], lib[23]
local pauses = lib[86]
local object_for = lib[104]
local recall_request, remember = lib[44], lib[45]
local slot_pauses = lib[87]
local slots = lib[88]
local function pause(object, slot_names, ends, who, reason)
  local stored = end_of(ends) .. ' ' .. text(NOW) .. ' ' .. who .. '\n' .. reason -- the format of lib/pauses
  if #slot_names == 0 then
    pauses.begin(object, stored)
  end
  for _, name in ipairs(slot_names) do
    slot_pauses.begin(object, name, stored)
  end
end
operation('permit_pause', GROWS, function()
  local request_id, _, who, reason, slot_list = unpack(ARGV, 1, 5)
  local ends = moment_after(whole(2, 'ms', 0))
  local names_key = split_id(id_of(KEY)) ~= nil
  local is_retry = recall_request(request_id)
  local may_create_key = names_key and not is_retry
  local object = object_for(may_create_key and MAKES or nil)
  local slot_names = slots.named(object, slot_list) -- nil if the object lacks one of them
  local code
  if is_retry then
    code = 'paused'
  elseif not object.epoch then
    code = 'absent'
  elseif not slot_names then
    code = 'impossible'
  else
    code = 'paused'
    remember(object, request_id, code)
    pause(object, slot_names, ends, who, reason)
  end
  finish()
  local own_pause, parents_pause = pauses.both(object)
  local paused_slots = object.slots and object.slots.lines or ''
  return {code, until_moment(next_moment(object)), text(NOW), own_pause, parents_pause, paused_slots}
end)
end
do
local finish, next_moment = lib[171], lib[173]
local keys = lib[51]
local pauses = lib[86]
local object_for = lib[104]
local recall_reply, remember = lib[43], lib[45]
local slot_pauses = lib[87]
local slots = lib[88]
local function end_pauses(object, slot_names, who)
  if #slot_names == 0 and object.own_pause then
    pauses.remove(object, who)
    return true
  end
  local had_pause = false
  for _, name in ipairs(slot_names) do
    if slot_pauses.remove(object, name, who) then
      had_pause = true
    end
  end
  return had_pause
end
local function resume(object, request_id, who, slot_list)
  if not object.epoch then -- it does not exist
    local has_keyed_parent = object.inherited and object.inherited.version
    return has_keyed_parent and 'unchanged' or 'absent'
  end
  local slot_names = slots.named(object, slot_list) -- nil if the object lacks one of them
  if not slot_names then
    return 'impossible'
  end
  local code = end_pauses(object, slot_names, who) and 'resumed' or 'unchanged'
  remember(object, request_id, code)
  return code
end
operation('permit_resume', FREES, function()
  local request_id, who, slot_list = unpack(ARGV, 1, 3)
  local object = object_for()
  local first_code = recall_reply(object, request_id) -- set if the call is a retry
  local code = first_code or resume(object, request_id, who, slot_list)
  finish()
  if code == 'resumed' and not first_code then
    keys.wake_waiters(object) -- the keys of a keyed object have queues of their own, which `finish` has not served
  end
  local own_pause, parents_pause = pauses.both(object)
  local paused_slots = object.slots and object.slots.lines or ''
  return {code, until_moment(next_moment(object)), text(NOW), own_pause, parents_pause, paused_slots}
end)
end
do
local competitors = lib[165]
local finish, next_moment = lib[171], lib[173]
local hold_records = lib[122]
local record, set = lib[35], lib[37]
local keys = lib[51]
local lasting_keys = lib[47]
local lost_leases = lib[189]
local pauses = lib[86]
local in_use, lifecycle, object_for = lib[100], lib[102], lib[104]
local placeholders = lib[190]
local records = lib[2]
local is_lost, read_lost, restore = lib[62], lib[63], lib[64]
local slots = lib[88]
local function restore_hash(object, lost)
  local state = lost.state
  lifecycle.begin_epoch(object)
  lifecycle.end_ttls(object) -- its Redis keys had TTLs while it was missing
  object.epoch = state.epoch
  keys.list_restored(object, lost.spec, lost.within) -- in the namespace's index, or among the keys of its object
  lifecycle.write_spec(object, lost.spec)
  if lost.spec.keyttl and not object.parent then
    lasting_keys.follow_spec(object, lost.spec) -- its keys were restored before it, with TTLs
  end
  pauses.begin(object, state.paused) -- stores the pause only if it has not ended meanwhile
  state.paused = nil
  if state.done then -- a Once that was completed
    object.done = state.done
    state.sealed = '' -- the token of that task, which no status has
    state.result = state.result or ''
  end
  records.write(object.meta, state)
  slots.define(object, lost.spec.slots) -- again, to read the pauses of slots that were just written
end
local function delay_grants(object, delay)
  local is_keyed_rate_limit = object.keyed and object.window -- the starts of its keys are lost too
  delay = math.max(delay, is_keyed_rate_limit and object.window or 0)
  if delay > 0 and object.slots then
    pauses.begin(object, text(NOW + delay) .. ' ' .. text(NOW) .. ' the controller\nleases with slots were lost')
  elseif delay > 0 then
    set(object, 'resumes', text(NOW + delay)) -- its keys grant nothing until then; no other object heeds this
  end
end
local function fill_window(object)
  lost_leases.bring_back(object, {
    holder = 'before the loss', token = text(object.token), permits = text(object.permits), since = text(NOW),
    ttl = text(object.window),
  })
end
local function restore_leases(object, leases)
  local count = 0
  for _, lease in ipairs(leases) do
    if lost_leases.is_in_use(object, lease) then
      lost_leases.bring_back(object, lease)
      count = count + 1
    end
  end
  return count
end
local function restore_holds(object, holds)
  for _, hold in ipairs(holds) do
    local is_complete_record = hold.lock and hold.holder and hold.state
    if is_complete_record and may_go_on() then
      hold_records.restore(hold)
      object.token = math.max(object.token, tonumber(hold.token) or 0) -- later grants must have greater tokens
    end
  end
end
local function restore_competitors(object, rows)
  for _, competitor in ipairs(rows) do
    if competitor.name and may_go_on() then
      competitors.put(object, competitor)
    end
  end
end
local function revive(object, lost)
  restore_hash(object, lost)
  delay_grants(object, lost.delay)
  if object.window and object.permits > 0 then
    fill_window(object)
  end
  local lease_count = restore_leases(object, lost.lists.holders or {})
  restore_holds(object, lost.lists.holds or {})
  restore_competitors(object, lost.lists.competitors or {})
  lost_leases.bring_back_bound(object, lost.lists.bound)
  placeholders.add_missing(object, lost.lists.placeholders) -- for running pods that have no lease by now
  set(object, 'token', text(object.token))
  record(object, 'restored', '', '', text(in_use(object)), text(lease_count) .. ' leases, for ' .. lost.spec.owner)
end
operation('permit_import', GROWS, function()
  local lost = read_lost()
  lost_leases.check(lost.lists.holders)
  lost_leases.check(lost.lists.bound)
  placeholders.check(lost.lists.placeholders)
  local object = object_for()
  if is_lost(object, lost) and not lifecycle.drop_leases(object) then
    return {'unfinished', 0}
  end
  local code = restore(object, lost, revive, finish)
  return {code, until_moment(next_moment(object))}
end)
end
do
local finish = lib[171]
local object_of_key = lib[106]
local placeholders = lib[190]
local records = lib[2]
operation('permit_placehold', GROWS, function()
  local _, lists = records.read(1)
  placeholders.check(lists.placeholders)
  local object = object_of_key()
  local count = placeholders.add_missing(object, lists.placeholders)
  finish()
  return {object.epoch and 'restored' or 'absent', -1, count}
end)
end
do
local finish = lib[171]
local MENTIONS = lib[49]
local object_for = lib[104]
operation('permit_keep', FREES, function()
  local object = object_for(MENTIONS) -- opens the key, but does not create a missing one
  object.used = true
  finish()
  return {object.epoch and 'updated' or 'absent', -1}
end)
end
do
local lease_key = lib[14]
local return_lease = lib[107]
local forget_waiter = lib[128]
local recall = lib[42]
local function token_of_live_lease(object, holder)
  local expiry = call('ZSCORE', object.leases, holder)
  if not expiry then
    return nil
  end
  local lease_token, is_unconfirmed = unpack(call('HMGET', lease_key(object, holder), 'token', 'claim'), 1, 2)
  if lease_token and not is_unconfirmed and score_of(expiry) > NOW then
    return lease_token
  end
  return nil
end
local function lease_to_run(object, holder, token)
  local lease_token = token_of_live_lease(object, holder)
  if lease_token and (token == '' or token == lease_token) then
    return lease_token
  end
  local has_had_lease = token ~= '' or recall(object, 'expired/' .. holder) == object.epoch
  return nil, has_had_lease and 'lost' or 'not-held'
end
local function stop_running(object, holder)
  return_lease(object, holder)
  local is_queued_again = call('ZSCORE', object.queue, holder)
  if not is_queued_again then
    forget_waiter(object, holder)
  end
end
lib[191] = lease_to_run
lib[192] = stop_running
end
do
local finish, next_moment = lib[171], lib[173]
local broadcast, record = lib[30], lib[35]
local USES = lib[50]
local end_waits = lib[54]
local lease_to_run, stop_running = lib[191], lib[192]
local lifecycle, object_for = lib[102], lib[104]
local recall_reply, remember = lib[43], lib[45]
local scripts = lib[177]
local function answer_when_done(object, holder, token)
  local executor, executor_token = unpack(call('HMGET', object.meta, 'executor', 'sealed'), 1, 2)
  local is_same_run = executor == holder and (token == '' or token == executor_token)
  if not is_same_run then
    return 'done', executor
  end
  try('HSET', object.meta, 'executor', holder) -- changes nothing, but is a write, for callers that wait for replicas
  return 'already', holder
end
local function complete(object, request, holder, token, result)
  local lease_token, refusal = lease_to_run(object, holder, token) -- the refusal is 'lost' or 'not-held'
  if not lease_token then
    return refusal, ''
  end
  local keepers = scripts.keepers_of(object, holder, ARGV[5])
  if keepers then
    return 'held', keepers
  end
  stop_running(object, holder) -- ends the lease
  lifecycle.dismiss_queue(object, 'look') -- those who are queued to run ask again, and find the Once done
  end_waits(object) -- removes those who only wait for the result
  object.done = text(NOW)
  call('HSET', object.meta, 'done', object.done, 'executor', holder, 'sealed', lease_token, 'result', result)
  remember(object, request, holder) -- for a retry
  record(object, 'completed', holder, lease_token, '', result)
  return 'completed', holder
end
local function decide(object, remembered_executor)
  local request, holder, token, result = unpack(ARGV, 1, 4)
  if remembered_executor then
    return 'completed', remembered_executor
  elseif not object.epoch then
    return 'absent', ''
  elseif object.done then
    return answer_when_done(object, holder, token)
  end
  return complete(object, request, holder, token, result)
end
operation('once_complete', FREES, function()
  local request = ARGV[1]
  local object = object_for(USES)
  local remembered_executor = recall_reply(object, request)
  local code, executor = decide(object, remembered_executor)
  finish()
  if code == 'completed' and not remembered_executor then
    broadcast(object, 'open ' .. object.epoch .. ' 1 1 1 ' .. executor)
  end
  return {code, until_moment(next_moment(object)), executor}
end)
end
do
local finish, next_moment = lib[171], lib[173]
local record = lib[35]
local USES = lib[50]
local lease_to_run, stop_running = lib[191], lib[192]
local object_for = lib[104]
local recall_reply, remember = lib[43], lib[45]
local scripts = lib[177]
local function decide(object, request, holder, token, reason)
  if recall_reply(object, request) then
    return 'failed'
  elseif not object.epoch then -- only an object that exists has an epoch
    return 'absent'
  elseif object.done then
    return 'done'
  end
  local lease_token, refusal = lease_to_run(object, holder, token) -- the refusal is 'lost' or 'not-held'
  if not lease_token then
    return refusal
  end
  local keepers = scripts.keepers_of(object, holder, ARGV[5])
  if keepers then
    return 'held', keepers
  end
  stop_running(object, holder) -- ends the lease
  call('HINCRBY', object.meta, 'failures', 1)
  call('HSET', object.meta, 'failed', text(NOW), 'failer', holder, 'reason', reason)
  remember(object, request, 'failed')
  record(object, 'failed', holder, lease_token, '', reason)
  return 'failed'
end
operation('once_fail', FREES, function()
  local request, holder, token, reason = unpack(ARGV, 1, 4)
  local object = object_for(USES)
  local code, keepers = decide(object, request, holder, token, reason)
  finish()
  local next_change = until_moment(next_moment(object))
  local executor = keepers or call('HGET', object.meta, 'executor') or ''
  return {code, next_change, executor}
end)
end
do
local finish = lib[171]
local note_awaited = lib[33]
local MAKES = lib[48]
local keep_listener = lib[55]
local object_for = lib[104]
local ONLY_CYCLE = 1
local NEVER = -1
operation('once_wait', GROWS, function()
  local request = ARGV[1] -- `keep_listener` reads `who`
  local object = object_for(MAKES)
  local is_new = not object.done and keep_listener(object.meta, request)
  if is_new and object.epoch then
    object.changed = true
  end
  finish()
  if not object.epoch then
    note_awaited(object, is_new)
    return {'absent', NEVER, '', 0, 0, 0, NEVER, ''}
  end
  local failures = tonumber(call('HGET', object.meta, 'failures') or '0')
  if object.done then
    local executor = call('HGET', object.meta, 'executor')
    return {'open', NEVER, object.epoch, ONLY_CYCLE, 1, failures, NEVER, executor}
  end
  local runner = call('ZRANGE', object.leases, 0, 0)[1] or ''
  return {'waiting', NEVER, object.epoch, ONLY_CYCLE, 0, failures, NEVER, runner}
end)
end
do
local announce, broadcast, check_types, note_awaited, read_fields, save, set = lib[28], lib[30], lib[31],
  lib[33], lib[34], lib[36], lib[37]
local key_lists = lib[46]
local keys = lib[51]
local drop_listener, keep_listener, listening = lib[52], lib[55], lib[57]
local id_of, waiters_key = lib[11], lib[24]
local next_epoch, recall_request = lib[41], lib[44]
local PROGRESS_INTERVAL = 1000 -- ms
local LONGEST_STORED_REPLY = 1000 -- characters
local LAST_PROMPT_RANK = 6
local PROMPT_GAP = 25
local LATE_DELAY = 250
local LATE_GAP = 10
local PARTS = {
  barrier = {'arrivals', 'cycles', 'coming', 'called'}, waitgroup = {'members', 'finished', 'coming', 'called'},
  gate = {},
}
local function read_latch()
  local id = id_of(KEY)
  local object = {
    id = id, meta = KEY, waiters_key = waiters_key(KEY), events = KEY .. ':events', parts = {}, fields = {},
    changed = false,
  }
  local kind_name = string.match(id, '^%a+')
  local types = {waiters_key = 'zset', events = 'stream'}
  for i, part in ipairs(PARTS[kind_name] or {}) do
    object.parts[i] = KEY .. ':' .. part
    object[part] = object.parts[i]
    types[part] = part == 'called' and 'hash' or 'zset'
  end
  local names_and_values = read_fields(object.meta)
  local state = {}
  for i = 1, #names_and_values, 2 do
    local name, value = names_and_values[i], names_and_values[i + 1]
    state[name] = value
  end
  object.state = state
  object.epoch = state.epoch or false
  object.keyed = state.keyed or false
  keys.note_parent(object)
  if not object.epoch then
    check_types(object, types) -- the call may create the latch, and must not fail halfway
  end
  return object
end
local function is_parent(object)
  return object.keyed and not object.parent
end
local function number(object, field)
  return tonumber(object.state[field] or '') or 0
end
local function change(object, field, value)
  object.state[field] = value
  set(object, field, value)
  object.changed = true
end
local function clear_fields(object, fields)
  for _, field in ipairs(fields) do
    object.state[field] = nil
    object.fields[field] = nil
    call('HDEL', object.meta, field)
  end
end
local function start_epoch(object, phase, fields)
  for _, part in ipairs(object.parts) do
    call('UNLINK', part)
  end
  object.epoch = next_epoch(object)
  change(object, 'epoch', object.epoch)
  change(object, 'created', text(NOW))
  change(object, 'phase', phase)
  clear_fields(object, fields)
  clear_fields(object, {'began'})
  if is_parent(object) then
    keys.end_all(object)
  end
end
local function store_name(object, id, name)
  if name and name ~= '' and name ~= id then
    call('HSET', object.called, id, name)
  end
end
local function register_waiter(object, request)
  local is_new = keep_listener(object.meta, request)
  if is_new then
    object.changed = true
  end
end
local function await_creation(object, request)
  local is_new = keep_listener(object.meta, request)
  note_awaited(object, is_new)
end
local function unregister_waiter(object, request)
  local was_counted = drop_listener(object.meta, request)
  if was_counted and object.epoch then
    object.changed = true
  end
end
local function ms_since_opening(object, field)
  local opened_at = number(object, field)
  return opened_at > 0 and math.max(0, NOW - opened_at) or 0
end
local function ms_until_next_poll(object, deadline, request)
  local ms_left = until_moment(deadline)
  if ms_left < 0 then
    return -1
  end
  local rank = call('ZRANK', object.waiters_key, request) or 0
  if rank <= LAST_PROMPT_RANK then
    return ms_left + PROMPT_GAP * rank
  end
  return ms_left + LATE_DELAY + LATE_GAP * rank
end
local function publish_state(object, word, cycle, count, target, remark)
  local message = table.concat({word, object.epoch, cycle, text(count), text(target)}, ' ')
  if remark then
    message = message .. ' ' .. remark
  end
  broadcast(object, message)
end
local function publish_progress(object, count, target, note)
  local note_suffix = note and ' ' .. note or ''
  local shown = text(count) .. note_suffix
  local has_news = object.state.phase == 'Waiting' and shown ~= (object.state.shown or '0')
  local is_due = has_news and NOW - number(object, 'progress') >= PROGRESS_INTERVAL
  if not is_due then
    return
  end
  change(object, 'progress', text(NOW))
  change(object, 'shown', shown)
  local first_waiter = call('ZRANGE', object.waiters_key, 0, 0)[1]
  local remark = first_waiter
  if note then
    remark = (first_waiter or '-') .. note_suffix
  end
  publish_state(object, 'progress', object.state.cycle, count, target, remark)
end
local function stored_reply(request)
  local stored = recall_request(request)
  if not stored then
    return nil
  end
  local reply = {}
  for word in string.gmatch(string.sub(stored, 1, LONGEST_STORED_REPLY), '%S+') do
    reply[#reply + 1] = word
  end
  return reply
end
local function renew_key(object)
  local waiter_count = listening(object.meta)
  local has_waiters = waiter_count > 0
  local ttl = math.max(number(object, 'keyttl'), has_waiters and WAITER_TTL or 0)
  local expiry = math.max(NOW + ttl, number(object, 'deadline'))
  key_lists.keep_until(object, expiry, {object.meta, object.events, unpack(object.parts)})
  local in_use_until = has_waiters and expiry
  key_lists.note_use(object, waiter_count, in_use_until)
end
local function parent_number(object, field)
  return tonumber(call('HGET', object.parent, field)) or 0
end
local function note_success(object)
  local has_opened = object.state.phase == 'Open' or number(object, 'lastcycle') > 0
  if not has_opened then
    return
  end
  if number(object, 'epoch') > parent_number(object, 'succeeded') then
    try('HSET', object.parent, 'succeeded', object.epoch)
  end
  local began = number(object, 'began')
  if began > 0 and began > parent_number(object, 'succeededbegan') then
    try('HSET', object.parent, 'succeededbegan', object.state.began)
  end
end
local function save_and_announce(object)
  save(object)
  local is_existing_key = object.parent and object.epoch
  if is_existing_key then
    note_success(object)
    if object.changed or object.used then
      renew_key(object)
    end
  end
  if object.changed then
    announce(object)
  end
end
lib[193] = await_creation
lib[194] = change
lib[195] = clear_fields
lib[196] = is_parent
lib[197] = ms_since_opening
lib[198] = ms_until_next_poll
lib[199] = number
lib[200] = publish_progress
lib[201] = publish_state
lib[202] = read_latch
lib[203] = register_waiter
lib[204] = save_and_announce
lib[205] = start_epoch
lib[206] = store_name
lib[207] = stored_reply
lib[208] = unregister_waiter
end
do
local broadcast, record = lib[30], lib[35]
local keys = lib[51]
local change, read_latch, save_and_announce = lib[194], lib[202], lib[204]
local index_key = lib[12]
local is_foreign, is_successor = lib[59], lib[60]
local records = lib[2]
local read_lost, restore = lib[63], lib[64]
local recall_reply, remember = lib[43], lib[45]
local function with_all_fields(spec, kind)
  for _, field in ipairs(kind.fields) do
    if spec.keyttl or (field ~= 'keyttl' and field ~= 'defaultkeyttl') then
      spec[field] = spec[field] or ''
    end
  end
  return spec
end
local function differs(object, spec)
  if keys.changes_keyed(object, spec) then
    return true
  end
  for field, value in pairs(spec) do
    if (object.state[field] or '') ~= value then
      return true
    end
  end
  return false
end
local function apply_spec(object, spec, kind, event)
  local is_new = event == 'created' or event == 'replaced'
  if kind.before_new_spec then
    kind.before_new_spec(object, spec, is_new)
  end
  local former = {}
  for field, value in pairs(spec) do
    former[field] = object.state[field]
    change(object, field, value)
  end
  if is_new or kind.needs_new_epoch(former, spec) then
    kind.begin_epoch(object)
  end
  if event then
    record(object, event, '', '', spec.expected or '', 'by ' .. spec.owner)
  end
  kind.after_new_spec(object, former)
end
local function latch_kind(kind)
  function kind.create(object, spec)
    apply_spec(object, spec, kind, 'created')
    broadcast(object, 'defined ' .. object.epoch)
  end
  function kind.update(object, spec)
    apply_spec(object, spec, kind)
  end
  function kind.clear(object)
    call('UNLINK', object.meta, unpack(object.parts))
    remember(object, 'last-epoch', object.epoch) -- so that the next epoch is greater
    object.epoch, object.keyed = false, false
    object.state, object.fields = {}, {}
  end
  return kind
end
local function load_latch(kind, use)
  local object = read_latch()
  keys.follow(object, use, kind)
  return object
end
local function definition_outcome(object, spec, owner)
  local current_owner = object.state.owner
  if not object.epoch then
    return 'created', 'created'
  end
  if is_successor(current_owner, owner) then -- a custom resource replaces another one of the same name
    return 'created', 'replaced'
  end
  if is_foreign(current_owner, owner) then -- koncli or the library may not change what a custom resource owns
    spec.defaultkeyttl = nil -- the same keyTTL agrees, whichever of the two has written it
    return differs(object, spec) and 'owned' or 'unchanged'
  end
  if current_owner == owner and not differs(object, spec) then
    return 'unchanged'
  end
  if keys.changes_keyed(object, spec) then -- only a new object may gain or lose its keys
    return 'fixed'
  end
  return 'updated', 'updated'
end
local function define(kind)
  local owner, labels = unpack(ARGV, 1, 2)
  local spec = with_all_fields(records.read(3), kind) -- names and values alternate from ARGV[3] on
  spec.labels = labels
  local object = read_latch()
  kind.fail_if_overdue(object)
  local former_epoch = object.epoch
  local code, event = definition_outcome(object, spec, owner)
  if code == 'owned' then
    owner = object.state.owner -- for the reply
  end
  if event == 'created' then
    call('PERSIST', object.events) -- the history of a deleted latch has a TTL
    call('SADD', index_key(), object.id)
  end
  if event then
    keys.adapt(object, spec) -- the keys of a keyed latch get the spec at their next use
    spec.owner = owner
    apply_spec(object, spec, kind, event)
  end
  save_and_announce(object)
  if object.epoch ~= former_epoch then
    if former_epoch then
      broadcast(object, 'reset ' .. object.epoch)
    else
      keys.announce_creation(object)
    end
  end
  return {code, until_moment(kind.deadline(object)), object.epoch, owner}
end
local function import(kind, revive_kind)
  local lost = read_lost()
  local object = load_latch(kind)
  local function revive()
    call('PERSIST', object.events)
    for field, value in pairs(with_all_fields(lost.spec, kind)) do
      change(object, field, value)
    end
    kind.begin_epoch(object)
    object.epoch = lost.state.epoch
    keys.list_restored(object, lost.spec, lost.within) -- `within` is the epoch of a key's parent
    for field, value in pairs(lost.state) do
      change(object, field, value)
    end
    local count = revive_kind(object, lost)
    record(object, 'restored', '', '', count, 'for ' .. lost.spec.owner)
    kind.after_new_spec(object, lost.spec) -- may open the latch, or fail it if its deadline has passed meanwhile
  end
  local code = restore(object, lost, revive, save_and_announce)
  return {code, until_moment(kind.deadline(object))}
end
local function reset(kind)
  local request, detail = unpack(ARGV, 1, 2)
  local object = load_latch(kind)
  local remembered_epoch = recall_reply(object, request)
  if remembered_epoch then -- a retry
    save_and_announce(object) -- loading a key may have given it a new spec, and so have opened it
    return {'reset', until_moment(kind.deadline(object)), remembered_epoch}
  end
  if not object.epoch then
    return {'absent', -1, ''}
  end
  kind.begin_epoch(object)
  remember(object, request, object.epoch)
  record(object, 'reset', '', '', '', detail)
  save_and_announce(object)
  broadcast(object, 'reset ' .. object.epoch)
  return {'reset', until_moment(kind.deadline(object)), object.epoch}
end
lib[209] = define
lib[210] = import
lib[211] = latch_kind
lib[212] = load_latch
lib[213] = reset
end
do
local id_of, meta_of, split_id = lib[11], lib[15], lib[23]
local LEFTOVER_TTL = 24 * 60 * 60 * 1000 -- ms
local leftovers = {}
local function leftover_key(pod_uid)
  return PREFIX .. 'leftover:' .. pod_uid
end
local function stored_moment(pod_uid)
  return tonumber(call('GET', leftover_key(pod_uid)) or '')
end
function leftovers.note(pod_uid, moment)
  local earliest = math.min(moment, stored_moment(pod_uid) or moment)
  call('SET', leftover_key(pod_uid), text(earliest), 'PX', LEFTOVER_TTL)
end
function leftovers.is_excluded(pod_uid)
  local moment = pod_uid and stored_moment(pod_uid)
  if not moment then
    return false
  end
  local parent_id = split_id(id_of(KEY))
  local meta = parent_id and meta_of(parent_id) or KEY
  local created = tonumber(call('HGET', meta, 'created') or '') or 0
  return created >= moment
end
lib[214] = leftovers
end
do
local notes = {}
local function field(topic, id)
  return ' ' .. topic .. ' ' .. id
end
function notes.last(object, topic, id)
  local stored = call('HGET', object.called, field(topic, id))
  weigh({stored})
  local cycle, value = string.match(stored or '', '^(%d+) (.*)$')
  return value, cycle
end
function notes.get(object, topic, id)
  local value, cycle = notes.last(object, topic, id)
  if cycle ~= object.state.cycle then
    return nil
  end
  return value
end
function notes.get_all(object, topic, ids)
  local fields = {}
  for i, id in ipairs(ids) do
    fields[i] = field(topic, id)
  end
  local values = weigh(call('HMGET', object.called, unpack(fields)))
  for i, stored in ipairs(values) do
    if stored then
      local cycle, value = string.match(stored, '^(%d+) (.*)$')
      values[i] = cycle == object.state.cycle and value
    end
  end
  return values
end
function notes.count(object, topic, id)
  return tonumber(notes.get(object, topic, id) or '') or 0
end
function notes.put(object, topic, id, value)
  call('HSET', object.called, field(topic, id), object.state.cycle .. ' ' .. value)
end
function notes.add(object, topic, id, count)
  notes.put(object, topic, id, text(notes.count(object, topic, id) + count))
end
function notes.drop(object, topic, id)
  call('HDEL', object.called, field(topic, id))
end
lib[215] = notes
end
do
local notes = lib[215]
local MOST_REPEATS = 1000 -- of one cycle
local attempts = {}
local function encode(participant)
  return participant.attempt .. '\n' .. participant.pool .. '\n' .. participant.id
end
function attempts.decode(note)
  return string.match(note or '', '^([^\n]+)\n([^\n]*)\n(.*)$')
end
function attempts.note_row(object, row, participant)
  if participant.attempt ~= '' then
    notes.put(object, 'row', row, encode(participant))
  end
end
function attempts.note_repeat(object, participant)
  local number = notes.count(object, 'repeat', 'count') + 1
  if number <= MOST_REPEATS then
    notes.put(object, 'repeat', 'count', text(number))
    notes.put(object, 'repeat', text(number), encode(participant))
  end
end
function attempts.repeats(object, limit)
  local repeats = {}
  for number = 1, math.min(notes.count(object, 'repeat', 'count'), limit, MOST_REPEATS) do
    local attempt, pool, id = attempts.decode(notes.get(object, 'repeat', text(number)))
    local uid = pool ~= '' and id or attempt
    if attempt and notes.get(object, 'tried', uid) then
      repeats[#repeats + 1] = {id = id, attempt = attempt, pool = pool, poduid = notes.get(object, 'present', id)}
    end
  end
  return repeats
end
local function participant_of(listed)
  if not listed.attempt then
    return nil
  end
  local id = listed.work or listed.id
  return {id = id, attempt = listed.attempt, pool = listed.pool or '', uid = listed.pool and id or listed.attempt}
end
local function restore_report(object, participant)
  if notes.get(object, 'tried', participant.uid) then
    return
  end
  notes.put(object, 'tried', participant.uid, '')
  if participant.pool ~= '' then
    notes.put(object, 'counted', participant.id, participant.pool)
    notes.add(object, 'attempt', participant.attempt, 1)
  end
end
local function restore_counted(object, row, participant)
  restore_report(object, participant)
  attempts.note_row(object, row, participant)
  if participant.pool ~= '' then
    notes.add(object, 'pool', participant.pool, 1)
  else
    notes.put(object, 'counted', participant.id, participant.uid)
  end
end
function attempts.restore_row(object, listed)
  local participant = participant_of(listed)
  if participant then
    restore_counted(object, listed.id, participant)
  end
  return participant
end
function attempts.restore_repeat(object, counted, listed)
  local participant = participant_of(listed)
  if not participant or notes.get(object, 'tried', participant.uid) then
    return participant
  end
  local has_own_row = (tonumber(call('ZSCORE', counted, participant.uid) or '') or 0) > 0
  if has_own_row then
    restore_counted(object, participant.uid, participant)
  else
    restore_report(object, participant)
    attempts.note_repeat(object, participant)
  end
  return participant
end
lib[216] = attempts
end
do
local attempts = lib[216]
local number = lib[199]
local notes = lib[215]
local records = lib[2]
local HOLDER_INDEX, NAME_INDEX = 4, 12
local UID = '^%x%x%x%x%x%x%x%x%-%x%x%x%x%-%x%x%x%x%-%x%x%x%x%-%x%x%x%x%x%x%x%x%x%x%x%x'
local SUFFIX_LENGTH = 6 -- of a generated name of a pod: '-x7k2p'
local GENERATED_SUFFIX = '^%-[bcdfghj-np-tvwxz24-9]+$' -- the characters that Kubernetes uses there
local participants = {}
local function is_uid(row)
  return string.match(row, UID)
end
local function work_of(uid, name)
  local index_suffix = string.match(uid, UID .. '(/%d+)$')
  if not index_suffix then
    return name
  end
  local job_name = string.sub(name, 1, -#index_suffix - 1)
  return job_name .. index_suffix
end
local function pool_of(name)
  local suffix = string.sub(name, -SUFFIX_LENGTH)
  if not string.match(suffix, GENERATED_SUFFIX) then
    return ''
  end
  return string.sub(name, 1, -SUFFIX_LENGTH - 1)
end
function participants.read(id, first)
  local participant = records.read(first, {})
  participant.id = id
  participant.name = participant.name or ''
  participant.attempt = participant.attempt or ''
  participant.pool = participant.pool or ''
  local is_id_unique = participant.pool ~= '' or participant.attempt == ''
  participant.uid = is_id_unique and id or participant.attempt
  return participant
end
local function cycle_start(object)
  return number(object, 'done')
end
local function counted_at(counted, row)
  return tonumber(call('ZSCORE', counted, row) or '') or 0
end
local function stored_name(object, row)
  local name = call('HGET', object.called, row)
  weigh({name})
  return name
end
local function find_name(object, row, at)
  local name = stored_name(object, row)
  if name then
    return name
  end
  for _, event in ipairs(call('XRANGE', object.events, text(at - 1), '+', 'COUNT', PAGE)) do
    local _, fields = unpack(event, 1, 2)
    weigh(fields)
    if fields[HOLDER_INDEX] == row then
      name = fields[NAME_INDEX] or name
    end
  end
  return name or ''
end
local function adopt(object, counted)
  local from = notes.get(object, 'adopted', 'until') or '(' .. text(cycle_start(object))
  local rows_and_scores = members_between(counted, from, '+inf', LONGEST_ARGS, 'WITHSCORES')
  for i = 1, #rows_and_scores, 2 do
    local row, score = rows_and_scores[i], rows_and_scores[i + 1]
    if is_uid(row) and may_go_on() then
      local has_notes = notes.get(object, 'tried', row) or notes.get(object, 'counted', row)
      if not has_notes then
        local name = find_name(object, row, tonumber(score))
        local pool = pool_of(name)
        notes.put(object, 'counted', row, pool)
        notes.put(object, 'counted', work_of(row, name), 'adopted')
        notes.add(object, 'pool', pool, 1)
      end
    end
  end
  local last_score = rows_and_scores[#rows_and_scores]
  if last_score then
    notes.put(object, 'adopted', 'until', last_score)
  end
end
local function id_in(row)
  return string.match(row, '^%+?(.*)')
end
local function work_behind(object, row)
  local uid = id_in(row)
  local pool = notes.get(object, 'counted', uid) or ''
  if pool ~= '' then
    return pool
  end
  return work_of(uid, stored_name(object, row) or '')
end
local function uid_rows_by_work(object, counted)
  if object.rows_by_work then
    return object.rows_by_work
  end
  local rows_by_work = {}
  for _, row in ipairs(members_between(counted, '(' .. text(cycle_start(object)), '+inf', LONGEST_ARGS)) do
    if is_uid(id_in(row)) then
      local work = work_behind(object, row)
      rows_by_work[work] = rows_by_work[work] or {}
      table.insert(rows_by_work[work], row)
    end
  end
  object.rows_by_work = rows_by_work
  return rows_by_work
end
local function rows_of(object, counted, work)
  local noted_uid = notes.get(object, 'counted', work)
  for _, row in ipairs({work, noted_uid}) do
    if counted_at(counted, row) > cycle_start(object) then
      return {row}
    end
  end
  local has_rows = noted_uid or notes.count(object, 'pool', work) > 0
  if not has_rows then
    return {}
  end
  return uid_rows_by_work(object, counted)[work] or {}
end
function participants.rows_done_again(object, counted, retry)
  if notes.get(object, 'tried', retry.attempt) then
    return {} -- the new attempt has arrived already
  end
  if not object.has_adopted then
    object.has_adopted = true -- once in a call is enough
    adopt(object, counted)
  end
  local rows = rows_of(object, counted, retry.id)
  local pieces_done = notes.count(object, 'attempt', retry.attempt)
  local earlier_rows = {}
  for i = 1, #rows - pieces_done do
    local at = counted_at(counted, rows[i])
    if at > 0 and at < retry.before then
      earlier_rows[#earlier_rows + 1] = rows[i]
    end
  end
  return earlier_rows
end
function participants.note_taken_back(object, row, work)
  local is_piece_of_pool = notes.get(object, 'counted', id_in(row)) == work
  if is_piece_of_pool then
    notes.add(object, 'pool', work, -1)
  end
  notes.drop(object, 'counted', work)
  notes.drop(object, 'row', row)
  notes.put(object, 'withdrawn', work, '')
end
function participants.is_counted(object, counted, id)
  return call('ZSCORE', counted, id) or notes.get(object, 'counted', id)
end
function participants.new_pieces(object, participant, count)
  local pieces_of_attempt = notes.count(object, 'attempt', participant.attempt) + count
  local pieces_of_pool = notes.count(object, 'pool', participant.pool)
  return math.max(0, math.min(count, pieces_of_attempt - pieces_of_pool))
end
function participants.add_pieces(object, participant, count, new_count)
  notes.add(object, 'attempt', participant.attempt, count)
  notes.add(object, 'pool', participant.pool, new_count)
end
local function is_work_counted(object, counted, participant)
  local work = participant.id
  if counted_at(counted, work) > cycle_start(object) or notes.get(object, 'counted', work) then
    return true
  end
  if call('ZSCORE', counted, participant.uid) then
    return true
  end
  if notes.get(object, 'counted', work_of(participant.uid, participant.name)) == 'adopted' then
    return true
  end
  local has_pool_of_other_attempt =
    notes.count(object, 'attempt', participant.attempt) == 0 and notes.count(object, 'pool', work) > 0
  return has_pool_of_other_attempt and #rows_of(object, counted, work) > 0
end
local function is_new_piece(object, counted, participant)
  local pod_uid, pool = participant.id, participant.pool
  if notes.get(object, 'tried', participant.uid) then
    return false
  end
  local is_missing_in_pool = call('ZSCORE', counted, pod_uid) and notes.get(object, 'counted', pod_uid) ~= pool
  if is_missing_in_pool then
    notes.put(object, 'counted', pod_uid, pool)
    notes.add(object, 'pool', pool, 1)
  end
  return participants.new_pieces(object, participant, 1) > 0
end
function participants.is_new(object, counted, participant)
  if participant.attempt == '' then
    return not participants.is_counted(object, counted, participant.id)
  end
  adopt(object, counted)
  if participant.pool == '' then
    return not is_work_counted(object, counted, participant)
  end
  return is_new_piece(object, counted, participant)
end
function participants.note(object, participant, is_new)
  if participant.attempt == '' or notes.get(object, 'tried', participant.uid) then
    return
  end
  if participant.pool ~= '' then
    participants.add_pieces(object, participant, 1, is_new and 1 or 0)
    notes.put(object, 'tried', participant.uid, '')
    notes.put(object, 'counted', participant.id, participant.pool)
  else
    notes.put(object, 'tried', participant.uid, '')
    if is_new or not notes.get(object, 'counted', participant.id) then
      notes.put(object, 'counted', participant.id, participant.uid)
    end
  end
  notes.drop(object, 'withdrawn', participant.id)
  if not is_new then
    attempts.note_repeat(object, participant)
  end
end
function participants.forget(object, participant, was_counted)
  if participant.pool ~= '' then
    participants.add_pieces(object, participant, -1, was_counted and -1 or 0)
  end
  notes.drop(object, 'tried', participant.uid)
  notes.drop(object, 'counted', participant.id)
  notes.drop(object, 'row', participant.id)
end
function participants.unused_row(counted, id)
  local is_taken = call('ZSCORE', counted, id)
  return is_taken and '+' .. id or id
end
lib[217] = participants
end
do
local notes = lib[215]
local participants = lib[217]
local coming = {}
local SHOWN = 100 -- participants that a status or a message considers
local function has_flag(json, field)
  return string.find(json, '"' .. field .. '":true', 1, true) ~= nil
end
function coming.lost_text(count, is_final)
  return is_final and count or '0' .. count
end
function coming.failure(object, id)
  local note = notes.get(object, 'failure', id) or ''
  local at, lost, sentence, json = string.match(note, '^(%d+) (%d+) ([^\n]*)\n(.*)')
  if not at then
    return nil
  end
  local is_superseded = has_flag(json, 'is_superseded') or has_flag(json, 'follows_superseded')
  local is_final = string.sub(lost, 1, 1) ~= '0'
  return {
    at = tonumber(at), lost = tonumber(lost), is_final = is_final, sentence = sentence, json = json,
    needs_action = not is_superseded,
  }
end
local function subtract_arrivals(object, id, failure)
  local arrivals_made = notes.count(object, 'pool', id)
  failure.lost = failure.lost - arrivals_made
  local is_still_missing = arrivals_made == 0 or failure.lost > 0
  return not is_still_missing
end
function coming.list(object, counted, limit)
  local list = {}
  for _, entry in ipairs(members(object.coming, 0, limit or SHOWN)) do
    local id, name = string.match(entry, '^([^\n]+)\n(.*)$')
    if id and not participants.is_counted(object, counted, id) then
      local failure = coming.failure(object, id)
      local is_made_up_for = failure and subtract_arrivals(object, id, failure)
      if not is_made_up_for then
        list[#list + 1] = {id = id, name = name, failure = failure}
      end
    end
  end
  return list
end
function coming.needs_action(object, counted)
  for _, participant in ipairs(coming.list(object, counted, LONGEST_ARGS)) do
    if participant.failure and participant.failure.needs_action then
      return true
    end
  end
  return false
end
function coming.first_failure(object, counted)
  local failed_count = call('ZCOUNT', object.coming, '-inf', 0)
  local first = coming.list(object, counted, math.min(SHOWN, failed_count))[1]
  return first and first.failure and first.failure.sentence
end
function coming.display_name(object, id, given_name)
  if given_name ~= '' then
    return given_name
  end
  local prefix = id .. '\n'
  for _, entry in ipairs(members(object.coming, 0, SHOWN)) do
    if string.sub(entry, 1, #prefix) == prefix then
      return string.sub(entry, #prefix + 1)
    end
  end
  return ''
end
lib[218] = coming
end
do
local record = lib[35]
local MENTIONS = lib[49]
local change, publish_state, save_and_announce, stored_reply = lib[194], lib[201], lib[204], lib[207]
local load_latch = lib[212]
local end_waits = lib[54]
local id_of = lib[11]
local remember = lib[45]
local failing = {kinds = {}}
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
function failing.fail(object, moment, reason, count, target)
  change(object, 'phase', 'Failed')
  change(object, 'failed', moment)
  change(object, 'reason', reason)
  end_waits(object)
  record(object, 'failed', '', '', text(count), reason)
  publish_state(object, 'failed', object.state.cycle, count, target, reason)
end
function failing.note_superseded(object, is_superseded)
  local flag = ''
  if is_superseded and not object.state.aborted then
    flag = '1'
  end
  if (object.state.superseded or '') ~= flag then
    change(object, 'superseded', flag)
  end
end
function failing.has_fail_policy(object)
  return call('HGET', object.parent or object.meta, 'onfailure') == 'Fail'
end
function failing.run_once(request, use, act)
  local code, first_phase = unpack(stored_reply(request) or {})
  local is_retry = code ~= nil
  local object, kind = failing.load(is_retry and MENTIONS or use) -- with MENTIONS, a missing key stays missing
  if not object.epoch then -- the latch does not exist
    return {code or 'absent', -1, first_phase or '', ''}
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
lib[219] = failing
end
do
local attempts = lib[216]
local coming = lib[218]
local read_fields = lib[34]
local listeners_of, listening = lib[56], lib[57]
local notes = lib[215]
local records = lib[2]
local function named_rows(object, zset, limit, rank)
  local ids_and_scores = members(zset, rank or 0, limit, 'WITHSCORES')
  local values = {'id at name attempt pool work poduid'}
  for first = 1, #ids_and_scores, 2 * PAGE do
    local last = math.min(#ids_and_scores, first + 2 * PAGE - 1)
    local ids, times = {}, {}
    for i = first, last, 2 do
      ids[#ids + 1] = ids_and_scores[i]
      times[#times + 1] = ids_and_scores[i + 1]
    end
    local names = weigh(call('HMGET', object.called, unpack(ids)))
    local row_notes, pod_uids = notes.get_all(object, 'row', ids), notes.get_all(object, 'present', ids)
    for i, id in ipairs(ids) do
      local count = #values
      local attempt, pool, work = attempts.decode(row_notes[i])
      values[count + 1], values[count + 2], values[count + 3] = id, times[i], names[i] or ''
      values[count + 4], values[count + 5] = attempt or '', pool or ''
      values[count + 6], values[count + 7] = work ~= id and work or '', pod_uids[i] or ''
    end
  end
  return values
end
local function repeat_rows(object, limit)
  return records.tabulate(attempts.repeats(object, limit), {'id', 'attempt', 'pool', 'poduid'})
end
local function expected_participants(object, kind)
  if not kind.counted_part then -- a gate has no participants
    return {}
  end
  local expected = coming.list(object, object[kind.counted_part])
  for _, participant in ipairs(expected) do
    participant.failure = participant.failure and participant.failure.json
  end
  return expected
end
local function snapshot(object, kind, waiters_limit, fields)
  local expected = expected_participants(object, kind)
  local hash = read_fields(object.meta)
  fields.waiting = listening(object.meta)
  fields.hash = hash
  fields.now = text(NOW)
  if object.parent then
    fields.succeeded = call('HGET', object.parent, 'succeeded') or '0'
    fields.succeededbegan = call('HGET', object.parent, 'succeededbegan') or '0'
  end
  fields.listeners = records.tabulate(listeners_of(object.meta, waiters_limit), {'request', 'who'})
  fields.coming = records.tabulate(expected, {'id', 'name', 'failure'})
  return records.append({'read', until_moment(kind.deadline(object))}, fields)
end
lib[220] = named_rows
lib[221] = repeat_rows
lib[222] = snapshot
end
do
local announce, broadcast, record = lib[28], lib[30], lib[35]
local keys = lib[51]
local read_latch = lib[202]
local drop_listeners = lib[53]
local may_delete = lib[61]
local recall_reply, remember = lib[43], lib[45]
operation('latch_delete', FREES, function()
  local request, owner = unpack(ARGV, 1, 2)
  local object = read_latch()
  local current_owner = object.state.owner
  local remembered_owner = recall_reply(object, request)
  if remembered_owner then
    return {'deleted', -1, remembered_owner}
  end
  if not object.epoch then
    return {'absent', -1, ''}
  end
  if not may_delete(current_owner, owner) and not object.parent then
    return {'owned', -1, current_owner}
  end
  call('UNLINK', object.meta, unpack(object.parts)) -- the hash, and the arrivals or members
  drop_listeners(object.meta)
  keys.unlist(object) -- removes it from the namespace's index, or a key from the lists of its parent
  remember(object, request, current_owner)
  remember(object, 'last-epoch', object.epoch)
  record(object, 'deleted', '', '', '', 'by ' .. owner)
  call('PEXPIRE', object.events, WAITER_TTL) -- the history outlasts the latch only briefly
  announce(object)
  broadcast(object, 'deleted ' .. object.epoch)
  return {'deleted', -1, current_owner}
end)
end
do
local coming = lib[218]
local failing = lib[219]
local record = lib[35]
local MAKES, USES = lib[48], lib[50]
local change, number, publish_progress, save_and_announce = lib[194], lib[199], lib[200], lib[204]
local notes = lib[215]
local participants = lib[217]
local records = lib[2]
local RECORDED = 50 -- failures of one report that the history gets
local SECOND = 1000 -- Kubernetes rounds the time of a failure down to this
local SCORE_AT_WORK = 1 -- in the zset `coming`
local function read_report()
  local reported = records.rows(5, 'participants', {at = true}) -- from ARGV[5] on; `at` must be a whole number
  local has_failure = false
  for _, participant in ipairs(reported) do
    participant.name = participant.name or ''
    if participant.at then
      has_failure = true
      participant.at = tonumber(participant.at)
      participant.lost = coming.lost_text(participant.owed, participant.final == '1')
      participant.description = participant.sentence .. '\n' .. participant.json
    end
  end
  return reported, has_failure
end
local function update_failure(object, participant, rank)
  local known = coming.failure(object, participant.id)
  if not participant.at then
    notes.drop(object, 'failure', participant.id)
    if known then
      object.changed = true
    end
    return
  end
  if known and known.sentence .. '\n' .. known.json == participant.description then
    return
  end
  local is_same_failure = known and math.abs(known.at - participant.at) < SECOND
  local at = is_same_failure and known.at or math.min(NOW, participant.at + SECOND - 1)
  notes.put(object, 'failure', participant.id, text(at) .. ' ' .. participant.lost .. ' ' .. participant.description)
  object.changed = true
  if not is_same_failure and rank <= RECORDED then
    record(object, 'participant-failed', participant.id, '', '', participant.sentence, participant.name)
  end
end
local function drop_old_failures(object, reported)
  local last_opened_at = math.max(number(object, 'opened'), number(object, 'done')) -- of a barrier, of a wait group
  for _, participant in ipairs(reported) do
    if participant.at and participant.at < last_opened_at then
      participant.at = nil
      participant.gone = true
    end
  end
end
local function has_arrived(object, counted, participant)
  local lost_count = tonumber(participant.lost or '') or 0
  if lost_count > 0 and notes.count(object, 'pool', participant.id) >= lost_count then
    return true
  end
  return participants.is_counted(object, counted, participant.id)
end
local function coming_as_text(object)
  return table.concat(members(object.coming, 0, LONGEST_ARGS), '\n')
end
local function replace_coming(object, counted, list)
  local text_before = coming_as_text(object)
  local is_reported = {}
  for _, participant in ipairs(list) do
    is_reported[participant.id] = true
  end
  drop_old_failures(object, list)
  for _, participant in ipairs(coming.list(object, counted, LONGEST_ARGS)) do
    if participant.failure and not is_reported[participant.id] then
      list[#list + 1] = participant
    end
  end
  call('UNLINK', object.coming)
  for rank, participant in ipairs(list) do
    if not has_arrived(object, counted, participant) then
      if is_reported[participant.id] then
        update_failure(object, participant, rank)
      end
      if not participant.gone then
        local has_failed = participant.at or participant.failure
        local score = has_failed and rank - #list or SCORE_AT_WORK
        call('ZADD', object.coming, score, participant.id .. '\n' .. participant.name)
      end
    end
  end
  object.changed = object.changed or text_before ~= coming_as_text(object)
end
local function summarize(object, kind, unlisted)
  local summary = {at_work = unlisted, lost = 0, lost_to_failure = 0, lost_superseded = 0}
  for _, participant in ipairs(coming.list(object, object[kind.counted_part], LONGEST_ARGS)) do
    local failure = participant.failure
    if not failure then
      summary.at_work = summary.at_work + 1
    elseif failure.needs_action then
      summary.needs_action = true
      summary.lost_to_failure = summary.lost_to_failure + failure.lost
    else
      summary.lost_superseded = summary.lost_superseded + math.max(1, failure.lost)
    end
    if failure and failure.lost > 0 then
      summary.lost = summary.lost + failure.lost
      if not summary.cause and failure.is_final and failure.at > number(object, 'reopened') then
        summary.cause = failure.sentence
      end
    end
  end
  return summary
end
local function is_superseded(object, kind, summary)
  if summary.needs_action then
    return false
  end
  local state = object.state
  local is_run_superseded = state.holdsuperseded == '1' -- the pipeline that would open the barrier: see latch_hold
  local has_failed_as_superseded = state.phase == 'Failed' and state.superseded == '1'
  if is_run_superseded or has_failed_as_superseded then
    return true
  end
  return kind.is_blocked(object, summary.lost_superseded, summary.at_work)
end
local function check_can_open(object, kind, unlisted)
  local phase = object.state.phase
  if phase ~= 'Waiting' and phase ~= 'Failed' then
    failing.note_superseded(object, false)
    return 0
  end
  local summary = summarize(object, kind, unlisted)
  failing.note_superseded(object, is_superseded(object, kind, summary))
  if not kind.is_blocked(object, summary.lost, summary.at_work) then
    return 0
  end
  if phase == 'Waiting' and summary.cause and failing.has_fail_policy(object) then
    failing.fail(object, text(NOW), summary.cause, kind.progress(object))
  end
  return summary.lost_to_failure
end
local function note_run(object, kind, began, is_queued)
  if object.parent and began > 0 and not object.state.began then
    change(object, 'began', text(began))
  end
  if kind.note_queued then -- only barriers
    kind.note_queued(object, is_queued)
  end
end
operation('latch_expect', GROWS, function()
  local epoch = ARGV[1]
  local unlisted = whole(2, 'unlisted', 0)
  local is_queued = ARGV[3] == '1'
  local began = whole(4, 'began', 0)
  local reported, has_failure = read_report()
  local creates_missing_key = has_failure and epoch == ''
  local object, kind = failing.load(creates_missing_key and MAKES or USES)
  local is_of_other_epoch = epoch ~= '' and epoch ~= object.epoch
  if not object.epoch or is_of_other_epoch then
    save_and_announce(object)
    return {'absent', -1, 0}
  end
  replace_coming(object, object[kind.counted_part], reported)
  local lost = check_can_open(object, kind, unlisted)
  note_run(object, kind, began, is_queued)
  if has_failure and object.changed then
    change(object, 'progress', '0')
    publish_progress(object, kind.progress(object))
  end
  save_and_announce(object)
  if object.parent and not object.changed then
    call('PEXPIRE', object.coming, math.max(1, call('PTTL', object.meta)))
  end
  return {'updated', -1, lost}
end)
end
do
local failing = lib[219]
local record = lib[35]
local USES = lib[50]
local publish_progress, save_and_announce = lib[200], lib[204]
local participants = lib[217]
local records = lib[2]
local SECOND = 1000
local function read_retries()
  local retries = records.rows(1, 'repeats', {created = true}) -- `created` must be a whole number
  for _, retry in ipairs(retries) do
    retry.attempt = retry.attempt or ''
    retry.before = tonumber(retry.created) + SECOND
  end
  return retries
end
local function take_back_arrivals(object, kind, retries)
  local counted = object[kind.counted_part] -- the zset of a barrier's arrivals, or of a wait group's finished members
  local has_taken_back = false
  for _, retry in ipairs(retries) do
    for _, row in ipairs(participants.rows_done_again(object, counted, retry)) do -- members of `counted`
      has_taken_back = true
      kind.take_back(object, row, retry.id)
      participants.note_taken_back(object, row, retry.id)
      local count = kind.progress(object)
      record(object, 'withdrawn', row, '', text(count), 'its work is done again', retry.id)
    end
  end
  return has_taken_back
end
operation('latch_repeat', FREES, function()
  local retries = read_retries()
  local object, kind = failing.load(USES) -- a barrier or a wait group, and the functions of its kind
  if not object.epoch then -- it does not exist
    return {'absent', -1}
  end
  local code = 'unchanged'
  local is_shut = object.state.phase == 'Waiting' or object.state.phase == 'Failed'
  if is_shut and take_back_arrivals(object, kind, retries) then
    code = 'left'
    publish_progress(object, kind.progress(object))
  end
  save_and_announce(object)
  return {code, until_moment(kind.deadline(object))}
end)
end
do
local leftovers = lib[214]
local records = lib[2]
operation('latch_exclude', FREES, function()
  for _, pod in ipairs(records.rows(1, 'pods', {from = true})) do -- `from` must be a whole number
    if pod.uid then
      leftovers.note(pod.uid, math.min(NOW, tonumber(pod.from or '') or NOW))
    end
  end
  return {'updated', -1}
end)
end
do
local coming = lib[218]
local failing = lib[219]
local change, save_and_announce = lib[194], lib[204]
local function note_hold(object, kind, holder, is_superseded)
  if object.state.hold ~= holder then
    call('HSET', object.meta, 'hold', holder) -- no status shows it, so it is not announced as a change
  end
  local flag = is_superseded and '1' or ''
  if (object.state.holdsuperseded or '') == flag then
    return 'unchanged'
  end
  change(object, 'holdsuperseded', flag)
  local is_only_cause = is_superseded and not coming.needs_action(object, object[kind.counted_part])
  failing.note_superseded(object, is_only_cause)
  return 'updated'
end
operation('latch_hold', GROWS, function()
  local holder = ARGV[1]
  local is_superseded = ARGV[2] == '1'
  local object, kind = failing.load() -- the barrier, and the functions of its kind
  if not object.epoch then -- the barrier does not exist
    return {'absent', -1}
  end
  local current_holder = object.state.hold or holder
  local is_relevant = not is_superseded or holder == current_holder
  local code = 'unchanged'
  if object.state.phase == 'Waiting' and is_relevant then
    code = note_hold(object, kind, holder, is_superseded)
  end
  save_and_announce(object)
  return {code, -1}
end)
end
do
local failing = lib[219]
local MAKES = lib[48]
local change = lib[194]
operation('latch_fail', GROWS, function()
  local request, reason = unpack(ARGV, 1, 2)
  return failing.run_once(request, MAKES, function(object, kind)
    local phase = object.state.phase
    if phase == 'Open' or phase == 'Done' then
      return 'open'
    elseif phase == 'Failed' then
      return 'unchanged'
    end
    if object.state.superseded ~= '1' then
      change(object, 'aborted', '1')
    end
    local count, target = kind.progress(object) -- such as 2 of 3 arrivals
    failing.fail(object, text(NOW), reason or '', count, target)
    return 'updated'
  end)
end)
end
do
local failing = lib[219]
local record = lib[35]
local USES = lib[50]
local change, clear_fields = lib[194], lib[195]
operation('latch_reopen', GROWS, function()
  local request, _, detail = unpack(ARGV, 1, 3) -- `detail` is for the history
  local timeout = whole(2, 'timeout', 0) -- 0 for that of the spec
  return failing.run_once(request, USES, function(object, kind)
    local phase = object.state.phase
    local moves_deadline = phase == 'Waiting' and timeout > 0
    if phase == 'Failed' or moves_deadline then
      record(object, 'reopened', '', '', '', detail)
      clear_fields(object, {'failed', 'reason', 'aborted', 'superseded', 'holdsuperseded'})
      change(object, 'phase', 'Waiting')
      change(object, 'reopened', text(NOW))
      kind.after_reopening(object, timeout) -- sets a barrier's deadline, and opens the latch if all work is done
      return 'updated'
    end
    if phase == 'Waiting' and failing.has_fail_policy(object) then
      change(object, 'reopened', text(NOW))
    end
    return 'unchanged'
  end)
end)
end
do
local coming = lib[218]
local failing = lib[219]
local record = lib[35]
local change, clear_fields, is_parent, number, publish_state, start_epoch, store_name = lib[194], lib[195],
  lib[196], lib[199], lib[201], lib[205], lib[206]
local latch_kind = lib[211]
local end_waits, listening = lib[54], lib[57]
local notes = lib[215]
local FIELDS = lib[1]
local CYCLES_LIMIT = 10000 -- members of `cycles`
local MOST_MISSING_NAMED = 3 -- if more are missing, waiters are told only their number
local function target(object)
  local quorum = number(object, 'quorum')
  return quorum > 0 and quorum or number(object, 'expected')
end
local function is_cyclic(object)
  return object.state.cyclic == '1'
end
local function arrival_count(object)
  return call('ZCARD', object.arrivals)
end
local function deadline(object)
  if is_parent(object) or object.state.phase ~= 'Waiting' then
    return math.huge
  end
  local moment = number(object, 'deadline')
  return moment > 0 and moment or math.huge
end
local function open(object)
  local cycle, count = object.state.cycle, arrival_count(object)
  change(object, 'opened', text(NOW))
  change(object, 'lastcycle', cycle)
  if is_cyclic(object) then
    change(object, 'cycle', text(tonumber(cycle) + 1))
    change(object, 'deadline', '')
    change(object, 'shown', '0')
    call('UNLINK', object.arrivals)
  else
    change(object, 'phase', 'Open')
  end
  end_waits(object)
  record(object, 'opened', '', '', text(count), 'cycle=' .. cycle)
  publish_state(object, 'open', cycle, count, target(object))
end
local function fail_if_overdue(object)
  if object.epoch and deadline(object) <= NOW then
    local reason = 'timeout with ' .. text(arrival_count(object)) .. '/' .. text(target(object)) .. ' arrived'
    local failure_sentence = coming.first_failure(object, object.arrivals)
    if failure_sentence then
      reason = reason .. '; ' .. failure_sentence
    end
    failing.fail(object, object.state.deadline, reason, arrival_count(object), target(object))
  end
end
local function open_if_complete(object)
  if object.state.phase == 'Waiting' and arrival_count(object) >= target(object) then
    open(object)
  end
end
local function timeout_start(object)
  local start = number(object, 'created')
  if is_cyclic(object) then
    local first_arrived_at = call('ZRANGE', object.arrivals, 0, 0, 'WITHSCORES')[2]
    start = tonumber(first_arrived_at or '')
  end
  return start and math.max(start, number(object, 'reopened'))
end
local function set_deadline(object, timeout)
  if object.state.phase == 'Failed' then
    return -- the old deadline stays, to show whether the barrier has failed by its timeout
  end
  if object.state.queued then
    clear_fields(object, {'deadline'})
    return
  end
  timeout = timeout or number(object, 'timeout')
  local start = timeout_start(object)
  local has_deadline = timeout > 0 and start and not is_parent(object)
  change(object, 'deadline', has_deadline and text(start + timeout) or '')
end
local function resume_deadline(object)
  local is_timeout_suspended = object.state.phase == 'Waiting' and not object.state.deadline
  if is_timeout_suspended and not object.state.queued then
    change(object, 'reopened', text(NOW))
    set_deadline(object)
  end
end
local function note_queued(object, is_queued)
  local was_queued = object.state.queued == '1'
  if is_queued == was_queued then
    return
  end
  if is_queued then
    change(object, 'queued', '1')
  else
    clear_fields(object, {'queued'})
  end
  if object.state.phase == 'Waiting' then
    clear_fields(object, {'deadline'})
    change(object, 'reopened', text(NOW)) -- else a restore would count the timeout from the start of the epoch
    local has_waiters = listening(object.meta) > 0
    if has_waiters then
      resume_deadline(object)
    end
  end
end
local function add_arrival(object, id, name)
  call('ZADD', object.arrivals, text(NOW), id)
  store_name(object, id, name)
  record(object, 'arrived', id, '', text(arrival_count(object)), 'cycle=' .. object.state.cycle, name)
  if is_cyclic(object) then
    call('ZADD', object.cycles, object.state.cycle, id)
    if call('ZCARD', object.cycles) > CYCLES_LIMIT then
      call('ZREMRANGEBYRANK', object.cycles, 0, 0) -- one from the oldest cycle
    end
    if arrival_count(object) == 1 then -- the timeout of a cycle begins with its first arrival
      set_deadline(object)
    end
  end
end
local function missing_names(object)
  local missing_count = target(object) - arrival_count(object)
  if missing_count < 1 or missing_count > MOST_MISSING_NAMED then
    return nil
  end
  local names = {}
  for i, participant in ipairs(coming.list(object, object.arrivals)) do -- those that are expected and have not arrived
    names[i] = participant.name
  end
  return #names == missing_count and table.concat(names, ', ') or nil
end
local function progress(object)
  local count = arrival_count(object)
  local note = missing_names(object)
  local failure_sentence = coming.first_failure(object, object.arrivals)
  if failure_sentence then
    local missing = note or text(target(object) - count) .. ' more'
    note = missing .. '; ' .. failure_sentence
  end
  return count, target(object), note
end
local function begin_epoch(object)
  start_epoch(object, 'Waiting', {
    'lastcycle', 'opened', 'failed', 'reason', 'reopened', 'progress', 'shown', 'repeats',
  })
  clear_fields(object, {'aborted', 'superseded', 'hold', 'holdsuperseded', 'queued'})
  change(object, 'cycle', '1')
  set_deadline(object)
end
local function needs_new_epoch(former_spec, spec)
  return former_spec.cyclic ~= spec.cyclic
end
local function after_new_spec(object, former_spec)
  if object.state.phase == 'Waiting' and former_spec.timeout ~= object.state.timeout then
    set_deadline(object)
  end
  open_if_complete(object)
  fail_if_overdue(object)
end
local function after_reopening(object, timeout)
  set_deadline(object, timeout > 0 and timeout or nil)
  open_if_complete(object)
end
local function take_back(object, row, work)
  call('ZREM', object.arrivals, row)
  call('HDEL', object.called, row) -- its name
  notes.drop(object, 'present', row) -- the pod that has made the arrival
  if row == work then
    call('ZREM', object.cycles, row)
  end
  if is_cyclic(object) and arrival_count(object) == 0 then
    set_deadline(object)
  end
end
local function is_blocked(object, lost, at_work)
  return number(object, 'expected') - lost < target(object) and arrival_count(object) + at_work < target(object)
end
local BARRIER = latch_kind{
  fields = FIELDS.barrier_spec,
  begin_epoch = begin_epoch,
  deadline = deadline,
  fail_if_overdue = fail_if_overdue,
  needs_new_epoch = needs_new_epoch,
  after_new_spec = after_new_spec,
  counted_part = 'arrivals',
  progress = progress,
  after_reopening = after_reopening,
  is_blocked = is_blocked,
  take_back = take_back,
  note_queued = note_queued,
}
failing.kinds.barrier = BARRIER
lib[223] = BARRIER
lib[224] = add_arrival
lib[225] = arrival_count
lib[226] = deadline
lib[227] = fail_if_overdue
lib[228] = is_cyclic
lib[229] = open_if_complete
lib[230] = progress
lib[231] = resume_deadline
lib[232] = set_deadline
lib[233] = target
end
do
local BARRIER = lib[223]
local define = lib[209]
operation('barrier_define', GROWS, function()
  return define(BARRIER)
end)
end
do
local attempts = lib[216]
local BARRIER, add_arrival, arrival_count, deadline, fail_if_overdue, open_if_complete, progress, target =
  lib[223], lib[224], lib[225], lib[226], lib[227], lib[229], lib[230], lib[233]
local coming = lib[218]
local MAKES = lib[48]
local change, number, publish_progress, save_and_announce, stored_reply = lib[194], lib[199], lib[200],
  lib[204], lib[207]
local load_latch = lib[212]
local leftovers = lib[214]
local notes = lib[215]
local participants = lib[217]
local remember = lib[45]
local function was_reported_before(object, participant)
  local counted_cycle = tonumber(call('ZSCORE', object.cycles, participant.uid) or '')
  if not counted_cycle then
    return false
  end
  return counted_cycle ~= number(object, 'cycle') or notes.get(object, 'tried', participant.uid)
end
local function count_arrival(object, participant)
  if participant.ended and was_reported_before(object, participant) then
    return 'already'
  end
  local is_new = participants.is_new(object, object.arrivals, participant) -- no attempt at its work counts yet
  local is_late = is_new and object.state.phase ~= 'Waiting'
  if is_late and arrival_count(object) >= number(object, 'expected') then
    return 'open'
  end
  participants.note(object, participant, is_new)
  if participant.attempt ~= '' then
    call('ZADD', object.cycles, object.state.cycle, participant.uid) -- for `was_reported_before`
  end
  if participant.pod then
    notes.put(object, 'present', participant.id, participant.pod) -- for barrier_withdraw
  end
  if not is_new then
    change(object, 'repeats', text(number(object, 'repeats') + 1)) -- only for the status
    return 'already'
  end
  local arrival_id = participants.unused_row(object.arrivals, participant.id) -- the id, made unique if it is taken
  add_arrival(object, arrival_id, coming.display_name(object, participant.id, participant.name))
  attempts.note_row(object, arrival_id, participant)
  return 'arrived'
end
local function arrive(object, request, participant)
  local code = 'failed'
  if object.state.phase ~= 'Failed' or participant.ended then
    code = count_arrival(object, participant)
  end
  local cycle = object.state.cycle
  local count, expected, needed = arrival_count(object), number(object, 'expected'), target(object)
  local next_change = until_moment(deadline(object))
  if code == 'arrived' then
    open_if_complete(object)
    publish_progress(object, progress(object))
  end
  local has_cycle_opened = tonumber(object.state.lastcycle or '0') >= tonumber(cycle)
  local phase = has_cycle_opened and 'Open' or object.state.phase
  local reply = {code, next_change, object.epoch, cycle, count, expected, needed, phase}
  if code ~= 'failed' then
    remember(object, request, table.concat(reply, ' '))
  end
  return reply
end
operation('barrier_arrive', GROWS, function()
  local request, arrival_id = unpack(ARGV, 1, 2)
  local participant = participants.read(arrival_id, 3) -- its other fields begin at ARGV[3]
  local first_reply = stored_reply(request)
  if first_reply then -- the call is a retry
    first_reply[#first_reply + 1] = '' -- the reason, which only a failed arrival has
    return first_reply
  end
  if leftovers.is_excluded(participant.caller) then
    return {'refused', -1, '', '0', 0, 0, 0, '', ''}
  end
  local object = load_latch(BARRIER, MAKES)
  fail_if_overdue(object)
  if not object.epoch then -- the barrier does not exist
    return {'absent', -1, '', '0', 0, 0, 0, '', ''}
  end
  local reply = arrive(object, request, participant)
  save_and_announce(object)
  reply[#reply + 1] = object.state.reason or ''
  return reply
end)
end
do
local BARRIER, add_arrival, deadline, fail_if_overdue, is_cyclic, open_if_complete, progress = lib[223],
  lib[224], lib[226], lib[227], lib[228], lib[229], lib[230]
local resume_deadline = lib[231]
local MAKES = lib[48]
local await_creation, ms_since_opening, ms_until_next_poll, number, publish_progress, register_waiter =
  lib[193], lib[197], lib[198], lib[199], lib[200], lib[203]
local save_and_announce, unregister_waiter = lib[204], lib[208]
local load_latch = lib[212]
local participants = lib[217]
local function cycle_to_await(object, holder, asked_cycle)
  if not is_cyclic(object) then
    return 1
  elseif asked_cycle > 0 then
    return asked_cycle
  end
  return tonumber(call('ZSCORE', object.cycles, holder) or object.state.cycle)
end
local function arrive_again_if_lost(object, holder, cycle)
  local current_cycle = tonumber(object.state.cycle)
  local is_cycle_over = object.state.phase ~= 'Waiting' or cycle < current_cycle
  if is_cycle_over or participants.is_counted(object, object.arrivals, holder) then
    return cycle
  end
  add_arrival(object, holder, '')
  open_if_complete(object)
  return current_cycle
end
local function decide(object, holder, asked_cycle, epoch)
  local cycle = cycle_to_await(object, holder, asked_cycle)
  if epoch ~= '' then
    if epoch ~= object.epoch then
      return 'reset', cycle
    end
    cycle = arrive_again_if_lost(object, holder, cycle)
  end
  if number(object, 'lastcycle') >= cycle then -- the last cycle that has opened
    return 'open', cycle
  elseif object.state.phase == 'Failed' then
    return 'failed', cycle
  end
  return 'waiting', cycle
end
operation('barrier_wait', GROWS, function()
  local request, holder, _, epoch = unpack(ARGV, 1, 4) -- `register_waiter` reads `who`
  local asked_cycle = whole(3, 'cycle', 0)
  local object = load_latch(BARRIER, MAKES)
  if not object.epoch then
    await_creation(object, request)
    return {'absent', -1, '', 0, 0, 0, -1, ''}
  end
  fail_if_overdue(object)
  local code, cycle = decide(object, holder, asked_cycle, epoch)
  if code == 'waiting' then
    register_waiter(object, request)
    resume_deadline(object) -- starts a timeout that was suspended while nobody waited
  else
    unregister_waiter(object, request)
  end
  local count, needed, missing_note = progress(object) -- the note says who is missing or has failed, or is nil
  publish_progress(object, count, needed, missing_note)
  save_and_announce(object)
  local next_change = -1
  local deadline_or_open_ms = until_moment(deadline(object))
  if code == 'waiting' then
    next_change = ms_until_next_poll(object, deadline(object), request)
  elseif code == 'open' then
    deadline_or_open_ms = ms_since_opening(object, 'opened')
    if is_cyclic(object) then
      count = needed -- the arrivals that the barrier has now are those of a later cycle
    end
  end
  local reason = object.state.reason or missing_note or ''
  return {code, next_change, object.epoch, cycle, count, needed, deadline_or_open_ms, reason}
end)
end
do
local BARRIER, arrival_count, deadline, fail_if_overdue, is_cyclic, progress, set_deadline, target = lib[223],
  lib[225], lib[226], lib[227], lib[228], lib[230], lib[232], lib[233]
local record = lib[35]
local USES = lib[50]
local change, clear_fields, publish_progress, save_and_announce = lib[194], lib[195], lib[200], lib[204]
local load_latch = lib[212]
local notes = lib[215]
local participants = lib[217]
local memory_key, remember = lib[40], lib[45]
local REPLY_WITHOUT_ARRIVAL = 'absent' .. ' -1 0 0 0 0 0 -'
local function may_withdraw(object, participant)
  if participant.pod then
    return notes.get(object, 'present', participant.id) == participant.pod
  end
  return object.state.phase ~= 'Open' and call('ZSCORE', object.arrivals, participant.id)
end
local function withdraw(object, participant)
  local id = participant.id
  local was_counted = call('ZREM', object.arrivals, id) == 1
  call('ZREM', object.cycles, id, participant.uid)
  call('HDEL', object.called, id)
  notes.drop(object, 'present', id)
  participants.forget(object, participant, was_counted)
  record(object, 'withdrawn', id, '', text(arrival_count(object)), 'cycle=' .. object.state.cycle, participant.name)
  if object.state.phase == 'Open' and arrival_count(object) < target(object) then
    clear_fields(object, {'lastcycle', 'opened', 'deadline'}) -- the timeout starts again with the next waiter
    change(object, 'phase', 'Waiting')
    change(object, 'reopened', text(NOW))
    record(object, 'reopened', '', '', '', 'without ' .. participant.name)
  elseif is_cyclic(object) and arrival_count(object) == 0 then
    set_deadline(object) -- a cycle without arrivals has none
  end
  publish_progress(object, progress(object))
end
operation('barrier_withdraw', FREES, function()
  local arrival_id = ARGV[1]
  local participant = participants.read(arrival_id, 2) -- its other fields begin at ARGV[2]
  local object = load_latch(BARRIER, USES)
  if not object.epoch then -- the barrier does not exist
    remember(object, 'withdrawn/' .. participant.id, participant.pod or '')
    return {'absent', -1}
  end
  fail_if_overdue(object)
  local code = 'unchanged'
  if may_withdraw(object, participant) then
    withdraw(object, participant)
    code = 'left'
  end
  if participant.request then
    try('SET', memory_key(object, participant.request), REPLY_WITHOUT_ARRIVAL, 'NX', 'PX', MEMORY_TTL)
  end
  save_and_announce(object)
  return {code, until_moment(deadline(object))}
end)
end
do
local BARRIER, arrival_count, fail_if_overdue = lib[223], lib[225], lib[227]
local save_and_announce = lib[204]
local load_latch = lib[212]
local named_rows, repeat_rows, snapshot = lib[220], lib[221], lib[222]
operation('barrier_read', FREES, function()
  local arrivals_limit = whole(1, 'arrivals_limit', 0, LONGEST_LIST)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = load_latch(BARRIER)
  if not object.epoch then -- the barrier does not exist
    return {'absent', -1}
  end
  fail_if_overdue(object)
  save_and_announce(object)
  return snapshot(object, BARRIER, waiters_limit, {
    arrived = arrival_count(object),
    arrivals = named_rows(object, object.arrivals, arrivals_limit),
    repeated = repeat_rows(object, arrivals_limit),
  })
end)
end
do
local BARRIER = lib[223]
local reset = lib[213]
operation('barrier_reset', FREES, function()
  return reset(BARRIER)
end)
end
do
local attempts = lib[216]
local BARRIER, arrival_count, is_cyclic, set_deadline = lib[223], lib[225], lib[228], lib[232]
local change, clear_fields, number, store_name = lib[194], lib[195], lib[199], lib[206]
local import = lib[210]
local notes = lib[215]
local recall = lib[42]
local function was_withdrawn(object, arrival)
  local pod_uid = object.state.phase ~= 'Open' and recall(object, 'withdrawn/' .. arrival.id)
  return pod_uid == '' or pod_uid == arrival.poduid
end
local function restore_pod(object, arrival, participant)
  if arrival.poduid then
    notes.put(object, 'present', arrival.id, arrival.poduid)
  end
  if participant then
    call('ZADD', object.cycles, object.state.cycle, participant.uid)
  end
end
local function restore_arrival(object, arrival)
  call('ZADD', object.arrivals, arrival.at, arrival.id)
  store_name(object, arrival.id, arrival.name)
  if is_cyclic(object) then -- `cycles` has the last cycle in which each id has arrived
    call('ZADD', object.cycles, object.state.cycle, arrival.id)
  end
  restore_pod(object, arrival, attempts.restore_row(object, arrival))
end
local function revive(object, lost)
  for _, arrival in ipairs(lost.lists.arrivals or {}) do
    if not was_withdrawn(object, arrival) then
      restore_arrival(object, arrival)
    end
  end
  for _, report in ipairs(lost.lists.repeated or {}) do
    if not was_withdrawn(object, report) then
      restore_pod(object, report, attempts.restore_repeat(object, object.arrivals, report))
    end
  end
  if object.state.phase == 'Open' then
    change(object, 'lastcycle', '1')
  elseif number(object, 'cycle') > 1 then -- each cycle before the current one has opened
    change(object, 'lastcycle', text(number(object, 'cycle') - 1))
  end
  if object.state.phase == 'Waiting' and not lost.state.reopened then
    set_deadline(object)
  elseif not lost.state.deadline then
    clear_fields(object, {'deadline'})
  end
  return text(arrival_count(object))
end
operation('barrier_import', GROWS, function()
  return import(BARRIER, revive)
end)
end
do
local coming = lib[218]
local failing = lib[219]
local record = lib[35]
local change, clear_fields, number, publish_progress, publish_state, save_and_announce, start_epoch =
  lib[194], lib[195], lib[199], lib[200], lib[201], lib[204], lib[205]
local stored_reply = lib[207]
local latch_kind, load_latch = lib[211], lib[212]
local leftovers = lib[214]
local end_waits = lib[54]
local participants = lib[217]
local FIELDS = lib[1]
local remember = lib[45]
local function deadline()
  return math.huge
end
local function counter(object)
  return number(object, 'anonymous') + call('ZCARD', object.members)
end
local function begin_epoch(object)
  start_epoch(object, 'Idle', {'lastcycle', 'anonymous', 'added', 'done', 'progress', 'shown', 'repeats'})
  clear_fields(object, {'failed', 'reason', 'reopened', 'aborted', 'superseded'})
  change(object, 'cycle', '1')
end
local function count_repeat(object)
  change(object, 'repeats', text(number(object, 'repeats') + 1))
end
local function begin_round(object)
  if object.state.phase == 'Done' then
    change(object, 'cycle', text(number(object, 'cycle') + 1))
  end
  change(object, 'phase', 'Waiting')
end
local function end_round(object)
  local cycle = object.state.cycle
  change(object, 'phase', 'Done')
  change(object, 'done', text(NOW))
  change(object, 'lastcycle', cycle)
  end_waits(object)
  record(object, 'done', '', '', object.state.added, 'round=' .. cycle)
  publish_state(object, 'open', cycle, 0, number(object, 'added'))
end
local function progress(object)
  return counter(object), number(object, 'added'), coming.first_failure(object, object.finished)
end
local function after_reopening(object)
  if number(object, 'added') == 0 then
    change(object, 'phase', 'Idle')
  elseif counter(object) == 0 then
    end_round(object)
  end
end
local function take_back(object, row, work)
  if row == work then
    call('ZREM', object.finished, row)
  else
    call('ZADD', object.finished, 0, row)
  end
  change(object, 'anonymous', text(number(object, 'anonymous') + 1))
end
local function is_blocked(object, lost, at_work)
  return lost > 0 and at_work < counter(object)
end
local function do_nothing() end
local WAITGROUP = latch_kind{
  fields = FIELDS.waitgroup_spec,
  begin_epoch = begin_epoch,
  deadline = deadline,
  fail_if_overdue = do_nothing,
  needs_new_epoch = function() return false end,
  after_new_spec = do_nothing,
  counted_part = 'finished',
  progress = progress,
  after_reopening = after_reopening,
  is_blocked = is_blocked,
  take_back = take_back,
}
failing.kinds.waitgroup = WAITGROUP
local function change_counter(use, apply)
  local request, member_id = unpack(ARGV, 1, 2)
  local participant = participants.read(member_id, 4) -- its other fields begin at ARGV[4]
  local count = whole(3, 'count', 1)
  local first_reply = stored_reply(request)
  if first_reply then
    return first_reply
  end
  if leftovers.is_excluded(participant.caller) then -- the uid of the pod that calls or is reported
    return {'refused', -1, '', '0', 0, 0, ''}
  end
  local object = load_latch(WAITGROUP, use)
  if not object.epoch then
    return {'absent', -1, '', '0', 0, 0, ''}
  end
  local code = apply(object, participant, count)
  local reply = {
    code, -1, object.epoch, object.state.cycle, text(counter(object)), text(number(object, 'anonymous')),
    object.state.phase,
  }
  if code ~= 'below' then
    remember(object, request, table.concat(reply, ' '))
    publish_progress(object, progress(object))
  end
  save_and_announce(object)
  return reply
end
lib[234] = WAITGROUP
lib[235] = begin_round
lib[236] = change_counter
lib[237] = count_repeat
lib[238] = counter
lib[239] = end_round
lib[240] = progress
end
do
local WAITGROUP = lib[234]
local define = lib[209]
operation('waitgroup_define', GROWS, function()
  return define(WAITGROUP)
end)
end
do
local record = lib[35]
local MAKES = lib[48]
local change, number, store_name = lib[194], lib[199], lib[206]
local notes = lib[215]
local begin_round, change_counter, count_repeat, counter = lib[235], lib[236], lib[237], lib[238]
local function was_finished(object, participant)
  if call('ZSCORE', object.finished, participant.uid) then
    return true
  end
  if object.state.phase == 'Done' then
    return false
  end
  return notes.get(object, 'counted', participant.id) or notes.get(object, 'withdrawn', participant.id)
end
local function add(object, participant, count)
  local member = participant.id
  local is_unnamed = member == ''
  if is_unnamed then
    change(object, 'anonymous', text(number(object, 'anonymous') + count))
  elseif call('ZSCORE', object.members, member) or was_finished(object, participant) then
    count_repeat(object)
    return 'already'
  else
    call('ZADD', object.members, text(NOW), member)
    store_name(object, member, participant.name)
  end
  change(object, 'added', text(number(object, 'added') + count))
  if object.state.phase == 'Idle' or object.state.phase == 'Done' then
    begin_round(object)
  end
  if is_unnamed and participant.pool ~= '' then
    notes.add(object, 'added', participant.attempt, count)
  end
  record(object, 'added', member, '', text(count), 'counter=' .. text(counter(object)), participant.name)
  return 'added'
end
operation('waitgroup_add', GROWS, function()
  return change_counter(MAKES, add)
end)
end
do
local attempts = lib[216]
local coming = lib[218]
local record = lib[35]
local USES = lib[50]
local change, number, store_name = lib[194], lib[199], lib[206]
local notes = lib[215]
local participants = lib[217]
local change_counter, count_repeat, counter, end_round = lib[236], lib[237], lib[238], lib[239]
local function take_unnamed(object, count)
  local left = number(object, 'anonymous') - count
  local has_enough = left >= 0
  if has_enough then
    change(object, 'anonymous', text(left))
  end
  return has_enough
end
local function finish_unnamed(object, participant, count)
  if participant.pool == '' then
    return take_unnamed(object, count) and count or nil
  end
  local own_count = math.min(count, notes.count(object, 'added', participant.attempt))
  local other_count = count - own_count
  local new_count = participants.new_pieces(object, participant, other_count) -- those beyond earlier attempts
  if not take_unnamed(object, own_count + new_count) then
    return nil
  end
  notes.add(object, 'added', participant.attempt, -own_count)
  participants.add_pieces(object, participant, other_count, new_count) -- remembers them for later attempts
  return own_count + new_count
end
local function finish_named(object, participant)
  local was_pending = call('ZREM', object.members, participant.id, participant.uid) > 0
  local finished_at = tonumber(call('ZSCORE', object.finished, participant.uid) or '') or math.huge
  local is_new = true
  if not was_pending then
    local was_reported = finished_at <= number(object, 'done') or notes.last(object, 'tried', participant.uid)
    if was_reported then
      return 0
    end
    is_new = participants.is_new(object, object.finished, participant) -- no attempt at its work counts yet
    if is_new and not take_unnamed(object, 1) then
      return nil
    end
  end
  participants.note(object, participant, is_new) -- remembers the attempt, also if its work counts already
  if not is_new then
    return 0
  end
  local row = participants.unused_row(object.finished, participant.uid) -- the uid, made unique if it is taken
  call('ZADD', object.finished, text(NOW), row)
  store_name(object, participant.uid, participant.name)
  attempts.note_row(object, row, participant)
  return 1
end
local function finish_members(object, participant, count)
  local is_named = participant.id ~= ''
  local finished_count
  if is_named then
    finished_count = finish_named(object, participant)
  else
    finished_count = finish_unnamed(object, participant, count)
  end
  if not finished_count then
    return 'below'
  end
  if finished_count == 0 then
    if is_named and participant.attempt ~= '' then
      call('ZADD', object.finished, 'NX', 0, participant.uid)
    end
    count_repeat(object)
    return 'already'
  end
  local name = coming.display_name(object, participant.id, participant.name)
  record(object, 'finished', participant.id, '', text(finished_count), 'counter=' .. text(counter(object)), name)
  if counter(object) == 0 and object.state.phase ~= 'Failed' then
    end_round(object)
  end
  return 'finished'
end
operation('waitgroup_done', FREES, function()
  return change_counter(USES, finish_members)
end)
end
do
local MAKES = lib[48]
local await_creation, ms_since_opening, number, publish_progress, register_waiter, save_and_announce =
  lib[193], lib[197], lib[199], lib[200], lib[203], lib[204]
local unregister_waiter = lib[208]
local load_latch = lib[212]
local WAITGROUP, progress = lib[234], lib[240]
local function code_for(object, round, allow_idle)
  local phase = object.state.phase
  local has_round_ended = phase == 'Done' or number(object, 'lastcycle') >= round
  if has_round_ended or (phase == 'Idle' and allow_idle) then
    return 'open'
  elseif phase == 'Failed' then
    return 'failed'
  end
  return 'waiting'
end
operation('waitgroup_wait', GROWS, function()
  local request = ARGV[1] -- `register_waiter` reads `who`
  local asked_round = whole(2, 'cycle', 0) -- 0 for the current one
  local allow_idle = ARGV[3] == '1'
  local object = load_latch(WAITGROUP, MAKES)
  if not object.epoch then -- the wait group does not exist
    await_creation(object, request)
    return {'absent', -1, '', 0, 0, 0, -1, ''}
  end
  local round = asked_round > 0 and asked_round or number(object, 'cycle')
  local code = code_for(object, round, allow_idle)
  if code == 'open' then
    unregister_waiter(object, request)
  elseif code == 'waiting' then
    register_waiter(object, request)
  end
  local pending_count, added_count, failure_sentence = progress(object)
  publish_progress(object, pending_count, added_count, failure_sentence)
  save_and_announce(object)
  local open_ms = -1
  local reason = failure_sentence or ''
  if code == 'open' then
    open_ms = ms_since_opening(object, 'done')
  elseif code == 'failed' then
    reason = object.state.reason or reason
  end
  return {code, -1, object.epoch, round, pending_count, added_count, open_ms, reason}
end)
end
do
local load_latch = lib[212]
local named_rows, repeat_rows, snapshot = lib[220], lib[221], lib[222]
local WAITGROUP, counter = lib[234], lib[238]
operation('waitgroup_read', FREES, function()
  local members_limit = whole(1, 'members_limit', 0, LONGEST_LIST)
  local waiters_limit = whole(2, 'waiters_limit', 0, LONGEST_ARGS)
  local object = load_latch(WAITGROUP)
  if not object.epoch then -- the wait group does not exist
    return {'absent', -1}
  end
  local uncounted = call('ZCOUNT', object.finished, 0, 0)
  return snapshot(object, WAITGROUP, waiters_limit, {
    counter = counter(object),
    members = named_rows(object, object.members, members_limit),
    memberstotal = call('ZCARD', object.members),
    finished = named_rows(object, object.finished, members_limit, uncounted),
    finishedtotal = call('ZCARD', object.finished) - uncounted,
    repeated = repeat_rows(object, members_limit),
  })
end)
end
do
local reset = lib[213]
local WAITGROUP = lib[234]
operation('waitgroup_reset', FREES, function()
  return reset(WAITGROUP)
end)
end
do
local attempts = lib[216]
local change, number, store_name = lib[194], lib[199], lib[206]
local import = lib[210]
local WAITGROUP, counter = lib[234], lib[238]
local function revive(object, lost)
  for _, part in ipairs({'members', 'finished'}) do
    for _, member in ipairs(lost.lists[part] or {}) do
      call('ZADD', object[part], member.at, member.id)
      store_name(object, member.id, member.name)
      attempts.restore_row(object, member)
    end
  end
  for _, report in ipairs(lost.lists.repeated or {}) do
    local participant = attempts.restore_repeat(object, object.finished, report)
    if participant then
      call('ZADD', object.finished, 'NX', 0, participant.uid) -- as waitgroup_done lists it, without counting it
    end
  end
  if lost.state.failed then
    change(object, 'phase', 'Failed')
  elseif number(object, 'added') > 0 then -- otherwise the group stays Idle
    change(object, 'phase', counter(object) == 0 and 'Done' or 'Waiting')
  end
  local round = number(object, 'cycle')
  local last_ended_round = object.state.phase == 'Done' and round or round - 1
  change(object, 'lastcycle', text(last_ended_round))
  return text(counter(object))
end
operation('waitgroup_import', GROWS, function()
  return import(WAITGROUP, revive)
end)
end
do
local broadcast, record = lib[30], lib[35]
local change, clear_fields, is_parent, number, publish_state, start_epoch = lib[194], lib[195], lib[196],
  lib[199], lib[201], lib[205]
local latch_kind = lib[211]
local end_waits = lib[54]
local evaluated_key = lib[22]
local INHERITED = lib[58]
local FIELDS, records = lib[1], lib[2]
local EVALUATION_REST = 1000 -- ms after an evaluation in which no other is requested
local EVALUATION = {'met', 'checks', 'reason', 'evaluated', 'asked', 'superseded', 'supersededchecks'}
local DECISION = {'opened', 'failed', 'outdated', 'presentchecks'}
local EVENTS = {Open = 'opened', Failed = 'failed', Closed = 'closed', Waiting = 'waiting'}
local ONLY_CYCLE = '1' -- barriers and wait groups may open several times, and count that; a gate does not
local function deadline(object)
  if is_parent(object) or object.state.verdict ~= 'Waiting' then
    return math.huge
  end
  local moment = number(object, 'deadline')
  return moment > 0 and moment or math.huge
end
local function set_deadline(object)
  local timeout = is_parent(object) and 0 or number(object, 'timeout')
  local start = math.max(number(object, 'created'), number(object, 'revised'))
  change(object, 'deadline', timeout > 0 and text(start + timeout) or '')
end
local function parent_fields(object)
  if not object.parent then
    return {}
  end
  return records.load(object.parent, {'total', 'revised', 'moved'})
end
local function begin_epoch(object)
  start_epoch(object, 'Waiting', {'override', 'progress', 'shown', 'revised', 'moved'})
  clear_fields(object, EVALUATION)
  clear_fields(object, DECISION)
  local parent = parent_fields(object)
  for _, field in ipairs({'total', 'revised'}) do
    if parent[field] then
      change(object, field, parent[field])
    end
  end
  change(object, 'verdict', 'Waiting')
  change(object, 'cycle', ONLY_CYCLE)
  set_deadline(object)
end
local function how_far(object)
  return text(number(object, 'met')) .. '/' .. text(number(object, 'total')) .. ' met'
end
local function update_phase(object, why)
  local override = object.state.override or ''
  local phase = override ~= '' and override or object.state.verdict
  if phase == object.state.phase then
    return
  end
  change(object, 'phase', phase)
  if phase == 'Open' or phase == 'Failed' then
    end_waits(object)
  end
  record(object, EVENTS[phase], '', '', '', why)
  local met, total = number(object, 'met'), number(object, 'total')
  if phase == 'Open' then
    publish_state(object, 'open', ONLY_CYCLE, met, total)
  elseif phase == 'Failed' then
    publish_state(object, 'failed', ONLY_CYCLE, met, total, object.state.reason)
  else
    broadcast(object, 'look ' .. object.epoch)
  end
end
local function store_verdict(object, verdict, moment, reason)
  clear_fields(object, DECISION) -- a gate that was reset in an earlier format may still have some of them
  change(object, 'verdict', verdict)
  change(object, verdict == 'Open' and 'opened' or 'failed', moment)
  change(object, 'reason', reason)
  local override = object.state.override or ''
  if override ~= '' then
    record(object, 'decided', '', '', '', verdict .. ', but ' .. override .. ' by hand')
  end
  update_phase(object, reason ~= '' and reason or how_far(object))
end
local function fail_if_overdue(object)
  if object.epoch and deadline(object) <= NOW then
    local reason = 'timeout with ' .. how_far(object)
    local missing = object.state.reason or ''
    if missing ~= '' then
      reason = reason .. ' (' .. missing .. ')'
    end
    store_verdict(object, 'Failed', object.state.deadline, reason)
  end
end
local function discard_verdict(object, moment, why)
  clear_fields(object, EVALUATION)
  clear_fields(object, DECISION)
  change(object, 'verdict', 'Waiting')
  change(object, 'revised', text(moment))
  set_deadline(object)
  update_phase(object, why)
end
local function change_cluster(object)
  change(object, 'moved', text(NOW))
  discard_verdict(object, NOW, 'in another cluster')
end
local function follow_parent(object)
  local parent = parent_fields(object)
  local revised_at, moved_at = tonumber(parent.revised) or 0, tonumber(parent.moved) or 0
  local unseen_from = math.max(number(object, 'revised') + 1, number(object, 'created'))
  if moved_at >= unseen_from then
    discard_verdict(object, revised_at, 'in another cluster')
  elseif revised_at >= unseen_from then
    if deadline(object) <= revised_at then -- the key had timed out before, and no call has noticed
      fail_if_overdue(object)
    end
    if object.state.verdict == 'Waiting' then
      discard_verdict(object, revised_at, 'with other conditions')
    else
      change(object, 'outdated', '1')
    end
  end
end
local function before_new_spec(object, spec, is_new)
  local equivalent_conditions = spec.respells
  spec.respells = nil -- it is not stored
  if is_new then
    return
  end
  local state = object.state
  if object.parent then
    follow_parent(object)
    if state.outdated and state.verdict ~= 'Waiting' then
      spec.total = nil -- `met` counts the earlier conditions, and so must `total`
    end
  elseif state.owner == INHERITED then
    change_cluster(object)
  elseif state.conditions ~= spec.conditions and state.conditions ~= equivalent_conditions then
    discard_verdict(object, NOW, 'with other conditions')
  end
end
local function after_new_spec(object, former_spec)
  if object.state.verdict ~= 'Waiting' then
    return
  end
  if former_spec.conditions and former_spec.conditions ~= object.state.conditions then
    for _, field in ipairs(EVALUATION) do
      change(object, field, '')
    end
  end
  set_deadline(object)
  fail_if_overdue(object)
end
local function is_another_evaluated(object)
  local last_gate = try('GET', evaluated_key()) -- false if it has expired, and a table for an error
  return type(last_gate) == 'string' and last_gate ~= object.meta
end
local function request_evaluation(object)
  if object.state.verdict ~= 'Waiting' or number(object, 'total') == 0 then
    return math.huge
  end
  local asked_at, evaluated_at = number(object, 'asked'), number(object, 'evaluated')
  if asked_at > 0 then
    return asked_at
  end
  if NOW - evaluated_at < EVALUATION_REST then
    return math.huge
  end
  local is_only_heartbeat = evaluated_at > 0 and not object.changed
  if is_only_heartbeat and is_another_evaluated(object) then
    return math.huge
  end
  change(object, 'asked', text(NOW))
  return NOW
end
local GATE = latch_kind{
  fields = FIELDS.gate_spec,
  begin_epoch = begin_epoch,
  deadline = deadline,
  fail_if_overdue = fail_if_overdue,
  before_new_spec = before_new_spec,
  needs_new_epoch = function() return false end,
  after_new_spec = after_new_spec,
}
lib[241] = GATE
lib[242] = change_cluster
lib[243] = deadline
lib[244] = fail_if_overdue
lib[245] = request_evaluation
lib[246] = set_deadline
lib[247] = store_verdict
lib[248] = update_phase
end
do
local GATE = lib[241]
local define = lib[209]
operation('gate_define', GROWS, function()
  return define(GATE)
end)
end
do
local GATE, deadline, fail_if_overdue, store_verdict = lib[241], lib[243], lib[244], lib[247]
local set = lib[37]
local USES = lib[50]
local change, number, publish_progress, save_and_announce = lib[194], lib[199], lib[200], lib[204]
local load_latch = lib[212]
local evaluated_key = lib[22]
local EVALUATED_TTL = 5000 -- ms
local function store_evaluation(object, verdict, fields)
  local code = 'unchanged'
  for field, value in pairs(fields) do
    if (object.state[field] or '') ~= value then
      change(object, field, value)
      code = 'updated'
    end
  end
  set(object, 'evaluated', text(NOW))
  set(object, 'asked', '') -- a waiter's request for an evaluation is answered
  call('SET', evaluated_key(), object.meta, 'PX', EVALUATED_TTL)
  if verdict ~= 'Waiting' then
    store_verdict(object, verdict, text(NOW), fields.reason)
    code = 'updated'
  end
  publish_progress(object, number(object, 'met'), number(object, 'total'), fields.reason)
  return code
end
operation('gate_evaluate', GROWS, function()
  local epoch, conditions, verdict, _, reason, checks, superseded, superseded_checks = unpack(ARGV, 1, 8)
  local met = text(whole(4, 'met', 0))
  local object = load_latch(GATE, USES)
  if not object.epoch then
    return {'absent', -1, '', ''}
  end
  fail_if_overdue(object)
  local code = 'unchanged'
  local is_outdated = epoch ~= object.epoch or conditions ~= object.state.conditions
  if is_outdated then
    code = 'reset'
  elseif object.state.verdict == 'Waiting' then
    code = store_evaluation(object, verdict, {
      met = met, reason = reason, checks = checks, superseded = superseded or '',
      supersededchecks = superseded_checks or '',
    })
  end
  save_and_announce(object)
  return {code, until_moment(deadline(object)), object.epoch, object.state.phase}
end)
end
do
local GATE = lib[241]
local announce, set = lib[28], lib[37]
local save_and_announce = lib[204]
local load_latch = lib[212]
operation('gate_recheck', GROWS, function()
  local epoch, conditions, checks = unpack(ARGV, 1, 3) -- `checks` has the result of each condition, as JSON
  local object = load_latch(GATE)
  local state = object.state -- the fields of the gate's hash
  local is_same_gate = object.epoch == epoch and state.conditions == conditions
  if state.verdict ~= 'Failed' or not is_same_gate then
    save_and_announce(object) -- loading a key may have changed it
    return {'unchanged', -1}
  end
  set(object, 'presentchecks', checks)
  save_and_announce(object)
  announce(object)
  return {'updated', -1}
end)
end
do
local GATE, deadline, fail_if_overdue, update_phase = lib[241], lib[243], lib[244], lib[248]
local MAKES = lib[48]
local change, save_and_announce, stored_reply = lib[194], lib[204], lib[207]
local load_latch = lib[212]
local remember = lib[45]
operation('gate_override', GROWS, function()
  local request, override = unpack(ARGV, 1, 2)
  if override ~= 'Open' and override ~= 'Closed' and override ~= '' then
    error('KONDUCTOR argument override must be Open, Closed or empty, got ' .. override)
  end
  local first_reply = stored_reply(request)
  if first_reply then
    return first_reply
  end
  local object = load_latch(GATE, MAKES)
  if not object.epoch then -- the gate does not exist
    return {'absent', -1, '', ''}
  end
  fail_if_overdue(object)
  local code = 'unchanged'
  if (object.state.override or '') ~= override then
    code = 'updated'
    change(object, 'override', override)
    update_phase(object, override ~= '' and 'by hand' or 'by its conditions again')
  end
  local reply = {code, until_moment(deadline(object)), object.epoch, object.state.phase}
  remember(object, request, table.concat(reply, ' '))
  save_and_announce(object)
  return reply
end)
end
do
local GATE, deadline, fail_if_overdue, request_evaluation = lib[241], lib[243], lib[244], lib[245]
local MAKES = lib[48]
local await_creation, ms_since_opening, ms_until_next_poll, number, publish_progress, register_waiter =
  lib[193], lib[197], lib[198], lib[199], lib[200], lib[203]
local save_and_announce, unregister_waiter = lib[204], lib[208]
local load_latch = lib[212]
local ONLY_CYCLE = 1 -- the reply has the form of barrier_wait's, but a gate has no cycles
local CODE_OF_PHASE = {Open = 'open', Failed = 'failed'} -- in any other phase, the wait goes on
local function keep_waiting(object, request)
  register_waiter(object, request)
  local asked_at = request_evaluation(object)
  local unattended_at = asked_at + UNATTENDED_AFTER
  local next_change = ms_until_next_poll(object, deadline(object), request)
  if unattended_at <= NOW then
    return next_change, true
  end
  if asked_at < math.huge then
    local ms_until_unattended = until_moment(unattended_at)
    if next_change < 0 or ms_until_unattended < next_change then
      next_change = ms_until_unattended
    end
  end
  return next_change, false
end
local function deadline_or_decided_ms(object, code)
  if code == 'open' then
    return ms_since_opening(object, 'opened')
  elseif code == 'failed' then
    return math.max(0, NOW - number(object, 'failed'))
  end
  return until_moment(deadline(object))
end
operation('gate_wait', GROWS, function()
  local request = ARGV[1] -- `register_waiter` reads `who`
  local object = load_latch(GATE, MAKES)
  if not object.epoch then -- the gate does not exist
    await_creation(object, request)
    return {'absent', -1, '', 0, 0, 0, -1, '', '', 0}
  end
  fail_if_overdue(object)
  local code = CODE_OF_PHASE[object.state.phase] or 'waiting'
  local next_change, is_unattended = -1, false
  if code == 'waiting' then
    next_change, is_unattended = keep_waiting(object, request)
  else
    unregister_waiter(object, request)
  end
  local met, total = number(object, 'met'), number(object, 'total') -- both count conditions
  publish_progress(object, met, total, object.state.reason)
  save_and_announce(object)
  return {
    code, next_change, object.epoch, ONLY_CYCLE, met, total, deadline_or_decided_ms(object, code),
    object.state.reason or '', object.state.phase, is_unattended and 1 or 0,
  }
end)
end
do
local GATE, fail_if_overdue = lib[241], lib[244]
local save_and_announce = lib[204]
local load_latch = lib[212]
local snapshot = lib[222]
operation('gate_read', FREES, function()
  local waiters_limit = whole(1, 'waiters_limit', 0, LONGEST_ARGS)
  local object = load_latch(GATE)
  if not object.epoch then -- the gate does not exist
    return {'absent', -1}
  end
  fail_if_overdue(object)
  save_and_announce(object)
  return snapshot(object, GATE, waiters_limit, {})
end)
end
do
local GATE = lib[241]
local reset = lib[213]
operation('gate_reset', FREES, function()
  return reset(GATE)
end)
end
do
local GATE, set_deadline = lib[241], lib[246]
local import = lib[210]
local function revive(object)
  set_deadline(object)
  return ''
end
operation('gate_import', GROWS, function()
  return import(GATE, revive)
end)
end
do
local GATE, change_cluster, deadline = lib[241], lib[242], lib[243]
local keys = lib[51]
local is_parent, save_and_announce = lib[196], lib[204]
local load_latch = lib[212]
operation('gate_inherit', FREES, function()
  local object = load_latch(GATE)
  if not object.epoch then
    return {'absent', -1}
  end
  change_cluster(object) -- discards the verdict, and starts the timeout again
  if is_parent(object) then
    keys.renew_version(object)
  end
  save_and_announce(object)
  return {'updated', until_moment(deadline(object))}
end)
end
do
local key_lists = lib[46]
local id_of = lib[11]
local KEYS_AT_ONCE = 20
local VALUES_AT_ONCE = 2000
local function earlier(one, other)
  if one < 0 or other < 0 then
    return math.max(one, other)
  end
  return math.min(one, other)
end
local function count_values(reply)
  local count = 0
  for _, value in ipairs(reply) do
    count = count + (type(value) == 'table' and #value or 1)
  end
  return count
end
local function add_key(page, read, parent, key)
  KEY = parent .. '/' .. key
  OBJECTS = {} -- the objects that the call has opened
  local reply = read()
  local code, next_change = unpack(reply, 1, 2)
  page.value_count = page.value_count + count_values(reply)
  if code ~= 'read' then
    key_lists.remove(parent, key)
    return false
  end
  table.insert(page.keys_and_replies, key)
  table.insert(page.keys_and_replies, reply)
  page.next_change = earlier(page.next_change, next_change)
  return true
end
operation('keys_read', FREES, function()
  local of_busy = ARGV[1] == 'busy'
  local rank, limit = whole(2, 'rank', 0), whole(3, 'limit', 0)
  local parent = KEY
  local kind_name = string.match(id_of(parent), '^%a+')
  local read = OPERATIONS[kind_name .. '_read'] or OPERATIONS.permit_read
  ARGV = {unpack(ARGV, 4)} -- the arguments for `read`
  local listed_keys = key_lists.page(parent, of_busy, rank, math.min(limit, KEYS_AT_ONCE))
  local is_first_of_latest = not of_busy and rank == 0 and #listed_keys > 0
  local newest_key = is_first_of_latest and call('HGET', parent, 'newest')
  local reach, ttl = unpack(call('HMGET', parent, 'reach', 'ttl'), 1, 2)
  local longest_ttl = end_of(math.max(score_of(reach or '0') or 0, tonumber(ttl) or 0))
  local page = {keys_and_replies = {}, value_count = 0, next_change = -1}
  if newest_key then
    add_key(page, read, parent, newest_key)
  end
  local next_rank = rank
  for _, key in ipairs(listed_keys) do
    local is_still_listed = key == newest_key or add_key(page, read, parent, key)
    if is_still_listed then
      next_rank = next_rank + 1
    end
    if page.value_count > VALUES_AT_ONCE or not may_go_on() then
      break
    end
  end
  local key_count, busy_count = key_lists.counts(parent)
  return {
    'read', page.next_change, text(NOW), key_count, busy_count, longest_ttl, next_rank, unpack(page.keys_and_replies),
  }
end)
end
do
local BARRIER = lib[223]
local GATE = lib[241]
local id_of = lib[11]
local WAITGROUP = lib[234]
local KINDS = {barrier = BARRIER, gate = GATE, waitgroup = WAITGROUP}
local function kind_of_latch()
  return KINDS[string.match(id_of(KEY), '^%a+')]
end
lib[249] = kind_of_latch
end
do
local announce = lib[28]
local MENTIONS = lib[49]
local read_latch, save_and_announce, unregister_waiter = lib[202], lib[204], lib[208]
local kind_of_latch = lib[249]
local load_latch = lib[212]
local function leave_once(request)
  local object = read_latch()
  unregister_waiter(object, request)
  if object.changed then
    announce(object)
  end
end
operation('latch_leave', FREES, function()
  local request = ARGV[1]
  local kind = kind_of_latch() -- nil for a Once
  if kind then
    local object = load_latch(kind, MENTIONS) -- creates no missing key, and refuses no call
    unregister_waiter(object, request)
    save_and_announce(object)
  else
    leave_once(request)
  end
  return {'left', -1}
end)
end
do
local MENTIONS = lib[49]
local save_and_announce = lib[204]
local kind_of_latch = lib[249]
local load_latch = lib[212]
operation('latch_keep', FREES, function()
  local object = load_latch(kind_of_latch(), MENTIONS)
  object.used = true
  save_and_announce(object)
  local exists = object.epoch
  return {exists and 'updated' or 'absent', -1}
end)
end
