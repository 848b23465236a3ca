-- SPDX-License-Identifier: MIT
-- The changes of a table become messages, whoever makes them:
--
--   sqlite3 -bail -cmd '.timeout 5000' gateway.db <triggers.sql
--
-- The relay is a second writer, so the application needs a busy timeout and
-- BEGIN IMMEDIATE.  A migration that copies the table removes its triggers, so
-- run this file after each one.  See docs/guides/existing-application.md.
--
-- A trigger runs in the transaction of the change: both, or neither.  It also
-- fails with it: while the outbox is full (options max_rows, max_bytes) nothing
-- in the table can be changed.  INSERT OR REPLACE deletes without telling;
-- INSERT ... ON CONFLICT DO UPDATE is told as what it is.
PRAGMA synchronous = FULL;
BEGIN IMMEDIATE;

-- stands for a table of yours
CREATE TABLE IF NOT EXISTS valve(
  name TEXT PRIMARY KEY, is_open INTEGER NOT NULL DEFAULT 0, note TEXT);

-- so that this file can be read again when it has changed
DROP TRIGGER IF EXISTS valve_added;
DROP TRIGGER IF EXISTS valve_moved;
DROP TRIGGER IF EXISTS valve_removed;

-- An event says what happened, in words that stay when columns change.  The
-- key keeps those of one valve in order.
CREATE TRIGGER valve_added AFTER INSERT ON valve BEGIN
  INSERT INTO outbox(topic, payload, key, type, content_type)
  VALUES ('gw/gw1/evt/valve',
    json_object('valve', NEW.name,
      'open', json(iif(NEW.is_open, 'true', 'false'))),
    NEW.name, 'com.example.valve.added', 'application/json');
END;

-- Only where it moved: a note is nobody's business.
CREATE TRIGGER valve_moved AFTER UPDATE OF is_open ON valve
WHEN NEW.is_open IS NOT OLD.is_open BEGIN
  INSERT INTO outbox(topic, payload, key, type, content_type)
  VALUES ('gw/gw1/evt/valve',
    json_object('valve', NEW.name,
      'open', json(iif(NEW.is_open, 'true', 'false'))),
    NEW.name, 'com.example.valve.moved', 'application/json');
END;

CREATE TRIGGER valve_removed AFTER DELETE ON valve BEGIN
  INSERT INTO outbox(topic, payload, key, type, content_type)
  VALUES ('gw/gw1/evt/valve', json_object('valve', OLD.name),
    OLD.name, 'com.example.valve.removed', 'application/json');
END;

COMMIT;
