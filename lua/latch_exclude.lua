-- Notes the pods of deleted Jobs, which must not count for a later run: see lib/leftovers. Each has its `uid`, and as
-- `from` the moment from which a new barrier or wait group excludes it. Without `from`, that is now.
-- KEY: object
-- ARGV: (+ pods (field value)*)*
-- REPLY: code next_change_ms
-- GUARANTEE: the object need not exist, and is not changed; a pod's moment never becomes later.

--@import leftovers: leftovers
--@import records: records

operation('latch_exclude', FREES, function()
  for _, pod in ipairs(records.rows(1, 'pods', {from = true})) do -- `from` must be a whole number
    if pod.uid then
      leftovers.note(pod.uid, math.min(NOW, tonumber(pod.from or '') or NOW))
    end
  end
  return {UPDATED, -1}
end)
