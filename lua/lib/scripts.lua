-- Keeps two scripts from sharing a lease under a default holder, such as their pod: both would work under one lock.
--
-- A *script* is a process that has acquired with koncli. It is a member of the lease, and its client is named
-- 'script-<request>.<whereabouts>', or without '-<request>' if it may repeat its acquire. Only its own machine can tell
-- whether a script has ended. So a request gets the names of the other scripts in the reply `held`, and continues the
-- lease only once its option `ended` names them all. Likewise, a script ends a lease only once its argument `scripts`
-- names all that hold it. This file keeps no Redis key of its own.
--
-- The *members* of a lease are the pods, or the acquires of clients, that share it under one holder name. A member's
-- name is '<uid> <node> <client> <pod>'.

--@import membership: membership
--@export scripts

local SCRIPT = '^(%S*) %S* script' -- matches the name of a script, and captures the uid of its pod

local scripts = {}

local function has_line(lines, line)
  return string.find('\n' .. lines .. '\n', '\n' .. line .. '\n', 1, true) ~= nil
end

-- True if a member is a script.
function scripts.is_script(member)
  return string.match(member, SCRIPT) ~= nil
end

-- Returns the name under which a release notes that all scripts of a pod have left, or with the uid '' of all hosts.
function scripts.all_of(uid)
  return uid .. ' scripts'
end

-- Returns the names of the other scripts of the request's pod, or outside pods of its host, that hold a lease.
local function rivals_at(request, lease)
  local rivals = {}
  for _, client in ipairs(membership.clients(lease)) do
    if client.name ~= request.member and string.match(client.name, SCRIPT) == request.uid then
      rivals[#rivals + 1] = client.name
    end
  end
  return rivals
end

-- Returns the other scripts that hold the leases of a script's request, one on each line. Returns nil if there are
-- none, or the request says that all of them have ended.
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

-- Removes the ended scripts from a lease that a script has just joined. Their shares may have no expiry.
function scripts.remove_ended(request, lease)
  for _, rival in ipairs(rivals_at(request, lease)) do
    membership.leave(lease, rival)
  end
end

-- Returns the scripts that hold a holder's lease, one on each line, if `named` lacks any of them. Else returns nil, as
-- it does without `named`: only a script under a default holder must name those for which it may end the lease.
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
