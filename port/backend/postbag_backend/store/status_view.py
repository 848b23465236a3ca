# SPDX-License-Identifier: MIT
"""Adds the losses to the public view postbag_status. Its columns stay as they
are, and workers of earlier releases do not read it."""
import logging

from ..db.database import Database
from ..db.sqlite import Sqlite
from .losses import SEVERITIES

# This is postbag_judged, with `may_lack` and the severity of each loss.
WITH_LOSSES = f"""
SELECT j.gateway, CASE WHEN l.severity > j.severity THEN l.severity
    ELSE j.severity END AS severity,
  online, contact_ms, backlog, waiting_commands, unknown_commands,
  dead_letters, CASE WHEN l.severity = 1 THEN trim(problems || ' may_lack')
    ELSE problems END AS problems, health
FROM postbag_judged AS j
LEFT JOIN ({SEVERITIES}) AS l ON l.gateway = j.gateway"""
VIEW = f"""VIEW postbag_status AS SELECT * FROM ({WITH_LOSSES}) AS gateways
ORDER BY severity DESC, online, coalesce(backlog, 0) DESC,
  waiting_commands DESC, coalesce(contact_ms, 0), gateway"""
POSTGRESQL = """
SELECT pg_get_viewdef(oid), reloptions IS NULL
  AND relnamespace = to_regnamespace(quote_ident(current_schema()))
FROM pg_class WHERE oid = to_regclass('postbag_status')"""
OUTDATED = "the view postbag_status omits may_lack"
log = logging.getLogger(__name__)


def update(db: Database) -> None:
    """Keeps the view's grants, and the application's views that use it."""
    if not isinstance(db, Sqlite):
        _update_postgresql(db)
    elif db.run("SELECT 1 FROM sqlite_schema WHERE name = 'postbag_status'"
                " AND NOT instr(sql, 'postbag_loss')"):
        db.run("DROP VIEW postbag_status")
        db.run(f"CREATE {VIEW}")


def _update_postgresql(db: Database) -> None:
    """Neither a reader's lock nor a missing right may stop a worker."""
    (text, is_as_created), = db.run(POSTGRESQL)
    if "postbag_loss" in text:
        return
    if not is_as_created:
        log.warning("%s, since it has options or another schema", OUTDATED)
        return
    db.run("SAVEPOINT postbag; SET LOCAL lock_timeout = 1000")
    try:
        db.run(f"CREATE OR REPLACE {VIEW}")
    except Exception as error:
        db.run("ROLLBACK TO postbag")
        log.warning("%s until its owner runs `init`: %s", OUTDATED, error)
