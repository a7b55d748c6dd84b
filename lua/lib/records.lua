-- Named fields in arguments and replies. flows/protocol/named_fields.py is the other side. It keeps no Redis key.
--
-- A *record* is a table of text values by name. In ARGV, names and values alternate, and the pair `+ <list>` begins the
-- next record of that list: `permits 2 + holders holder a + holders holder b`.
--
-- The build defines FIELDS and IS_NUMBER below, with the names from the Python models. FIELDS has lists: `permit_spec`,
-- `barrier_spec` and so on for specs; `permit_state` and so on, `holder` and `arrival` for what is restored. IS_NUMBER
-- has the names of whole numbers.
--
-- `weigh` returns the values that it is given. It fails a call that has read too much text in all.

--@export FIELDS, records

--@fields

local MOST_ROWS = 1500

local records = {}

-- Returns the record in the arguments from ARGV[first] on, and the lists of records that follow it, by their names.
-- Empty fields are left out. `numbers` is the set of the fields that must be whole numbers, by default IS_NUMBER. It
-- fails for a wrong number, so call it before the first write.
function records.read(first, numbers)
  numbers = numbers or IS_NUMBER
  local head, lists = {}, {}
  local record = head
  for i = first + 1, #ARGV, 2 do
    local name, value = ARGV[i - 1], ARGV[i]
    if name == '+' then
      local list_name = value
      record = {}
      lists[list_name] = lists[list_name] or {}
      table.insert(lists[list_name], record)
    elseif value ~= '' then
      if numbers[name] then
        value = text(whole(i, name, 0)) -- `whole` fails unless ARGV[i] is a whole number of at least 0
      end
      record[name] = value
    end
  end
  return head, lists
end

-- Returns the first MOST_ROWS records of the list `name` in the arguments. `records.read` describes the parameters.
function records.rows(first, name, numbers)
  local _, lists = records.read(first, numbers)
  local rows = lists[name] or {}
  return {unpack(rows, 1, math.min(#rows, MOST_ROWS))}
end

-- Appends the names and values of a record to a list, and returns the list. Fields that are false are left out.
function records.append(list, record)
  local count = #list
  for name, value in pairs(record) do
    if value then
      list[count + 1], list[count + 2], count = name, value, count + 2
    end
  end
  return list
end

-- Writes a record into a hash.
function records.write(key, record)
  call('HSET', key, unpack(records.append({}, record)))
end

-- Returns some fields of a hash as a record.
function records.load(key, names)
  local values = weigh(call('HMGET', key, unpack(names)))
  local record = {}
  for i = 1, #names do
    if values[i] then
      record[names[i]] = values[i]
    end
  end
  return record
end

-- Returns a list of records as one flat list for a reply, or nil if there are none. The names of the columns come
-- first, and then all values: {'id name', 'a', 'extract', 'b', 'load'}.
function records.tabulate(rows, columns)
  if #rows == 0 then
    return nil
  end
  local values = {table.concat(columns, ' ')}
  local count = 1
  for _, row in ipairs(rows) do
    for i = 1, #columns do
      values[count + i] = row[columns[i]] or ''
    end
    count = count + #columns
  end
  return values
end
