# SPDX-License-Identifier: MIT
"""Builds the tables of a sample application in Postbag's database.  They have
varied schemas, and use the application's own collations and functions."""
import contextlib
import json
import sqlite3


def table(columns, more="", options=""):
    return f"CREATE TABLE @({columns}) {options}; {more}; FILL;"


def edit(old, new, name="#"):
    """Returns SQL that edits a stored definition without validating it."""
    return (f"PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql ="
            f" replace(sql, '{old}', '{new}') WHERE name = '{name}';"
            " PRAGMA writable_schema = RESET;")


# Sample schemas that use only SQLite's built-in features.  In their SQL, `@`
# stands for the table's quoted name, and `#` for its bare name.  `FILL` stands
# for an INSERT that puts a unique text into column `a`, any value into column
# `b`, and JSON into column `c`.
BUILT_IN = {
    "no key": table("a, b, c"),
    "json": table("a, b, c CHECK (json_valid(c)), d AS (c ->> 'n') STORED",
                  "CREATE INDEX `#i` ON @(json_extract(c, '$.n'))"),
    "autoincrement": table("n INTEGER PRIMARY KEY AUTOINCREMENT, a, b, c"),
    "strict": table("a TEXT COLLATE NOCASE PRIMARY KEY, b ANY, c TEXT, d TEXT"
                    " AS (a || c) UNIQUE", options="STRICT, WITHOUT ROWID"),
    "ignored check": table("a, b, c, CHECK (length(a) < 9)"),
    "failing column": table("a, b, c, d AS (trim(a))") + edit("trim", "json"),
    "quoted strings": table("a CHECK (a <> 'x'), b, c")
    + edit("''x''", '"x"'),
    "added column": table("a, b, c") + "ALTER TABLE @ ADD d DEFAULT 7;",
    "rowid names": table("a, b, c, rowid, oid"),
    "foreign key": table("a REFERENCES nowhere(x), b, c"),
    "broken view": "CREATE VIEW @ AS SELECT own(x) FROM nowhere;",
    "trigger": table("a, b, c, d DEFAULT (own('x'))",
                     "CREATE TRIGGER @ AFTER INSERT ON @ BEGIN"
                     " SELECT own(new.a) COLLATE backwards; END"),
    "fts4": "CREATE VIRTUAL TABLE @ USING fts4(a, b, c); FILL;",
    "fts5": "CREATE VIRTUAL TABLE @ USING fts5(a, b, c); FILL;",
    "tokenizer": "CREATE VIRTUAL TABLE @ USING fts5(a, b, c, tokenize=ascii);"
    "FILL;" + edit("ascii", "own"),
    "rtree": "CREATE VIRTUAL TABLE @ USING rtree(id, x, y);"
    "INSERT INTO @ SELECT rowid, rowid, rowid + 2 FROM source;",
    "module": "CREATE VIRTUAL TABLE @ USING fts5(a, b, c); FILL;"
    + edit("USING fts5", "USING own"),
    "our names": "CREATE TABLE outbox_frozen(a); CREATE TABLE"
    " postbag_rebuild(a); INSERT INTO outbox_frozen VALUES (1); CREATE TRIGGER"
    " outbox_audit AFTER INSERT ON outbox BEGIN SELECT 1; END; CREATE TRIGGER"
    " inbox_key AFTER DELETE ON outbox_frozen BEGIN SELECT 1; END;",
}
OWN = {
    "index collation": table(
        "a, b, c", "CREATE INDEX `#i` ON @(b COLLATE backwards DESC, a);"
        "CREATE UNIQUE INDEX `#j` ON @(c, a COLLATE backwards)"),
    "column collation": table(
        "a COLLATE backwards PRIMARY KEY, b COLLATE backwards, c, d REAL"
        " DEFAULT 2, UNIQUE (b DESC, d, a), UNIQUE (c, a COLLATE BINARY)"),
    "key collation": table(
        "b, a COLLATE backwards UNIQUE, c COLLATE backwards, d AS (own(a)),"
        " PRIMARY KEY (c DESC, a)", "CREATE INDEX `#i` ON @(b)",
        "WITHOUT ROWID") + "ALTER TABLE @ ADD e DEFAULT 7;",
    "index function": table(
        "a PRIMARY KEY, b, c", "CREATE INDEX `#i` ON @(own(b), c DESC);"
        "CREATE INDEX `#j` ON @(b) WHERE own(a) > '5'", "WITHOUT ROWID"),
    "check function": table("a UNIQUE CHECK (own(a) <> ''), b, c,"
                            " n INTEGER PRIMARY KEY AUTOINCREMENT"),
    "column function": table(
        "v AS (own(a)) NOT NULL UNIQUE, a, s AS (own(c)) STORED, b, c",
        "CREATE INDEX `#i` ON @(s, v)"),
    "replaced collation": table("a COLLATE RTRIM UNIQUE, b, c",
                                "CREATE INDEX `#i` ON @(c COLLATE RTRIM)"),
    "replaced function": table("a, b, c", "CREATE INDEX `#i` ON @(upper(a))"),
}
NAMES = ("t", "outbox_", "inbox", "Outbox ", 'a "b" %s;', "größe", "select.")


