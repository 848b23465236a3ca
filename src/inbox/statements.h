/* SPDX-License-Identifier: MIT */
/* The texts and the SQL that C shares with the clients.  statements.sql explains them. */
#ifndef POSTBAG_SRC_INBOX_STATEMENTS_H
#define POSTBAG_SRC_INBOX_STATEMENTS_H

/* clang-format off */
/* BEGIN copy of src/inbox/statements.sql; make changes there. */
#define INBOX_CRASHED \
    "the process ended while the handler ran"
#define INBOX_CRASHED_AGAIN \
    "the process ended while the handler ran, twice in a row"
#define INBOX_COMMAND_EXPIRED \
    "expired: it was valid for a shorter time than it waited"
#define INBOX_REPLY_TOO_LARGE \
    "reply too large to store"
#define INBOX_RESTORED \
    "the database was restored"
#define INBOX_ACTION_INTERRUPTED \
    "the action was interrupted"
#define INBOX_NO_DEADLINE \
    "an action needs a deadline"
#define INBOX_DENIED \
    "another consumer has already answered"
#define INBOX_NO_RELAY \
    "no relay of release 0.13.0 or later was running"
#define INBOX_DATE_MS \
    " iif(value LIKE '____-__-___%:%'," \
    " round(86400000 * (julianday(iif(" \
    " value GLOB '*[+-][0-9][0-9][0-9][0-9]'," \
    " substr(upper(value), -2, -99) || ':' || substr(value, -2)," \
    " upper(value))) - 2440587.5)), NULL)"
#define INBOX_LEFT_MS(boot, mono_ms, now_ms) \
    " (SELECT CASE WHEN ifnull(by_age, by_date) IS NULL THEN NULL" \
    " WHEN boot <> " boot " AND CASE" \
    " WHEN " now_ms " < max(received_ms, 1704067200000) THEN 1" \
    " WHEN received_ms < 1704067200000 THEN end_ms IS NULL" \
    " ELSE " now_ms " - " mono_ms " < received_ms" \
    " AND abs(received_ms - mono_ms - " now_ms " + " mono_ms ") > 60000 END THEN 0" \
    " ELSE min(ifnull(by_age, by_date), ifnull(by_date, by_age)) END" \
    " FROM (SELECT end_ms," \
    " expires_ms - CASE WHEN boot IS " boot " THEN max(" mono_ms " - mono_ms, 0)" \
    " ELSE max(iif(boot IS NULL, 0, " mono_ms ")," \
    " iif(min(received_ms, " now_ms ") >= 1704067200000," \
    " " now_ms " - received_ms, 0)) END AS by_age," \
    " end_ms - CASE WHEN " now_ms " >= 1704067200000 THEN " now_ms \
    " WHEN received_ms >= 1704067200000 THEN received_ms ELSE 0 END AS by_date" \
    " FROM (SELECT (SELECT max(1, iif(value LIKE '____-__-___%:%'," \
    " round(86400000 * (julianday(iif(" \
    " value GLOB '*[+-][0-9][0-9][0-9][0-9]'," \
    " substr(upper(value), -2, -99) || ':' || substr(value, -2)," \
    " upper(value))) - 2440587.5)), NULL))" \
    " FROM json_each(iif(json_valid(headers), headers, NULL))" \
    " WHERE key = 'expirytime') AS end_ms)))"
#define INBOX_IS_FIRST(consumer) \
    " (key IS NULL OR NOT EXISTS (SELECT 1 FROM main.inbox AS e" \
    " WHERE e.consumer = " consumer " AND e.state IN ('due', 'deferred')" \
    " AND e.state = 'due' AND e.arrival < i.arrival AND e.key = i.key))"
#define INBOX_CRASHES \
    " CASE error WHEN 'the process ended while the handler ran' THEN 1" \
    " WHEN 'the process ended while the handler ran, twice in a row' THEN 2 ELSE 0 END"
