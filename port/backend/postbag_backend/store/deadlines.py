# SPDX-License-Identifier: MIT
"""Finds the latest deadline that a gateway can have got with a command.

An application may lower `expires_ms` to end the resends, but the gateway keeps
the deadline of its copy. So a trigger saves the old value, whatever `sends`
says, which a restore can reset.
"""
import contextlib
import logging
from collections.abc import Iterable

from ..db.database import Database, json_array
from ..db.sqlite import Sqlite
from ..model import Error

NEVER = 2**62  # stands for NULL
OLD = f"coalesce(OLD.expires_ms, {NEVER})"
TRIGGER = f"""CREATE TRIGGER postbag_deadline_lowered
AFTER UPDATE OF expires_ms ON postbag_command FOR EACH ROW
WHEN (NEW.expires_ms < {OLD})"""
SQLITE = [f"""{TRIGGER} BEGIN INSERT INTO postbag_deadline
  VALUES (OLD.id, {OLD}) ON CONFLICT DO NOTHING; END"""]
# The function has its owner's rights, so a writer needs none on the table.
POSTGRESQL = [
    f"""CREATE OR REPLACE FUNCTION postbag_deadline_note() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$ BEGIN
      EXECUTE 'INSERT INTO ' || quote_ident(TG_TABLE_SCHEMA)
        || '.postbag_deadline VALUES ($1, $2) ON CONFLICT DO NOTHING'
        USING OLD.id, {OLD};
      RETURN NULL;
    END $$""",
    "REVOKE ALL ON FUNCTION postbag_deadline_note() FROM PUBLIC",
    f"{TRIGGER} EXECUTE FUNCTION postbag_deadline_note()"]
# The function expects both tables in one schema. But an upgrade adds its
# tables to the first schema of the search path, which may have changed.
SHARE_SCHEMA = """SELECT 1 FROM pg_class AS c JOIN pg_class AS d
USING (relnamespace) WHERE c.oid = to_regclass('postbag_command')
AND d.oid = to_regclass('postbag_deadline')"""
# No command is sent after its deadline. So if that seems to have happened, the
# deadline was lowered before the trigger existed.
LATEST = f"""
SELECT id, nullif(max(ms), {NEVER}) FROM (
  SELECT id, coalesce(expires_ms, {NEVER}) AS ms, last_sent_ms
  FROM postbag_command WHERE id {{among}} UNION ALL
  SELECT id, expires_ms, NULL FROM postbag_deadline WHERE id {{among}}) AS d
GROUP BY id HAVING max(ms) > coalesce(max(last_sent_ms), 0)"""
log = logging.getLogger(__name__)


def create_trigger(db: Database) -> None:
    """A restore of an older dump drops the trigger, but not the table. A role
    that may not create the trigger leaves it to the owner's `init`."""
    if _has_trigger(db):
        return
    if isinstance(db, Sqlite):
        _attempt(db, SQLITE)
    elif db.run(SHARE_SCHEMA):
        # While it waits for an open transaction, all new inserts wait too.
        db.run("SAVEPOINT postbag; SET LOCAL lock_timeout = 1000")
        try:
            _attempt(db, POSTGRESQL)
        except Exception as error:
            db.run("ROLLBACK TO postbag")
            log.warning("the back end shows no deadlines of commands until"
                        " you run `init` again: %s", error)


def read(db: Database, ids: Iterable[str]) -> dict[str, int | None]:
    """None means that a command has no deadline. A command is left out if its
    deadline is not known, as for a role that may not read the table."""
    among = json_array(map(str, ids))
    with contextlib.suppress(Error), db.transaction(write=False):
        if _has_trigger(db):
            return {each: ms for each, ms in db.run(LATEST, among, among)}
    return {}


def _attempt(db: Database, statements: list[str]) -> None:
    with db.attempt():
        for statement in statements:
            db.run(statement)


def _has_trigger(db: Database) -> bool:
    source = ("sqlite_schema WHERE name" if isinstance(db, Sqlite) else
              "pg_trigger WHERE tgrelid = to_regclass('postbag_command')"
              " AND tgname")
    return bool(db.run(f"SELECT 1 FROM {source} = 'postbag_deadline_lowered'"))
