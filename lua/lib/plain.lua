-- Tells whether an object is *plain*: it has no *feature*, such as a pause or slots, that a fast path would overlook.
-- The fast paths are lib/shortcuts, `grant_at_once`, and the grant that a waiter confirms by a renewal. All lists here
-- and there name what is allowed. So a new field of a model, or a new option of a request, takes the general path until
-- somebody lists it. This file keeps no Redis key.
--
-- A *slot* is a permit with a name, such as that of a test database.

--@import records: FIELDS
--@export plain

-- Fields of the models that make no object special. The last two come only with `done`.
local ORDINARY = {
  bypass = true, created = true, epoch = true, permits = true, policy = true, ttl = true,
  executor = true, result = true,
}
local NONE = {}

local plain = {}

-- Options that make no request special.
plain.OPTIONS = {block = true, client = true, ended = true, installation = true, time = true, work = true}

-- Appends those of `names` to a list that are not ordinary. `ipairs` does not exist while the library is loaded.
local function add_special(list, names)
  for i = 1, #names do
    if not ORDINARY[names[i]] then
      list[#list + 1] = names[i]
    end
  end
end

-- The features of an object: a pause, hidden permits (lib/limits), and any other field of its spec or its state.
local FEATURES = {'paused', 'limit'}
add_special(FEATURES, FIELDS.permit_spec)
add_special(FEATURES, FIELDS.permit_state)

-- Returns a function that reads an object's hash in one command, given its Redis key. That function returns a list that
-- begins with the values of the fields `names`, and a table of the features that the object has: name -> value.
function plain.reader(names)
  local first_feature = #names + 1
  add_special(names, FEATURES)
  return function(meta)
    local values, features = call('HMGET', meta, unpack(names)), {}
    for i = first_feature, #names do
      if values[i] then
        features[names[i]] = values[i]
      end
    end
    return values, features
  end
end

-- Returns a function that reads an object's hash in one command, given its Redis key. That function returns a list that
-- begins with the values of the fields `names`, or nil if the object has a feature that is not in the set `handled`.
function plain.reader_if_plain(names, handled)
  local first_feature = #names + 1
  for i = 1, #FEATURES do
    if not handled[FEATURES[i]] then
      names[#names + 1] = FEATURES[i]
    end
  end
  return function(meta)
    local values = call('HMGET', meta, unpack(names))
    for i = first_feature, #names do
      if values[i] then
        return nil
      end
    end
    return values
  end
end

-- Brings the features of an opened object up to date with a new spec.
function plain.note_spec(object, spec)
  for _, name in ipairs(FIELDS.permit_spec) do
    if not ORDINARY[name] then
      object.features[name] = spec[name]
    end
  end
end

-- True if a fast path can deal with all of an object's features. `handled` maps the name of a feature to true, or to
-- the set of its values that the fast path can deal with, such as `{conflict = {Skip = true}}`.
function plain.is_plain(features, handled)
  for name, value in pairs(features) do
    local handled_values = (handled or NONE)[name]
    if not handled_values then
      return false
    elseif handled_values ~= true and not handled_values[value] then
      return false
    end
  end
  return true
end
