# SPDX-License-Identifier: MIT
"""test_dosing.py Python|Node: the examples dosing.py and dosing.js, and the
manual's action, with the real relay.

No broker runs; the tests store the commands, and read the outbox.
"""
import json
import shutil
import signal
import subprocess
import time
from pathlib import Path

import languages
import pages
import rig
from node_tools import ROOT
from test_actions import store
from test_handlers import OTHER_BOOT, mono_ms

# Stands for a card that stalls: the transaction that claims dose 2 hangs.
STALL = ("CREATE TRIGGER mock_stall AFTER UPDATE ON inbox WHEN NEW.id = '2'"
         " BEGIN SELECT count(*) FROM (WITH RECURSIVE n(i) AS (SELECT 1"
         " UNION ALL SELECT i FROM n) SELECT i FROM n); END")


class Dosing:
    def setUp(self):
        super().setUp()
        self.apps = []
        self.config = Path(self.folder, "relay.ini")
        self.config.write_text(
            f"[postbag]\ndb = {self.db_path}\nrun_dir = none\n"
            "reply_topics = res\nreply_dead = 1\n"
            f"[mqtt]\nuri = {rig.nowhere()}\nclient_id = gw1\n"
            "[consumer commands]\nfilter = gw/gw1/cmd/#\n")
        self.keep(rig.Process(self.folder, "relay",
                              [rig.COMMAND, "relay", "--config", self.config]))
        rig.wait_for(lambda: self.count(
            "outbox_meta WHERE key LIKE 'consumers/%'"), "the relay runs")

    def example(self):
        return ROOT / f"boards/host/examples/dosing{self.SUFFIX}"

    def app(self):
        self.apps.append(self.start(self.example(), self.config,
                                    name=f"app{len(self.apps)}"))
        return self.apps[-1]

    def dose(self, litres, **columns):
        """The amount is also the command's id."""
        store(self.db, str(litres), payload=json.dumps({"litres": litres}),
              **columns)

    def pumped(self):
        return [int(word) for app in self.apps
                for word in app.out().split()[1::2]]

    def replies(self, count, what="headers ->> 'status'"):
        rig.wait_for(lambda: self.count("outbox WHERE topic = 'res'") >= count,
                     "the replies")
        rows = self.db.rows(f"SELECT headers ->> 'causationid', {what}"
                            " FROM outbox WHERE topic = 'res'")
        self.assertEqual((len(dict(rows)), len(rows)), (count, count))
        return dict(rows)

    def assert_second_copy_leaves_the_pump_alone(self):
        second = self.app()
        self.assertEqual(second.popen.wait(rig.WAIT_S), 1)
        self.assertIn("already running", second.err())
        self.assertNotIn("the pump is off", second.err())

    def test_application_has_at_most_40_lines(self):
        _, own = self.example().read_text().split(" The application.\n")
        self.assertLessEqual(len(own.strip().splitlines()), 40)

    def test_no_dose_runs_twice_through_kills(self):
        amounts = range(1, 21)
        for litres in amounts:
            self.dose(litres)
        for _ in range(5):
            before = len(self.pumped())
            app = self.app()
            rig.wait_for(lambda before=before: len(self.pumped()) > before
                         or self.count("outbox") == len(amounts), "a dose")
            time.sleep(self.random.random() / 5)
            app.kill()
        self.app()
        replies, pumped = self.replies(len(amounts)), self.pumped()
        self.assertEqual(pumped, sorted(set(pumped)))
        for litres in amounts:
            self.assertIn(replies[str(litres)],
                          ("done", "failed") if litres in pumped
                          else ("failed",))
        self.assertEqual(
            self.count("outbox WHERE headers ->> 'status' = 'failed' AND"
                       " headers ->> 'reason' NOT LIKE 'its work had begun%'"),
            0)

    def test_dose_that_is_invalid_or_has_no_deadline_is_rejected(self):
        self.dose(1, expires_ms=None)
        for litres in 101, 1.5, True, 2:
            self.dose(litres)
        self.app()
        self.assertEqual(self.replies(5), {
            "1": "rejected", "101": "rejected", "1.5": "rejected",
            "True": "rejected", "2": "done"})
        self.assertEqual(self.pumped(), [2])

    def test_command_from_before_a_reboot_does_not_start(self):
        # It arrived a minute before this boot, and has not expired.
        self.dose(1, expires_ms=mono_ms() + 3600000, boot=OTHER_BOOT,
                  received_ms=int(time.time() * 1000) - mono_ms() - 60000)
        self.dose(2)
        self.app()
        self.assertEqual(self.replies(2), {"1": "expired", "2": "done"})
        self.assertEqual(self.pumped(), [2])

    def test_late_dose_does_not_start_in_a_new_container(self):
        container = self.container()
        if subprocess.run([*container, "true"], check=False).returncode:
            self.skipTest("not permitted: a namespace")
        self.PROGRAM = (*container, *self.PROGRAM)
        self.dose(1, expires_ms=1000, mono_ms=mono_ms() - 1000)
        self.dose(2)
        self.app()
        self.assertEqual(self.replies(2), {"1": "expired", "2": "done"})

    def test_pump_is_off_at_the_start_and_after_an_orderly_stop(self):
        app = self.app()
        app.wait_err("the pump is off")
        self.dose(50)
        app.wait_out("pumping 50")
        app.signal(signal.SIGTERM)
        self.assertEqual(app.popen.wait(rig.WAIT_S), 0)
        self.assertEqual(app.err().count("the pump is off"), 3)
        self.assertEqual(self.replies(1), {"50": "done"})

    def test_second_copy_in_another_container_does_not_start(self):
        first = self.app()
        first.wait_err("the pump is off")
        first.pause()
        link = Path(self.folder, "link.db")
        link.symlink_to(self.db_path)
        self.config.write_text(
            self.config.read_text().replace(self.db_path, str(link)))
        # A container would hide the claim on the pump, as this name does.
        self.env = {**self.env, "MOCK_HARDWARE": Path(self.folder).name}
        self.assert_second_copy_leaves_the_pump_alone()
        first.kill()
        self.dose(2)
        self.app()
        self.assertEqual(self.replies(1), {"2": "done"})

    def test_second_copy_with_another_database_does_not_start(self):
        self.app().wait_err("the pump is off")
        other = shutil.copy(self.db_path, f"{self.folder}/other.db")
        self.config.write_text(
            self.config.read_text().replace(self.db_path, other))
        self.assert_second_copy_leaves_the_pump_alone()

    def test_pump_stops_while_a_commit_is_stalled(self):
        self.db.run(STALL)
        self.dose(100)
        app = self.app()
        app.wait_out("pumping 100")
        self.dose(2)
        app.wait_err("the pump is off", 2)
        app.kill()

    def test_action_in_the_manual_books_what_has_moved(self):
        code = pages.only_block("docs/guides/python.md", "## Actions",
                                self.SUFFIX[1:])
        program = Path(self.folder, "unlock" + self.SUFFIX)
        program.write_text(code)
        Path(self.folder, "driver" + self.SUFFIX).write_text(self.MOCK_DRIVER)
        for id in "opens", "blocked":
            store(self.db, id, name="unlock")
        self.start(program)
        self.assertEqual(
            self.replies(2, "ifnull(headers ->> 'reason', payload || '')"),
            {"opens": '{"seconds":2}', "blocked": "the lock is blocked"})
        self.assertEqual(self.db.rows("SELECT * FROM opening"), [("opens", 2)])


