# SPDX-License-Identifier: MIT
# ctest: Short NAME=docs_follow_short TIMEOUT=900 SKIP_RETURN_CODE=77
# ctest: OwnServer NAME=docs_follow_ownserver TIMEOUT=900 SKIP_RETURN_CODE=77
# ctest: Long prove NAME=docs_follow_long TIMEOUT=900 SKIP_RETURN_CODE=77
# ctest: NewRows prove NAME=docs_follow_newrows TIMEOUT=900 SKIP_RETURN_CODE=77
"""Runs the commands of the guides in docs/guides, each from start to end.

The guides for Python and Node are run by the clients' tests instead, and the
steps of docs/forwarding.md by the forwarding tests."""
import contextlib
import itertools
import json
import os
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import unittest
from pathlib import Path

import harness
import pages
from reader import Reader


class Guide(harness.CliTest):
    def follow(self, name, changes=None, end=None):
        reader = Reader(self.folder, harness.POSTBAG, changes)
        self.addCleanup(reader.close)
        text = pages.read(f"docs/guides/{name}.md")
        if "#start-a-test-broker" in text:
            reader.start_broker()
        reader.follow(text[:text.index(end)] if end else text)


class Short(Guide):
    def test_dropped_message_returns_and_a_dead_letter_is_retried(self):
        if subprocess.run(["/usr/bin/python3", "-c", "import paho.mqtt, pip"],
                          check=False).returncode != 0:
            self.skipTest("not installed: python3-paho-mqtt python3-pip")
        # Use the system's pip, because installing another takes seconds.
        reader = Reader(self.folder, harness.POSTBAG, {
            "-m venv": "-m venv --without-pip",
            "pip install": "pip install --no-index"})
        self.addCleanup(reader.close)
        reader.start_broker()
        reader.follow(pages.read("tests/lint/docs/receipts.txt"))

    def test_commands_of_the_monitoring_guide_work_without_prometheus(self):
        self.follow("monitoring", end="## With Prometheus")

    def test_wrapper_of_the_fleet_guide_passes_the_login_on(self):
        """Its `runuser` is a mock that prints the variables."""
        wrapper = pages.read("port/dist/server/postbag-backend")
        values = {"POSTBAG_BACKEND_DB": "postgresql://a:$b@c/d?e=1&f=2",
                  "PGPASSFILE": "/etc/my files/pgpass"}
        os.chmod(self.write(
            "runuser", f"#!/bin/sh\nprintenv {' '.join(values)}\n"), 0o700)
        for line in ("{}={}", '{}="{}"', "{}='{}' ", " {} = {} ", "{}={}\r"):
            self.write("main.env", "# PGPASSFILE=old\n\n" + "\n".join(
                line.format(*item) for item in values.items()))
            done = subprocess.run(
                wrapper.replace("/etc/postbag-backend", self.folder),
                shell=True, env={"PATH": f"{self.folder}:{os.defpath}"},
                capture_output=True, check=False)
            with self.subTest(line):
                self.assertEqual(done.stdout.decode().split("\n"),
                                 [*values.values(), ""])

    def file_bytes(self, size, page=4096):
        """Returns by how many bytes the database grows per message of `size`
        bytes. This creates one row with `postbag put`, and inserts many copies
        of it. SQLite stores small integers in fewer bytes, so the copies get a
        realistic mono_ms: about a year of uptime."""
        count = min(2000, 2_000_000 // size)
        self.db = self.path(f"{size}-{page}.db")
        self.init("--page-size", str(page))
        self.put("t", "x" * (size - 1))
        with contextlib.closing(sqlite3.connect(self.db)) as db:
            before, = db.execute("PRAGMA page_count").fetchone()
            db.executemany(
                "INSERT INTO outbox(topic, payload, boot, mono_ms) SELECT"
                " topic, payload, boot, 1 << 35 FROM outbox WHERE seq = 1",
                [()] * count)
            after, = db.execute("PRAGMA page_count").fetchone()
        return (after - before) * page / count

    def test_sizes_in_the_disk_guide_match_a_real_database(self):
        text = pages.read("docs/storage.md")
        overhead = int(re.search(r"plus (\d+) bytes", text)[1])
        for cells in pages.table(text, "Topic and payload")[1:]:
            size, stated, factor, small, small_factor = (
                float(cell.replace(",", "")) for cell in cells)
            row = size + overhead
            formula = 4096 / (4088 // row) if row <= 4000 else row + 2100
            with self.subTest(size):
                measured = self.file_bytes(int(size))
                self.assertAlmostEqual(measured / stated, 1, delta=0.05)
                self.assertAlmostEqual(stated / size, factor, delta=0.06)
                self.assertLessEqual(measured, formula * 1.02)
                self.assertAlmostEqual(
                    self.file_bytes(int(size), 1024) / small, 1, delta=0.05)
                self.assertAlmostEqual(small / size, small_factor, delta=0.06)


class OwnServer(Guide):
    """Follows the page, and then troubles its subscriber."""

    def rows(self, query):
        with contextlib.closing(sqlite3.connect(self.path("sales.db"))) as db:
            return db.execute(query).fetchall()

    def check(self, version):
        if subprocess.run(["/usr/bin/python3", "-c", "import paho.mqtt"],
                          check=False).returncode != 0:
            self.skipTest("not installed: python3-paho-mqtt")
        reader = Reader(self.folder, harness.POSTBAG, {
            "version=5": f"version={version}",
            "--config gateway.ini 2>": "--config quick.ini 2>"})
        self.addCleanup(reader.close)
        reader.start_broker()
        text = pages.read("docs/guides/own-server.md")
        start, = re.findall(r"/usr/bin/python3 sales.py.*", text)
        # The relay must neither wait before it connects, nor outrun the
        # subscriber, because a resend takes a minute.
        reader.follow(text.replace("kill $relay $sales $broker\n", "").replace(
            "postbag relay --config", "cat broker.log  # SUBACK to sales\n"
            "grep -v ^start_jitter gateway.ini >quick.ini\n"
            "postbag relay --config"))
        protocol = "p5" if version == "5" else "p2"
        reader.until("cat broker.log", f"as sales ({protocol}, c0")

        # A commit fails, so the subscriber must end without a PUBACK.
        put = "postbag put gateway.db gw/gw1/evt/sale -m '{}'".format
        reader.run("sqlite3 sales.db 'ALTER TABLE sale RENAME TO away'")
        reader.run(put('{"cents":1}'))
        reader.until("cat sales.log", "no such table: sale")
        reader.run("! wait $sales")
        reader.run("sqlite3 sales.db 'ALTER TABLE away RENAME TO sale'")

        # The broker keeps these for the absent subscriber.
        bad = ("[]", "null", '{"cents":1e999}', '{"cents":true}',
               f'{{"cents":{10**30}}}', "[" * 5000)
        for payload in bad:
            reader.run(put(payload))
        publish = "mosquitto_pub -p 18830 -q 1 -t gw/gw1/evt/sale -m '{}'"
        repeated = json.dumps({"specversion": "1.0", "source": "/gateways/gw1",
                               "id": "a", "data": {"cents": 20}})
        for payload in repeated, "no envelope", repeated:
            reader.run(publish.format(payload))
        reader.run(put('{"cents":3000}'))
        reader.run(start)
        reader.until("sqlite3 sales.db 'SELECT max(cents) FROM sale'", "3000")
        self.assertEqual(self.rows("SELECT cents FROM sale ORDER BY 1"),
                         [(1,), (20,), (450,), (3000,)])
        self.assertEqual(self.rows("SELECT count(*) FROM bad"),
                         [(len(bad) + 1,)])
        log = Path(self.path("sales.log")).read_text("utf-8")
        self.assertEqual(
            re.findall("malformed.*", log),
            ["malformed gw/gw1/evt/sale: no CloudEvents envelope"])
        reader.until("postbag status --config gateway.ini", "unconfirmed 0")

    def test_subscriber_applies_each_sale_once_on_mqtt_5(self):
        self.check("5")

    def test_subscriber_applies_each_sale_once_on_mqtt_3_1_1(self):
        self.check("3.1.1")


class Long(Guide):
    def test_commands_of_the_c_guide_work(self):
        """The C guide clones Postbag's repository.  A clone of the real one
        would lack uncommitted changes, so the test commits the current files
        to a temporary repository."""
        clone = self.path("postbag")
        for name in "boards/host/examples", "include", "port", "src":
            shutil.copytree(os.path.join(pages.ROOT, name), f"{clone}/{name}")
        shutil.copy(os.path.join(pages.ROOT, "CMakeLists.txt"), clone)
        for words in ("init -b main", "add .", "-c user.name=test"
                      " -c user.email=test@example.com commit -m sources"):
            subprocess.run(["git", *words.split()], cwd=clone, check=True,
                           stdout=subprocess.DEVNULL)
        release, = re.findall(r"GIT_TAG (\w+)", pages.read("docs/guides/c.md"))
        reader = Reader(self.folder, harness.POSTBAG,
                        {"/path/to/postbag": clone, release: "main"})
        self.addCleanup(reader.close)
        offline, online = pages.read("docs/guides/c.md").split("## Run it")
        reader.follow(offline)
        reader.start_broker()
        reader.follow(online)

    def test_commands_of_the_server_guide_work(self):
        """Installing Node-RED takes minutes, so its section is followed only
        if POSTBAG_NODE_RED names a node_modules folder with node-red and
        pg."""
        sys.path.append(f"{pages.ROOT}/boards/host/examples/backend")
        import services
        try:
            services.find_python()
            server = services.Postgresql(
                self.enterContext(contextlib.ExitStack()), "--fsync=off")
        except services.Failure as error:
            self.skipTest(str(error))
        text, _ = pages.read("docs/guides/server.md").split(
            "## The pusher in detail")
        if not (modules := os.environ.get("POSTBAG_NODE_RED")):
            text = text.replace(pages.section(text, "## Node-RED"), "")
        reader = Reader(self.folder, harness.POSTBAG, {
            "-m venv": "-m venv --without-pip",
            "pip install": "pip install --no-index",
            "/var/run/postgresql": str(server.log.parent), "$(id -un)": "app",
            "npm install --prefix red node-red@5 pg":
                f"mkdir red; ln -s {modules} red/node_modules",
            "kill $red": "true",
            **{port: str(harness.free_port()) for port in ("18080", "18880")}})
        self.addCleanup(reader.close)
        reader.start_broker()
        typed, end = map(text.index, ("## A typed table", "End the trial"))
        count = "SELECT count(*) FROM {} WHERE time <= received".format
        reader.follow(text[:typed])
        if modules:
            self.assertEqual(server.sql(count("flow_reading"), "trial"), "1\n")
            self.check_answers_of_the_flow(reader)
        reader.follow(text[typed:end])
        self.assertEqual(server.sql(count("reading"), "trial"), "1\n")
        reader.follow(text[end:])
        # An overlapping consumer would leave a due copy of the command.
        self.db = self.path("gateway.db")
        self.assertEqual(self.sql("SELECT state FROM inbox"), [("done",)])

    def check_answers_of_the_flow(self, reader):
        """Checks the HTTP status from the guide's Node-RED flow.  Only an
        invalid event may get 422, which can make it a dead letter.  A broken
        database must give 503."""
        def post(status, **changes):
            event = json.dumps({
                "gateway": "a", "source": "a", "id": "1",
                "topic": "gw/a/data/temperature", "receivedtime": "2026-01-01",
                "data": {"celsius": 1}, **changes})
            reader.until(
                f"curl -s -w 'status %{{http_code}}' -H @headers -d '{event}'"
                " -H 'Content-Type: application/cloudevents+json'"
                " http://127.0.0.1:18880/postbag", f"status {status}")
        post(204)
        post(422, data={"celsius": "warm"})
        post(422, time="never")
        reader.run("psql -c 'DROP TABLE flow_reading'")
        post(503)
        reader.run("kill -TERM $red")

    def test_commands_of_the_settings_guide_work(self):
        self.follow("settings", {"-m venv": "-m venv --without-pip",
                                 "pip install": "pip install --no-index"})

    def test_commands_of_the_guide_for_an_unchanged_program_work(self):
        self.follow("unchanged-program")

    def test_old_topic_stays_unchanged_and_passes_unconfirmed_messages(self):
        """No back end runs, so the readings and alarms get no receipts."""
        reader = Reader(self.folder, harness.POSTBAG)
        self.addCleanup(reader.close)
        reader.start_broker()
        start, use = pages.blocks(pages.section(
            pages.read("docs/guides/unchanged-program.md"),
            "## Keep an old topic"), "sh")
        put, *_ = use.splitlines()
        reader.commands(start)
        for priority in 0, 1:
            reader.run("seq 600 | postbag put gateway.db gw/gw1/evt/row"
                       f" --lines --priority {priority} >/dev/null")
        reader.until("postbag status gateway.db", "unconfirmed 1000")
        reader.run(put)
        # The value is retained, and has no user properties and no expiry.
        reader.until("mosquitto_sub -p 18830 -V 5 -t solar/4711 -C 1 -W 1"
                     " -F '<%r|%p|%P|%E>'", '<1|{"watts":2000}||>')
        reader.until("postbag put gateway.db other/topic -m 1", "not queued")

    def test_planned_limit_admits_one_outage_but_not_two(self):
        text = pages.section(pages.read("docs/storage.md"), "## Size the disk")
        measure, = pages.blocks(text, "sh")
        init, insert, _ = measure.replace("\\\n", "").splitlines()
        insert = insert.replace("sqlite3", "sqlite3 -cmd '.timeout 5000'")
        limit = re.search(r"`max_bytes` to .*?(\d+) MB", text)[1]
        reader = Reader(self.folder, harness.POSTBAG)
        self.addCleanup(reader.close)
        reader.commands(measure)
        reader.save("relay.ini", reader.changed(
            "[postbag]\ndb = trial.db\nsource = /gateways/gw1\nrun_dir = run\n"
            f"max_bytes = {limit}000000\n"
            "[mqtt]\nuri = tcp://127.0.0.1:18830\n"))
        reader.commands(f"rm trial.db*\n{init}\n"
                        "postbag relay --config relay.ini 2>relay.log &\n"
                        f"cat relay.log  # next try\n{insert}")
        code, said = reader.type(insert)
        self.assertNotEqual(code, 0)
        self.assertIn("outbox is full", said)

    def test_commands_of_the_monitoring_guide_work_with_prometheus(self):
        self.follow("monitoring", {"_interval: 15s": "_interval: 1s"})


# Runs new_rows.py, and kills it before its Nth SQL statement.  Before each of
# the earlier statements, it checks that the script holds no lock on the source
# database, so that the program that owns it could commit without waiting.
KILLER = """
import os, runpy, sqlite3, sys
left, last, connect = int(sys.argv.pop(1)), None, sqlite3.connect
program = connect(sys.argv[-1], timeout=0)

def before(statement):
    global left, last
    left -= statement != last  # triggers repeat their statement
    last = statement
    if left == 0:
        os.kill(os.getpid(), 9)
    try:
        program.executescript("BEGIN EXCLUSIVE; ROLLBACK")
    except sqlite3.OperationalError:
        os._exit(99)

class Traced(sqlite3.Connection):
    def __init__(self, *words, **options):
        super().__init__(*words, **options)
        self.set_trace_callback(before)

sqlite3.connect = sqlite3.Connection = Traced
runpy.run_path(sys.argv.pop(1), run_name="__main__")
"""


class NewRows(harness.RelayCase):
    """Tests new_rows.py, the script of the guide "Unchanged program".  It
    queues a message for each new row in another program's database, the
    source database."""

    def setUp(self):
        super().setUp()
        self.ini = self.config(self.nowhere())
        self.source = Path(self.folder, "program #1?.db")
        self.clock = itertools.count(1)
        self.start_program()

    def start_program(self):
        self.program = sqlite3.connect(self.source)
        self.addCleanup(self.program.close)
        self.program.executescript(
            "PRAGMA synchronous = OFF;"
            "CREATE TABLE IF NOT EXISTS reading(at, sensor, celsius)")

    def add(self, count, sensor="'hall'", celsius="21.5"):
        with self.program:
            self.program.executemany(
                f"INSERT INTO reading VALUES (?, {sensor}, {celsius})",
                zip(itertools.islice(self.clock, count)))

    def start(self, *wrapper):
        script = self.enterContext(subprocess.Popen(
            [sys.executable, "-B", *wrapper,
             f"{pages.ROOT}/boards/host/examples/new_rows.py", self.ini,
             self.source], stderr=subprocess.PIPE, text=True,
            env={"PYTHONPATH": f"{pages.ROOT}/port/python",
                 "PATH": os.path.dirname(harness.POSTBAG)}))
        self.addCleanup(script.kill)
        return script

    def run_script(self, code=0, words=""):
        script = self.start()
        _, said = script.communicate(timeout=harness.DEADLINE_S)
        self.assertEqual(script.returncode, code, said)
        self.assertIn(words, said)

    def limit_outbox(self, rows):
        relay = self.relay(self.nowhere(),
                           more=f"[postbag]\nmax_rows = {rows}\n")
        harness.wait_for(lambda: [(rows,)] == self.sql(
            "SELECT value FROM outbox_meta WHERE key = 'max_rows'"), "a limit")
        relay.close()

    def queued(self, topic, member):
        return [json.loads(payload)[member] for payload, in self.sql(
            f"SELECT payload FROM outbox WHERE topic = 'gw/gw/evt/{topic}'"
            " ORDER BY seq")]

    def assert_each_row_queued_once(self, problems=()):
        self.assertEqual(self.queued("reading", "at"),
                         list(range(1, next(self.clock))))
        self.assertEqual(self.queued("problem", "rowid"), list(problems))

    def test_kill_before_any_statement_neither_skips_nor_repeats_a_row(self):
        self.add(1)
        self.run_script()
        for statement in itertools.count(1):
            self.add(2)
            code = self.start("-c", KILLER, str(statement)).wait()
            if code == 0:
                break
            self.assertEqual(code, -signal.SIGKILL)
            self.run_script()
        self.assertGreater(statement, 15)
        self.assert_each_row_queued_once()

    def test_two_concurrent_scripts_queue_each_row_once(self):
        self.add(450)
        scripts = [self.start(), self.start()]
        harness.wait_for(lambda: self.add(1) or None not in [
            script.poll() for script in scripts], "both scripts end")
        for script in scripts:
            self.assertIn(script.returncode, (0, 75))
        self.run_script()
        self.assert_each_row_queued_once()
        self.assertEqual(self.sql("SELECT count(*) FROM queued_reading"),
                         [(100,)])

    def test_script_does_not_change_the_source_database(self):
        for mode in "DELETE", "WAL":
            self.program.execute(f"PRAGMA journal_mode = {mode}")
            self.add(2)
            self.program.close()
            before = self.source.read_bytes()
            self.run_script()
            self.assertEqual(self.source.read_bytes(), before)
            self.start_program()
        self.add(1)  # This row is only in the WAL.
        self.run_script()
        self.assert_each_row_queued_once()

    def test_script_writes_nothing_if_there_are_no_new_rows(self):
        self.add(1)
        self.run_script()
        db = self.enterContext(contextlib.closing(sqlite3.connect(self.db)))
        before = db.execute("PRAGMA data_version").fetchall()
        self.run_script()
        self.assertEqual(db.execute("PRAGMA data_version").fetchall(), before)

    def test_locked_database_is_read_by_the_next_run(self):
        self.add(1)
        self.program.execute("BEGIN EXCLUSIVE")
        self.run_script(75, "locked")
        self.program.rollback()
        self.run_script()
        self.assert_each_row_queued_once()

    def test_script_does_not_read_rows_of_a_crashed_transaction(self):
        self.add(1)
        subprocess.run(
            ["sqlite3", self.source, "PRAGMA cache_size = 1; BEGIN;"
             " INSERT INTO reading VALUES (0, zeroblob(200000), 0)",
             ".system kill -9 $PPID"], check=False)
        self.run_script(1, "readonly")
        self.start_program()
        self.run_script()
        self.assert_each_row_queued_once()

    def test_script_keeps_its_cursor_if_the_source_is_missing_or_damaged(self):
        self.add(1)
        self.run_script()
        kept = self.source.rename(self.path("kept"))
        self.run_script(1, "unable to open")
        self.assertFalse(self.source.exists())
        self.source.touch()
        self.run_script(1, "no such table")
        self.source.write_bytes(b"x" * 4096)
        self.run_script(1, "not a database")
        kept.rename(self.source)
        self.run_script()
        self.assert_each_row_queued_once()

    def test_rows_that_do_not_fit_in_the_outbox_are_queued_later(self):
        self.limit_outbox(16)
        self.add(30)
        self.run_script(75, "outbox is full")
        self.assertIn(len(self.queued("reading", "at")), range(1, 17))
        self.limit_outbox(1000)
        self.run_script()
        self.assert_each_row_queued_once()

    def test_script_skips_only_rows_that_cannot_become_a_message(self):
        for sensor in ("x'00ff'", "CAST(x'e4' AS TEXT)", "NULL",
                       "'ä\"' || char(0)", "zeroblob(70000)"):
            self.add(1, sensor)
        self.add(1, celsius="1e999")
        self.run_script(0, "row 5: skipped")
        self.add(1)
        self.run_script()
        self.assertEqual(
            self.queued("reading", "sensor"),
            [{"base64": "AP8="}, {"base64": "5A=="}, None, 'ä"\0', "hall"])
        self.assertEqual(self.queued("problem", "rowid"), [5, 6])

    def test_deleted_rows_and_reused_rowids_lose_no_new_row(self):
        self.add(5)
        self.run_script()
        for rows, count in (("rowid < 3", 1), ("rowid > 4", 3), ("true", 9),
                            ("true", 0)):
            self.program.execute(f"DELETE FROM reading WHERE {rows}")
            self.add(count)
            self.run_script()
        self.add(1)
        self.run_script()
        self.assert_each_row_queued_once(problems=[6, 7, 9])

    def test_new_database_is_read_from_its_first_row(self):
        self.add(3)
        self.run_script()
        self.source.unlink()
        self.start_program()
        self.add(5)
        self.run_script(0, "gone or changed")
        self.assert_each_row_queued_once(problems=[3])

    def test_updated_row_is_queued_again_only_if_it_was_the_last_queued(self):
        self.add(3)
        self.run_script()
        self.program.executescript(
            "UPDATE reading SET celsius = 0 WHERE rowid IN (1, 3)")
        self.run_script()
        self.assertEqual(self.queued("reading", "at"), [1, 2, 3, 3])


if __name__ == "__main__":
    harness.need("sqlite3", "mosquitto_sub")
    if "Long" in sys.argv:
        harness.need("git", "prometheus", "promtool",
                     "prometheus-node-exporter")
    unittest.main(verbosity=2)
