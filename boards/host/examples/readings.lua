#!/usr/bin/env lua5.4
-- SPDX-License-Identifier: MIT
-- Store a reading and queue its message in one transaction, with LuaSQL:
--
--   readings.lua CONFIG SENSOR CELSIUS
--
-- CONFIG is the relay's file, which names the device and its database.
-- Exit code 1: refused; 2: wrong arguments; 75: try again later.
local sqlite = require("luasql.sqlite3").sqlite3()

-- LuaSQL runs one statement per call, and returns errors instead of raising.
local function run(db, sql)
  local result, why = db:execute(sql)
  if not result then error(why, 0) end
  if type(result) ~= "number" then result:close() end -- a cursor
end

-- LuaSQL has no parameters.  Hex digits keep quotes and NUL out of the SQL.
local function text(value)
  local hex = value:gsub(".", function(c) return ("%02x"):format(c:byte()) end)
  return "CAST(x'" .. hex .. "' AS TEXT)"
end

-- Returns the "name" or the "db" of the relay's file.  The command prints its
-- own errors.  io.popen uses a shell, so the path is quoted.
local function setting(config, what)
  local quoted = "'" .. config:gsub("'", [['\'']]) .. "'"
  local pipe = assert(io.popen("PATH=$PATH:/usr/local/bin" -- cron's PATH lacks it
    .. " postbag config " .. what .. " -c " .. quoted))
  local value = pipe:read("l")
  if not pipe:close() then error("postbag config has failed", 0) end
  return value
end

local function open(path)
  -- LuaSQL would make a new database of a misspelt path.  Opening the file
  -- with io.open instead would drop SQLite's locks when it is closed.
  assert(os.rename(path, path))
  local db = assert(sqlite:connect(path, 5000)) -- the busy timeout in ms
  run(db, "PRAGMA synchronous = FULL") -- on disk when COMMIT returns
  run(db, [[CREATE TABLE IF NOT EXISTS reading(
    sensor TEXT NOT NULL,
    celsius REAL NOT NULL CHECK (celsius BETWEEN -90 AND 60))]])
  return db
end

local function real(value)
  if type(value) ~= "number" or value ~= value or math.abs(value) == 1 / 0 then
    error("not a number", 0)
  end
  return ("%.17e"):format(value)
end

local function record(db, name, sensor, celsius)
  local values = ("(SELECT %s AS name, %s AS sensor, %s AS celsius)")
    :format(text(name), text(sensor), real(celsius))
  local ok, why = pcall(function()
    run(db, "BEGIN IMMEDIATE") -- not setautocommit(false), a plain BEGIN
    run(db, [[INSERT INTO outbox(topic, payload, key, type, content_type)
      SELECT 'gw/' || name || '/evt/' || sensor,
        json_object('sensor', sensor, 'celsius', celsius),
        sensor, 'com.example.reading', 'application/json' FROM ]] .. values)
    run(db, "INSERT INTO reading SELECT sensor, celsius FROM " .. values)
    run(db, "COMMIT")
  end)
  if not ok then
    db:execute("ROLLBACK") -- harmless if no transaction is open
    error(why, 0)
  end
end

local function fail(code, why)
  io.stderr:write(why, "\n")
  os.exit(code)
end

if #arg ~= 3 then fail(2, "usage: readings.lua CONFIG SENSOR CELSIUS") end
local ok, why = pcall(function()
  local name, path = setting(arg[1], "name"), setting(arg[1], "db")
  record(open(path), name, arg[2], tonumber(arg[3]))
end)
if not ok then
  local is_temporary = why:find("outbox is full") or why:find("is locked")
    or why:find("disk")
  if is_temporary then fail(75, "later: " .. why) end
  fail(1, "refused: " .. why)
end
