-- A paused object grants nothing, but its leases go on and its waiters keep their places. A key is paused by its own
-- pause and by that of its parent.
--
-- Keeps the field `paused` of the object's hash: '<end> <since> <who paused it>', a line break and the reason. The
-- field may outlast the end, so its presence alone does not mean that a pause is in force.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.

--@import journal: record
--@export pauses

local pauses = {}

-- Returns a pause as a table with the moment `ends` and the `stored` text, or nil if there is none or it has ended.
function pauses.parse(stored)
  if not stored then
    return nil
  end
  local ends = score_of(string.match(stored, '^%S*'))
  if ends and ends > NOW then
    return {ends = ends, stored = stored}
  end
  return nil
end

-- Returns the pause in force of a key's parent, or nil.
local function pause_of_parent(object)
  return object.inherited and pauses.parse(object.inherited.paused)
end

-- Sets three fields of an opened object, given the text of its own pause, or false:
--   paused      that text, also if the pause has ended
--   own_pause   that pause while it is in force
--   pause       the pause that counts: the object's own or its parent's, whichever ends last
function pauses.load(object, stored)
  local own, inherited = pauses.parse(stored), pause_of_parent(object)
  object.paused = stored
  object.own_pause = own
  object.pause = own
  if inherited and (not own or own.ends < inherited.ends) then
    object.pause = inherited
  end
end

-- Returns who has begun a stored pause and why, for the history: 'by <who>: <reason>'. Nil for a damaged text.
function pauses.detail(stored)
  local who, reason = string.match(stored, '^%S* %S* ([^\n]*)\n(.*)')
  if not who then
    return nil
  elseif reason == '' then
    return 'by ' .. who
  end
  return 'by ' .. who .. ': ' .. reason
end

-- Gives an object the pause with the text `stored`, unless that has ended or the object has one that ends later.
function pauses.begin(object, stored)
  local pause = pauses.parse(stored)
  if not pause then
    return
  end
  local has_longer_pause = object.own_pause and object.own_pause.ends > pause.ends
  if not has_longer_pause then
    call('HSET', object.meta, 'paused', stored)
    pauses.load(object, stored)
    record(object, 'paused', '', '', '', pauses.detail(stored))
  end
end

-- Removes an object's own pause. `who` has resumed the object, and is nil if the pause's time has passed.
function pauses.remove(object, who)
  if object.paused then
    call('HDEL', object.meta, 'paused')
    pauses.load(object, false)
    record(object, 'resumed', '', '', '', who and 'by ' .. who or 'its time has passed')
  end
end

-- Returns the texts of the pauses in force: the object's own and its parent's, each empty if there is none.
function pauses.both(object)
  local inherited = pause_of_parent(object)
  local own_text = object.own_pause and object.paused or ''
  local inherited_text = inherited and inherited.stored or ''
  return own_text, inherited_text
end
