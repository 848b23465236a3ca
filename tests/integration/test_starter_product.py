# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_example_gateway AND
#   POSTBAG_WITH_TLS AND NOT POSTBAG_SANITIZE
# ctest: Product
# ctest: FullDisk prove NAME=integration_starter_full_disk
# ctest: Fallback prove NAME=integration_starter_fallback
"""Tests the starter's migrations, locks and watchdog, and the example of a
slow command. Some tests run an update, which is the starter with the edits
that a user would make. A socket of the test is a mock of systemd."""
import contextlib
import json
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

import pages
import rig
from test_disk_full import Volume, need_mounts
from test_pasted import BIN, LINK

STARTER = Path(pages.ROOT, "boards/starter/src")
RELEASED = Path(pages.ROOT, "tests/compat")
SLOW = BIN / "postbag_example_slow_command"
# Each edit is a file, a text in it, and the code to insert before that text.
UPDATE = (
    ("schema.c", "};\nenum { MIGRATIONS", """
        "ALTER TABLE reading ADD COLUMN note TEXT;"
        "ALTER TABLE alarm ADD COLUMN note TEXT;"
        "ALTER TABLE valve ADD COLUMN note TEXT;"
        "ALTER TABLE setting ADD COLUMN note TEXT;"
        "CREATE TABLE badge(id INTEGER PRIMARY KEY);"
        "CREATE TABLE access(badge REFERENCES badge ON DELETE CASCADE);"
        "INSERT INTO badge VALUES (1), (2), (20);"
        "INSERT INTO access SELECT id FROM badge;"
        "DELETE FROM badge WHERE id = 1"
        """),
    ("commands.c", "#include <string.h>", "#include <unistd.h>\n"),
    ("commands.c", "/* Add your commands here. */", """
        if (strcmp(cmd->name, "light") == 0)
            return postbag_reply_text(w, cmd, cmd->payload ? "ok" : "NULL");
        if (strcmp(cmd->name, "revoke") == 0)
            return db_run(w, "DELETE FROM badge WHERE id = 2", NULL, NULL)
                ? POSTBAG_RETRY : postbag_reply_text(w, cmd, "revoked");
        if (strcmp(cmd->name, "crash") == 0)
            _exit(99);
        if (strcmp(cmd->name, "hang") == 0 && cmd->attempt > 1)
            return postbag_reply_text(w, cmd, "recovered");
        while (strcmp(cmd->name, "hang") == 0 && write(2, "hangs\\n", 6))
            pause();
        """),
    ("hardware.c", "return 21.5;", """
        while (access("stuck", F_OK) == 0 && write(2, "stuck\\n", 6))
            sleep(1);
        """),
    ("hardware.c", "is_filling = is_open;", """
        if (is_filling != is_open)
            fputs(is_open ? "valve opens\\n" : "valve closes\\n", stderr);
        """),
    ("hardware.c", "#include <pthread.h>", "#include <stdio.h>\n"),
    # A transfer on this bus lasts while the file `busy` exists.
    ("hardware.c", "#include <pthread.h>", "#include <unistd.h>\n"),
    ("hardware.c", "double level = is_filling", """
        while (access("busy", F_OK) == 0 && write(2, "transfer\\n", 9))
            usleep(50000);
        """))
CRASHED = "the process ended while the handler ran"
WITH_DB = ("main.c", '#include "hardware.h"', '#include "db.h"\n')
ALTERNATE = (WITH_DB, ("main.c", "block_signals(&signals);", """
    if (postbag_app_open(&app, "gw.db", argv[1], "gw1", NULL))
        return 1;
    for (int i = 0; i < 3 && postbag_begin(app->writer) == 0; i++)
        if (db_end(app->writer, 1) == db_end(app->writer, 0))
            return 1;
    return postbag_app_close(app, 0);
    """))