#define STATEMENT_REFUSAL \
    " SELECT 'failed' AS status, iif(CASE error WHEN 'the process ended while the handler ran' THEN 1" \
    " WHEN 'the process ended while the handler ran, twice in a row' THEN 2 ELSE 0 END, 'the process ended while the handler ran', '') AS reason," \
    " 'the process ended while the handler ran, and it was the last attempt' AS error" \
    " FROM main.inbox WHERE arrival = ?1" \
    " AND (attempts >= ?2 OR CASE error WHEN 'the process ended while the handler ran' THEN 1" \
    " WHEN 'the process ended while the handler ran, twice in a row' THEN 2 ELSE 0 END = 2 AND ?3)" \
    " UNION ALL" \
    " SELECT 'expired', iif(CASE error WHEN 'the process ended while the handler ran' THEN 1" \
    " WHEN 'the process ended while the handler ran, twice in a row' THEN 2 ELSE 0 END, 'the process ended while the handler ran', ''), 'expired: it was valid for a shorter time than it waited'" \
    " FROM main.inbox WHERE arrival = ?1 AND ?4" \
    " UNION ALL" \
    " SELECT 'rejected', 'an action needs a deadline', 'an action needs a deadline' WHERE ?5" \
    " LIMIT 1"
#define INBOX_SHRINK \
    " state = 'done', payload = NULL, content_type = NULL," \
    " response_topic = NULL, correlation_data = NULL, headers = NULL," \
    " expires_ms = NULL, due_boot = NULL, due_ms = NULL"
#define INBOX_AS_PUT_OFF(boot, mono_ms, delay_ms, error) \
    " due_boot = " boot "," \
    " due_ms = " mono_ms " + min(" delay_ms ", max(1000, ifnull(iif(boot IS " boot "," \
    " mono_ms + expires_ms - " mono_ms ", NULL), " delay_ms "))), error = " error
#define STATEMENT_ADD_DEAD \
    " UPDATE main.inbox SET state = 'dead', processed_ms = ?2," \
    " due_boot = NULL, due_ms = NULL, error = ?3, attempts = attempts + ?4" \
    " WHERE arrival = ?1 AND state = 'due'"
#define STATEMENT_REGISTER \
    " INSERT INTO main.inbox_action(name, is_registered) VALUES (?1, 1)" \
    " ON CONFLICT DO UPDATE SET is_registered = 1"
#define STATEMENT_CLAIM \
    " UPDATE main.inbox SET state = 'claimed', attempts = 0, error = NULL," \
    " due_boot = zeroblob(16), due_ms = ?2 + ?3" \
    " WHERE arrival = ?1"
#define INBOX_IS_CLAIMED \
    " consumer = 'commands' AND due_boot = zeroblob(16)" \
    " AND due_ms NOT NULL AND state = 'claimed'"
#define INBOX_WAS_RESTORED(arrival) \
    " EXISTS (SELECT 1 FROM main.outbox_meta WHERE key = 'inbox_restored'" \
    " AND value BETWEEN " arrival " AND (SELECT max(arrival) FROM main.inbox))"
#define STATEMENT_ACTION_REFUSAL \
    " SELECT 'failed' AS status, 'the database was restored' AS reason, 'the database was restored' AS error" \
    " WHERE EXISTS (SELECT 1 FROM main.outbox_meta WHERE key = 'inbox_restored'" \
    " AND value BETWEEN ?1 AND (SELECT max(arrival) FROM main.inbox))" \
    " UNION ALL" \
    " SELECT 'failed', 'the action was interrupted', 'the action was interrupted'" \
    " FROM main.inbox WHERE arrival = ?1 AND attempts > iif(?2, 3, 0)" \
    " UNION ALL" \
    " SELECT 'rejected', 'another consumer has already answered', 'another consumer has already answered'" \
    " FROM main.inbox AS i CROSS JOIN main.inbox_dead_reply AS r CROSS JOIN main.inbox AS o" \
    " WHERE i.arrival = ?1 AND i.attempts = 0 AND o.arrival = r.arrival" \
    " AND r.arrival BETWEEN i.arrival - 32 AND i.arrival + 32" \
    " AND +o.consumer <> i.consumer AND +o.source = i.source AND +o.id = i.id" \
    " LIMIT 1"
#define STATEMENT_COUNT_ATTEMPT \
    " UPDATE main.inbox SET attempts = attempts + 1, due_ms = 0" \
    " WHERE arrival = ?1"
#define STATEMENT_MUTE_COPIES \
    " UPDATE main.inbox SET response_topic = NULL" \
    " WHERE arrival BETWEEN ?1 - 32 AND ?1 + 32 AND +state = 'due'" \
    " AND (+source, +id) = (SELECT source, id FROM main.inbox WHERE arrival = ?1)"
#define STATEMENT_COUNT_RUN \
    " UPDATE main.inbox_action SET runs = runs + 1, arrival = ?2, boot = ?3," \
    " mono_ms = ?4" \
    " WHERE name = ?1"
/* END copy */
/* clang-format on */

#endif
