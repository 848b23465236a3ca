-- SPDX-License-Identifier: MIT
-- The workers that read bundles. Those of release 0.13.0 have no row.
CREATE TABLE postbag_reader(
  worker text PRIMARY KEY,
  checks_predecessors boolean NOT NULL);
