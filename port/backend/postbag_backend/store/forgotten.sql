-- SPDX-License-Identifier: MIT
-- The numbers of forgotten gateways whose ids are still kept. No later gateway
-- gets the same number.
CREATE TABLE postbag_forgotten(
  gateway integer PRIMARY KEY,
  name text NOT NULL,
  forgotten_ms bigint NOT NULL DEFAULT ({now}));
