-- Removes objects from the dirty set if they have not changed since they were read.
-- KEY: dirty
-- ARGV: (object looked_at_ms)*
-- REPLY: code next_change_ms now_ms
-- GUARANTEE: an object that changed in the millisecond of the read, or later, stays.
--
-- The *dirty set* lists the changed objects that the controller has not reconciled.

operation('dirty_clean', FREES, function()
  for i = 1, #ARGV, 2 do
    local object_id, looked_at = ARGV[i], whole(i + 1, 'looked_at_ms', 0)
    local changed_at = tonumber(call('ZSCORE', KEY, object_id) or '')
    if changed_at and changed_at < looked_at then
      call('ZREM', KEY, object_id)
    end
  end
  return {CLEANED, -1, text(NOW)}
end)
