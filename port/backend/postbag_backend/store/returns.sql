-- SPDX-License-Identifier: MIT
-- A worker of release 0.12.0 needs this table, and its role may not be allowed
-- to create it.
CREATE TABLE postbag_return(
  gateway integer PRIMARY KEY,
  returned_ms bigint NOT NULL) {often_updated};
