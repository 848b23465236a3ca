# SPDX-License-Identifier: MIT
# ctest: gate
"""A command's handler is not run again if its reply cannot be queued."""
import contextlib
import json
import os
import pathlib
import signal
import sqlite3
import subprocess
import sys
import unittest
import uuid

from consumer_case import ENGINE, ConsumerCase, section
from harness import OK, POSTBAG, wait_for
import mqtt5
import rig

ROOT = pathlib.Path(__file__).parents[3]
sys.path.append(str(ROOT / "tests" / "checker"))
import mounts  # noqa: E402

COUNT = 1000 if rig.FULL else 70
LONG = unittest.skipUnless(rig.FULL, "runs with POSTBAG_FULL=1")
FULL = "max_rows = 8\n"
ACT = "echo $POSTBAG_ID >>runs; printf $POSTBAG_ID"
WAITS = "echo $POSTBAG_ID >>runs; until [ -e go ]; do sleep 0.05; done"
PULLS = """while n=$({0} inbox next gw.db a --out payload); do
    cat payload >>runs; echo >>runs
    {0} inbox done gw.db $n -f payload --reply-topics 'res/#' || exit
done"""


def statements(name):
    text = (ROOT / "boards/host/examples" / name).read_text("utf-8")
    parts = (part.rpartition("\n-- ")[2].partition("\n")
             for part in text.split(";\n")[:-1])
    return {title: sql for title, _, sql in parts}


class Case(ConsumerCase):
    def start_full(self, *sections):
        self.ok("pause", self.db)
        self.start(FULL, *sections)
        self.put_many(7)

    def restart(self, *sections):
        self.running = self.relay(self.mosquitto.port,
                                  more=ENGINE + "".join(sections))

    def count(self, rows):
        return self.sql(f"SELECT count(*) FROM {rows}")[0][0]

    def wait_for_done(self, count):
        wait_for(lambda: self.count("inbox WHERE state = 'done'") == count,
                 "the commands are done", 20 + count / 5)

    def kept(self):
        return self.json("status", self.db)["inbox"]["kept_replies"]

    def payloads_after_resume(self, count):
        self.ok("resume", self.db)
        wait_for(lambda: len(self.replies.messages()) >= count, "replies",
                 20 + count / 5)
        self.assertEqual(self.kept(), 0)
        self.ok("verify", self.db)
        return [reply.payload for reply in self.replies.messages()]


