-- Lets no lease, and no other key of Konductor, end within the next 30 s: holders can renew before a waiter gets their
-- permits. A lease that ended before the outage has lost its hash, and stays ended. Users may write any type of key.
local limit = string.format('%.0f', redis.call('TIME')[1] * 1000 + 30000)

local function prolong(leases)
  local object = string.sub(leases, 1, -#':leases' - 1)
  local is_leader = string.find(object, ':semaphore:konductor%-controller$') -- who has stopped working by now
  if is_leader or redis.pcall('HEXISTS', object, 'window') == 1 then
    return
  end
  for _, holder in ipairs(redis.pcall('ZRANGEBYSCORE', leases, '-inf', limit)) do
    local lease = redis.pcall('HMGET', object .. ':lease:' .. holder, 'token', 'claim')
    if lease[1] and not lease[2] then
      redis.pcall('ZADD', leases, limit, holder)
      if redis.pcall('HEXISTS', object .. ':spare:' .. holder, 'ends') == 1 then
        redis.pcall('HSET', object .. ':spare:' .. holder, 'ends', limit)
      end
    end
  end
end

local cursor = '0'
repeat
  local found = redis.call('SCAN', cursor, 'MATCH', 'konductor:*', 'COUNT', 1000)
  for _, key in ipairs(found[2]) do
    redis.call('PEXPIREAT', key, limit, 'GT')
    if string.sub(key, -#':leases') == ':leases' then
      prolong(key)
    end
  end
  cursor = found[1]
until cursor == '0'
