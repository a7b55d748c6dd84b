-- Sets the marker of a namespace at the end of a restore, if the token from the start of that restore still exists.
-- KEY: marker
-- ARGV: token
-- REPLY: code next_change_ms
-- GUARANTEE: sets no marker if Redis has lost its data since the token was written.
--
-- The *marker* says that the namespace is complete. The controller restores a namespace that has none.

operation('marker_set', GROWS, function()
  local token_key = PREFIX .. 'restoring:' .. ARGV[1]
  if not call('GET', token_key) then
    return {LOST, -1}
  end
  call('SET', KEY, '1') -- first, so that a full server refuses the call before it has removed the token
  call('UNLINK', token_key)
  return {RESTORED, -1}
end)
