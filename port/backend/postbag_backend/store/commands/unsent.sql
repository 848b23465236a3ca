-- SPDX-License-Identifier: MIT
-- The unknown commands that were never sent, and can expire without a verdict.
-- A row counts only while its command has this `settled_ms`. unsent.py explains
-- the rules.
CREATE TABLE postbag_unsent(
  id text PRIMARY KEY,
  gateway text NOT NULL,
  settled_ms bigint NOT NULL,
  -- The original deadline of a cancelled command, until it has passed safely.
  deadline_ms bigint,
  -- The last alarm before that cancel, or 0.
  alarm_ms bigint,
  -- When the doubt ended that held it. It is NULL while the command is held,
  -- and 0 if it never was.
  cleared_ms bigint,
  -- The request that has asked its gateway, unless the answer was in vain.
  request text);
CREATE INDEX postbag_unsent_deadline ON postbag_unsent(deadline_ms);
