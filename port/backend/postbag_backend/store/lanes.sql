-- SPDX-License-Identifier: MIT
-- The postponed messages that later ones must not overtake. `lane` is a hash of
-- the consumer, gateway, source, key and priority. A row counts only while
-- postbag_postponed has the number `postponed`.
CREATE TABLE postbag_lane(
  lane bigint NOT NULL,
  postponed bigint NOT NULL,
  PRIMARY KEY (lane, postponed)) {key_only};
