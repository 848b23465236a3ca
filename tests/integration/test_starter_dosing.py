# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_example_gateway AND
#   POSTBAG_WITH_TLS AND NOT POSTBAG_SANITIZE
# ctest: Kills gate NAME=integration_dosing_kills
# ctest: Corners prove NAME=integration_dosing_corners
# ctest: Mounts prove NAME=integration_dosing_mounts
"""Tests that the starter doses at most once, and that the server gets a true
state for each dose. The broker and the back end are real. Each dose has
another amount, by which the motor's log identifies it."""
import json
import shutil
import subprocess
import sys
import time
import uuid
from pathlib import Path

import pages
import rig
import test_starter_product as product
from test_disk_full import Volume, need_mounts
from test_pasted import BACKEND, LINK, PYTHONPATH

SERVER = Path(pages.ROOT, "boards/starter/server")
PROBE = (f"{rig.HERE}/dose_probe.c", "-Wl,--wrap=hardware_dose",
         "-Wl,--wrap=hardware_stop_dose")
BOOT_ID = "/proc/sys/kernel/random/boot_id"
WHOLE = ["on", "whole"]
# For a kill at each step: all that the motor has done.
STEPS = {"before": [], "motor": ["on"], "after": WHOLE}


class Case(product.Case):
    @classmethod
    def setUpClass(cls):
        cls.starter = cls.build(product.STARTER, link=(*PROBE, *LINK))

    def connect(self, program=None):
        broker = self.broker()
        rig.init_backend(f"{self.folder}/backend.db", BACKEND[0])
        self.server = rig.Database(f"{self.folder}/backend.db")
        self.addCleanup(self.server.connection.close)
        self.server.connection.executescript(
            (SERVER / "tables.sql").read_text("utf-8"))
        self.keep(rig.Process(
            self.folder, "backend",
            [*BACKEND, "run", broker.uri("mqtt"), "--handler", "tank:handle"],
            {"PYTHONPATH": f"{PYTHONPATH['PYTHONPATH']}:{SERVER}"},
            cwd=self.folder)).wait_err("subscribed")
        self.configure(broker.uri())
        self.file("motor").touch()
        self.restart(program)
        self.firmware.wait_err("subscribed")

    def restart(self, program=None):
        self.firmware = self.start(program or self.starter)

    def file(self, name):
        return Path(self.folder, name)

    def send(self, name, id_, arguments, ttl_s=None, key=None):
        self.server.run(
            "INSERT INTO postbag_command(gateway, name, id, payload,"
            " expires_ms, key) VALUES ('gw1', ?, ?, ?, ?, ?)", name, id_,
            json.dumps(arguments).encode(),
            ttl_s and int(1000 * (time.time() + ttl_s)), key)

    def order(self, ttl_s=3600, key="dose"):
        self.sent += 1
        self.send("dose", f"order {self.sent}", {"litres": self.sent}, ttl_s,
                  key)
        return self.sent

    def queue(self, ttl_s=3600):
        """With a key of its own, a dose waits at the gateway."""
        litres = self.order(ttl_s, f"key{self.sent}")
        rig.wait_for(lambda: self.db.rows(
            "SELECT 1 FROM inbox WHERE id = ? AND state = 'claimed'",
            f"order {litres}"), "the dose waits")
        return litres

    def order_until(self, point, ttl_s=3600):
        self.file(f"hold-{point}").touch()
        count = self.firmware.err().count(f"holds at {point}")
        litres = self.order(ttl_s)
        self.firmware.wait_err(f"holds at {point}", count + 1)
        return litres

    def release(self, point):
        self.file(f"hold-{point}").unlink()

    def motor(self, litres):
        lines = self.file("motor").read_text("utf-8").splitlines()
        return [line.split()[0] for line in lines
                if line.endswith(f" {litres}")]

    def state(self, litres):
        return self.server.value(
            "SELECT state FROM postbag_command WHERE id = ?",
            f"order {litres}")

    def outcome(self, litres):
        rig.wait_for(lambda: self.server.rows(
            "SELECT 1 FROM postbag_command WHERE id = ? AND reply NOT NULL",
            f"order {litres}"), f"reply {litres}")
        return self.state(litres), self.motor(litres)

    def check(self, litres, state, motor):
        self.assertEqual(self.outcome(litres), (state, motor))

    def check_end(self):
        """Checks that one more dose works, and that none has moved twice."""
        self.check(self.order(), "answered", WHOLE)
        resets = len(self.motor(0))
        self.assertEqual(self.firmware.end(), 0)
        self.assertEqual(len(self.motor(0)), resets + 1)
        self.assertEqual(self.db.rows("SELECT * FROM dose"), [])
        self.assertEqual(self.server.rows("SELECT * FROM postbag_dead"), [])
        for litres in range(1, self.sent + 1):
            self.assertIn(self.motor(litres), ([], ["on"], ["on", "cut"],
                                               WHOLE))


