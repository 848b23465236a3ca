-- SPDX-License-Identifier: MIT
-- The rules for commands and actions, for C, Python, Node and plain SQL.  After a
-- change, run `tests/lint/embed.py --write`, which renews their copies.
--
-- A definition begins with its kind and name, and ends with a semicolon.  It can use an
-- earlier `text` or `part` as {name}.  A client gets the definitions that it names.  C gets
-- the texts, and each definition that lists its parameters, which it takes in that order.
-- Its macros are STATEMENT_NAME for a statement, and otherwise INBOX_NAME.

-- ---- texts ----
-- They are stored, and inbox_errors.h says which of them must never change.

-- text crashed
the process ended while the handler ran;

-- text crashed_again
{crashed}, twice in a row;

-- text command_expired
expired: it was valid for a shorter time than it waited;

-- text reply_too_large
reply too large to store;

-- text restored
the database was restored;

-- text action_interrupted
the action was interrupted;

-- text no_deadline
an action needs a deadline;

-- text denied
another consumer has already answered;

-- text no_relay
no relay of release 0.13.0 or later was running;

-- ---- deadlines ----

-- part clock_is_set
-- The start of 2024.  An earlier wall clock has not been set.
1704067200000;

-- part date_ms()
-- The ISO 8601 time in the column `value`, as milliseconds since 1970, or NULL.  SQLite needs a
-- colon in the zone.
iif(value LIKE '____-__-___%:%',
   round(86400000 * (julianday(iif(
    value GLOB '*[+-][0-9][0-9][0-9][0-9]',
    substr(upper(value), -2, -99) || ':' || substr(value, -2),
    upper(value))) - 2440587.5)), NULL);

-- part age_ms
-- The least time that has passed since the command arrived.
CASE WHEN boot IS :boot THEN max(:mono_ms - mono_ms, 0)
   ELSE max(iif(boot IS NULL, 0, :mono_ms),
    iif(min(received_ms, :now_ms) >= {clock_is_set},
     :now_ms - received_ms, 0)) END;

-- part wall_ms
-- If the clock has become unset since the arrival, the time of arrival stands in.
CASE WHEN :now_ms >= {clock_is_set} THEN :now_ms
   WHEN received_ms >= {clock_is_set} THEN received_ms ELSE 0 END;

-- part is_age_unknown
-- True after a reboot, if the clocks cannot tell how long the gateway was off.
boot <> :boot AND CASE
   WHEN :now_ms < max(received_ms, {clock_is_set}) THEN 1
   WHEN received_ms < {clock_is_set} THEN end_ms IS NULL
   ELSE :now_ms - :mono_ms < received_ms
    AND abs(received_ms - mono_ms - :now_ms + :mono_ms) > 60000 END;

-- part left_ms(boot, mono_ms, now_ms)
-- The time until the command expires, by its lifetime or its header expirytime.  It is NULL
-- if there is neither.  C has this rule as code, which test_deadline_rule.c compares with it.
(SELECT CASE WHEN ifnull(by_age, by_date) IS NULL THEN NULL
  WHEN {is_age_unknown} THEN 0
  ELSE min(ifnull(by_age, by_date), ifnull(by_date, by_age)) END
 FROM (SELECT end_ms,
  expires_ms - {age_ms} AS by_age,
  end_ms - {wall_ms} AS by_date
 FROM (SELECT (SELECT max(1, {date_ms})
  FROM json_each(iif(json_valid(headers), headers, NULL))
  WHERE key = 'expirytime') AS end_ms)));

-- statement time_left
-- It is 0 if the command has no deadline, and otherwise at least 1.
SELECT ifnull(max({left_ms}, 1), 0) AS ms
FROM inbox WHERE arrival = :arrival;

-- ---- choosing a command ----

-- part columns
arrival, source, id, topic, payload, content_type, key, key_version,
 previous_version, response_topic, correlation_data, headers, attempts,
 ifnull({left_ms} <= 0, 0) AS expired;

-- part is_first(consumer)
-- True if no older command with the key of row i is due.  SQLite uses the partial indexes
-- only if the query repeats their condition on `state`.
(key IS NULL OR NOT EXISTS (SELECT 1 FROM inbox AS e
 WHERE e.consumer = :consumer AND e.state IN ('due', 'deferred')
 AND e.state = 'due' AND e.arrival < i.arrival AND e.key = i.key));

