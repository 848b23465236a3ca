-- SPDX-License-Identifier: MIT
-- No code uses this table. But a worker of release 0.13.0 creates it if it is
-- missing, which its role may not be allowed to do.
CREATE TABLE postbag_return(
  gateway integer PRIMARY KEY,
  returned_ms bigint NOT NULL) {often_updated};
