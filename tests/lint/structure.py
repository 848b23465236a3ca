#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Check which code may use what.  Prints each violation and exits with 1.

    structure.py [ROOT]
"""
import re
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from csource import Source  # noqa: E402

CORE = r"src/(?!cli/)"
# (files that the rule covers, pattern in code or #include, reason)
FORBIDDEN = [
    (r"(include/|src/(?!db[/._]|cli/))", r"#include <sqlite3|\bSQLITE_\w+",
     "only the db module uses SQLite's header"),
    (r"(?!port/paho/)", r"#include .MQTT\w+", "only port/paho uses Paho"),
    (CORE, r"#include .postbag/(linux|paho)\.h",
     "the core does not depend on a port"),
    (r"", r"#include .\.\./", "include by the path from the include root"),
    (r"port/paho/",
     r"\bpacket_type\b|\bMQTTClient_\w+|\bMQTTAsync_(reconnect|subscribeMany"
     r"|isConnected|isComplete|waitForCompletion|getPendingTokens)\b",
     "this part of Paho is unsafe to use"),
]
SEND = re.compile(r"->\s*send\s*\(")


def forbidden_uses(source):
    includes = [(line, f"#include {quote}{name}")
                for line, quote, name in source.includes()]
    code = list(enumerate(source.code.split("\n"), 1))
    for files, pattern, reason in FORBIDDEN:
        if re.match(files, source.path):
            for line, text in includes + code:
                if found := re.search(pattern, text):
                    yield f"{source.path}:{line}: {found[0]}: {reason}"


def several_senders(sources):
    """Sends from two threads can crash Paho, so one file of the core sends."""
    paths = [source.path for source in sources
             if re.match(CORE, source.path) and SEND.search(source.code)]
    if len(paths) > 1:
        yield f"{', '.join(paths)}: only one file may call a transport's send"


def violations(root):
    sources = [Source(str(path.relative_to(root)), path.read_text("utf-8"))
               for folder in ("src", "include", "port", "boards")
               for path in sorted((root / folder).rglob("*.[ch]"))]
    for source in sources:
        yield from forbidden_uses(source)
    yield from several_senders(sources)


if __name__ == "__main__":
    root = Path(sys.argv[1] if sys.argv[1:] else Path(__file__).parents[2])
    sys.exit("\n".join(sorted(set(violations(root)))) or 0)