-- part may_run
consumer = :consumer AND state IN ('due', 'deferred') AND state = 'due'
AND (due_ms IS NULL OR due_ms <= :mono_ms OR due_ms > :mono_ms + 86400000
 OR due_boot IS NOT :boot)
AND {is_first};

-- statement next
SELECT {columns}
FROM inbox AS i
WHERE {may_run}
ORDER BY arrival LIMIT 1;

-- statement next_from
SELECT {columns}
FROM inbox AS i
WHERE {may_run}
AND arrival >= :start ORDER BY arrival LIMIT 1;

-- statement queue
-- It has no row if the queue is short, or has commands that may become due unnoticed.
SELECT (SELECT value FROM outbox_meta WHERE key = 'inbox_repairs') AS repairs,
 (SELECT ifnull(max(arrival), 0) FROM inbox WHERE consumer = :consumer
  AND state IN ('due', 'deferred')) AS newest,
 (SELECT min(due_ms) FROM inbox WHERE consumer = :consumer AND due_boot = :boot
  AND due_ms > :since_ms AND state IN ('due', 'deferred')) AS retry_ms
FROM inbox_sum WHERE open_rows > 64 AND NOT EXISTS
 (SELECT 1 FROM inbox WHERE consumer = :consumer AND state = 'deferred');

-- statement first
-- The consumers in :names, by their oldest command, even if that must wait.
SELECT j.value AS name, (SELECT min(arrival) FROM inbox
 WHERE consumer = j.value AND state IN ('due', 'deferred')) AS first
FROM json_each(:names) AS j ORDER BY first NULLS LAST;

-- statement consumers
SELECT DISTINCT j.key AS name FROM outbox_meta AS m,
 json_each(iif(json_valid(m.value), m.value, NULL)) AS j
WHERE m.key > 'consumers/' AND m.key < 'consumers0' ORDER BY 1;

-- statement has_exec
SELECT min(j.value = 'exec') AS yes FROM outbox_meta AS m,
 json_each(iif(json_valid(m.value), m.value, NULL)) AS j
WHERE m.key > 'consumers/' AND m.key < 'consumers0' AND j.key = :consumer;

-- part crashes()
-- The number of recorded crashes in a row.
CASE error WHEN '{crashed}' THEN 1
 WHEN '{crashed_again}' THEN 2 ELSE 0 END;

-- statement age
-- It has no row if another process has taken the command.
SELECT ifnull(iif(boot IS :boot, :mono_ms - mono_ms, NULL), :mono_ms) AS ms,
 ifnull(error, '') AS error, {crashes} AS crashes
FROM inbox WHERE arrival = :arrival AND state = 'due' AND attempts = :stored;

-- part crash_reason
-- After a crash, the sender must not take a refusal to mean that nothing has happened.
iif({crashes}, '{crashed}', '');

-- statement refusal(arrival, max_attempts, limits_crashes, is_expired, lacks_deadline)
-- It has a row if a due command must become dead without an attempt.  The sender gets the
-- status and the reason.  Only an action's command can lack a deadline.
SELECT 'failed' AS status, {crash_reason} AS reason,
 '{crashed}, and it was the last attempt' AS error
FROM inbox WHERE arrival = :arrival
AND (attempts >= :max_attempts OR {crashes} = 2 AND :limits_crashes)
UNION ALL
SELECT 'expired', {crash_reason}, '{command_expired}'
FROM inbox WHERE arrival = :arrival AND :is_expired
UNION ALL
SELECT 'rejected', '{no_deadline}', '{no_deadline}' WHERE :lacks_deadline
LIMIT 1;

-- ---- ending an attempt ----
-- The clients assign `attempts`, because they may have counted an attempt in advance.  The
-- statements whose names begin with add_ add to it, for C and plain SQL.

-- part shrink()
-- A done command loses its payload, so that SQLite frees those pages.  The id, content hash
-- and result stay, to detect and answer a duplicate.  The topic stays for operators.
state = 'done', payload = NULL, content_type = NULL,
 response_topic = NULL, correlation_data = NULL, headers = NULL,
 expires_ms = NULL, due_boot = NULL, due_ms = NULL;

