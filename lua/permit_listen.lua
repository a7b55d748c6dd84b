-- Notes that requests wait through a *listener*, and adds messages to lists. Each waiter has a Redis list on which it
-- gets messages, such as that of its grant. A client with many waiters has a listener, which blocks on all their lists
-- with a few shared connections. It takes one message after the other, so an unread message does not show that a waiter
-- is dead. Only the end of the listener's subscription to its Pub/Sub channel does.
-- A listener sends messages to make itself block on further lists, or to put back one for a waiter that has left.
-- KEY: any of the namespace
-- ARGV: listener count request* (list message)*
-- REPLY: code next_change_ms
-- GUARANTEE: creates no request, and changes no queue; works at maxmemory.
--
-- `may_go_on` is false once the call has used up its budget of loop iterations, which keeps it from blocking Redis.

--@import names: request_key

local FIRST_REQUEST = 3 -- its position in ARGV
local NO_SUCH_KEY = -2 -- as a result of PTTL

-- Notes the listener in the hash of a request, if that still exists.
local function note_listener(request_id, listener)
  local key = request_key(request_id)
  if call('HGET', key, 'holder') then
    call('HSET', key, 'listener', listener)
  end
end

-- Adds a message to an empty list. One is enough, so a repeated call adds none, and a full server does not grow.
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
  return {QUEUED, -1}
end)
