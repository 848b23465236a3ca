# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_example_commands AND NOT
#   POSTBAG_SANITIZE
# ctest: Shell NAME=integration_examples_shell
# ctest: Sql NAME=integration_examples_sql
# ctest: Readme NAME=integration_examples_readme
# ctest: C prove NAME=integration_examples_c
# ctest: Python prove NAME=integration_examples_python
# ctest: Node prove NAME=integration_examples_node TIMEOUT=600 COST=500
# ctest: Go prove NAME=integration_examples_go TIMEOUT=600 COST=500
# ctest: Rust prove NAME=integration_examples_rust TIMEOUT=600 COST=500
# ctest: Lua prove NAME=integration_examples_lua
"""The programs of boards/host/examples, as they stand there and built as their
README says:

    test_examples.py C|Python|Shell|Node|Go|Rust|Lua|Sql|Readme
"""
import glob
import json
import os
import re
import shutil
import sqlite3
import subprocess
import sys

import rig
from example_cases import (ClientCommands, Commands, Example, EXAMPLES,
                           Readings, ROOT, write_relay_ini)

BUILD_S = 240  # a compiler on a busy machine
GO_PATH = "/usr/share/gocode"
GO_DRIVER = os.path.join(GO_PATH, "src/github.com/mattn/go-sqlite3")
CRATES = "/usr/share/cargo/registry"
CARGO_TOML = """\
[package]
name = "readings"
version = "0.1.0"
edition = "2021"
[[bin]]
name = "readings"
path = "readings.rs"
[dependencies]
rusqlite = "*"
"""


def skip(why):
    print(f"skipped: {why}")
    sys.exit(77)


class C(Commands, Readings):
    FILES = ("readings.c", "commands.c", "commands.sql", "replies.sql")
    TWICE = ("readings.c", "err = run(db, state, sensor, celsius);",
             'err = (sqlite3_exec(db, "COMMIT; BEGIN IMMEDIATE", 0, 0, 0),'
             " run(db, state, sensor, celsius));")
    NORMAL = ("readings.c", "synchronous = FULL", "synchronous = NORMAL")
    APART = ("commands.c", "err = run(DESCRIBE);",
             'err = (sqlite3_exec(db, "COMMIT; BEGIN IMMEDIATE", 0, 0, 0),'
             " run(DESCRIBE));")
    NAME = "gw1"

    def argument(self):
        return self.db_path

    def build(self):
        for name in ("readings", "commands"):
            subprocess.run(["cc", "-o", name, f"{name}.c", "-lsqlite3"],
                           cwd=self.copy, check=True, timeout=BUILD_S)

    def command(self):
        return ["./readings"]

    def commands(self):
        return ["./commands", self.db_path, "commands.sql", "replies.sql"]


class Python(ClientCommands, Readings):
    FILES = ("readings.py", "commands.py")
    TWICE = ("readings.py", """\
        db.execute("INSERT INTO reading """, """\
        db.execute("COMMIT")
        db.execute("BEGIN IMMEDIATE")
        db.execute("INSERT INTO reading """)
    NORMAL = ("readings.py", "connect(path)",
              'connect(path); db.execute("PRAGMA synchronous = NORMAL")')
    APART = ("commands.py", "            return {", """\
            db.set_authorizer(lambda *_: 0)
            db.executescript("BEGIN IMMEDIATE")
            return {""")

    def command(self):
        return [sys.executable, "-B", "readings.py"]

    def commands(self):
        return [sys.executable, "-B", "commands.py", self.argument()]


class Node(ClientCommands, Readings):
    FILES = ("readings.js", "commands.js")
    TWICE = ("readings.js", "db.prepare(",
             'db.exec("COMMIT; BEGIN IMMEDIATE").prepare(')
    NORMAL = ("readings.js", "connect(path);",
              'connect(path); db.pragma("synchronous = NORMAL");')
    APART = ("commands.js", "return {",
             'db.exec("UPDATE postbag_handler SET parent = id;'
             ' COMMIT; BEGIN IMMEDIATE"); return {')
    SYNC = "fsync"  # as this package compiles SQLite

    def command(self):
        return ["node", "readings.js"]

    def commands(self):
        return ["node", "commands.js", self.argument()]


