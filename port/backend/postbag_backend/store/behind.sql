-- SPDX-License-Identifier: MIT
-- The workers for which the broker has a queue. A row counts only while its
-- worker has a heartbeat.
CREATE TABLE postbag_behind(
  worker text PRIMARY KEY,
  -- It has lasted long enough for a warning.
  overloaded boolean NOT NULL);

-- When the last pause of a consumer's overload ends. Until then, gateways may
-- hold back messages although no worker has a queue.
CREATE TABLE postbag_pacing(
  consumer text PRIMARY KEY,
  until_ms bigint NOT NULL);