def backwards(a, b):
    a, b = a[::-1].lower(), b[::-1].lower()
    return (a > b) - (a < b)


def connect(path):
    db = sqlite3.connect(path, isolation_level=None, timeout=30)
    db.create_collation("backwards", backwards)
    db.create_collation("RTRIM", backwards)
    db.create_function("own", 1, lambda x: x and str(x)[::-1],
                       deterministic=True)
    db.create_function("upper", 1, str.upper, deterministic=True)
    db.executescript("PRAGMA synchronous = OFF;"
                     "PRAGMA ignore_check_constraints = ON")
    return contextlib.closing(db)


def create(db, script, name, random, count):
    def text():
        return "".join(random.choices("aAbBé' ", k=random.choice((1, 2, 40))))

    def value():
        return random.choice((None, random.getrandbits(63), random.random(), 2,
                              2.0, text(), text(), text() * 40, b"\0a"))

    db.execute("CREATE TEMP TABLE source(a, b, c)")
    db.executemany("INSERT INTO source VALUES (?, ?, ?)", [
        (f"{text()}{n}", value(), json.dumps({"n": random.choice("aAbBc")}))
        for n in range(count)])
    db.executescript(script.replace(
        "FILL", "INSERT INTO @(a, b, c) SELECT * FROM source;"
        "DELETE FROM @ WHERE a GLOB '*[09]'").replace(
            "@", "`#`").replace("#", name) + "DROP TABLE source")


def objects(db):
    return set(db.execute(
        "SELECT type, name, tbl_name, sql, rootpage > 0 FROM sqlite_schema"))


def rows(db, name):
    """Returns a table's rows as sorted strings that show the stored values,
    their types, and the rowid if the table has one."""
    columns = [f"`{column}`" for column, in db.execute(
        "SELECT name FROM pragma_table_xinfo(?) WHERE hidden <> 2", [name])]
    if not (name.startswith("sqlite_") or db.execute(
            "SELECT * FROM pragma_index_xinfo(?)", [name]).fetchall()):
        columns.append("_rowid_")
    return sorted(map(repr, db.execute(
        f"SELECT {','.join(columns)} FROM `{name}`")))


def integrity(db, name):
    try:
        return db.execute(f"PRAGMA integrity_check(`{name}`)").fetchall()
    # The sample schema "failing column" makes the check itself fail.
    except sqlite3.OperationalError as error:
        return str(error)


def snapshot(path, ours):
    """Returns the database's settings, schema and rows, without the objects in
    `ours`."""
    with connect(path) as db:
        found = {name: db.execute(f"PRAGMA {name}").fetchall() for name in (
            "user_version", "application_id", "page_size", "auto_vacuum")}
        for kind, name, _, sql, is_stored in objects(db) - ours:
            found[kind, name] = sql
            if kind == "table" and is_stored:
                found["rows", name] = rows(db, name)
                found["integrity", name] = integrity(db, name)
        return found
