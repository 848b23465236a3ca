-- SPDX-License-Identifier: MIT
-- The workers for which the broker has a queue. A row counts only while its
-- worker has a heartbeat.
CREATE TABLE postbag_behind(
  worker text PRIMARY KEY,
  -- It has lasted long enough for a warning.
  overloaded boolean NOT NULL);
