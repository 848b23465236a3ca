# SPDX-License-Identifier: MIT
"""Tests that the starter doses at most once, and that the server gets one
true result and state for each order. The broker and the back end are real.
Each order has another amount, by which the motor's log identifies it."""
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
PROBE = (f"{rig.HERE}/dose_probe.c", *(f"-Wl,--wrap={name}" for name in (
    "db_run", "postbag_end", "hardware_dose", "hardware_stop_dose")))
DEADLINE = "-D", "publish", "message-expiry-interval", "3600"
BOOT_ID = "/proc/sys/kernel/random/boot_id"
# For a kill at each step: the result, and all that the motor has done.
WHOLE = ["on", "whole"]
STEPS = {"handler": ("done", WHOLE),
         "before-begin": ("done", WHOLE),
         "after-begin": ("interrupted", []),
         "motor": ("interrupted", ["on"]),
         "before-result": ("interrupted", WHOLE),
         "after-result": ("done", WHOLE),
         "before-report": ("done", WHOLE),
         "after-report": ("done", WHOLE)}
STATES = {"done": "answered", "not started": "expired",
          "interrupted": "unknown"}
RESULTS = """CREATE VIEW result AS SELECT rowid AS number,
    CAST(payload AS text) ->> 'command' AS command,
    CAST(payload AS text) ->> 'litres' AS litres,
    CAST(payload AS text) ->> 'result' AS result
    FROM tank_message WHERE topic = 'gw/gw1/evt/dose'"""


class Case(product.Case):
    @classmethod
    def setUpClass(cls):
        cls.starter = cls.build(product.STARTER, link=(*PROBE, *LINK))

    def connect(self, *options, is_paused=False):
        broker = self.broker()
        self.server = rig.Database(f"{self.folder}/backend.db")
        self.addCleanup(self.server.connection.close)
        self.server.connection.executescript(
            (SERVER / "tables.sql").read_text("utf-8") + RESULTS)
        self.keep(rig.Process(
            self.folder, "backend",
            [*BACKEND, "run", broker.uri("mqtt"), "--handler", "tank:handle"],
            {"PYTHONPATH": f"{PYTHONPATH['PYTHONPATH']}:{SERVER}"},
            cwd=self.folder)).wait_err("subscribed")
        self.configure(broker.uri(), *options)
        if is_paused:
            subprocess.run([rig.COMMAND, "pause", self.db_path], check=True)
        self.mqtt = broker
        self.file("motor").touch()
        self.restart()
        self.firmware.wait_err("subscribed")

    def restart(self):
        self.firmware = self.start(self.starter)

    def file(self, name):
        return Path(self.folder, name)

    def send(self, name, id_, arguments, ttl_s=None):
        self.server.run(
            "INSERT INTO postbag_command(gateway, name, id, payload,"
            " expires_ms) VALUES ('gw1', ?, ?, ?, ?)", name, id_,
            json.dumps(arguments).encode(),
            ttl_s and int(1000 * (time.time() + ttl_s)))

    def order(self, ttl_s=3600):
        self.sent += 1
        self.send("dose", f"order {self.sent}", {"litres": self.sent}, ttl_s)
        return self.sent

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

    def wait_states(self, *states):
        rig.wait_for(lambda: list(states) == [state for state, in self.db.rows(
            "SELECT state FROM dose ORDER BY number")], str(states))

    def wait_deadline(self):
        deadline_ms = self.db.value("SELECT min(deadline_ms) FROM dose")
        rig.wait_for(lambda: 1000 * time.clock_gettime(time.CLOCK_BOOTTIME)
                     > deadline_ms, "the order expires")

    def outcome(self, litres):
        (result, amount), = rig.wait_for(lambda: self.server.rows(
            "SELECT result, litres FROM result WHERE command = ?",
            f"order {litres}"), f"result {litres}")
        self.assertEqual(amount, litres)
        # Some orders do not come from the back end.
        self.assertIn(self.server.rows(
            "SELECT state, detail FROM postbag_command WHERE id = ?",
            f"order {litres}"),
            ([], [(STATES[result], f"the action is {result}")]))
        return result, self.motor(litres)

    def check(self, litres, result, motor):
        self.assertEqual(self.outcome(litres), (result, motor))

    def check_end(self):
        """Checks that one more order works, and that nothing is left over."""
        self.check(self.order(), "done", WHOLE)
        self.assertEqual(self.firmware.end(), 0)
        self.assertEqual(self.db.rows("SELECT * FROM dose"), [])
        self.assertEqual(self.server.rows("SELECT * FROM postbag_dead"), [])
        for litres in range(1, self.sent + 1):
            self.assertIn(self.motor(litres), ([], ["on"], ["on", "cut"],
                                               WHOLE))