-- part as_done
{shrink}, processed_ms = :now_ms,
 boot = :boot, mono_ms = :mono_ms, error = NULL,
 result = iif(:reply IS NULL, NULL, :answer), reply = :reply;

-- part as_put_off(boot, mono_ms, delay_ms, error)
-- The delay ends at the command's deadline, so that an expired command does not hold up its
-- key.  It is not cut to less than a second, which rules out a busy loop.
due_boot = :boot,
 due_ms = :mono_ms + min(:delay_ms, max(1000, ifnull(iif(boot IS :boot,
  mono_ms + expires_ms - :mono_ms, NULL), :delay_ms))), error = :error;

-- part as_dead
state = 'dead', processed_ms = :now_ms,
 due_boot = NULL, due_ms = NULL, error = :error;

-- statement done
UPDATE inbox SET {as_done}, attempts = :attempts
WHERE arrival = :arrival;

-- statement put_off
UPDATE inbox SET attempts = :attempts, {as_put_off}
WHERE arrival = :arrival;

-- statement dead
UPDATE inbox SET {as_dead}, attempts = :attempts
WHERE arrival = :arrival;

-- statement add_done
UPDATE inbox SET {as_done},
 attempts = attempts + 1
WHERE arrival = :arrival AND state = 'due';

-- statement add_put_off
UPDATE inbox SET attempts = attempts + 1, {as_put_off}
WHERE arrival = :arrival AND state = 'due';

-- statement add_dead(arrival, now_ms, error, tried)
UPDATE inbox SET {as_dead}, attempts = attempts + :tried
WHERE arrival = :arrival AND state = 'due';

-- statement repack
-- A row that shrinks keeps its page, unless its key is assigned.
UPDATE inbox SET arrival = arrival
WHERE arrival = :arrival AND arrival < (SELECT max(arrival) FROM inbox);

-- ---- replies ----

-- statement create
-- The file of an earlier release may lack this table.
CREATE TABLE IF NOT EXISTS inbox_reply(n INTEGER PRIMARY KEY,
 total INTEGER NOT NULL, arrival INTEGER NOT NULL, consumer TEXT NOT NULL,
 id ANY NOT NULL, response_topic TEXT NOT NULL, correlation_data BLOB,
 headers TEXT, status TEXT, is_allowed INTEGER NOT NULL DEFAULT 0,
 kept_ms INTEGER NOT NULL, boot BLOB, mono_ms INTEGER, reply TEXT NOT NULL,
 payload ANY NOT NULL) STRICT;

-- statement keep
INSERT INTO inbox_reply(total, arrival, consumer, id, response_topic,
 correlation_data, headers, status, kept_ms, boot, mono_ms, reply, payload)
SELECT ifnull((SELECT total FROM inbox_reply ORDER BY n DESC LIMIT 1), 0)
 + length(CAST(:answer AS BLOB)) + ifnull(length(CAST(headers AS BLOB)), 0),
 arrival, consumer, id, response_topic, correlation_data, headers, :status,
 :now_ms, :boot, :mono_ms, :reply, :answer
FROM inbox
WHERE arrival = :arrival AND state = 'due' AND response_topic IS NOT NULL;

-- statement note_too_large
-- Without this note, the relay would warn that the handler has not replied.
UPDATE inbox SET error = '{reply_too_large}' WHERE arrival = :arrival;

-- ---- actions ----
-- actions/actions.h explains the protocol.

-- statement create_actions
-- The file of an earlier release may lack this table.
CREATE TABLE IF NOT EXISTS main.inbox_action(name TEXT PRIMARY KEY,
 is_registered INTEGER NOT NULL, checked_version INTEGER,
 runs INTEGER NOT NULL DEFAULT 0, arrival INTEGER, boot BLOB,
 mono_ms INTEGER) STRICT, WITHOUT ROWID;

-- statement has_actions
SELECT 1 FROM sqlite_master WHERE name = 'inbox_action';

-- statement unregister
-- :busy lists the actions that this process is running.
UPDATE inbox_action SET is_registered = 0, checked_version = NULL,
 mono_ms = iif(name IN (SELECT value FROM json_each(:busy)), mono_ms, NULL);

