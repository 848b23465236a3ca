-- SPDX-License-Identifier: MIT
-- When a gateway that was away was last heard again.
CREATE TABLE postbag_return(
  gateway integer PRIMARY KEY,
  returned_ms bigint NOT NULL) {often_updated};