class Kills(Case):
    def test_kill_at_each_step(self):
        self.connect()
        for point in STEPS if rig.FULL else ("after-begin", "before-report"):
            litres = self.order_until(point)
            self.firmware.kill()
            self.release(point)
            self.restart()
            self.assertEqual(self.outcome(litres), STEPS[point], point)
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
        for outcome in outcomes:
            self.assertIn(outcome, STEPS.values())
        results = [result for result, _ in outcomes]
        print({result: results.count(result) for result in set(results)})
        self.assertLessEqual(results.count("interrupted"), kills)
        self.check_end()
        self.assertEqual(self.server.value("SELECT count(*) FROM result"),
                         self.sent)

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
        self.check(litres, "done", WHOLE)
        self.check_end()

    def test_dose_without_a_deadline_is_rejected(self):
        self.connect()
        litres = self.order(ttl_s=None)
        rig.wait_for(lambda: self.server.rows(
            "SELECT 1 FROM postbag_command WHERE state = 'rejected'"),
            "the rejection")
        self.assertIn("--ttl", self.server.value(
            "SELECT detail FROM postbag_command WHERE name = 'dose'"))
        self.check_end()
        self.assertEqual(self.motor(litres), [])


class Corners(Case):
    def test_all_else_goes_on_during_a_dose_and_an_order_expires(self):
        def has_arrived(**members):
            return members in [json.loads(text) for text, in self.server.rows(
                "SELECT payload FROM tank_message WHERE topic LIKE '%/reading'"
            )]

        self.connect()
        first = self.order_until("motor")
        late, last = self.order(ttl_s=10), self.order(ttl_s=600)
        self.wait_states("begun", "waiting", "waiting")
        self.db.run("INSERT INTO setting VALUES ('interval_s', 1)")
        self.send("valve", "open", {"open": True})
        rig.wait_for(lambda: has_arrived(sensor="level", value=95), "a level")
        self.systemd.wait_feeds(2)
        self.wait_deadline()
        self.release("motor")
        self.check(first, "done", WHOLE)
        self.check(late, "not started", [])
        self.check(last, "done", WHOLE)
        self.check_end()

    def test_order_expires_during_the_commit_of_its_beginning(self):
        self.connect()
        litres = self.order_until("after-begin", ttl_s=10)
        self.wait_deadline()
        self.release("after-begin")
        self.check(litres, "not started", [])
        self.check_end()

    def test_stop_interrupts_a_dose_and_the_next_order_waits(self):
        self.connect()
        first, second = self.order_until("motor"), self.order()
        self.wait_states("begun", "waiting")
        self.assertEqual(self.firmware.end(), 0)
        self.wait_states("waiting")
        self.release("motor")
        self.restart()
        self.check(first, "interrupted", ["on", "cut"])
        self.check(second, "done", WHOLE)
        self.check_end()

    def test_repeat_of_a_command_is_no_new_order(self):
        def repeat():
            seen, source = self.db.rows(
                "SELECT seen, source FROM inbox WHERE id = 'order 1'")[0]
            self.publish(
                self.mqtt, "gw/gw1/cmd/dose", '{"litres": 1}',
                "-D", "publish", "user-property", "id", "order 1",
                "-D", "publish", "user-property", "source", source,
                *DEADLINE)
            rig.wait_for(lambda: self.db.value(
                "SELECT seen FROM inbox WHERE id = 'order 1'") > seen, "seen")

        self.connect()
        litres = self.order_until("motor")
        repeat()
        self.release("motor")
        self.check(litres, "done", WHOLE)
        repeat()
        self.check_end()

    def test_any_id_reaches_the_server(self):
        odd = "'\"\\?%s é"
        self.connect()
        for id_ in odd, 300 * "x":
            self.publish(self.mqtt, "gw/gw1/cmd/dose", '{"litres":100}',
                         "-D", "publish", "user-property", "id", id_,
                         *DEADLINE)
        # An id from the payload can have a character that no header can hold.
        rig.wait_for(lambda: self.db.value(
            "SELECT count(*) FROM inbox") == 2, "both commands")
        self.db.run(
            "INSERT INTO inbox(consumer, id, topic, payload, received_ms,"
            " boot, mono_ms, expires_ms, content_hash) SELECT consumer, ?,"
            " topic, ?, received_ms, boot, mono_ms, 3600000, content_hash"
            " FROM inbox LIMIT 1",
            "a\nb", '{"litres":100}')
        self.check_end()
        (first,), (second,), (third,), _ = self.server.rows(
            "SELECT command FROM result ORDER BY number")
        self.assertEqual(first, odd)
        self.assertRegex(second, "^[0-9A-F]{64}$")
        self.assertEqual(third, "610A62")

    def test_idle_copy_does_not_deny_the_dose_of_another(self):
        self.connect()
        self.check(self.order(), "done", WHOLE)
        self.sent += 1
        self.db.run("INSERT INTO dose(command, litres, state)"
                    " VALUES ('order 2', 2, 'begun')")
        self.check(2, "interrupted", [])

    def test_commit_that_is_stored_but_reports_a_failure(self):
        self.connect()
        for name, *outcome in (("begin", "not started", []),
                               ("result", "done", WHOLE),
                               ("report", "done", WHOLE)):
            denied = self.file(f"denied-{name}")
            denied.touch()
            self.check(self.order(), *outcome)
            rig.wait_for(lambda: not denied.exists(), "the failure")
        self.check_end()

    def test_sync_fails_for_a_while(self):
        self.connect()
        for name, motor in ("begin", []), ("result", WHOLE), ("report", WHOLE):
            self.file(f"unsynced-{name}").touch()
            litres = self.order_until(f"after-{name}")
            self.assertEqual(self.motor(litres), motor)
            self.file(f"unsynced-{name}").unlink()
            self.release(f"after-{name}")
            self.check(litres, "done", WHOLE)
        self.assertIn("cannot store", self.firmware.err())
        self.check_end()

    def test_kill_after_a_failed_sync(self):
        # The restart finds that commit, unless another has replaced it.
        self.connect()
        for name in "begin", "result", "report":
            self.file(f"unsynced-{name}").touch()
            litres = self.order_until(f"after-{name}")
            self.firmware.kill()
            self.file(f"unsynced-{name}").unlink()
            self.release(f"after-{name}")
            self.restart()
            self.assertIn(self.outcome(litres), (
                STEPS[f"before-{name}"], STEPS[f"after-{name}"]))
        self.check_end()

    def test_full_outbox_only_delays_the_results(self):
        self.connect("max_rows = 8", is_paused=True)
        while subprocess.run(
                [rig.COMMAND, "put", self.db_path, "gw/gw1/evt/x", "-m", "x",
                 "--priority", "1"], check=False).returncode == 0:
            pass
        for litres in 1, 2:  # the back end would wait for the first reply
            self.publish(
                self.mqtt, "gw/gw1/cmd/dose", json.dumps({"litres": litres}),
                "-D", "publish", "user-property", "id", f"order {litres}",
                "-D", "publish", "response-topic", "gw/gw1/res/dose",
                *DEADLINE)
        self.sent = 2
        self.wait_states("done", "done")
        self.firmware.kill()
        self.restart()
        self.firmware.wait_err("outbox is full")
        subprocess.run([rig.COMMAND, "resume", self.db_path], check=True)
        self.check(1, "done", WHOLE)
        self.check(2, "done", WHOLE)
        self.check_end()


