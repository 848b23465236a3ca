# SPDX-License-Identifier: MIT
"""test_dosing.py Python|Node: the examples dosing.py and dosing.js.

No relay runs; the tests store the commands, and read the outbox.
"""
import json
import shutil
import signal
import subprocess
import time
from pathlib import Path

import languages
import rig
from node_tools import ROOT
from test_handlers import BOOT, OTHER_BOOT, mono_ms

FULL = ("CREATE TRIGGER mock_limit BEFORE INSERT ON outbox BEGIN"
        " SELECT RAISE(ABORT, 'postbag: outbox is full: '); END")
# Stands for a card that stalls: the handler's transaction for order 2 hangs.
STALL = ("CREATE TRIGGER mock_stall AFTER INSERT ON dose WHEN NEW.litres = 2"
         " BEGIN SELECT count(*) FROM (WITH RECURSIVE n(i) AS (SELECT 1"
         " UNION ALL SELECT i FROM n) SELECT i FROM n); END")


class Dosing:
    def setUp(self):
        super().setUp()
        self.apps = []
        self.config = Path(self.folder, "gw.ini")
        self.config.write_text(f"[postbag]\ndb = {self.db_path}\n[mqtt]\n"
                               "uri = tcp://127.0.0.1:1\nclient_id = gw1\n")

    def app(self):
        self.apps.append(self.start(
            ROOT / f"boards/host/examples/dosing{self.SUFFIX}", self.config,
            name=f"app{len(self.apps)}"))
        return self.apps[-1]

    def kill(self):
        self.apps[-1].signal(signal.SIGKILL)
        self.apps[-1].popen.wait(rig.WAIT_S)

    def order(self, litres, expires_ms=3600000, boot=BOOT):
        """The amount is also the command's id."""
        self.db.run(
            "INSERT INTO inbox(consumer, id, topic, payload, content_hash,"
            " received_ms, boot, mono_ms, expires_ms) VALUES ('commands', ?,"
            " 'gw/gw1/cmd/dose', ?, zeroblob(32), 1, ?, ?, ?)", str(litres),
            json.dumps({"litres": litres}), boot, mono_ms(), expires_ms)

    def pumped(self):
        return [int(word) for app in self.apps
                for word in app.out().split()[1::2]]

    def results(self, count):
        rig.wait_for(lambda: self.count("outbox") >= count, "the results")
        rows = self.db.rows(
            "SELECT payload ->> 'command', payload ->> 'result' FROM outbox"
            " WHERE topic = 'gw/gw1/evt/dose' AND priority = 1")
        self.assertEqual(rows, self.db.rows(
            "SELECT headers ->> 'causationid', headers ->> 'commandresult'"
            " FROM outbox WHERE topic = 'gw/gw1/evt/dose'"))
        self.assertEqual((len(dict(rows)), len(rows)), (count, count))
        self.assertEqual(self.count("dose"), 0)
        return {int(command): result for command, result in rows}

    def test_no_order_runs_twice_through_kills(self):
        amounts = range(1, 21)
        for litres in amounts:
            self.order(litres)
        for _ in range(5):
            self.app()
            before = len(self.pumped())
            rig.wait_for(lambda before=before: len(self.pumped()) > before
                         or self.count("outbox") == len(amounts), "a dose")
            time.sleep(self.random.random() / 5)
            self.kill()
        self.app()
        results, pumped = self.results(len(amounts)), self.pumped()
        self.assertEqual(pumped, sorted(set(pumped)))
        for litres, result in results.items():
            self.assertIn(result, ("done", "interrupted") if litres in pumped
                          else ("interrupted",))

    def test_command_from_before_a_reboot_does_not_start(self):
        # It arrived a minute before this boot, and has not expired.
        self.order(1, expires_ms=mono_ms() + 3600000, boot=OTHER_BOOT)
        self.db.run("UPDATE inbox SET received_ms = ?",
                    int(time.time() * 1000) - mono_ms() - 60000)
        self.order(2)
        self.app()
        self.assertEqual(self.results(2), {1: "not started", 2: "done"})
        self.assertEqual(self.pumped(), [2])

    def test_dose_without_a_deadline_is_rejected(self):
        self.order(1, expires_ms=None)
        self.order(2)
        self.app()
        self.wait_done(1)
        self.assertEqual(self.results(1), {2: "done"})
        self.assertIn("--ttl", self.db.value(
            "SELECT error FROM inbox WHERE state = 'dead'"))

    def test_id_that_no_header_can_hold_becomes_hex(self):
        for litres, id_ in (1, "\x01"), (2, b"\x02"), (3, "1\x85"):
            self.order(litres)
            self.db.run("UPDATE inbox SET id = ? WHERE id = ?", id_,
                        str(litres))
        self.app()
        rig.wait_for(lambda: self.count("outbox") == 3, "the results")
        self.assertEqual(
            self.db.rows("SELECT headers ->> 'causationid' FROM outbox"),
            [("01",), ("02",), ("31c285",)])

    def test_second_copy_does_not_start(self):
        self.order(1)
        first = self.app()
        self.results(1)
        first.pause()
        link = Path(self.folder, "link.db")
        link.symlink_to(self.db_path)
        self.config.write_text(
            self.config.read_text().replace(self.db_path, str(link)))
        second = self.app()
        self.assertEqual(second.popen.wait(rig.WAIT_S), 1)
        self.assertIn("already running", second.err())
        first.kill()
        self.order(2)
        self.app()
        self.assertEqual(self.results(2)[2], "done")

    def test_second_copy_with_another_database_does_not_start(self):
        self.order(1)
        self.app()
        self.results(1)
        other = shutil.copy(self.db_path, f"{self.folder}/other.db")
        self.config.write_text(
            self.config.read_text().replace(self.db_path, other))
        second = self.app()
        self.assertEqual(second.popen.wait(rig.WAIT_S), 1)
        self.assertIn("already running", second.err())

    def test_pump_stops_while_a_handler_is_stalled(self):
        self.order(100)
        app = self.app()
        app.wait_out("pumping 100")
        self.db.run(STALL)
        self.order(2)
        app.wait_err("pump is off")
        self.kill()

    def test_late_order_does_not_start_in_a_new_container(self):
        self.order(1)
        self.app()
        self.results(1)
        self.kill()
        self.db.run("INSERT INTO dose VALUES (NULL, '2', 2, ?, ?, 'waiting')",
                    BOOT.hex().upper(), int(1000 * time.monotonic()))
        container = self.container()
        if subprocess.run([*container, "true"], check=False).returncode:
            self.skipTest("not permitted: a namespace")
        self.PROGRAM = (*container, *self.PROGRAM)
        self.app()
        self.assertEqual(self.results(2)[2], "not started")

    def test_idle_copy_does_not_deny_the_dose_of_another(self):
        self.order(1)
        self.app()
        self.results(1)
        self.db.run("INSERT INTO dose VALUES (NULL, '2', 2, '', 0, 'begun')")
        self.assertEqual(self.results(2)[2], "interrupted")

    def test_each_stored_state_gets_its_result_despite_a_full_outbox(self):
        self.db.run(FULL)
        self.order(1)
        self.app()
        self.wait_done(1)
        rig.wait_for(lambda: self.count("dose WHERE state = 'done'"), "done")
        self.kill()
        self.assertAlmostEqual(self.db.value("SELECT deadline_ms FROM dose"),
                               self.db.value("SELECT mono_ms FROM inbox")
                               + 3600000, delta=rig.WAIT_S * 1000)
        for litres, boot, deadline_ms, state in (
                (2, None, 2**62, "begun"), (3, "earlier", 2**62, "waiting"),
                (4, None, 1, "waiting"), (5, None, 2**62, "waiting"),
                (6, None, None, "waiting")):
            self.db.run(
                "INSERT INTO dose SELECT NULL, ?, ?, ifnull(?, boot), ?, ?"
                " FROM dose WHERE litres = 1",
                str(litres), litres, boot, deadline_ms, state)
        self.app()
        rig.wait_for(lambda: self.count("dose WHERE state = 'done'") == 2,
                     "the last order is done")
        self.db.run("DROP TRIGGER mock_limit")
        self.assertEqual(self.results(6), {
            1: "done", 2: "interrupted", 3: "not started", 4: "not started",
            5: "done", 6: "not started"})
        self.assertEqual(self.pumped(), [1, 5])


class Python(Dosing, languages.Python, languages.Case):
    def container(self):
        """Its CLOCK_BOOTTIME begins near zero."""
        return "unshare", "--time", f"--boottime=-{mono_ms() // 1000}"


class Node(Dosing, languages.Node, languages.Case):
    def container(self):
        """Its /proc/uptime is a mock of the one that lxcfs provides."""
        uptime = Path(self.folder, "uptime")
        uptime.write_text("1.00 1.00\n")
        return ("unshare", "--mount", "sh", "-c",
                'mount --bind "$0" /proc/uptime && exec "$@"', uptime)


if __name__ == "__main__":
    rig.main()
