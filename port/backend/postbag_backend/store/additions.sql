-- SPDX-License-Identifier: MIT
-- What earlier releases lack and ignore. Each is created if it is missing.

-- One row: the default of --name.
CREATE TABLE postbag_name(name text NOT NULL);

-- A receipt waits for all of these.
CREATE TABLE postbag_consumer(
  name text PRIMARY KEY,
  started_ms bigint NOT NULL DEFAULT ({now}));

-- A worker deletes its row when it stops.
CREATE TABLE postbag_worker(
  id text PRIMARY KEY,
  consumer text NOT NULL,
  host text NOT NULL,
  version text NOT NULL,
  started_ms bigint NOT NULL,
  heartbeat_ms bigint NOT NULL,
  stalled_ms bigint,
  stalled_reason text,
  -- When it last saw a receipt from another back end.
  foreign_answer_ms bigint,
  -- Proves that a transaction of the application has committed.
  commit_token bigint);

-- The last heartbeat of a worker without --observe. It stays after a stop.
CREATE TABLE postbag_answering(
  consumer text PRIMARY KEY,
  heartbeat_ms bigint NOT NULL) {often_updated};

-- Each consumer's latest --handler and subscription. A row outlasts `retire`.
CREATE TABLE postbag_setup(
  consumer text PRIMARY KEY,
  handler text NOT NULL,
  topic_filter text NOT NULL);

CREATE VIEW postbag_worker_state AS
SELECT id, consumer, host, version, started_ms, heartbeat_ms, stalled_ms,
  stalled_reason, foreign_answer_ms,
  CASE WHEN heartbeat_ms < {now} - 20000 THEN 'dead'
    WHEN stalled_ms IS NOT NULL THEN 'stalled' ELSE 'running' END AS state
FROM postbag_worker;

-- As postbag_dead, for the named consumers.
CREATE TABLE postbag_consumer_dead(
  number {serial},
  consumer text NOT NULL,
  received_ms bigint NOT NULL DEFAULT ({now}),
  gateway text NOT NULL,
  topic text NOT NULL,
  attributes {json} NOT NULL,
  payload {bytes} NOT NULL,
  error text NOT NULL,
  malformed boolean NOT NULL,
  retry boolean NOT NULL DEFAULT false);
CREATE INDEX postbag_consumer_dead_retry ON postbag_consumer_dead(number)
  WHERE retry;

CREATE TABLE postbag_postponed(
  number {serial},
  consumer text NOT NULL,
  gateway text NOT NULL,
  topic text NOT NULL,
  attributes {json} NOT NULL,
  payload {bytes} NOT NULL,
  error text NOT NULL,
  malformed boolean NOT NULL,
  attempts integer NOT NULL,
  due_ms bigint NOT NULL);
CREATE INDEX postbag_postponed_due ON postbag_postponed(consumer, due_ms);

-- The messages of a worker's last transaction, for a while after a crash.
CREATE TABLE postbag_attempt(
  consumer text NOT NULL,
  worker text NOT NULL,
  digest text NOT NULL,
  alone boolean NOT NULL,
  began_ms bigint NOT NULL DEFAULT ({now}));
CREATE INDEX postbag_attempt_worker ON postbag_attempt(worker);

CREATE TABLE postbag_key(
  consumer text NOT NULL,
  gateway text NOT NULL,
  key text NOT NULL,
  version bigint NOT NULL,
  previous bigint,
  PRIMARY KEY (gateway, consumer, key)) {key_only};

-- `command` is a number of postbag_command.
CREATE TABLE postbag_command_extra(
  command bigint PRIMARY KEY,
  version bigint CHECK (version >= 0),
  headers {json});

-- The worker that committed a gateway's last health report.
CREATE TABLE postbag_report(
  gateway integer PRIMARY KEY,
  worker text NOT NULL,
  reported_ms bigint NOT NULL) {often_updated};

-- The highest floor in the questions of a gateway's current stream.
CREATE TABLE postbag_floor(
  gateway integer NOT NULL,
  consumer text NOT NULL,
  stream bigint NOT NULL,
  floor bigint NOT NULL,
  PRIMARY KEY (gateway, consumer)) {often_updated};

-- A floor has passed numbers that the database lacks. Unless `lost`, the
-- gateway skips numbers in normal operation.
CREATE TABLE postbag_gap(
  gateway text PRIMARY KEY,
  found_ms bigint NOT NULL DEFAULT ({now}),
  first_missing bigint NOT NULL,
  lost boolean NOT NULL);

-- The workers that have a handler, and so store nothing in postbag_message.
CREATE TABLE postbag_handler(worker text PRIMARY KEY);

-- Copies of the messages that wait to be pushed. A trigger adds them, from the
-- first `push` until `retire push`.
CREATE TABLE postbag_push(
  number {serial},
  received_ms bigint NOT NULL,
  gateway text NOT NULL,
  topic text NOT NULL,
  attributes {json} NOT NULL,
  payload {bytes} NOT NULL,
  -- These are set once it has failed although a later one was accepted.
  due_ms bigint,
  failures integer NOT NULL DEFAULT 0,
  error text);
CREATE INDEX postbag_push_due ON postbag_push(due_ms) WHERE due_ms IS NOT NULL;

-- One row while pushing is on: the lease of the active pusher.
CREATE TABLE postbag_pusher(
  id text,
  host text,
  version text,
  started_ms bigint,
  heartbeat_ms bigint,
  stalled_ms bigint,
  stalled_reason text) {often_updated};

-- The gateway '*' is the fleet. `value` is JSON.
CREATE TABLE postbag_setting(
  gateway text NOT NULL,
  name text NOT NULL,
  value text NOT NULL,
  -- Marks a null from `unset`, which yields to a value for the fleet.
  is_unset boolean NOT NULL DEFAULT false,
  PRIMARY KEY (gateway, name));

-- A change, a report, or the id of a settled command. See settings_events.py.
CREATE TABLE postbag_setting_event(
  number {serial},
  gateway text,
  report {bytes},
  command text,
  -- Without a gateway, it is a change for the fleet, and has got this far.
  last_gateway text NOT NULL DEFAULT '');
CREATE INDEX postbag_setting_event_fleet ON postbag_setting_event(last_gateway)
  WHERE gateway IS NULL;

-- One row for each gateway that has reported its settings.
CREATE TABLE postbag_setting_state(
  gateway text PRIMARY KEY,
  -- Its last report or reply.
  report {bytes} NOT NULL,
  -- Identifies the last document that it was given, or already held.
  digest text,
  -- The id of its last command, and why that has failed.
  command text,
  failure text,
  -- These are set while its settings differ.
  differs_ms bigint,
  cause text,
  reason text);
