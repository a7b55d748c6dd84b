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

-- The features that mean nothing without another: the first two need `keyttl`, and `slots` needs `limit`.
local DEPENDENT = {defaultkeyttl = true, overrides = true, slots = true}

-- Adds to `features` those of the fields `names`, from the index `first` on, that have one of the `values`.
local function add_features(features, names, values, first)
  for i = first, #names do
    if values[i] then
      features[names[i]] = values[i]
    end
  end
end

local PARENT_FIELDS = {'keyed', 'permits'}
local FIRST_PARENT_FEATURE = #PARENT_FIELDS + 1
add_special(PARENT_FIELDS, FEATURES)

-- Reads the hash of a keyed object for one of its keys, given its Redis key. Returns the values of the PARENT_FIELDS,
-- and a table of the features that the object has: name -> value.
function plain.read_parent(meta)
  local values, features = call('HMGET', meta, unpack(PARENT_FIELDS)), {}
  add_features(features, PARENT_FIELDS, values, FIRST_PARENT_FEATURE)
  return values, features
end

-- Each field that a command names costs as much as a small command, even if the hash lacks it. So most calls read only
-- the MAIN_FIELDS, and only an object with one of those features is asked for the FURTHER_FIELDS.
local MAIN_FIELDS = {'epoch', 'permits', 'ttl', 'token', 'extra', 'grants', 'expiries', 'calm'}
local FURTHER_FIELDS = {'keyed', 'kept', 'wanted', 'shares'}
local FIRST_MAIN_FEATURE, FIRST_FURTHER_FEATURE = #MAIN_FIELDS + 1, #FURTHER_FIELDS + 1
for i = 1, #FEATURES do
  local fields = DEPENDENT[FEATURES[i]] and FURTHER_FIELDS or MAIN_FIELDS
  fields[#fields + 1] = FEATURES[i]
end

-- Returns the values of the MAIN_FIELDS of an object's hash, given its Redis key.
function plain.read_main(meta)
  return call('HMGET', meta, unpack(MAIN_FIELDS))
end

-- True if the result of `read_main` has no feature, apart from the one whose name is `handled`.
function plain.lacks_features(main_values, handled)
  for i = FIRST_MAIN_FEATURE, #MAIN_FIELDS do
    if main_values[i] and MAIN_FIELDS[i] ~= handled then
      return false
    end
  end
  return true
end

-- Completes the result of `read_main`. Returns the values of the FURTHER_FIELDS, and a table of all features that the
-- object has: name -> value.
function plain.read_further(meta, main_values)
  local values, features = call('HMGET', meta, unpack(FURTHER_FIELDS)), {}
  add_features(features, MAIN_FIELDS, main_values, FIRST_MAIN_FEATURE)
  add_features(features, FURTHER_FIELDS, values, FIRST_FURTHER_FEATURE)
  return values, features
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