class Python(Dosing, languages.Python, languages.Case):
    MOCK_DRIVER = "is_blocked, open_lock = [True, False].pop, lambda: 2"

    def test_stoppable_rejects_a_start_if_it_cannot_look_for_a_stop(self):
        app = self.start(self.example().with_name("stoppable.py"), self.config)
        app.wait_out("valve and locks shut")
        self.db.run("DROP TABLE stopped")
        store(self.db, "1", name="water")
        self.assertEqual(
            self.replies(1, "headers ->> 'status' || ': ' ||"
                         " (headers ->> 'reason')"),
            {"1": "rejected: cannot read the stops"})
        self.assertNotIn("valve open", app.out())

    def container(self):
        """Its CLOCK_BOOTTIME begins near zero."""
        return "unshare", "--time", f"--boottime=-{mono_ms() // 1000}"


class Node(Dosing, languages.Node, languages.Case):
    MOCK_DRIVER = ("let calls = 0; exports.isBlocked = async () => calls++;"
                   " exports.openLock = async () => 2;")

    def test_dose_that_gets_no_thread_is_rejected(self):
        mock = Path(self.folder, "mock.js")
        mock.write_text(
            'require("node:worker_threads").Worker = function () {'
            ' throw Object.assign(new Error("EAGAIN"),'
            ' { code: "ERR_WORKER_INIT_FAILED" }); };')
        self.PROGRAM = (*self.PROGRAM, "--require", mock)
        self.dose(1)
        self.app()
        self.assertEqual(self.replies(1), {"1": "rejected"})

    def container(self):
        """Its /proc/uptime is a mock of the one that lxcfs provides."""
        uptime = Path(self.folder, "uptime")
        uptime.write_text("1.00 1.00\n")
        return ("unshare", "--mount", "sh", "-c",
                'mount --bind "$0" /proc/uptime && exec "$@"', uptime)


if __name__ == "__main__":
    rig.main()
