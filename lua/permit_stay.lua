-- One heartbeat for many waiters that are far back in their queues. The reply names the requests whose places it has
-- kept. Every other waiter repeats its acquire, which also frees expired leases and grants to the head of the queue.
-- KEY: any of the namespace
-- ARGV: request*
-- REPLY: code next_change_ms request*
-- GUARANTEE: keeps only a request that stands in its queue, and never all the given requests of one object.

--@import names: meta_of, request_key, sequence_key

local FAR_BACK = 1000 -- waiters ahead

-- Returns the id of the object in whose queue a request is far back, or nil. A request for several objects has none.
local function far_back_at(id)
  -- `weigh` returns the values as they are. It fails a call that has read too much text in all.
  local holder, items = unpack(weigh(call('HMGET', request_key(id), 'holder', 'items')))
  -- `items` has '<object>=<permits>' for each object, with spaces between. This matches only one: 'semaphore/db=2'.
  local object = holder and items and string.match(items, '^([^%s=]+)=%d+$')
  if not object then
    return nil
  end
  local meta = meta_of(object)
  -- The queue lists a request under its holder, or as '<holder>#<id>' if the object is a rate limit.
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
  -- `has_caller` has the objects of which one request is left out of the reply. That request needs no renewal here: its
  -- waiter repeats its acquire, which renews it and serves the queue.
  local reply, has_caller = {RENEWED, -1}, {}
  for _, id in ipairs(ARGV) do
    -- `may_go_on` is false once the call has used up its budget of loop iterations, which keeps it from blocking Redis.
    -- The remaining waiters are not in the reply, and so repeat their acquires.
    local object = may_go_on() and far_back_at(id)
    if object and has_caller[object] then
      call('PEXPIRE', request_key(id), WAITER_TTL)
      reply[#reply + 1] = id
    elseif object then
      has_caller[object] = true -- if all waiters ahead were dead, no other call would move the queue
    end
  end
  -- The counter that numbers the requests must last as long as they do. If it began at 1 again, new requests would go
  -- ahead of these.
  call('PEXPIRE', sequence_key(), WAITER_TTL, 'GT')
  return reply
end)
