-- SPDX-License-Identifier: MIT
-- The periods of which the database knows nothing. After a restore, one of
-- them begins at the backup's last heartbeat.
CREATE TABLE postbag_break(
  heartbeat_ms bigint PRIMARY KEY,
  noted_ms bigint NOT NULL DEFAULT ({now}));

-- PostgreSQL empties this in a standby, in a base backup and after a crash.
CREATE {unlogged} TABLE postbag_seal(one integer PRIMARY KEY, seal text);

-- receipt_progress.py describes the columns. `forget` leaves the row.
CREATE TABLE postbag_mark(
  gateway text NOT NULL,
  outbox text NOT NULL,
  first_ms bigint NOT NULL,
  stream bigint NOT NULL,
  floor bigint NOT NULL,
  asked_ms bigint NOT NULL,
  checked bigint NOT NULL,
  watch bigint NOT NULL,
  usual_gap bigint NOT NULL,
  passed_ms bigint NOT NULL,
  report_ms bigint NOT NULL,
  unsent bigint NOT NULL,
  since_ms bigint NOT NULL,
  PRIMARY KEY (gateway, outbox)) {often_updated};

-- An outbox of which the database lacks messages, or may lack them.
CREATE TABLE postbag_loss(
  gateway text NOT NULL,
  outbox text NOT NULL,
  -- The period's start is on the gateway's clock, and never advances.
  since_ms bigint NOT NULL,
  until_ms bigint NOT NULL DEFAULT ({now}),
  -- losses.py lists the values.
  verdict text NOT NULL,
  -- The gateway's unsent messages before the period, and their increase.
  unsent bigint NOT NULL,
  excused bigint NOT NULL DEFAULT 0,
  -- A resend has not brought them back.
  is_final boolean NOT NULL DEFAULT false,
  PRIMARY KEY (gateway, outbox));

-- The sequence numbers of a loss that have not come back.
CREATE TABLE postbag_missing(
  -- Logical replication forbids a DELETE in a table without a key.
  number {serial},
  gateway text NOT NULL,
  outbox text NOT NULL,
  low bigint NOT NULL,
  high bigint NOT NULL);
CREATE INDEX postbag_missing_outbox ON postbag_missing(gateway, outbox);

-- One row, once `recover` has run.
CREATE TABLE postbag_recovery(
  started_ms bigint PRIMARY KEY DEFAULT ({now}),
  backup_ms bigint NOT NULL);

-- How far a gateway's resend is: due, asked, arriving, done or failed. The
-- state checking of release 0.8.0 counts as due.
CREATE TABLE postbag_resend(
  gateway text PRIMARY KEY,
  state text NOT NULL DEFAULT 'due',
  since_ms bigint NOT NULL,
  request text,
  began_ms bigint,
  probe_ms bigint,
  -- The reply's outbox and sequence number, which follows all that is resent.
  outbox text,
  target bigint,
  purged_before_ms bigint);
CREATE INDEX postbag_resend_open ON postbag_resend(state)
  WHERE state IN ('checking', 'due', 'asked', 'arriving');

-- The gateways for which `recover` and `status` no longer wait. The workers
-- still ask them.
CREATE TABLE postbag_dismissal(
  gateway text PRIMARY KEY,
  -- The start of the only recovery for which this holds, or 0 without one.
  recovery_ms bigint NOT NULL);