class Kills(Case):
    def test_kill_at_each_step(self):
        self.connect()
        for point in STEPS if rig.FULL else ("motor",):
            litres = self.order_until(point)
            self.firmware.kill()
            self.release(point)
            self.restart()
            self.check(litres, "unknown", STEPS[point])
        self.check_end()

    def test_random_kills(self):
        kills = 30 if rig.FULL else 2
        self.connect()
        for _ in range(kills):
            before = self.file("motor").read_text("utf-8").count("on ")
            for _ in range(3):
                self.order()
            # The others hit the start, or a command's arrival.
            if self.random.random() < 0.7:
                rig.wait_for(lambda: self.file("motor").read_text(
                    "utf-8").count("on ") > before, "a dose")
            time.sleep(self.random.uniform(0, 0.3))
            self.firmware.kill()
            self.restart()
        outcomes = list(map(self.outcome, range(1, self.sent + 1)))
        unknown = [motor for state, motor in outcomes if state == "unknown"]
        self.assertLessEqual(len(unknown), kills)
        self.assertEqual(outcomes.count(("answered", WHOLE)),
                         self.sent - len(unknown), outcomes)
        self.check_end()

    def test_motor_is_turned_off_even_if_the_start_fails(self):
        self.assertEqual(self.start(self.starter).popen.wait(rig.WAIT_S), 1)
        self.assertEqual(self.motor(0), ["reset"])

    def test_second_copy_leaves_the_running_dose_alone(self):
        def start_second(program=self.starter, ini=None, **environment):
            self.runs += 1
            second = self.keep(rig.Process(
                self.folder, f"second{self.runs}", [program, ini or self.ini],
                environment, cwd=self.folder))
            self.assertEqual(second.popen.wait(rig.WAIT_S), 1)
            self.assertIn("already running", second.err())
            self.assertEqual(self.motor(0), ["reset"])

        self.connect()
        litres = self.order_until("motor")
        text = self.ini.read_text("utf-8")
        start_second()
        start_second(ini="mistyped.ini")
        # A container has claims of its own, but may share the database.
        start_second(MOCK_HARDWARE=uuid.uuid4().hex)
        for new_text in "not valid", text.replace("gw.db", "other.db"):
            self.ini.unlink()  # an editor replaces the file
            self.ini.write_text(new_text, "utf-8")
            start_second()
            start_second(shutil.copy(self.starter, self.file("update")))
        self.assertFalse(self.file("other.db").exists())
        self.release("motor")
        self.check(litres, "answered", WHOLE)
        self.check_end()

    def test_dose_without_a_deadline_is_rejected(self):
        self.connect()
        litres = self.order(ttl_s=None)
        self.check(litres, "rejected", [])
        self.assertIn("deadline", self.server.value(
            "SELECT detail FROM postbag_command WHERE name = 'dose'"))
        self.check_end()

    def test_stop_cuts_a_dose_and_begins_no_other(self):
        self.connect()
        first, second = self.order_until("motor"), self.queue()
        self.assertEqual(self.firmware.end(), 0)
        self.assertEqual(self.motor(second), [])
        self.release("motor")
        self.restart()
        self.check(first, "unknown", ["on", "cut"])
        self.assertIn(self.outcome(second),
                      (("rejected", []), ("answered", WHOLE)))
        self.check_end()

    def test_stalled_disk_does_not_lengthen_a_dose(self):
        self.connect()
        litres = self.order_until("motor")
        self.file("hold-sync").touch()
        self.send("valve", "open", {"open": True})
        self.firmware.wait_err("holds at sync")
        self.release("motor")
        rig.wait_for(lambda: self.motor(litres) == WHOLE, "the motor is off")
        self.release("sync")
        self.check(litres, "answered", WHOLE)