class FullOutbox(Case):
    def send_many(self):
        """Sends COUNT commands and waits until they are in the inbox. Returns
        their payloads, each of which is the command's id."""
        ids = [f"c{i}".encode() for i in range(COUNT)]
        with contextlib.closing(
                mqtt5.Client(self.mosquitto.port, "sender", None)) as client:
            for payload in ids:
                client.publish("cmd/a", payload, "res/1", payload.decode())
            wait_for(lambda: self.count("inbox") == COUNT, "the commands", 200)
        return ids

    def assert_once_each(self, ids):
        self.wait_for_done(COUNT)
        self.assertEqual(self.kept(), COUNT)
        self.assertEqual(self.payloads_after_resume(COUNT), ids)
        self.assertEqual(self.read("runs").splitlines(), ids)

    def test_exec_handlers_run_once_although_the_outbox_is_full(self):
        self.start_full(section("a", self.script(
            "a", "tee -a runs; echo >>runs")))
        self.assert_once_each(self.send_many())

    def test_pulled_commands_run_once_although_the_outbox_is_full(self):
        self.start_full(section("a"))
        ids = self.send_many()
        subprocess.run([self.script("pull", PULLS.format(POSTBAG))],
                       stderr=subprocess.DEVNULL, timeout=250, check=True)
        self.assert_once_each(ids)

    def test_waiting_replies_survive_restarts_and_deletion_of_commands(self):
        program = section("a", self.script("a", ACT))
        self.start_full(program)
        self.send("a", "1", b"", "-D", "publish", "correlation-data", "x")
        self.wait_for_done(1)
        self.running.kill()
        self.restart(FULL, program)
        self.send("a", "2")
        self.wait_for_done(2)
        self.assertEqual(self.running.stop(), OK)
        # Delete the finished commands, as a purge would.
        self.sql("DELETE FROM inbox")
        self.restart(FULL)
        self.assertEqual(self.payloads_after_resume(2), [b"1", b"2"])
        first = self.replies.messages()[0]
        self.assertEqual((first.correlation, first.property("causationid")),
                         ("x", "1"))
        self.assertEqual(self.read("runs"), b"1\n2\n")

    def test_replies_to_repeated_and_dead_commands_wait_for_outbox_room(self):
        self.start_full("reply_dead = 1\n",
                        section("a", self.script("a", ACT)),
                        section("b", "sh -c 'exit 65'"))
        self.send("a", "1")
        self.wait_for_done(1)
        self.send("a", "1", reply_to="res/again")
        self.send("b", "2")
        self.wait_for_inbox("state, seen", ("done", 2), ("dead", 1))
        self.assertEqual(self.payloads_after_resume(3), [b"1", b"1", b""])
        first, again, dead = self.replies.messages()
        self.assertEqual((again.id, again.topic), (first.id, "res/again"))
        self.assertEqual(dead.property("status"), "rejected")

    def test_priority_and_ttl_apply_to_replies_that_wait_for_the_outbox(self):
        self.start_full(section("a", "printf bulk"),
                        section("b", "printf late", "reply_ttl_ms = 100"),
                        section("c", "printf urgent", "reply_priority = 3"))
        for count, name in enumerate("abc", 1):
            self.send(name, "1")
            self.wait_for_done(count)
        wait_for(lambda: self.count("outbox WHERE priority = 3"),
                 "the urgent reply is in the outbox")
        wait_for(lambda: self.json("status", self.db)["inbox"]
                 ["kept_reply_age_ms"] > 1000,
                 "the oldest kept reply is a second old")
        self.assertIn("2 replies wait", self.ok("status", self.db))
        self.assertIn("replies that wait to enter the outbox: 2",
                      self.run_cli("check", self.db, "--warn-age", "1s").out)
        self.sql("CREATE TABLE seen(payload, ttl_ms)",
                 "CREATE TRIGGER see AFTER INSERT ON outbox BEGIN"
                 " INSERT INTO seen VALUES (new.payload, new.ttl_ms); END")
        self.assertEqual(self.payloads_after_resume(2)[:2],
                         [b"urgent", b"bulk"])
        self.assertEqual(self.sql("SELECT * FROM seen"),
                         [("bulk", None), ("late", 1)])

    def test_waiting_replies_count_against_the_inbox_limit(self):
        self.start_full("inbox_max_rows = 4\n",
                        section("a", self.script("a", ACT)))
        for i in range(1, 5):
            self.send("a", str(i))
            self.wait_for_done(i)
        self.send("a", "1")
        self.wait_for_log("cannot queue the reply to a duplicate")
        wait_for(lambda: "could not be queued" in self.run_cli(
            "check", self.db, "--run-dir", self.run_dir).out, "the warning")
        self.send("a", "5")
        self.wait_for_log("inbox is full")
        self.assertEqual((self.kept(), self.count("inbox")), (4, 4))
        self.assertEqual(self.payloads_after_resume(5),
                         [b"1", b"2", b"3", b"4", b"5"])

    @LONG
    def test_relay_writes_nothing_while_a_reply_waits_for_room(self):
        self.start_full(section("a", "echo"))
        self.send("a", "1")
        self.wait_for_done(1)
        with contextlib.closing(sqlite3.connect(self.db)) as db:
            def version_at(age_ms):
                wait_for(lambda: self.json("status", self.db)["inbox"]
                         ["kept_reply_age_ms"] > age_ms, "a retry")
                return db.execute("PRAGMA data_version").fetchall()
            self.assertEqual(version_at(1000), version_at(3200))


class PlainSql(Case):
    def finish(self, arrival, answer, status=None):
        sql = statements("commands.sql") | statements("replies.sql")
        values = {"arrival": arrival, "answer": answer, "status": status,
                  "reply": json.dumps({"id": str(uuid.uuid4())}), "now_ms": 0,
                  "boot": None, "mono_ms": None, "tried": 1, "error": "no"}
        wait_for(lambda: self.count("inbox") >= arrival, "the command")
        with contextlib.closing(sqlite3.connect(self.db)) as db, db:
            db.execute("BEGIN IMMEDIATE")
            for name in ("create", "keep", "dead" if status else "done"):
                db.execute(sql[name], values)

    def test_replies_stored_by_plain_sql_are_checked_before_sending(self):
        self.start(section("a"))
        for i, topic in enumerate(("elsewhere", "res/1", None, "res/1",
                                   "res/1"), 1):
            self.send("a", str(i), reply_to=topic)
        self.finish(1, "forbidden")
        self.finish(2, bytes(70000))
        self.finish(3, "unasked")
        self.finish(4, "", "failed")
        self.finish(5, b"\0")
        self.wait_for_replies(1)
        self.send("a", "5")
        first, again = self.wait_for_replies(2)
        self.assertEqual((first.payload, again.payload, again.id),
                         (b"\0", b"\0", first.id))
        self.wait_for_log("no reply on elsewhere: option reply_topics")
        self.wait_for_log("command 2 of consumer a gets no reply")
        self.assertEqual(self.kept(), 0)

    def test_option_reply_dead_sends_a_reply_for_an_expired_command(self):
        self.start("reply_dead = 1\n", section("a"))
        self.send("a", "1")
        self.finish(1, "", "expired")
        self.assertEqual(self.wait_for_replies(1)[0].property("status"),
                         "expired")

    def test_waiting_reply_is_sent_even_if_reply_topics_is_unset_later(self):
        self.start_full(section("a"))
        self.send("a", "1")
        wait_for(lambda: self.count("inbox"), "the command")
        self.ok("inbox", "done", self.db, "1", "-m", "x",
                "--reply-topics", "res/#")
        self.running.stop()
        self.running = self.relay(self.mosquitto.port, more=section("a"))
        self.assertEqual(self.payloads_after_resume(1), [b"x"])
        self.send("a", "1")
        self.wait_for_log("reply_topics does not allow")


