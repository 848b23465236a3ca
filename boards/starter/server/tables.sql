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

-- This has one final result for each dose: the gateway's, or else "not started" if
-- the command never became an order.  A dose without a row may have run, or may
-- still run.  A row of the second kind has no litres and no time, and lasts only as
-- long as its command.  The view needs the tables of `postbag-backend init`.
DROP VIEW IF EXISTS dose_outcome;
CREATE VIEW dose_outcome AS
    SELECT gateway, command, litres, result, time FROM dose_result
    UNION ALL
    SELECT gateway, id, NULL, 'not started', NULL FROM postbag_command AS c
    WHERE name = 'dose' AND state IN ('expired', 'rejected') AND NOT EXISTS (
        SELECT 1 FROM dose_result WHERE gateway = c.gateway AND command = c.id);