class Go(Readings):
    FILES = ("readings.go",)
    TWICE = ("readings.go", "tx.Exec(state,",
             'tx.Exec("COMMIT; BEGIN IMMEDIATE;"+state,')
    NORMAL = ("readings.go", "synchronous = FULL", "synchronous = NORMAL")

    def build(self):
        """As Debian's packages are built, without a network."""
        subprocess.run(
            ["go", "build", "readings.go"], cwd=self.copy, check=True,
            timeout=BUILD_S, env={
                **os.environ, "GO111MODULE": "off", "GOPATH": GO_PATH,
                "GOFLAGS": "",
                "GOCACHE": os.path.join(os.environ["POSTBAG_BUILD"], "go")})

    def command(self):
        return ["./readings"]


class Rust(Readings):
    FILES = ("readings.rs",)
    TWICE = ("readings.rs", "tx.execute(STATE",
             'tx.execute_batch("COMMIT; BEGIN IMMEDIATE")?; tx.execute(STATE')
    NORMAL = ("readings.rs", "synchronous = FULL", "synchronous = NORMAL")
    TARGET = os.path.join(os.environ["POSTBAG_BUILD"], "cargo")
    built = None  # the source of the program in TARGET

    def build(self):
        """With Debian's compiler and crates, without a network."""
        with open(os.path.join(self.copy, "readings.rs"), "rb") as file:
            source = file.read()
        if source == Rust.built:
            return
        with open(os.path.join(self.copy, "Cargo.toml"), "w",
                  encoding="utf-8") as file:
            file.write(CARGO_TOML)
        subprocess.run(
            ["/usr/bin/cargo", "rustc", "--quiet", "--offline", "--config",
             'source.crates-io.replace-with="debian"', "--config",
             f'source.debian.directory="{CRATES}"', "--", "-D", "warnings"],
            cwd=self.copy, check=True, timeout=BUILD_S, env={
                **os.environ, "RUSTC": "/usr/bin/rustc",
                "CARGO_HOME": self.TARGET, "CARGO_TARGET_DIR": self.TARGET})
        Rust.built = source

    def command(self):
        return [os.path.join(self.TARGET, "debug", "readings")]


class Lua(Readings):
    FILES = ("readings.lua",)
    TWICE = ("readings.lua", 'run(db, "INSERT INTO reading',
             'run(db, "COMMIT") run(db, "BEGIN IMMEDIATE")'
             ' run(db, "INSERT INTO reading')
    NORMAL = ("readings.lua", "synchronous = FULL", "synchronous = NORMAL")

    def command(self):
        return ["./readings.lua"]

    def test_passes_luacheck(self):
        subprocess.run(["luacheck", "--quiet", "readings.lua"], cwd=self.copy,
                       check=True, timeout=rig.WAIT_S)


class Shell(Readings):
    FILES = ("readings.sh", "commands.sh")
    TWICE = ("readings.sh", "INSERT INTO reading(",
             "COMMIT; BEGIN IMMEDIATE; INSERT INTO reading(")
    NORMAL = ("readings.sh", "synchronous = FULL", "synchronous = NORMAL")

    def command(self):
        return ["./readings.sh"]

    def test_command_is_rejected_with_a_reason(self):
        for name, note, reason in (("note", "", "the note is empty"),
                                   ("a/note", "x", "unknown command: a/note")):
            done = subprocess.run(
                ["./commands.sh"], input=note, cwd=self.copy, check=False,
                env={**os.environ, "POSTBAG_TOPIC": f"gw/cmd/cmd/{name}"},
                capture_output=True, text=True, timeout=rig.WAIT_S)
            self.assertEqual((done.returncode, done.stdout),
                             (65, reason + "\n"))

    def test_note_is_retried_if_od_is_missing(self):
        done = subprocess.run(
            ["./commands.sh"], input="x", cwd=self.copy, check=False,
            env={"PATH": self.copy, "POSTBAG_TOPIC": "gw/gw1/cmd/note"},
            capture_output=True, text=True, timeout=rig.WAIT_S)
        self.assertEqual(done.returncode, 1)
        self.assertIn("install od", done.stdout)

    def test_control_shell_that_goes_on_is_found_out(self):
        self.spoil("readings.sh", " -bail ", " ")
        with self.assertRaisesRegex(AssertionError, "state, messages"):
            self.build()
            self.record("kitchen", "1")
            self.record("kitchen", "999")
            self.check_both()