class FailingStorage(Case):
    # The size of a reply in bytes. The relay reserves some disk space for use
    # when the disk is full, and this reply is too large for that reserve.
    SIZE = 1500000

    def start_waiting(self):
        program = self.script("a", f"{WAITS}; head -c {self.SIZE} /dev/zero")
        self.program = "max_payload = 2M\n" + section(
            "a", program, "exec_max_output = 2M")
        self.start("min_free_bytes = 1\n", self.program)
        self.send("a", "1")
        wait_for(lambda: self.read("runs"), "the program starts")

    def assert_once(self):
        self.assertEqual(len(self.wait_for_replies(1)[0].payload), self.SIZE)
        self.assertEqual(self.read("runs"), b"1\n")
        self.wait_for_inbox("state, attempts", ("done", 1))

    def use_disk(self, size):
        if not CAN_MOUNT:
            self.skipTest("not permitted: mount")
        disk = self.path("disk")
        os.mkdir(disk)
        mounts.small_disk(disk, size)
        self.addCleanup(mounts.unmount, disk)
        self.db = self.path("disk/gw.db")
        self.init()

    def finish_on_a_full_disk(self):
        self.use_disk(32 << 20)
        self.start_waiting()
        os.rename(self.db + "-reserved-space", self.path("disk/taken"))
        # Keep the relay from creating its spare file again, by putting a
        # directory at that file's path.
        os.mkdir(self.db + "-reserved-space")
        stat = os.statvfs(self.path("disk"))
        self.write("disk/filler", "x" * stat.f_bavail * stat.f_frsize)
        self.write("go", "")
        self.wait_for_log("command handling is paused")

    def test_waiting_replies_are_sent_even_if_they_have_filled_the_disk(self):
        self.use_disk(8 << 20)
        self.start_full("min_free_bytes = 6M\nmax_payload = 200k\n", section(
            "a", "head -c 100000 /dev/zero", "exec_max_output = 200k"))
        for i in range(1, 26):
            self.send("a", str(i))
        self.wait_for_done(25)
        self.assertIn("min_free_bytes",
                      self.run_cli("put", self.db, "t", "-m", "x").err)
        self.assertEqual(self.payloads_after_resume(25), 25 * [bytes(100000)])
        wait_for(lambda: self.run_cli("put", self.db, "t", "-m", "x")
                 .returncode == OK, "room for messages")

    def test_exec_result_is_stored_when_the_disk_has_space_again(self):
        self.finish_on_a_full_disk()
        os.remove(self.path("disk/filler"))
        self.assert_once()

    def test_sighup_does_not_lose_an_exec_result_that_is_not_yet_stored(self):
        self.finish_on_a_full_disk()
        self.running.process.send_signal(signal.SIGSTOP)
        os.remove(self.path("disk/filler"))
        self.config(self.mosquitto.port, more=ENGINE + self.program)
        self.running.process.send_signal(signal.SIGHUP)
        self.running.process.send_signal(signal.SIGCONT)
        self.assert_once()

    def test_relay_logs_a_result_that_it_cannot_store_before_it_stops(self):
        self.finish_on_a_full_disk()
        self.running.stop()
        self.assertIn("has run, but its result is lost",
                      self.running.log_text())
        os.remove(self.path("disk/filler"))
        self.wait_for_inbox("state, attempts", ("due", 1))

    @LONG
    def test_exec_result_is_stored_when_the_write_lock_becomes_free(self):
        self.start_waiting()
        with contextlib.closing(sqlite3.connect(self.db)) as db:
            db.execute("BEGIN IMMEDIATE")
            self.write("go", "")
            wait_for(lambda: "handling is paused" in self.running.log_text(),
                     "the relay gives up waiting for the lock", 60)
        self.assert_once()

    def test_requeuing_an_older_command_does_not_repeat_the_running_one(self):
        self.start(section("a", self.script(
            "a", "[ $POSTBAG_ID = 2 -o -e go ] || exit 65\n" + WAITS)))
        for i in "12":
            self.send("a", i, b"", "-D", "publish", "user-property",
                      "partitionkey", "k")
        wait_for(lambda: self.read("runs"), "the program starts")
        self.ok("inbox", "requeue", self.db, "--all")
        self.write("go", "")
        self.wait_for_done(2)
        self.assertEqual(self.read("runs"), b"2\n1\n")


if __name__ == "__main__":
    CAN_MOUNT = mounts.isolate()
    unittest.main()