# The first three errors have the same code. The last differs in a number.
DIFFERENT = (WITH_DB, ("main.c", "block_signals(&signals);", """
    static char large[200000];

    if (postbag_app_open(&app, "gw.db", argv[1], "gw1", NULL))
        return 1;
    struct postbag_writer *w = app->writer;
    for (int i = 0; i < 30; i++) {
        char *sql = sqlite3_mprintf("SELECT * FROM day%d", i);

        sprintf(large, "%*d", 100000 + i, i);
        db_end(w, postbag_begin(w) || i >= 0);
        db_end(w, postbag_begin(w) || db_run(w, "SELECT price", NULL, NULL));
        db_end(w, postbag_begin(w) || db_run(w, "SELECT stock", NULL, NULL));
        db_end(w, postbag_begin(w) || postbag_put_text(w, "audit", large));
        db_end(w, postbag_begin(w) || db_run(w, sql, NULL, NULL));
    }
    return postbag_app_close(app, 0);
    """))


class MockSystemd:
    def __init__(self, path):
        self.path, self.said = path, []
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(path)
        self.thread = threading.Thread(target=self.listen)
        self.thread.start()

    def listen(self):
        while text := self.socket.recv(100):
            self.said.append(text.decode())

    def feeds(self):
        return self.said.count("WATCHDOG=1")

    def wait_feeds(self, more):
        count = self.feeds() + more
        rig.wait_for(lambda: self.feeds() >= count, "the watchdog is fed")

    def clean_up(self):
        self.socket.shutdown(socket.SHUT_RD)
        self.thread.join()
        self.socket.close()


class Case(rig.Case):
    @classmethod
    def build(cls, source, edits=(), link=tuple(LINK), root=pages.ROOT):
        folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        shutil.copytree(source, folder, dirs_exist_ok=True)
        for name, mark, code in edits:
            before, after = (folder / name).read_text("utf-8").split(mark)
            (folder / name).write_text(before + code + mark + after, "utf-8")
        subprocess.run(["cc", f"-I{root}/include", *folder.glob("*.c"),
                        "-o", folder / "firmware", *link], check=True)
        return folder / "firmware"

    @classmethod
    def setUpClass(cls):
        cls.starter = cls.build(STARTER)

    def setUp(self):
        super().setUp()
        self.systemd = self.keep(MockSystemd(f"{self.folder}/notify"))
        self.ini = Path(self.folder, "gateway.ini")
        self.runs = self.sent = 0

    def configure(self, uri, *options):
        subprocess.run(
            [rig.COMMAND, "setup", uri, "--offline", "--remote", "--name",
             "gw1", "--mqtt-version", "5", "--db", self.db_path,
             "-c", self.ini], check=True, stdout=subprocess.DEVNULL)
        self.ini.write_text(pages.edited(
            self.ini.read_text("utf-8"), start_jitter_ms="\n".join(
                ("1", "run_dir = none", *options))), "utf-8")
        self.db = self.database()

    def start(self, program):
        self.runs += 1
        return self.keep(rig.Process(
            self.folder, f"firmware{self.runs}", [program, self.ini],
            {"NOTIFY_SOCKET": self.systemd.path}, cwd=self.folder))

    def start_offline(self, *options):
        self.configure(rig.nowhere(), *options)
        firmware = self.start(self.starter)
        rig.wait_for(lambda: self.db.counts()["put"] == 3,
                     "readings and a report")
        return firmware