class Sql(Example):
    FILES = ("triggers.sql", "commands.sql")
    CHANGES = """
        INSERT INTO valve(name) VALUES ('inlet'), ('outlet');
        UPDATE valve SET is_open = 1 WHERE name = 'inlet';
        UPDATE valve SET is_open = 1, note = 'stiff';
        INSERT INTO valve VALUES ('inlet', 0, NULL)
        ON CONFLICT DO UPDATE SET is_open = excluded.is_open;
        BEGIN; DELETE FROM valve; ROLLBACK;
        DELETE FROM valve WHERE name = 'outlet';"""
    EVENTS = [
        ("added", {"valve": "inlet", "open": False}),
        ("added", {"valve": "outlet", "open": False}),
        ("moved", {"valve": "inlet", "open": True}),
        ("moved", {"valve": "outlet", "open": True}),
        ("moved", {"valve": "inlet", "open": False}),
        ("removed", {"valve": "outlet"})]

    def install(self):
        with open(os.path.join(self.copy, "triggers.sql"), "rb") as file:
            subprocess.run(
                ["sqlite3", "-bail", "-cmd", ".timeout 5000", self.db_path],
                stdin=file, check=True, timeout=rig.WAIT_S)

    def changes(self):
        """All of them become messages, and nothing else does."""
        self.install()
        self.own.connection.executescript(self.CHANGES)
        ids, broker = self.ids(), self.broker()
        subscriber = self.subscriber(broker)
        self.relay_once(broker)
        heard = self.heard(broker, subscriber)
        self.assertEqual([m.id for m in heard], ids)
        self.assertEqual(
            [(m.property("type").rsplit(".")[-1], json.loads(m.payload))
             for m in heard], self.EVENTS, "events")
        self.assertTrue(all(
            m.property("partitionkey") == json.loads(m.payload)["valve"]
            for m in heard))

    def test_changes_become_events(self):
        self.changes()

    def test_control_change_of_nothing_is_found_out(self):
        self.spoil("triggers.sql", "WHEN NEW.is_open IS NOT OLD.is_open BEGIN",
                   "BEGIN")
        with self.assertRaisesRegex(AssertionError, "events"):
            self.changes()

    def test_triggers_may_be_made_again(self):
        self.install()
        self.install()
        self.assertEqual(self.own.value(
            "SELECT count(*) FROM sqlite_schema WHERE tbl_name = 'valve'"
            " AND type = 'trigger'"), 3)

    def test_change_fails_with_its_message(self):
        self.install()
        with self.assertRaisesRegex(sqlite3.IntegrityError, "postbag: "):
            self.own.run("INSERT INTO valve(name) VALUES (char(7))")
        self.assertEqual(self.own.value("SELECT count(*) FROM valve"), 0)


