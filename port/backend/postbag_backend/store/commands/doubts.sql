-- SPDX-License-Identifier: MIT
-- The last alarm. doubts.py explains the terms.
CREATE TABLE postbag_alarm(
  one integer PRIMARY KEY,
  noted_ms bigint NOT NULL,
  -- The highest number in postbag_gateway that has a row in postbag_doubt.
  last_gateway bigint NOT NULL);

CREATE TABLE postbag_doubt(
  gateway text PRIMARY KEY,
  -- The alarm that opened the doubt, and the mark of the inbox at that time.
  since_ms bigint NOT NULL DEFAULT 0,
  mark text,
  -- The last alarm after which the server has had all the gateway's replies.
  cleared_ms bigint NOT NULL DEFAULT 0,
  -- When it became certain that some replies will not come back, or 0.
  lost_ms bigint NOT NULL DEFAULT 0,
  -- When another database last began to report under this name, or 0.
  replaced_ms bigint NOT NULL DEFAULT 0) {often_updated};
CREATE INDEX postbag_doubt_replaced ON postbag_doubt(replaced_ms)
  WHERE replaced_ms > 0;
