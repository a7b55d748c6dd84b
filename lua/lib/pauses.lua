-- A paused object grants nothing, but its leases go on and its waiters keep their places. A key is paused by its own
-- pause and by that of its parent.
--
-- Keeps the field `paused` of the object's hash: '<end> <since> <who paused it>', a line break and the reason. The
-- field may outlast the end, so its presence alone does not mean that a pause is in force.
--
-- A *key* is one independent copy of a keyed object, its *parent*: `mutex/table/orders` is a key of `mutex/table`.

--@import journal: record
--@export pauses

local GAP = '(a client of an earlier release has defined the object during this pause, and may have got leases)'

local pauses = {}

-- Returns a stored pause, or nil if there is none or it has ended.
function pauses.parse(stored)
  local ends = stored and score_of(string.match(stored, '^%S*'))
  return ends and ends > NOW and {ends = ends, stored = stored} or nil
end

-- Sets `paused`, `own_pause` and `pause` of an opened object, given its own pause as it is stored.
function pauses.load(object, stored)
  local own, inherited = pauses.parse(stored), object.inherited and pauses.parse(object.inherited.paused)
  object.paused, object.own_pause = stored, own
  object.pause = inherited and not (own and own.ends >= inherited.ends) and inherited or own
end

-- Returns who has begun a stored pause and why, for the history.
function pauses.detail(stored)
  local who, reason = string.match(stored, '^%S* %S* ([^\n]*)\n(.*)')
  return who and 'by ' .. who .. (reason ~= '' and ': ' or '') .. reason
end

-- Pauses an object, unless it has a pause that ends later.
function pauses.begin(object, stored)
  local pause = pauses.parse(stored)
  if pause and not (object.own_pause and object.own_pause.ends > pause.ends) then
    call('HSET', object.meta, 'paused', stored)
    pauses.load(object, stored)
    record(object, 'paused', '', '', '', pauses.detail(stored))
  end
end

-- Tells people, in the reason of an object's own pause and in its history, that the pause has had a gap.
function pauses.note_gap(object)
  if not string.find(object.paused, GAP, 1, true) then
    pauses.begin(object, object.paused .. (string.sub(object.paused, -1) == '\n' and '' or ' ') .. GAP)
  end
end

-- Removes an object's own pause. `who` is nil if its time has passed.
function pauses.remove(object, who)
  if object.paused then
    call('HDEL', object.meta, 'paused')
    pauses.load(object, false)
    record(object, 'resumed', '', '', '', who and 'by ' .. who or 'its time has passed')
  end
end

-- Returns the pauses in force as they are stored: the object's own and its parent's, each empty if there is none.
function pauses.both(object)
  local inherited = object.inherited and pauses.parse(object.inherited.paused)
  return object.own_pause and object.paused or '', inherited and inherited.stored or ''
end