class Mounts(Case):
    def reboot(self):
        self.firmware.kill()
        boot = self.file(str(uuid.uuid4()))
        boot.write_text(f"{boot.name}\n", "utf-8")
        subprocess.run(["mount", "--bind", boot, BOOT_ID], check=True)
        self.addCleanup(subprocess.run, ["umount", BOOT_ID], check=True)

    def test_no_order_starts_after_a_reboot(self):
        self.connect()
        # A command from an earlier boot has waited at least the time since
        # boot, which the mock reboot does not reset.
        ttl_s = 3600 + time.clock_gettime(time.CLOCK_BOOTTIME)
        for point, outcome in {**STEPS, "handler": ("not started", []),
                               "before-begin": ("not started", [])}.items():
            litres = self.order_until(point, ttl_s)
            self.reboot()
            self.release(point)
            self.restart()
            self.assertEqual(self.outcome(litres), outcome, point)
        self.check_end()

    def test_full_disk_at_each_commit(self):
        def fill_up():
            """Also uses the room in the WAL, and Postbag's reserve."""
            volume.fill(0)
            try:
                while True:
                    self.db.run("INSERT INTO filler VALUES (1)")
            except self.db.connection.OperationalError:
                return "cannot store" in self.firmware.err()[logged:]

        volume = Volume(self.folder, "ext4-1024")
        self.addCleanup(volume.remove)
        self.db_path = f"{volume.at}/gw.db"
        self.connect()
        self.db.run("CREATE TABLE filler(x)")
        for point, states in (("after-report", ["waiting"]),
                              ("motor", ["begun", "waiting"]),
                              ("after-result", ["done", "waiting"])):
            first, second = self.order_until(point), self.order()
            self.wait_states(*states)
            # This reader keeps Postbag from making room in the WAL.
            reader = self.database()
            reader.run("BEGIN")
            reader.counts()
            logged = len(self.firmware.err())
            fill_up()
            self.release(point)
            rig.wait_for(fill_up, "a commit fails")
            self.systemd.wait_feeds(3)
            self.wait_states(*states)
            self.assertEqual(self.motor(second), [])
            Path(volume.filler).unlink()
            reader.connection.close()
            self.check(first, "done", WHOLE)
            self.check(second, "done", WHOLE)
            self.assertEqual(self.firmware.end(), 0)
            self.restart()
        self.check_end()


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "cc")
    if "Mounts" in sys.argv:
        rig.need("mkfs.ext4")
        need_mounts()
    rig.main()
