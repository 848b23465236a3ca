-- SPDX-License-Identifier: MIT
-- The tables of tank.py, for SQLite and PostgreSQL.

-- `command` is the id in postbag_command.  `time` is when the gateway queued the
-- result, or NULL if its clock was unset.
CREATE TABLE IF NOT EXISTS dose_result(
    gateway text NOT NULL, command text NOT NULL, litres integer NOT NULL,
    result text NOT NULL, time timestamptz, PRIMARY KEY (gateway, command));

-- This has all other messages.  Delete the rows that you no longer need.
CREATE TABLE IF NOT EXISTS tank_message(
    gateway text NOT NULL, topic text NOT NULL, time timestamptz, payload bytea);