-- statement register(name)
INSERT INTO inbox_action(name, is_registered) VALUES (:name, 1)
ON CONFLICT DO UPDATE SET is_registered = 1;

-- statement registered
-- A name is checked once a relay has examined this very file for a restore.
SELECT name, checked_version IS (SELECT * FROM pragma_schema_version)
 AS is_checked
FROM inbox_action WHERE is_registered;

-- statement claim(arrival, mono_ms, left_ms)
-- Until the command begins, due_ms is its deadline.
UPDATE inbox SET state = 'claimed', attempts = 0, error = NULL,
 due_boot = zeroblob(16), due_ms = :mono_ms + :left_ms
WHERE arrival = :arrival;

-- part is_claimed()
consumer = 'commands' AND due_boot = zeroblob(16)
AND due_ms NOT NULL AND state = 'claimed';

-- part is_late
attempts = 0 AND (boot IS NOT :boot OR due_ms <= :mono_ms);

-- statement claimed
-- An interrupted command comes first.
SELECT arrival, topic, {is_late} AS is_late FROM inbox
WHERE {is_claimed} ORDER BY attempts = 0, arrival;

-- statement claimed_among
SELECT arrival, topic, {is_late} AS is_late FROM inbox NOT INDEXED
WHERE arrival IN (SELECT value FROM json_each(:arrivals))
AND {is_claimed} ORDER BY attempts = 0, arrival;

-- statement claimed_row
SELECT {columns}, received_ms
FROM inbox WHERE arrival = :arrival;

-- part was_restored(arrival)
-- True if the command was in a database that may have gone back in time (schema/restored.h).
-- An inbox that was created anew counts from 1 again, and so ends below the noted number.
EXISTS (SELECT 1 FROM outbox_meta WHERE key = 'inbox_restored'
 AND value BETWEEN :arrival AND (SELECT max(arrival) FROM inbox));

-- statement action_refusal(arrival, can_recover)
-- Like `refusal`, for a claimed command in a file that the relay has checked.  `recover` gets
-- three calls, since it may be what ends the process.  Another consumer's failure has a stored
-- reply only if it came before the action was registered.  The sender may have refunded the
-- command on that reply.
SELECT 'failed' AS status, '{restored}' AS reason, '{restored}' AS error
WHERE {was_restored}
UNION ALL
SELECT 'failed', '{action_interrupted}', '{action_interrupted}'
FROM inbox WHERE arrival = :arrival AND attempts > iif(:can_recover, 3, 0)
UNION ALL
SELECT 'rejected', '{denied}', '{denied}'
FROM inbox AS i CROSS JOIN inbox_dead_reply AS r CROSS JOIN inbox AS o
WHERE i.arrival = :arrival AND i.attempts = 0 AND o.arrival = r.arrival
AND r.arrival BETWEEN i.arrival - 32 AND i.arrival + 32
AND +o.consumer <> i.consumer AND +o.source = i.source AND +o.id = i.id
LIMIT 1;

-- statement count_attempt(arrival)
UPDATE inbox SET attempts = attempts + 1, due_ms = 0
WHERE arrival = :arrival;

-- statement mute_copies(arrival)
-- Other consumers must not answer for the action, even after a fallback.
UPDATE inbox SET response_topic = NULL
WHERE arrival BETWEEN :arrival - 32 AND :arrival + 32 AND +state = 'due'
AND (+source, +id) = (SELECT source, id FROM inbox WHERE arrival = :arrival);

-- statement count_run(name, arrival, boot, mono_ms)
UPDATE inbox_action SET runs = runs + 1, arrival = :arrival, boot = :boot,
 mono_ms = :mono_ms
WHERE name = :name;

-- statement unclaim
-- A restore may have made the command due, or given its number to another.
UPDATE inbox SET state = 'due', due_boot = NULL, due_ms = NULL
WHERE arrival = :arrival AND received_ms = :received_ms
AND state IN ('claimed', 'due') RETURNING 1;

-- ---- the clients' other statements ----

-- statement meta
SELECT value FROM outbox_meta WHERE key = :key;

-- statement pad
REPLACE INTO outbox_meta VALUES ('padding', randomblob(4096));