class Readme(Example):
    """Its commands, one after the other, but for where the broker is."""

    STAY = ("postbag relay", "mosquitto_sub", "python3 commands.py")

    def lines(self):
        with open(os.path.join(EXAMPLES, "README.md"),
                  encoding="utf-8") as file:
            blocks = re.findall(r"^```sh\n(.*?)^```$", file.read(),
                                re.DOTALL | re.MULTILINE)
        self.assertEqual(len(blocks), 2)
        return "".join(blocks).replace("\\\n", "").splitlines()

    def setUp(self):
        super().setUp()
        self.here = shutil.copytree(EXAMPLES,
                                    os.path.join(self.folder, "examples"))
        self.server = self.broker()
        write_relay_ini(self.here, self.server, "gateway.db")
        for name in ("mosquitto_sub", "mosquitto_pub"):  # their own files
            with open(os.path.join(self.folder, name), "w",
                      encoding="utf-8") as file:
                file.write(f"-h 127.0.0.1\n-p {self.server.port}\n")
        self.env = {**os.environ, "XDG_CONFIG_HOME": self.folder}

    def follow(self, line):
        if not line.startswith(self.STAY):
            subprocess.run(["sh", "-ec", line], cwd=self.here, env=self.env,
                           check=True, timeout=rig.WAIT_S)
            return
        subacks = self.server.err().count("Sending SUBACK")
        self.keep(rig.Process(
            self.folder, re.findall(r"\w+", line)[0],
            ["stdbuf", "-oL", "sh", "-ec", f"exec {line}"], self.env,
            cwd=self.here))
        if not line.startswith("python3"):
            filters = 2 if line.startswith("postbag") else 1
            self.server.wait_err("Sending SUBACK", subacks + filters)

    def answers(self, name="valve"):
        with open(os.path.join(self.folder, "mosquitto_sub.out"),
                  encoding="utf-8") as file:
            return [line for line in file.read().splitlines()
                    if line.startswith("gw/gw1/res/" + name)]

    def test_commands_do_what_it_says(self):
        lines = self.lines()
        for line in lines:
            self.follow(line)
        rig.wait_for(lambda: len(self.answers()) == 1, "an answer")
        self.follow(lines[-1])
        rig.wait_for(lambda: len(self.answers()) == 2, "the same answer")
        first, again = (re.search(r" id:(\S+)", a)[1] for a in self.answers())
        self.assertEqual(first, again)
        note, = rig.wait_for(lambda: self.answers("note"), "the script's")
        self.assertIn(" stored ", note)
        # as the relay would after a crash
        subprocess.run(["./commands.sh"], input=b"again", cwd=self.here, env={
            **self.env, "POSTBAG_DB": "gateway.db", "POSTBAG_SOURCE": "",
            "POSTBAG_TOPIC": "gw/gw1/cmd/note",
            "POSTBAG_ID_HEX": b"41".hex()}, check=True, capture_output=True)
        database = rig.Database(os.path.join(self.here, "gateway.db"))
        self.assertEqual(database.rows("SELECT text FROM note"),
                         [("filter replaced",)])
        self.assertEqual(database.rows("SELECT * FROM valve"),
                         [("inlet", 1, None)])
        self.assertEqual(
            [payload for payload, in database.rows(
                "SELECT payload FROM outbox WHERE topic LIKE '%evt/valve'")],
            ['{"valve":"inlet","open":false}', '{"valve":"inlet","open":true}'])
        database.connection.close()


def prepare_node():
    """The client, and better-sqlite3 as the client's own tests have it."""
    os.environ["POSTBAG_BUILD"] += "/clients"
    from clients import node_tools  # pylint: disable=import-outside-toplevel
    node_tools.install()
    os.environ["NODE_PATH"] += ":" + os.path.join(ROOT, "port", "node")


def prepare_go():
    rig.need("go", "cc")
    if not os.path.isdir(GO_DRIVER):
        skip("not installed: golang-github-mattn-go-sqlite3-dev")


def prepare_rust():
    rig.need("/usr/bin/cargo", "cc")
    if not glob.glob(os.path.join(CRATES, "rusqlite-*")):
        skip("not installed: librust-rusqlite-dev")


def prepare_lua():
    rig.need("lua5.4", "luacheck")
    if subprocess.call(["lua5.4", "-e", "require 'luasql.sqlite3'"]) != 0:
        skip("not installed: lua-sql-sqlite3")


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "mosquitto_sub", "stdbuf")
    os.environ["PATH"] = os.path.dirname(rig.COMMAND) + ":" + os.environ["PATH"]
    os.environ["PYTHONPATH"] += ":" + os.path.join(ROOT, "port", "python")
    {"C": lambda: rig.need("cc"), "Node": prepare_node, "Go": prepare_go,
     "Rust": prepare_rust, "Lua": prepare_lua,
     "Shell": lambda: rig.need("sqlite3"), "Sql": lambda: rig.need("sqlite3"),
     "Python": lambda: None, "Readme": lambda: rig.need("sqlite3")}[sys.argv[1].split(".")[0]]()
    rig.main()
