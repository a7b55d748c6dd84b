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

-- Appends the names that are not ordinary to a list. `ipairs` does not exist while the library is loaded.
local function add_special(list, names)
  for i = 1, #names do
    if not ORDINARY[names[i]] then
      list[#list + 1] = names[i]
    end
  end
  return list
end

-- The features of an object: a pause, hidden permits (lib/limits), and any other field of its spec or its state.
local FEATURES = add_special(add_special({'paused', 'limit'}, FIELDS.permit_spec), FIELDS.permit_state)

-- Returns a function that reads an object's hash in one command. That returns a list with the values of `names`, and
-- the features that the object has, by their names.
function plain.reader(names)
  local count = #names
  add_special(names, FEATURES)
  return function(meta)
    local values, features = call('HMGET', meta, unpack(names)), {}
    for i = count + 1, #names do
      if values[i] then
        features[names[i]] = values[i]
      end
    end
    return values, features
  end
end

-- Like `reader`, for a caller that takes only objects without features, except those that it has `handled`. The
-- function returns the values, or nil for any other object.
function plain.reader_if_plain(names, handled)
  local count = #names
  for i = 1, #FEATURES do
    if not handled[FEATURES[i]] then
      names[#names + 1] = FEATURES[i]
    end
  end
  return function(meta)
    local values = call('HMGET', meta, unpack(names))
    for i = count + 1, #names do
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

-- True if there are no features but those that a fast path has `handled`: each with true, or with a set of its values.
function plain.is_plain(features, handled)
  for name, value in pairs(features) do
    local allowed = (handled or NONE)[name]
    if not allowed or allowed ~= true and not allowed[value] then
      return false
    end
  end
  return true
end
