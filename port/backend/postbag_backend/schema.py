# SPDX-License-Identifier: MIT
"""Creates the tables and checks their version."""
import time
from importlib import resources

from .database import Database
from .model import Error

VERSION = 1


def create(db: Database) -> None:
    with db.transaction():
        while not db.try_lock("schema"):
            time.sleep(0.05)
        if not db.has_table("postbag_version"):
            script = resources.files("postbag_backend") / "schema.sql"
            for statement in script.read_text("utf-8").split(";\n")[:-1]:
                db.run(statement)
            db.run("INSERT INTO postbag_version VALUES (?)", VERSION)
    check(db)


def check(db: Database) -> None:
    with db.transaction(write=False):
        if not db.has_table("postbag_version"):
            raise Error("the database has no tables of postbag-backend;"
                        " check --db, or create them with `init` or `run`")
        (version,), = db.run("SELECT max(version) FROM postbag_version")
    if version != VERSION:
        raise Error(f"the tables have version {version}, but this"
                    f" postbag-backend supports only version {VERSION}")
