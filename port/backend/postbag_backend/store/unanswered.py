# SPDX-License-Identifier: MIT
"""Decides when a command is *ignored*: an online gateway has left it
unanswered for a minute. Its name then holds up no other command without a key.

A gateway that loses power counts as online until its last will comes, minutes
later. So one that takes requests must first answer a *probe*.
"""
import secrets

from ..db.database import Database
from ..protocol import remote

TIMEOUT_MS = 60_000
# The broker can lose a command for a gateway that has nothing to say. Each
# send beyond these needs a sign of life.
SENDS_WITHOUT_CONTACT = 4
LEAST_SENDS = 3  # These show that a worker has run during the minute.
# A gateway without health reports has no last will, so these sends must show
# that it is there. That matters only if an unsent command would be overtaken,
# since the broker keeps the order.
SENDS_WITHOUT_WILL = SENDS_WITHOUT_CONTACT + 2
# These end the wait for a gateway that never stays for a minute, or answers no
# probe.
MOST_SENDS = SENDS_WITHOUT_CONTACT + 3
PROBE = "inspect"
PROMPT_MS = 15_000  # A later answer to a probe may follow an outage.
STEP_PROBES = 200

# These conditions are for a waiting command `c` of the online gateway `g`.
KEYLESS = """SELECT 1 FROM postbag_command AS n
  WHERE n.gateway = c.gateway AND n.state = 'waiting' AND n.key IS NULL"""
IS_OVERDUE = f"""c.first_sent_ms <= {{now}} - {TIMEOUT_MS}
  AND c.sends >= {LEAST_SENDS}
  AND (health IS NOT NULL OR c.sends >= {SENDS_WITHOUT_WILL}
    OR NOT EXISTS ({KEYLESS}
      AND n.name = coalesce(c.key, c.name) AND n.sends = 0))
  AND NOT EXISTS (SELECT 1 FROM postbag_return AS r
    WHERE r.gateway = g.number AND returned_ms > {{now}} - {TIMEOUT_MS})"""
NEEDS_PROBE = f"""EXISTS (SELECT 1 FROM postbag_inbox_mark AS m
    WHERE m.gateway = c.gateway AND mark <> '')
  AND NOT EXISTS (SELECT 1 FROM postbag_request AS q
    WHERE q.gateway = c.gateway AND q.reply IS NOT NULL
    AND q.first_sent_ms >= c.first_sent_ms + {TIMEOUT_MS}
    AND q.settled_ms < q.first_sent_ms + {PROMPT_MS})"""
IS_LONG_IGNORED = f"c.sends >= {MOST_SENDS}"
IS_IGNORED = f"""CASE WHEN {IS_LONG_IGNORED} THEN true
  WHEN {IS_OVERDUE} THEN NOT ({NEEDS_PROBE}) ELSE false END"""
UNPROBED = f"""
SELECT DISTINCT gateway
FROM postbag_command AS c JOIN postbag_presence AS g ON g.name = gateway
WHERE state = 'waiting' AND online AND NOT {IS_LONG_IGNORED}
  AND {IS_OVERDUE} AND {NEEDS_PROBE}
  AND NOT EXISTS (SELECT 1 FROM postbag_request AS q
    WHERE q.gateway = c.gateway AND q.name = '{PROBE}'
    AND (q.state = 'waiting' OR q.settled_ms > {{now}} - {TIMEOUT_MS}))
  AND (c.key IS NULL OR EXISTS ({KEYLESS} AND n.name = c.key))
  AND EXISTS ({KEYLESS} AND n.name <> coalesce(c.key, c.name))
LIMIT {STEP_PROBES}"""


def probe(db: Database) -> None:
    """Probes the gateways on which an overdue command holds up another name.
    Call this with the senders' lock."""
    if names := db.run(UNPROBED):
        db.insert("postbag_request", "id, gateway, name, payload", [
            (remote.ID_PREFIX + secrets.token_hex(8), name, PROBE, b"{}")
            for name, in names])
