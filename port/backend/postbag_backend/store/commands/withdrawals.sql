-- SPDX-License-Identifier: MIT
-- The commands that may have left, until their reply or their withdrawal. An
-- alarm adds those that wait with sends = 0.
CREATE TABLE postbag_withdrawal(
  gateway text NOT NULL,
  id text NOT NULL,
  name text NOT NULL,
  -- It is older than every send of the command, or NULL.
  mark text,
  -- Whether the withdrawal goes out even if the command is deleted.
  is_kept boolean NOT NULL,
  PRIMARY KEY (gateway, id));

-- The mark in each gateway's last health report, or empty.
CREATE TABLE postbag_inbox_mark(gateway text PRIMARY KEY, mark text NOT NULL);
