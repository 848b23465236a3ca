# SPDX-License-Identifier: MIT
"""Creates the triggers that note what an application does to its commands."""
import logging
from dataclasses import dataclass

from ..db.database import Database
from ..db.sqlite import Sqlite

# A function expects both tables in one schema. But an upgrade adds its tables
# to the first schema of the search path, which may have changed.
SHARE_SCHEMA = """SELECT 1 FROM pg_class AS c JOIN pg_class AS d
USING (relnamespace) WHERE c.oid = to_regclass('postbag_command')
AND d.oid = to_regclass(?)"""
log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Trigger:
    """Inserts a row into a table, after a change of postbag_command."""
    name: str
    event: str
    condition: str
    table: str
    columns: str  # in brackets, or empty for all
    values: tuple[str, ...]
    without_it: str  # for the warning

    def create(self, db: Database) -> None:
        """A restore of an older dump drops the trigger, but not the table. A
        role that may not create the trigger leaves it to the owner's
        `init`."""
        if self.exists(db):
            return
        start = (f"CREATE TRIGGER {self.name}\nAFTER {self.event}"
                 f" ON postbag_command FOR EACH ROW\nWHEN ({self.condition})")
        if isinstance(db, Sqlite):
            insert = self._insert("\n  ", ", ".join(self.values))
            _attempt(db, [f"{start} BEGIN INSERT INTO {insert}; END"])
        elif db.run(SHARE_SCHEMA, self.table):
            # While it waits for an open transaction, all new inserts wait too.
            db.run("SAVEPOINT postbag; SET LOCAL lock_timeout = 1000")
            try:
                _attempt(db, self._with_function(start))
            except Exception as error:
                db.run("ROLLBACK TO postbag")
                log.warning("%s until you run `init` again: %s",
                            self.without_it, error)

    def exists(self, db: Database) -> bool:
        """Whether the database has this trigger."""
        source = ("sqlite_schema WHERE name" if isinstance(db, Sqlite) else
                  "pg_trigger WHERE tgrelid = to_regclass('postbag_command')"
                  " AND tgname")
        return bool(db.run(f"SELECT 1 FROM {source} = '{self.name}'"))

    def _insert(self, blank: str, values: str) -> str:
        """The blank keeps the text of a released trigger as it was."""
        return (f"{self.table}{self.columns}{blank}VALUES ({values})"
                " ON CONFLICT DO NOTHING")

    def _with_function(self, start: str) -> list[str]:
        """The function has its owner's rights, so a writer of commands needs
        none on the table."""
        function = f"{self.table}_note()"
        insert = self._insert(" ", ", ".join(
            f"${n + 1}" for n in range(len(self.values))))
        return [f"""CREATE OR REPLACE FUNCTION {function} RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$ BEGIN
      EXECUTE 'INSERT INTO ' || quote_ident(TG_TABLE_SCHEMA) || '.{insert}'
        USING {", ".join(self.values)};
      RETURN NULL;
    END $$""",
                f"REVOKE ALL ON FUNCTION {function} FROM PUBLIC",
                f"{start} EXECUTE FUNCTION {function}"]


def _attempt(db: Database, statements: list[str]) -> None:
    with db.attempt():
        for statement in statements:
            db.run(statement)
