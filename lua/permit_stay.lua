-- One heartbeat for many waiters that are far back in their queues. The reply names the requests whose places it has
-- kept. Every other waiter repeats its acquire, which also looks after the object.
-- KEY: any of the namespace
-- ARGV: request*
-- REPLY: code next_change_ms request*
-- GUARANTEE: keeps only a request that stands in its queue, and never all the given requests of one object.

--@import names: meta_of, request_key, sequence_key

local FAR_BACK = 1000 -- waiters ahead

-- Returns the id of the object in whose queue a request is far back, or nil. A request for several objects has none.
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
      return rank and rank >= FAR_BACK and object or nil
    end
  end
  return nil
end

operation('permit_stay', FREES, function()
  local reply, has_caller = {RENEWED, -1}, {}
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
