-- SPDX-License-Identifier: MIT
-- docs/backend/tables.md describes the public tables. sqlite.py and
-- postgresql.py define the macros in braces.
CREATE TABLE postbag_version(version integer NOT NULL);

CREATE TABLE postbag_message(
  number {serial},
  received_ms bigint NOT NULL DEFAULT ({now}),
  gateway text NOT NULL,
  topic text NOT NULL,
  source text NOT NULL,
  id text,
  unprotected boolean NOT NULL,
  attributes {json} NOT NULL,
  payload {bytes} NOT NULL);

CREATE TABLE postbag_dead(
  number {serial},
  received_ms bigint NOT NULL DEFAULT ({now}),
  gateway text NOT NULL,
  topic text NOT NULL,
  attributes {json} NOT NULL,
  payload {bytes} NOT NULL,
  error text NOT NULL,
  malformed boolean NOT NULL,
  retry boolean NOT NULL DEFAULT false);
CREATE INDEX postbag_dead_retry ON postbag_dead(number) WHERE retry;

CREATE TABLE postbag_command(
  number {serial},
  id text NOT NULL UNIQUE DEFAULT ({random_id})
    CHECK (length(id) BETWEEN 1 AND 63),
  gateway text NOT NULL CHECK (length(gateway) BETWEEN 1 AND 255),
  name text NOT NULL CHECK (length(name) BETWEEN 1 AND 255),
  payload {bytes} NOT NULL DEFAULT '',
  content_type text CHECK (length(content_type) BETWEEN 1 AND 255),
  key text CHECK (length(key) BETWEEN 1 AND 255),
  expires_ms bigint CHECK (expires_ms BETWEEN 0 AND 253402300799000),
  structured boolean NOT NULL DEFAULT false,
  created_ms bigint NOT NULL DEFAULT ({now}),
  state text NOT NULL DEFAULT 'waiting'
    CHECK (state IN ('waiting', 'answered', 'rejected', 'expired', 'unknown')),
  detail text,
  reply {bytes},
  settled_ms bigint,
  sends integer NOT NULL DEFAULT 0,
  first_sent_ms bigint,
  last_sent_ms bigint,
  resend_ms bigint);
CREATE INDEX postbag_command_waiting ON postbag_command(gateway)
  WHERE state = 'waiting';
CREATE INDEX postbag_command_unknown ON postbag_command(gateway)
  WHERE state = 'unknown';

CREATE TABLE postbag_gateway(
  number {serial},
  name text NOT NULL UNIQUE,
  -- The last sign of life, new message, question and message without an id.
  contact_ms bigint,
  message_ms bigint,
  asked_ms bigint,
  unprotected_ms bigint,
  -- When the last will arrived, unless the gateway has returned.
  offline_ms bigint,
  -- Counts the days with a new message. Ids age by this clock.
  day integer NOT NULL DEFAULT 1,
  pruned_day integer NOT NULL DEFAULT 1,
  mqtt5 boolean,
  shared boolean,
  -- The last health report, and its essentials.
  health text,
  away_after_ms bigint,
  backlog bigint,
  problems text,
  critical boolean) {often_updated};
CREATE INDEX postbag_gateway_prune ON postbag_gateway(number)
  WHERE pruned_day < day;

CREATE TABLE postbag_id(
  digest {digest} PRIMARY KEY,
  gateway integer NOT NULL,
  day integer NOT NULL) {key_only};
CREATE INDEX postbag_id_age ON postbag_id(gateway, day);

-- Ranges of committed sequence numbers. They may overlap.
CREATE TABLE postbag_sequence(
  gateway integer NOT NULL,
  day integer NOT NULL,
  stream bigint NOT NULL,
  low bigint NOT NULL,
  high bigint NOT NULL);
CREATE INDEX postbag_sequence_stream ON postbag_sequence(gateway, stream);

CREATE VIEW postbag_presence AS
SELECT *, coalesce(offline_ms IS NULL
  AND {now} < contact_ms + coalesce(away_after_ms, 900000), false) AS online
FROM postbag_gateway;
