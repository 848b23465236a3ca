-- SPDX-License-Identifier: MIT
-- The --max-silence of each consumer that has one.
CREATE TABLE postbag_silence(
  consumer text PRIMARY KEY,
  limit_ms bigint NOT NULL);

-- A gateway that an older release has registered has no row.
CREATE TABLE postbag_first_contact(
  gateway integer PRIMARY KEY,
  first_ms bigint NOT NULL DEFAULT ({now}));

-- The silence of a gateway that is away counts only up to its last contact.
CREATE VIEW postbag_activity AS
SELECT name AS gateway, message_ms, coalesce(
  CASE WHEN online THEN {now} ELSE contact_ms END - coalesce(message_ms,
    (SELECT first_ms FROM postbag_first_contact WHERE gateway = number), 0)
  > (SELECT min(limit_ms) FROM postbag_silence
    WHERE consumer IN (SELECT name FROM postbag_consumer)),
  false) AS no_messages
FROM postbag_presence;
