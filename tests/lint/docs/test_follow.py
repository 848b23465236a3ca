# SPDX-License-Identifier: MIT
# ctest: Short NAME=docs_follow_short TIMEOUT=900 SKIP_RETURN_CODE=77
# ctest: OwnServer NAME=docs_follow_ownserver TIMEOUT=900 SKIP_RETURN_CODE=77
# ctest: Long prove NAME=docs_follow_long TIMEOUT=900 SKIP_RETURN_CODE=77
# ctest: Mirror prove NAME=docs_follow_mirror TIMEOUT=900 SKIP_RETURN_CODE=77
"""Runs the commands of the guides in docs/guides, each from start to end.

The guides for Python and Node are run by the clients' tests instead, and the
steps of docs/forwarding.md by the forwarding tests."""
import contextlib
import json
import os
import re
import shutil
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
            reader.run("seq 600 | postbag put solar.db gw/gw1/evt/row"
                       f" --lines --priority {priority} >/dev/null")
        reader.until("postbag status solar.db", "unconfirmed 1000")
        reader.run(put)
        # The value is retained, and has no user properties and no expiry.
        reader.until("mosquitto_sub -p 18830 -V 5 -t solar/4711 -C 1 -W 1"
                     " -F '<%r|%p|%P|%E>'", '<1|{"watts":2000}||>')
        reader.until("postbag put solar.db other/topic -m 1", "not queued")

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


class Mirror(Guide):
    def test_commands_of_the_guide_for_an_unchanged_program_work(self):
        self.follow("unchanged-program", {
            "-m venv": "-m venv --without-pip",
            "pip install": "pip install --no-index"})


if __name__ == "__main__":
    harness.need("sqlite3", "mosquitto_sub")
    if "Long" in sys.argv:
        harness.need("git", "prometheus", "promtool",
                     "prometheus-node-exporter")
    unittest.main(verbosity=2)
