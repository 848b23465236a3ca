-- SPDX-License-Identifier: MIT
-- The first part of status_view.GATEWAYS. Release 0.13.0 reads this view and
-- adds the second part itself, so a new problem does not belong here.
CREATE VIEW postbag_judged AS
WITH counts AS (
  SELECT gateway, count(*) FILTER (WHERE kind = 'waiting') AS waiting,
    count(*) FILTER (WHERE kind = 'unknown') AS unknown,
    count(*) FILTER (WHERE kind = 'dead') AS dead,
    count(*) FILTER (WHERE kind = 'postponed') AS postponed,
    count(*) FILTER (WHERE kind = 'lost') AS lost
  FROM (
    SELECT gateway, state AS kind FROM postbag_command WHERE state = 'waiting'
    UNION ALL SELECT gateway, state FROM postbag_command WHERE state = 'unknown'
    UNION ALL SELECT gateway, 'dead' FROM postbag_dead
    UNION ALL SELECT gateway, 'dead' FROM postbag_consumer_dead
    UNION ALL SELECT gateway, 'postponed' FROM postbag_postponed
    UNION ALL SELECT gateway, 'lost' FROM postbag_gap WHERE lost) AS things
  GROUP BY gateway),
facts AS (
  SELECT name AS gateway, online, contact_ms, backlog, health, critical,
    problems, unprotected_ms > {now} - 86400000 AS unprotected,
    shared AND message_ms > coalesce(asked_ms, 0) + 86400000 AS no_receipts,
    waiting, unknown, dead, postponed, lost
  FROM postbag_presence LEFT JOIN counts ON gateway = name
  UNION ALL
  SELECT gateway, false, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
    waiting, unknown, dead, postponed, lost
  FROM counts
  WHERE NOT EXISTS (SELECT 1 FROM postbag_gateway WHERE name = gateway))
SELECT gateway,
  CASE WHEN critical THEN 2
    WHEN NOT online OR dead + unknown + postponed + lost > 0 OR no_receipts
      OR unprotected OR problems <> '' THEN 1 ELSE 0 END AS severity,
  online, contact_ms, backlog, coalesce(waiting, 0) AS waiting_commands,
  coalesce(unknown, 0) AS unknown_commands, coalesce(dead, 0) AS dead_letters,
  trim(
    CASE WHEN online THEN '' ELSE 'away ' END ||
    CASE WHEN dead > 0 THEN 'dead_letters ' ELSE '' END ||
    CASE WHEN unknown > 0 THEN 'unknown_commands ' ELSE '' END ||
    CASE WHEN no_receipts THEN 'no_receipts ' ELSE '' END ||
    CASE WHEN unprotected THEN 'unprotected ' ELSE '' END ||
    CASE WHEN postponed > 0 THEN 'postponed ' ELSE '' END ||
    CASE WHEN lost > 0 THEN 'lost_confirmed ' ELSE '' END ||
    coalesce(problems, '')) AS problems, health
FROM facts;
