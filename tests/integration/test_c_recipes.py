# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_example_gateway AND
#   POSTBAG_WITH_TLS AND NOT POSTBAG_SANITIZE
"""Runs the first example of postbag.h, and the manual's recipes with the file
from `postbag setup --remote`."""
import concurrent.futures
import contextlib
import re
import sqlite3
import subprocess
import unittest
from pathlib import Path

import faultproxy
import pages
import rig
from test_pasted import ANSWERED, GUIDE, LINK, WithBackEnd

RECIPES = ((GUIDE, "## Send an alarm"),
           (GUIDE, "## Reboot after a reply"),
           ("docs/guides/cellular.md", "## A gateway that sleeps"),
           (GUIDE, "## A watchdog"))
READING = "gw/gw1/data/level"


class Calls(unittest.TestCase):
    def test_guide_lists_exactly_the_calls_of_the_starter(self):
        source = "".join(map(
            pages.read, pages.files(".c", folder="boards/starter/src")))
        self.assertCountEqual(
            [name for _, calls in pages.table(pages.read(GUIDE), "To")
             for name in pages.quoted(calls)],
            set(re.findall(r"\b(postbag_\w+)\([^)]", source)))


class Header(rig.Case):
    def run_example(self, uri):
        block = re.search(r"(?s)@code\n(.*?) \* @endcode",
                          pages.read("include/postbag/postbag.h"))[1]
        self.assertIn("tcp://127.0.0.1:1883", block)
        Path(self.folder, "door.c").write_text(
            re.sub(r"(?m)^ \* ?", "", block).replace(
                "tcp://127.0.0.1:1883", uri), "utf-8")
        subprocess.run(["cc", f"-I{pages.ROOT}/include", "door.c", *LINK],
                       cwd=self.folder, check=True)
        return subprocess.run(
            ["./a.out"], cwd=self.folder, input="", capture_output=True,
            text=True, timeout=rig.WAIT_S, check=False)

    def test_example_reports_a_missing_broker_and_delivers_later(self):
        done = self.run_example(rig.nowhere())
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, "(?s)refused.*stay queued")
        broker = self.broker()
        subscriber = self.subscriber(broker)
        done = self.run_example(broker.uri())
        self.assertEqual(done.returncode, 0, done.stderr)
        rig.wait_for(lambda: subscriber.payloads() == ["open"] * 2, "both")


class Recipes(WithBackEnd):
    def setUp(self):
        super().setUp()
        self.modem = faultproxy.Proxy(self.server.port)
        self.addCleanup(self.modem.close)
        self.program = self.build(
            "".join(pages.only_block(*one, "c") for one in RECIPES),
            "recipes.c", "cc")
        ini = Path(self.folder, "gateway.ini")
        subprocess.run(
            [rig.COMMAND, "setup", self.modem.uri(), "--remote", "--offline",
             "--name", "gw1", "--db", self.db_path, "-c", ini],
            check=True, capture_output=True)
        ini.write_text(pages.edited(
            ini.read_text("utf-8"),
            start_jitter_ms="1\nrun_dir = none\nmax_rows = 32"), "utf-8")
        self.firmware = self.start_gateway(self.program)
        self.own = self.database()

    def call(self, key):
        count = self.firmware.out().count("\n")
        self.firmware.popen.stdin.write(key.encode())
        self.firmware.popen.stdin.flush()
        self.firmware.wait_out("\n", count + 1, 2 * rig.WAIT_S)
        return self.firmware.out().split()[-1]

    def close(self):
        self.firmware.popen.stdin.close()
        self.assertEqual(self.firmware.popen.wait(rig.WAIT_S), 0)

    def pump(self):
        return self.own.rows("SELECT is_on, is_alarm_due FROM pump")[0]

    def stored_readings(self):
        with contextlib.closing(sqlite3.connect(
                Path(self.folder, "backend.db"))) as db:
            return db.execute("SELECT count(*) FROM postbag_message WHERE"
                              " topic = ?", (READING,)).fetchone()[0]

    def test_pump_stops_although_the_outbox_is_full(self):
        alarms = self.subscriber(self.server, topic="gw/gw1/evt/alarm")
        self.assertEqual((self.call("#"), self.pump()), ("EINVAL", (1, 0)))
        self.modem.close_door()
        self.modem.cut()
        with self.assertRaisesRegex(sqlite3.Error, "full"):
            for _ in range(100):
                self.own.run("INSERT INTO outbox(topic, payload, priority)"
                             " VALUES (?, '1', 1)", READING)
        self.assertEqual((self.call("a"), self.pump()), ("OK", (0, 1)))
        self.assertEqual(self.call("w"), "alive")
        self.modem.open_door()
        self.assertEqual(self.call("U"), "OK")
        rig.wait_for(lambda: (self.call("a"), self.pump()) == ("OK", (0, 0)),
                     "the alarm is queued")
        alarms.wait_payload("overheated")
        self.assertEqual(
            self.own.rows("SELECT priority, key, ttl_ms FROM outbox"
                          " WHERE topic LIKE '%/alarm'"),
            [(1, "pump", 86_400_000)])

    def test_reboot_is_answered_and_happens_once(self):
        self.assertEqual(self.call("r"), "idle")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            reply = pool.submit(self.send, "reboot", "")
            rig.wait_for(lambda: self.call("r") == "reboot", "the request")
            self.close()
            self.assertEqual(reply.result(), (ANSWERED, "rebooting"))
        self.firmware = self.start_gateway(self.program)
        self.firmware.wait_err("link: connected", 2)
        self.assertEqual(self.call("r"), "idle")

    def test_each_wake_delivers_although_the_connection_died_silently(self):
        self.modem.call(lambda: [link.stop() for link in self.modem.links])
        self.own.put("1", READING)
        self.assertEqual((self.call("U"), self.stored_readings()), ("OK", 1))
        self.modem.close_door()
        self.modem.cut()
        self.own.put("2", READING)
        self.assertEqual(self.call("u"), "EAGAIN")
        self.modem.open_door()
        self.assertEqual((self.call("U"), self.stored_readings()), ("OK", 2))
        self.own.put("3", READING)
        self.close()
        self.assertEqual(self.stored_readings(), 3)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "stdbuf", "cc")
    rig.main()
