-- Straight-line code for the commonest acquire and release: one permit of an object without a key, and a lease with one
-- member. The object must be plain (see lib/plain) and *calm*: nobody waits, and no lease has expired.
--
-- Keeps no Redis key of its own. A shortcut writes exactly what its operation would, or returns nil before its first
-- write. tests/lua/test_shortcuts.py compares the two. `args` is the ARGV of permit_acquire or permit_release.
--
-- A shortcut runs before `begin_call`, so it lacks that check for a cluster that moves the hash slot. Instead it reads
-- a Redis key that does not exist before its first write: the request's hash, or the stored reply.
--
-- A *key* is one independent copy of a keyed object, such as `orders` in `mutex/table/orders`.
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name.
-- A *guest* is a namespace that uses the objects of another one, or a holder from such a namespace.
-- A *parked* request is one that the controller makes for a pod that is not scheduled yet.

--@import journal: HISTORY_LENGTH, announce_at
--@import member_lists: member_name
--@import plain: plain
--@import pod_notes: note_pod
--@export acquire_shortcut, release_shortcut

-- Splits 'konductor:{ns}:mutex:db' into prefix, kind and name. A key of a keyed object has a slash, and does not match.
local PLAIN_KEY = '^(konductor:{[^}]+}:)(%a+):([^/]+)$'
local MEMORY = MEMORY_TTL .. ''

local read_for_acquire = plain.reader_if_plain({'calm', 'permits', 'ttl', 'token', 'extra', 'grants'}, {})
local read_for_release = plain.reader_if_plain({'calm', 'extra', 'expiries', 'epoch'}, {conflict = true})

-- Returns the client that the options of a request name, or '', and the installation; nil if there are other objects
-- or options.
local function client_in(args)
  local client, installation = '', nil
  for i = 10, #args, 2 do
    if not plain.OPTIONS[args[i]] or not args[i + 1]
      or args[i] == 'time' and not string.match(args[i + 1], '^%d+$') then
      return nil
    end
    client = args[i] == 'client' and args[i + 1] or client
    installation = args[i] == 'installation' and args[i + 1] or installation
  end
  return client, installation
end

-- Adds the pod and the client to the hash of a lease, as far as the request names them.
local function note_member(lease_hash, pod, uid, node, client)
  local fields = {}
  for field, value in pairs({pod = pod, uid = uid, node = node, client = client}) do
    if value ~= '' then
      fields[#fields + 1], fields[#fields + 2] = field, value
    end
  end
  call('HSET', lease_hash, unpack(fields))
end

local function record_grant(meta, holder, token, ends, ...)
  call('XADD', meta .. ':events', 'MAXLEN', '~', HISTORY_LENGTH, '*', 'type', 'granted', 'holder', holder,
    'token', token, 'permits', '1', 'detail', ends, 'name', '', ...)
end

-- Returns the reply of permit_acquire, or nil if the general path must decide.
local function acquire_shortcut(meta, args)
  local prefix, kind, name = string.match(meta, PLAIN_KEY)
  local id, holder, asked, client, installation = args[1], args[2], args[5], client_in(args)
  -- Only one permit (args[9]) at priority 0 (args[4]). A Lease also counts the changes of its holder.
  if not prefix or kind == 'lease' or not client or args[9] ~= '1' or args[4] ~= '0'
    or string.byte(holder) == 64 or string.byte(id, 4) == 47 then -- a guest's '@', or the '/' of a parked request
    return nil
  end
  local m = read_for_acquire(meta)
  local calm = m and tonumber(m[1])
  if not calm or calm == 0 or call('HLEN', prefix .. 'request:' .. id) > 0 then
    return nil
  end
  NOW, NOW_US = read_clock()
  -- A ttl of -1 or -2 stands for the object's own, m[3].
  local ttl_text = (asked == '-1' or asked == '-2') and m[3] or string.match(asked, '^[1-9]%d*$')
  local ttl, permits, last, extra, grants = tonumber(ttl_text), tonumber(m[2]), tonumber(m[4]), tonumber(m[5]),
    tonumber(m[6])
  if calm <= NOW or not (ttl and permits and last and extra and grants) or ttl < 1 or ttl > 2 ^ 40 then
    return nil
  end
  local leases, now, ends = meta .. ':leases', text(NOW), text(NOW + ttl)
  local used = call('ZCARD', leases) + extra + 1
  -- The ZADD is the first write. With NX it changes nothing for a holder that has a lease.
  if used > permits or call('ZADD', leases, 'NX', ends, holder) == 0 then
    return nil
  end
  local lease_hash, token = meta .. ':lease:' .. holder, text(last < NOW_US and NOW_US or last + 1)
  call('HSET', lease_hash, 'token', token, 'permits', '1', 'since', now, 'ttl', ttl_text, 'request', id)
  if args[6] ~= '' or args[7] ~= '' or args[8] ~= '' or client ~= '' then
    note_member(lease_hash, args[6], args[7], args[8], client)
    note_pod(prefix, args[7], installation)
  end
  call('PEXPIREAT', lease_hash, ends)
  if args[6] == '' or args[6] == holder then
    record_grant(meta, holder, token, ends)
  else
    record_grant(meta, holder, token, ends, 'pod', args[6])
  end
  if NOW + ttl < calm then
    call('HSET', meta, 'token', token, 'grants', text(grants + 1), 'calm', ends)
  else
    call('HSET', meta, 'token', token, 'grants', text(grants + 1))
  end
  announce_at(prefix, kind .. '/' .. name, now)
  return {GRANTED, -1, token, ttl}
end

-- Returns the reply of permit_release, or nil if the general path must decide.
local function release_shortcut(meta, args)
  local prefix, kind, name = string.match(meta, PLAIN_KEY)
  if not prefix or #args < 5 or #args > 7 or args[7] == 'retry' then -- further arguments are a result
    return nil
  end
  local m = read_for_release(meta)
  local calm = m and tonumber(m[1])
  -- With an `extra` of 0, every lease has one permit, so `weights` needs no change.
  if not calm or calm == 0 or m[2] ~= '0' or not m[4] then
    return nil
  end
  local holder, token, memory = args[2], args[3], meta .. ':did:' .. args[1]
  -- A stored reply shows that the call is a retry, which the general path answers.
  if call('GET', memory) then
    return nil
  end
  NOW, NOW_US = read_clock()
  local lease_hash = meta .. ':lease:' .. holder
  local t = call('HMGET', lease_hash, 'token', 'claim', 'shared', 'pod', 'uid', 'node', 'client', 'listed')
  -- The lease must be confirmed, have one member, and match the token and the member that the caller names. The ZREM is
  -- the first write.
  if calm <= NOW or not t[1] or t[2] or t[3] or t[8] or (token ~= t[1] and token ~= '')
    or args[6] and args[6] ~= member_name(t[4], t[5], t[6], t[7])
    or call('ZREM', meta .. ':leases', holder) == 0 then
    return nil
  end
  call('UNLINK', lease_hash, meta .. ':spare:' .. holder)
  if m[3] ~= '0' then
    call('UNLINK', meta .. ':did:expired/' .. holder)
  end
  call('SET', memory, RELEASED, 'PX', MEMORY)
  call('XADD', meta .. ':events', 'MAXLEN', '~', HISTORY_LENGTH, '*', 'type', args[4], 'holder', holder,
    'token', t[1], 'permits', '', 'detail', args[5], 'name', '')
  announce_at(prefix, kind .. '/' .. name, text(NOW))
  return {RELEASED, -1}
end
