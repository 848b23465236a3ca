-- SPDX-License-Identifier: MIT
-- Requests to Postbag itself on a gateway. The columns are as in
-- postbag_command.
CREATE TABLE postbag_request(
  number {serial},
  id text NOT NULL UNIQUE,
  gateway text NOT NULL CHECK (length(gateway) BETWEEN 1 AND 255),
  name text NOT NULL,
  payload {bytes} NOT NULL,
  expires_ms bigint,
  structured boolean NOT NULL DEFAULT false,
  created_ms bigint NOT NULL DEFAULT ({now}),
  state text NOT NULL DEFAULT 'waiting',
  detail text,
  reply {bytes},
  settled_ms bigint,
  sends integer NOT NULL DEFAULT 0,
  first_sent_ms bigint,
  last_sent_ms bigint,
  resend_ms bigint,
  -- After `resend`, the gateway had deleted what it delivered before this time.
  purged_before_ms bigint);
CREATE INDEX postbag_request_gateway ON postbag_request(gateway);
CREATE INDEX postbag_request_waiting ON postbag_request(gateway)
  WHERE state = 'waiting';
