# SPDX-License-Identifier: MIT
"""Tests the project's own lint scripts: each must fail on a small sample that
breaks its rule."""
import subprocess
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent


class Checks(unittest.TestCase):
    def check(self, files, *command):
        """Runs a command in a temporary folder that holds `files`.  Returns
        its exit code and its output."""
        with tempfile.TemporaryDirectory() as root:
            for name, text in files.items():
                Path(root, name).parent.mkdir(parents=True, exist_ok=True)
                Path(root, name).write_text(text)
            done = subprocess.run(command, cwd=root, text=True, check=False,
                                  capture_output=True)
        return done.returncode, done.stdout + done.stderr

    def assert_finds(self, finding, files, *command):
        code, output = self.check(files, *command)
        self.assertEqual(code, 1, output)
        self.assertIn(finding, output)

    def test_embed_check_reports_each_stale_copy(self):
        source = "src/inbox/statements.sql"
        copies = ("src/inbox/statements.h", "port/python/postbag.py",
                  "port/node/postbag.js", "boards/host/examples/commands.sql",
                  "boards/host/examples/replies.sql")
        files = {name: (HERE.parents[1] / name).read_text()
                 for name in (source, *copies)}
        command = HERE / "embed.py", "."
        self.assertEqual(self.check(files, *command), (0, ""))
        files[source] = files[source].replace("'due'", "'new'")
        for name in copies:
            self.assert_finds(f"{name} differs", files, *command)

    def test_structure_check_reports_each_forbidden_dependency(self):
        send = "void f(void) { t->send(t); }\n"
        for finding, files in {
            "SQLite's header": {"src/base/a.c": "#include <sqlite3.h>\n"},
            "only port/paho": {"src/base/a.c": "#include <MQTTAsync.h>\n"},
            "on a port": {"src/base/a.c": '#include "postbag/linux.h"\n'},
            "include root": {"port/x/a.c": '#include "../../src/a.h"\n'},
            "public headers": {"port/x/a.c": '#include "db/db.h"\n'},
            "neither prints": {"port/app/ini/a.c": "int a = puts(b);\n"},
            "unsafe": {"port/paho/a.c": "int a = MQTTAsync_reconnect;\n"},
            "only one file": {"src/db/a.c": send, "src/db/b.c": send},
            "known folder": {"src/a.c": ""},
            "db/ may not use": {"src/db/a.c": '#include "inbox/b.h"\n',
                                "src/inbox/b.h": ""},
            "engine/ may not use src/cli": {
                "src/engine/a.c": '#include "cli/b.h"\n', "src/cli/b.h": ""},
            "is missing": {"src/sender/x/a.c": ""},
            "x/b.h: use only": {"src/inbox/a.c": '#include "inbox/x/b.h"\n',
                                "src/inbox/x/x.h": ""},
            "postbag__b: use only": {"src/inbox/a.c": "int a = postbag__b;\n",
                                     "src/inbox/x/b.h": "int postbag__b();\n",
                                     "src/inbox/x/x.h": ""},
            "cycle": {"src/db/a.c": "void a(void) { b(); }\n",
                      "src/db/b.c": "void b(void) { a(); }\n"},
        }.items():
            with self.subTest(finding):
                self.assert_finds(finding, files, HERE / "structure.py", ".")

    def test_structure_check_reports_each_forbidden_import(self):
        for finding, files in {
            "store/ may not use worker/b": {
                "store/a.py": "from ..worker import b", "worker/b.py": ""},
            "db/ may not use report": {
                "db/a.py": "def f(): import postbag_backend.report",
                "report.py": ""},
            "may not use db/b": {"a.py": "from .db.b import c", "db/b.py": ""},
            "only db/ uses psycopg": {"store/a.py": "from psycopg import sql"},
            "known folder": {"other/a.py": ""},
            "cycle": {"db/a.py": "from . import b",
                      "db/b.py": "from .a import c"},
        }.items():
            with self.subTest(finding):
                self.assert_finds(finding, {
                    f"port/backend/postbag_backend/{name}": text
                    for name, text in files.items()},
                    HERE / "structure.py", ".")

    def test_sql_check_reports_each_broken_statement(self):
        for finding, arguments in {
            "no such column: b": '"SELECT b" " FROM t"',
            "no such table: u": 'x ? "SELECT a FROM t" : "SELECT a FROM u"',
            "bindings": '"SELECT ?1, ?2", SQL_ARG_INT, f(1, 2)',
            "not a literal": "build()",
            "schema.sql lacks u": '"CREATE TABLE IF NOT EXISTS" " main.u(a)"',
        }.items():
            with self.subTest(finding):
                self.assert_finds(finding, {
                    "docs/schema.sql": "CREATE TABLE t(a);",
                    "src/outbox/a.c":
                        "#define SQL_RUN postbag__sql_run\n"
                        'SQL_RUN(db, "SELECT a FROM t");\n'
                        f"SQL_RUN(db, {arguments});\n",
                }, HERE / "sql.py", "cc", ".")

    def test_call_check_reports_forbidden_libc_functions(self):
        for call in ("atoi", "socket", "malloc"):
            with self.subTest(call):
                text = f"int {call}(int);\nint f() {{ return {call}(0); }}\n"
                self.assert_finds(
                    f"U {call}", {"a.c": text, "b.c": text}, "sh", "-c",
                    'cc -w -fno-builtin -c a.c b.c && "$0" nm core a.o b.o',
                    HERE / "calls")

    def test_hardening_check_reports_an_executable_without_pie(self):
        self.assert_finds(
            "no, normal executable", {"a.c": "int main(void) { return 0; }"},
            "sh", "-c", 'cc -no-pie a.c && "$0" .',
            HERE.parent / "package/hardening")

    def scripts(self, files, exempt=""):
        return self.check({**files, "tests/lint/exempt": exempt + "\n#"},
                          HERE / "scripts.py", ".")

    def test_scripts_that_are_not_exempt_are_linted(self):
        code, output = self.scripts({
            "tests/a.py": "import os\n", "port/b.py": "def f(x):\n    pass\n",
            "tests/c": "#!/bin/sh\nrm $1\n"}, "tests/other.py")
        self.assertEqual(code, 1)
        for finding in ("F401", "no-untyped-def", "SC2086"):
            self.assertIn(finding, output)

    def test_exempt_script_is_not_linted_even_after_it_has_moved(self):
        code, output = self.scripts(
            {"tests/a.py": "import os\n", "tests/new/b.py": "import os\n",
             "tests/untyped.py": "def f(x):\n    pass\n"},
            "tests/a.py\ntests/old/b.py")
        self.assertEqual(code, 0, output)

    def test_scripts_of_past_releases_are_not_linted(self):
        code, output = self.scripts({"tests/compat/0.2.0/a.py": "import os\n"})
        self.assertEqual(code, 0, output)


if __name__ == "__main__":
    unittest.main()
