-- SPDX-License-Identifier: MIT
-- The last week's replies that had no command, as after a restore. A row
-- without a state has the id of a deleted command that may have run.
CREATE TABLE postbag_kept_reply(
  number {serial},
  gateway text NOT NULL,
  id text NOT NULL,
  state text,
  detail text,
  reply {bytes},
  -- The command is at least this old.
  since_ms bigint NOT NULL DEFAULT ({now}),
  kept_ms bigint NOT NULL DEFAULT ({now}));
CREATE INDEX postbag_kept_reply_id ON postbag_kept_reply(id, gateway);
-- Each search for due commands looks for these rows, which are rare.
CREATE INDEX postbag_kept_reply_state ON postbag_kept_reply(number)
  WHERE state IS NOT NULL;
