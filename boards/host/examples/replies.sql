-- SPDX-License-Identifier: MIT
-- Statements for kept replies; docs/database-format.md has the parameters.
-- Split this file at each semicolon that ends a line.

-- create
CREATE TABLE IF NOT EXISTS inbox_reply(n INTEGER PRIMARY KEY,
 total INTEGER NOT NULL, arrival INTEGER NOT NULL, consumer TEXT NOT NULL,
 id ANY NOT NULL, response_topic TEXT NOT NULL, correlation_data BLOB,
 headers TEXT, status TEXT, is_allowed INTEGER NOT NULL DEFAULT 0,
 kept_ms INTEGER NOT NULL, boot BLOB, mono_ms INTEGER, reply TEXT NOT NULL,
 payload ANY NOT NULL) STRICT;

-- keep
INSERT INTO inbox_reply(total, arrival, consumer, id, response_topic,
 correlation_data, headers, status, kept_ms, boot, mono_ms, reply, payload)
SELECT ifnull((SELECT total FROM inbox_reply ORDER BY n DESC LIMIT 1), 0)
 + length(CAST(:answer AS BLOB)) + ifnull(length(CAST(headers AS BLOB)), 0),
 arrival, consumer, id, response_topic, correlation_data, headers, :status,
 :now_ms, :boot, :mono_ms, :reply, :answer
FROM inbox
WHERE arrival = :arrival AND state = 'due' AND response_topic IS NOT NULL;
