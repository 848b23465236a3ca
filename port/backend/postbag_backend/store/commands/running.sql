-- SPDX-License-Identifier: MIT
-- The unknown commands whose action was running when the gateway was asked to
-- withdraw them. A row counts only while its command has this `settled_ms`.
CREATE TABLE postbag_running(
  id text PRIMARY KEY,
  settled_ms bigint NOT NULL);