class WithUpdate(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.update = cls.build(STARTER, UPDATE)

    def connect(self, *options):
        self.server = self.broker()
        self.replies = self.subscriber(self.server, topic="gw/gw1/res/#")
        self.configure(self.server.uri(), *options)

    @contextlib.contextmanager
    def running(self, program):
        firmware = self.start(program)
        firmware.wait_err("subscribed")
        yield firmware
        self.assertEqual(firmware.end(), 0)
        self.assertNotRegex(firmware.err(), "cannot store|foreign|both")

    def send(self, name, payload=None, **arguments):
        """Returns the command's response topic."""
        self.sent += 1
        topic = f"gw/gw1/res/{self.sent}"
        self.publish(self.server, f"gw/gw1/cmd/{name}",
                     json.dumps(arguments) if payload is None else payload,
                     "-D", "publish", "user-property", "id", str(self.sent),
                     "-D", "publish", "response-topic", topic)
        return topic

    def answers(self, topic):
        return [reply.payload or reply.property("status")
                for reply in self.replies.messages() if reply.topic == topic]

    def wait_answer(self, topic):
        return rig.wait_for(lambda: self.answers(topic), topic)[0]

    def ask(self, name, **arguments):
        return self.wait_answer(self.send(name, **arguments))

    def wait_crash(self, firmware):
        self.assertEqual(firmware.popen.wait(rig.WAIT_S), 99)
        return firmware.err()

    def send_crash(self, *options):
        """Returns the response topic, after the first recorded crash."""
        self.connect("retry_base_ms = 10", *options)
        firmware = self.start(self.update)
        firmware.wait_err("subscribed")
        topic = self.send("crash")
        self.wait_crash(firmware)
        return topic

    def check_crashes_end(self, topic):
        with self.running(self.update) as firmware:
            self.assertEqual(self.wait_answer(topic), "failed")
            self.assertEqual(self.ask("valve", open=False), "accepted")
        self.assertRegex(firmware.err(), f"dead: {CRASHED}.*gw/gw1/cmd/crash")
        self.assertIn(f"reason:{CRASHED}", self.replies.out())


class Fallback(WithUpdate):
    def build_released(self):
        shutil.unpack_archive(RELEASED / "0.13.0/starter.tar.gz", self.folder)
        return self.build(Path(self.folder, "boards/starter/src"))

    def use_tables(self, program, limit):
        with self.running(program):
            self.assertEqual(self.ask("valve", open=True), "accepted")
            self.assertIn(str(limit),
                          self.ask("settings", values={"level_max": limit}))
            rig.wait_for(lambda: self.db.rows("SELECT * FROM alarm"), "alarm")

    def test_fallback_to_the_released_starter_and_forward_again(self):
        released = self.build_released()
        self.connect()
        self.use_tables(released, 70)
        self.use_tables(self.starter, 71)
        self.use_tables(released, 72)
        with self.running(self.starter):
            self.assertEqual(self.ask("valve", open=False), "accepted")
        self.assertEqual(self.db.value("SELECT value FROM setting"), 72)
        self.assertEqual(self.db.value("PRAGMA user_version"), 4)

    def test_released_starter_runs_on_a_new_database(self):
        self.connect()
        self.use_tables(self.starter, 70)
        self.use_tables(self.build_released(), 71)

    def test_fallback_keeps_the_columns_and_the_version_of_the_update(self):
        tables = "reading", "alarm", "valve", "setting"
        self.connect()
        self.use_tables(self.update, 70)
        for table in tables:
            self.db.run(f"UPDATE {table} SET note = 'kept'")
        self.use_tables(self.starter, 71)
        self.use_tables(self.update, 72)
        self.assertEqual(self.db.value("PRAGMA user_version"), 5)
        for table in tables:
            self.assertEqual(
                self.db.rows(f"SELECT DISTINCT note FROM {table}"),
                [("kept",)], table)


class Product(WithUpdate):
    def test_failed_migration_leaves_nothing_and_is_not_ready(self):
        self.configure(rig.nowhere())
        self.db.run("CREATE TABLE access(obstacle)")
        firmware = self.start(self.update)
        self.assertEqual(firmware.popen.wait(rig.WAIT_S), 1)
        self.assertIn("table access already exists", firmware.err())
        self.assertEqual(self.db.value("PRAGMA user_version"), 4)
        self.assertEqual(self.systemd.said, [])
        self.db.run("DROP TABLE access")
        self.start(self.update)
        self.systemd.wait_feeds(1)
        self.assertEqual(self.systemd.said[0], "READY=1")
        self.assertFalse(self.db.rows("PRAGMA table_info(leak_test)"))
        self.assertEqual(self.db.value("PRAGMA user_version"), 5)

    def test_foreign_keys_hold_in_the_firmware_and_in_handlers(self):
        self.connect()
        with self.running(self.update):
            self.assertEqual(self.ask("revoke"), "revoked")
        self.assertEqual(self.db.rows("SELECT badge FROM access"), [(20,)])

    def test_database_of_the_released_starter_opens_and_takes_an_update(self):
        shutil.copyfile(RELEASED / "0.8.0/starter-080.db", self.db_path)
        self.connect()
        with self.running(self.starter):
            self.assertIn('"level_max":80', self.ask("settings", values={}))
            self.assertEqual(self.ask("leak_test", seconds=1), "rejected")
        self.assertEqual(self.db.value("SELECT is_open FROM valve"), 1)
        self.assertTrue(self.db.rows("PRAGMA table_info(leak_test)"))
        with self.running(self.update):
            self.assertEqual(self.ask("revoke"), "revoked")

    def test_log_has_the_topic_cause_and_remedy_of_a_dead_arrival(self):
        def publish(name, payload, **properties):
            self.publish(self.server, f"gw/gw1/cmd/{name}", payload, *(
                word for pair in properties.items()
                for word in ("-D", "publish", "user-property", *pair)))

        self.connect(*(f"version_{name} = refuse"
                       for name in ("gap", "repeat", "back")))
        with self.running(self.update) as firmware:
            publish("light", "ON")
            publish("large", 70000 * "x")
            for name, version in (("light", "5"), ("gap", "7"),
                                  ("repeat", "5"), ("back", "4")):
                publish(name, "x", id=name, partitionkey="k",
                        keyversion=version)
            publish("other", "y", id="light")
            self.ask("light")
        for line in ("no id; .*no_identity = unprotected.*cmd/light",
                     "payload is larger than max_payload; .*cmd/large",
                     "version gap; .*version_gap.*cmd/gap",
                     "version repeat; .*version_repeat.*cmd/repeat",
                     "version back; .*version_back.*cmd/back",
                     "its id came .*option identity.*cmd/other"):
            self.assertRegex(firmware.err(), f"dead on arrival: {line}")

        self.ini.write_text(self.ini.read_text("utf-8").replace(
            "version_gap", "no_identity = unprotected\nversion_gap"), "utf-8")
        with self.running(self.update):
            self.publish(self.server, "gw/gw1/cmd/light", "ON",
                         "-D", "publish", "response-topic", "gw/gw1/res/bare")
            self.assertEqual(self.wait_answer("gw/gw1/res/bare"), "ok")

    def test_slow_command_gets_one_true_answer(self):
        self.connect()
        with self.running(SLOW):
            good = self.send("leak_test", seconds=1)
            bad = [self.send("leak_test", seconds=seconds)
                   for seconds in (0, 61, True, "1", None)]
            self.wait_answer(bad[-1])
            self.ask("ping")
        self.assertEqual(self.answers(good), ['{"lost_litres":2}'])
        self.assertEqual(list(map(self.answers, bad)), 5 * [["rejected"]])

    def test_slow_command_holds_up_nothing_and_runs_again_after_a_kill(self):
        self.connect()
        firmware = self.start(SLOW)
        firmware.wait_err("subscribed")
        slow = self.send("leak_test", seconds=60)
        firmware.wait_err("measuring")
        self.assertEqual(self.ask("ping"), "pong")
        self.assertEqual(self.answers(slow), [])
        firmware.kill()
        self.start(SLOW).wait_err("measuring")

    def test_empty_payload_is_not_null(self):
        self.connect()
        with self.running(self.update):
            self.publish(self.server, "gw/gw1/cmd/light", "",
                         "-D", "publish", "user-property", "id", "1",
                         "-D", "publish", "response-topic", "gw/gw1/res/1")
            self.assertEqual(self.wait_answer("gw/gw1/res/1"), "ok")

    def test_command_is_answered_during_a_transfer(self):
        busy = Path(self.folder, "busy")
        self.connect()
        with self.running(self.update) as firmware:
            busy.touch()
            firmware.wait_err("transfer")
            self.assertEqual(self.ask("valve", open=True), "accepted")
            busy.unlink()

    def test_valve_and_settings_work_while_the_outbox_is_full(self):
        self.connect("max_rows = 4")
        subprocess.run([rig.COMMAND, "pause", self.db_path], check=True)
        firmware = self.start(self.update)
        firmware.wait_err("subscribed")
        topics = [self.send("settings", values={"level_max": limit})
                  for limit in range(70, 76)]
        topics.append(self.send("valve", open=True))
        firmware.wait_err("valve opens")
        self.assertEqual(self.db.value("SELECT value FROM setting"), 75)
        self.assertTrue(self.db.rows("SELECT 1 FROM inbox_reply"))
        subprocess.run([rig.COMMAND, "resume", self.db_path], check=True)
        self.assertEqual(self.wait_answer(topics[-1]), "accepted")
        self.assertEqual([one.topic for one in self.replies.messages()],
                         topics)

    def test_alarm_that_ends_while_the_outbox_is_full_is_reported(self):
        self.connect("max_rows = 8")
        alarms = self.subscriber(self.server, name="alarms",
                                 topic="gw/gw1/evt/alarm")
        subprocess.run([rig.COMMAND, "pause", self.db_path], check=True)
        firmware = self.start(self.update)
        rig.wait_for(lambda: self.db.counts()["put"] == 3, "the first puts")
        while self.db.counts()["put"] < 8:
            self.db.run("INSERT INTO outbox(topic, payload, priority)"
                        " VALUES ('gw/gw1/filler', '', 1)")
        self.db.run("INSERT INTO setting(name, value)"
                    " VALUES ('level_max', 40)")
        firmware.wait_err("outbox is full")
        self.assertEqual(firmware.end(), 0)
        self.db.run("DELETE FROM setting")
        subprocess.run([rig.COMMAND, "resume", self.db_path], check=True)
        self.start(self.update)
        rig.wait_for(lambda: len(alarms.payloads()) >= 2, "both messages")
        self.assertEqual(
            [json.loads(text)["alarm"] for text in alarms.payloads()],
            ["raised", "cleared"])

    def test_hung_handler_stops_the_feeding_and_a_restart_recovers(self):
        self.connect()
        firmware = self.start(self.update)
        firmware.wait_err("subscribed")
        self.systemd.wait_feeds(1)
        topic = self.send("hang")
        firmware.wait_err("hangs")
        # A feed from before the hang may still be on its way.
        with contextlib.suppress(subprocess.TimeoutExpired):
            firmware.popen.wait(2)
        feeds = self.systemd.feeds()
        # The two sensors time out, and the main loop does after its probe.
        firmware.wait_err("cannot store", 3, 2 * rig.WAIT_S)
        self.assertEqual(self.systemd.feeds(), feeds)
        firmware.signal(signal.SIGABRT)  # as systemd does
        self.assertEqual(firmware.popen.wait(rig.WAIT_S), -signal.SIGABRT)
        self.start(self.update)
        self.assertEqual(self.wait_answer(topic), "recovered")
        self.systemd.wait_feeds(1)

    def test_two_crashes_end_a_command_and_its_sender_learns_why(self):
        topic = self.send_crash()
        self.assertRegex(self.wait_crash(self.start(self.update)),
                         f"{CRASHED}.*gw/gw1/cmd/crash")
        self.check_crashes_end(topic)

    def test_max_attempts_in_the_file_allows_more_crashes(self):
        topic = self.send_crash("max_attempts = 3")
        for _ in range(2):
            self.wait_crash(self.start(self.update))
        self.check_crashes_end(topic)

    def test_hung_sensor_stops_the_feeding(self):
        stuck = Path(self.folder, "stuck")
        stuck.touch()
        self.configure(rig.nowhere())
        self.start(self.update).wait_err("stuck", 3)
        self.assertEqual(self.systemd.feeds(), 0)
        stuck.unlink()
        self.systemd.wait_feeds(1)

    def test_watchdog_is_fed_in_an_outage_without_a_write(self):
        def is_fed_without_a_write():
            files = Path(self.db_path), Path(f"{self.db_path}-wal")
            before = [file.stat().st_mtime_ns for file in files]
            self.systemd.wait_feeds(3)
            return before == [file.stat().st_mtime_ns for file in files]

        self.start_offline().wait_err("next try")
        rig.wait_for(is_fed_without_a_write, "the files stay unchanged")

    def test_watchdog_is_fed_with_a_full_outbox(self):
        firmware = self.start_offline("max_rows = 4")
        self.db.run("INSERT INTO setting VALUES ('interval_s', 1)")
        firmware.wait_err("cannot store")
        self.assertRegex(firmware.err(), "cannot store.*outbox is full")
        self.systemd.wait_feeds(2)

    def test_alternating_errors_are_logged_once(self):
        done = subprocess.run(
            [self.build(STARTER, ALTERNATE), rig.nowhere()], text=True,
            capture_output=True, check=True, cwd=self.folder)
        self.assertEqual(re.findall("cannot store: (.*)", done.stderr), [
            "the application reported a failure, so nothing was stored",
            "no transaction is open on this connection"])

    def test_each_different_error_is_logged_once(self):
        done = subprocess.run(
            [self.build(STARTER, DIFFERENT), rig.nowhere()], text=True,
            capture_output=True, check=True, cwd=self.folder)
        for text in ("reported a failure", "price", "stock", "max_payload",
                     "no such table: day"):
            self.assertEqual(done.stderr.count(text), 1, text)

    def test_invalid_json_is_called_that(self):
        self.connect()
        with self.running(self.starter):
            for name in "valve", "settings", "other":
                for payload in '{"open":true,}', "":
                    self.wait_answer(self.send(name, payload))
            self.ask("valve", open=1)
        self.assertEqual(
            [re.search("reason:(.*?)( \\w+:|$)", reply.properties)[1]
             for reply in self.replies.messages()],
            4 * ["the arguments are not JSON"] + 2 * ["unknown command"]
            + ["open must be true or false"])


class FullDisk(WithUpdate):
    def test_valve_closes_on_a_card_that_another_program_has_filled(self):
        def refuses_alarm(size):
            volume.fill(0)
            return b"full" in subprocess.run(
                [rig.COMMAND, "put", self.db_path, "gw/gw1/evt/alarm",
                 "--priority", "1", "-m", size * "x"],
                capture_output=True, check=False).stderr

        volume = Volume(self.folder, "ext4-1024")
        self.addCleanup(volume.remove)
        self.db_path = f"{volume.at}/gw.db"
        self.connect()
        firmware = self.start(self.update)
        firmware.wait_err("subscribed")
        self.ask("valve", open=True)
        firmware.wait_err("valve opens")
        rig.wait_for(lambda: refuses_alarm(16000) and refuses_alarm(1),
                     "the reserve for alarms is used up")
        self.assertEqual(self.ask("valve", open=False), "accepted")
        firmware.wait_err("valve closes")
        self.assertIn('"level_max":70',
                      self.ask("settings", values={"level_max": 70}))

    def test_watchdog_is_fed_also_after_a_restart(self):
        volume = Volume(self.folder, "ext4-1024")
        self.addCleanup(volume.remove)
        self.db_path = f"{volume.at}/gw.db"
        firmware = self.start_offline()
        self.db.run("INSERT INTO setting VALUES ('interval_s', 1)")
        # This reader keeps Postbag from making room in the WAL.
        self.db.run("BEGIN")
        self.db.counts()
        self.check_fed_while_full(volume, firmware)
        firmware.kill()
        self.db.connection.close()
        self.check_fed_while_full(volume, self.start(self.starter))

    def check_fed_while_full(self, volume, firmware):
        def fill_until(condition, what):
            rig.wait_for(lambda: volume.fill(0) or condition(), what)

        fill_until(lambda: "cannot store" in firmware.err(), "a put fails")
        count = self.systemd.feeds() + 4
        fill_until(lambda: self.systemd.feeds() >= count, "feeding goes on")


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "mosquitto_sub", "stdbuf", "cc")
    if "FullDisk" in sys.argv:
        rig.need("mkfs.ext4")
        need_mounts()
    rig.main()