class Corners(Case):
    def build_released(self):
        shutil.unpack_archive(product.RELEASED / "0.13.0/starter.tar.gz",
                              self.folder)
        return self.build(self.file("boards/starter/src"),
                          link=(*PROBE, *LINK))

    def wait_state(self, litres, state):
        rig.wait_for(lambda: self.state(litres) == state, f"{litres} {state}")

    def test_upgrade_and_fallback_in_the_middle_of_doses(self):
        released = self.build_released()
        self.connect(released)
        begun, waiting = self.order_until("motor"), self.queue()
        self.firmware.kill()
        self.release("motor")
        # The starter of 0.12.0 left this one when the outbox was full.
        self.db.run("INSERT INTO dose(command, litres, state)"
                    " VALUES ('earlier', 99, 'done')")
        self.restart()
        self.check(begun, "unknown", ["on"])
        self.check(waiting, "answered", WHOLE)
        self.assertEqual(rig.wait_for(lambda: self.server.rows(
            "SELECT CAST(payload AS text) ->> 'result' FROM tank_message"
            " WHERE CAST(payload AS text) LIKE '%earlier%'"), "its result"),
            [("done",)])

        begun, waiting = self.order_until("motor"), self.queue()
        self.firmware.kill()
        self.release("motor")
        self.restart(released)
        self.check(begun, "unknown", ["on"])
        self.check(waiting, "answered", WHOLE)
        self.check_end()
        self.assertEqual(self.db.value("PRAGMA user_version"), 4)

    def test_all_else_goes_on_during_a_dose_and_another_expires(self):
        def has_arrived(**members):
            return members in [json.loads(text) for text, in self.server.rows(
                "SELECT payload FROM tank_message WHERE topic LIKE '%/reading'"
            )]

        self.connect()
        first = self.order_until("motor")
        late, last = self.queue(ttl_s=10), self.queue()
        self.db.run("INSERT INTO setting VALUES ('interval_s', 1)")
        self.send("valve", "open", {"open": True})
        rig.wait_for(lambda: has_arrived(sensor="level", value=95), "a level")
        self.systemd.wait_feeds(2)
        self.wait_state(late, "expired")
        self.release("motor")
        self.check(first, "answered", WHOLE)
        self.check(last, "answered", WHOLE)
        self.check_end()
        self.assertEqual(self.motor(late), [])

    def test_sync_of_the_result_fails_for_a_while(self):
        self.connect()
        litres = self.order_until("after")
        self.file("unsynced").touch()
        self.release("after")
        self.firmware.wait_err("I/O error")
        self.file("unsynced").unlink()
        self.check(litres, "answered", WHOLE)
        self.check_end()


class Mounts(Case):
    def reboot(self):
        self.firmware.kill()
        boot = self.file(str(uuid.uuid4()))
        boot.write_text(f"{boot.name}\n", "utf-8")
        subprocess.run(["mount", "--bind", boot, BOOT_ID], check=True)
        self.addCleanup(subprocess.run, ["umount", BOOT_ID], check=True)

    def test_no_dose_starts_after_a_reboot(self):
        self.connect()
        # A command from an earlier boot has waited at least the time since
        # boot, which the mock reboot does not reset.
        ttl_s = 3600 + time.clock_gettime(time.CLOCK_BOOTTIME)
        for point, motor in STEPS.items():
            first, second = self.order_until(point, ttl_s), self.queue(ttl_s)
            self.reboot()
            self.release(point)
            self.restart()
            self.check(first, "unknown", motor)
            self.check(second, "expired", [])
        self.check_end()

    def test_full_disk_only_delays_the_result(self):
        def fill_up():
            """Also uses the room in the WAL, and Postbag's reserve."""
            volume.fill(0)
            try:
                while True:
                    self.db.run("INSERT INTO filler VALUES (1)")
            except self.db.connection.OperationalError:
                return "full" in self.firmware.err()

        volume = Volume(self.folder, "ext4-1024")
        self.addCleanup(volume.remove)
        self.db_path = f"{volume.at}/gw.db"
        self.connect()
        self.db.run("CREATE TABLE filler(x)")
        first, second = self.order_until("motor"), self.queue()
        # This reader keeps Postbag from making room in the WAL.
        reader = self.database()
        reader.run("BEGIN")
        reader.counts()
        fill_up()
        self.release("motor")
        rig.wait_for(fill_up, "a commit fails")
        self.systemd.wait_feeds(3)
        self.assertEqual(self.motor(second), [])
        Path(volume.filler).unlink()
        reader.connection.close()
        self.check(first, "answered", WHOLE)
        self.check(second, "answered", WHOLE)
        self.check_end()


if __name__ == "__main__":
    rig.need("mosquitto", "cc")
    if "Mounts" in sys.argv:
        rig.need("mkfs.ext4")
        need_mounts()
    rig.main()
