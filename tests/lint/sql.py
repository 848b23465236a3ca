#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Checks that every SQL statement in Postbag's core compiles.

    sql.py CC [ROOT]

Postbag compiles a statement only at its first use, so a broken statement could
hide in code that rarely runs.

This script searches the preprocessed sources for calls of the functions in
src/db/query.h.  It compiles each call's SQL against docs/schema.sql.  It also
checks that the call binds as many values as the SQL has parameters, and that
docs/schema.sql has each table and index that the gateway's code creates.  If
it finds faults, it prints them and exits with 1.
"""
import ast
import contextlib
import re
import sqlite3
import subprocess
import sys
from pathlib import Path

# Only these folders may build SQL text at run time, which this script cannot
# check.  Their own tests run each such statement.
BUILT_AT_RUN_TIME = re.compile(r"src/(db|recovery)/")
# These create only scratch tables, or tables in another kind of database.
NOT_IN_SCHEMA = re.compile(r"src/recovery/|src/cli/cmd/bench|port/backend/")
CREATE = re.compile(r"CREATE (?:TABLE|VIEW|(?:UNIQUE )?INDEX)"
                    r" (?:IF NOT EXISTS )?(?:main\.)?(\w+)[ (]")

LITERAL = r'"(?:\\.|[^"\\])*"'
LITERALS = rf"(?:{LITERAL}\s*)+"
CALL = re.compile(r"\bpostbag__sql_(run|find|select)\((?!\s*struct)")
TOKEN = re.compile(rf"{LITERAL}|[][(){{}},]")


def preprocess(cc, root, path):
    """Returns a source file after preprocessing.  Character constants are
    replaced by 0, because a quote in one would look like the start of a
    string."""
    code = subprocess.check_output(
        [cc, "-E", "-P", "-Isrc", "-Isrc/cli", "-Iport/app",
         "-Iinclude", path],
        cwd=root, text=True)
    return re.sub(rf"({LITERAL})|'(?:\\.|[^'\\])+'",
                  lambda match: match[1] or "0", code)


def value(literals):
    return "".join(map(ast.literal_eval, re.findall(LITERAL, literals)))


def arguments(code, start):
    """Yields the text of each argument of a C call.  `start` is the offset in
    `code` just after the call's opening parenthesis."""
    depth = 0
    for token in TOKEN.finditer(code, start):
        if depth == 0 and token[0] in ",)":
            yield code[start:token.start()].strip()
            start = token.end()
            if token[0] == ")":
                return
        depth += (token[0] in "([{") - (token[0] in ")]}")


def texts(expression, code):
    """Returns the SQL texts that a C expression can have.  It may be a string
    literal, a conditional (?:) between literals, or the name of a constant
    string.  Returns [] for any other expression."""
    if re.fullmatch(r"\w+", expression):
        constant = re.search(
            rf"const char {expression}\[\] =\s*({LITERALS});", code)
        return [value(constant[1])] if constant else []
    choice = rf'(?:[^"?]*\?\s*{LITERALS}:\s*)*{LITERALS}'
    if re.fullmatch(choice, expression):
        return [value(text) for text in re.findall(LITERALS, expression)]
    return []


def parameter_count(rest):
    """Returns how many SQL parameters the C arguments in `rest` bind, or None
    if the number is known only at run time."""
    if "SQL_ARG_COLUMNS" in rest:
        return None
    return sum("SQL_ARG_" in arg and arg != "SQL_ARG_TO" for arg in rest)


def make_database(root, sources):
    """Returns an in-memory database to compile statements against.  It has the
    tables of docs/schema.sql, and the scratch tables of the C sources."""
    db = sqlite3.connect(":memory:")
    schema = (root / "docs/schema.sql").read_text("utf-8")
    db.executescript(schema.split("\n-- max_rows")[0])
    db.create_function("postbag_json", 1, str)
    db.execute("CREATE TABLE app(id INTEGER PRIMARY KEY AUTOINCREMENT)")
    # The code that rebuilds a damaged database writes to SQLite's schema
    # table. Its statements compile only with this pragma.
    db.execute("PRAGMA writable_schema=ON")
    for code in sources.values():
        for text in map(value, re.findall(LITERALS, code)):
            if re.match(r"CREATE (TEMP )?TABLE [^%]*$", text):
                with contextlib.suppress(sqlite3.Error):
                    db.executescript(text)
    return db


def missing_from_schema(root: Path) -> list[str]:
    """Returns a fault for each definition that docs/schema.sql lacks."""
    shown = CREATE.findall((root / "docs/schema.sql").read_text("utf-8"))
    faults = []
    for path in sorted([*root.glob("src/**/*"), *root.glob("port/**/*")]):
        name = str(path.relative_to(root))
        if (path.is_file() and path.suffix in (".c", ".h", ".py", ".js")
                and not NOT_IN_SCHEMA.match(name)):
            joined = re.sub(r'"[\s\\]*"', "", path.read_text("utf-8"))
            faults += [f"{name}: docs/schema.sql lacks {created}"
                       for created in CREATE.findall(joined)
                       if created not in shown]
    return faults


def fault(db, text, count):
    if count is None:
        count = max(map(int, re.findall(r"\?(\d+)", text)), default=0)
    try:
        db.execute("EXPLAIN " + text, [None] * count)
    except sqlite3.Error as error:
        return f"{error}: {text}"
    return None


def main(cc, root):
    sources = {
        str(path.relative_to(root)): preprocess(cc, root, path)
        for path in sorted((root / "src").rglob("*.c"))
        if re.search(r"\bSQL_(RUN|FIND|GET|SELECT)", path.read_text("utf-8"))}
    db = make_database(root, sources)
    faults = missing_from_schema(root)
    compiled = 0
    for path, code in sources.items():
        for call in CALL.finditer(code):
            args = list(arguments(code, call.end()))
            expression, *rest = args[2 if call[1] == "select" else 1:]
            found = texts(expression, code)
            if not found and not BUILT_AT_RUN_TIME.match(path):
                faults.append(f"{path}: not a literal: {expression}")
            for text in found:
                compiled += 1
                if why := fault(db, text, parameter_count(rest)):
                    faults.append(f"{path}: {why}")
    print(f"{compiled} statements")
    return "\n".join(faults) if compiled else "no statement was found"


if __name__ == "__main__":
    top = Path(sys.argv[2] if sys.argv[2:] else Path(__file__).parents[2])
    sys.exit(main(sys.argv[1], top.resolve()) or 0)
