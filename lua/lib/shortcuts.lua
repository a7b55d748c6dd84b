-- Straight-line code for the commonest acquire and release: one permit of an object without a key, and a lease with one
-- member. The object must be plain (see lib/plain) and *calm*: nobody waits, and no lease has expired.
--
-- Keeps no Redis key of its own. A shortcut writes exactly what its operation would, or returns nil before its first
-- write. tests/lua/test_shortcuts.py compares the two. `args` is the ARGV of permit_acquire or permit_release. A
-- shortcut that gives up also returns what it has read of the object's hash, so that the operation need not read that.
--
-- A shortcut runs before `begin_call`, so it lacks that check for a cluster that moves the hash slot. Instead it reads
-- a Redis key that does not exist before its first write: the request's hash, or the stored reply.
--
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *guest* is a holder from another namespace.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.

--@import journal: HISTORY_LENGTH, announce_at
--@import member_lists: is_pod, member_name
--@import plain: plain
--@import pod_notes: note_pod
--@export acquire_shortcut, release_shortcut

-- Splits 'konductor:{ns}:mutex:db' into prefix, kind and name. A key of a keyed object has a slash, and does not match.
local PLAIN_KEY = '^(konductor:{[^}]+}:)(%a+):([^/]+)$'
local AT_SIGN, SLASH = 64, 47 -- the bytes of '@' and '/'
local FIRST_OPTION = 10 -- its position in the arguments of permit_acquire
local LONGEST_TTL = 2 ^ 40
local NO_NEXT_CHANGE = -1
local CALM_INDEX = 8 -- of the field `calm` in the result of `plain.read_main`

-- True if a request is for one permit at priority 0, and is neither a guest's ('@team-a/x') nor parked ('pod/<uid>').
local function is_ordinary(request_id, holder, priority, permits)
  if permits ~= '1' or priority ~= '0' then
    return false
  end
  local may_be_guest = string.byte(holder) == AT_SIGN
  local may_be_parked = string.byte(request_id, #'pod/') == SLASH
  return not may_be_guest and not may_be_parked
end

-- Returns the options `client`, which defaults to '', and `installation`. Returns nil if the request has a further
-- object, or an option that only the general path handles or refuses.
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

-- Returns the parts of an object's Redis key: prefix, kind and name. Returns nil for a key of a keyed object, and for a
-- Lease resource, which counts the changes of its holder.
local function split_for_acquire(meta)
  local prefix, kind, name = string.match(meta, PLAIN_KEY)
  if kind == 'lease' then
    return nil
  end
  return prefix, kind, name
end

-- Returns until when an object is calm, or nil if it is not marked so, or has another feature than `handled`. `hash` is
-- the result of `plain.read_main`.
local function calm_until_of(hash, handled)
  local calm = hash[CALM_INDEX]
  if not calm or calm == '0' or not plain.lacks_features(hash, handled) then
    return nil
  end
  return tonumber(calm)
end

-- Returns the fields of an object that an acquire needs: its permits, its default TTL as text, its last token, the
-- permits in use beyond one per lease, and its number of grants.
local function counters_of(hash)
  local permits, ttl, token, extra, grants = unpack(hash, 2, 6)
  return number_in(permits), ttl, tonumber(token), number_in(extra), tonumber(grants)
end

-- Returns the TTL of a new lease, as a number and as text. Returns nil unless it is from 1 to LONGEST_TTL.
-- Both -1 and -2 ask for the object's TTL. They differ only if that has no end, which the general path handles.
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

-- Returns the token of a new lease, as text: the time in microseconds, unless that is not above the last token.
local function token_after(last_token)
  if last_token < NOW_US then
    return text(NOW_US)
  end
  return text(last_token + 1)
end

-- Returns further names and values for the hash of a lease: its pod and its client, as far as the request names them.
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

-- Appends an event to the history of an object. `...` are further fields and their values.
local function add_event(meta, event, holder, token, permits, detail, ...)
  call('XADD', meta .. ':events', 'MAXLEN', '~', HISTORY_LENGTH, '*', 'type', event, 'holder', holder,
    'token', token, 'permits', permits, 'detail', detail, 'name', '', ...)
end

-- Appends a grant to the history. The event names the pod only if the holder has another name.
local function record_grant(meta, holder, token, ends, pod)
  if not is_pod(pod) or pod == holder then
    add_event(meta, 'granted', holder, token, '1', ends)
  else
    add_event(meta, 'granted', holder, token, '1', ends, 'pod', pod)
  end
end

-- Stores the token and the number of grants in the object's hash. If the new lease ends while the object was marked as
-- calm, that calm now lasts only until `ends`.
local function store_grant(meta, token, grants, ends_during_calm, ends)
  if ends_during_calm then
    call('HSET', meta, 'token', token, 'grants', text(grants), 'calm', ends)
  else
    call('HSET', meta, 'token', token, 'grants', text(grants))
  end
end

-- Returns the reply of permit_acquire, or nil if the general path must decide.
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

  -- The first write. With NX it changes nothing for a holder that has a lease.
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
  return {GRANTED, NO_NEXT_CHANGE, token, ttl}
end

-- Returns the token of a lease that is confirmed and has only one member, which must be `member` if that is given.
-- Returns nil or false for any other lease.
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

-- Returns the reply of permit_release, or nil if the general path must decide.
local function release_shortcut(meta, args)
  local request_id, holder, asked_token, event, detail, member, scope, result = unpack(args, 1, 8)
  local prefix, kind, name = string.match(meta, PLAIN_KEY)
  local lacks_arguments = not detail
  -- Only the general path records the `result` of the work, and checks that a `retry` undoes no other caller's acquire.
  -- The call of a script has an empty result.
  if not prefix or lacks_arguments or result or scope == 'retry' then
    return nil
  end

  local hash = plain.read_main(meta)
  local epoch, _, _, _, extra_permits, _, expiries = unpack(hash, 1, 7)
  local calm_until = calm_until_of(hash, 'conflict')
  -- With leases of several permits, `weights` may need a change.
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

  -- The first write.
  if call('ZREM', meta .. ':leases', holder) == 0 then
    return nil, hash
  end
  call('UNLINK', lease_hash, meta .. ':spare:' .. holder) -- the second is a copy of the hash, for outages
  if expiries ~= '0' then
    call('UNLINK', meta .. ':did:expired/' .. holder) -- or a later release would answer `expired`
  end
  call('SET', reply_key, RELEASED, 'PX', MEMORY_TTL_TEXT)
  add_event(meta, event, holder, token, '', detail)
  announce_at(prefix, kind .. '/' .. name, NOW_TEXT)
  return {RELEASED, NO_NEXT_CHANGE}
end
