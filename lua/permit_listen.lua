-- Notes that requests wait on the shared connections of a listener, and adds messages to lists. The listener takes one
-- message after the other, so its subscription shows whether these waiters live, and an unread message does not.
-- Its own messages make it block on further lists, or return what it has popped for a waiter that has left.
-- KEY: any of the namespace
-- ARGV: listener count request* (list message)*
-- REPLY: code next_change_ms
-- GUARANTEE: creates no request, and changes no queue; works at maxmemory.
--
-- A call has a budget of *steps*, so that no loop blocks Redis: `may_go_on` takes one, and is false if none is left.

--@import names: request_key

operation('permit_listen', FREES, function()
  local listener, last = ARGV[1], 2 + whole(2, 'count', 0, #ARGV - 2)
  for i = 3, last do
    local key = request_key(ARGV[i])
    if may_go_on() and call('HGET', key, 'holder') then
      -- Earlier releases know no listeners. Without `slow`, they would skip a living waiter for an unread message.
      call('HSET', key, 'listener', listener, 'slow', '1')
    end
  end
  for i = last + 2, #ARGV, 2 do
    local list = ARGV[i - 1]
    -- One message is enough, so a repeated call adds none, and a full server does not grow.
    -- PTTL is -2 if the list does not exist.
    if may_go_on() and call('PTTL', list) == -2 then
      call('RPUSH', list, ARGV[i])
      call('PEXPIRE', list, WAITER_TTL)
    end
  end
  return {QUEUED, -1}
end)
