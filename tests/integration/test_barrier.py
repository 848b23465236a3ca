# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_example_barrier
"""Tests boards/host/examples/barrier.c against mosquitto.  The example prints
a line for each movement of its hardware."""
import json
import os
import subprocess
from pathlib import Path

import rig

PROGRAM = Path(rig.COMMAND).with_name("postbag_example_barrier")
KILLS = 4


class Reply:
    FORMAT = "%p"

    def __init__(self, line):
        self.payload = json.loads(line)


class Barrier(rig.Case):
    def setUp(self):
        super().setUp()
        self.db_path = os.path.join(self.folder, "barrier.db")
        self.mosquitto = self.keep(rig.DefaultBroker(self.folder))
        self.server = self.subscriber(self.mosquitto, topic="acme/B1/ack",
                                      version="mqttv311", kind=Reply)
        self.lives = []

    def spawn(self, cwd=None, **env):
        self.lives.append(self.keep(rig.Process(
            self.folder, f"barrier{len(self.lives)}",
            [PROGRAM, self.mosquitto.uri(), "B1"], env,
            cwd=cwd or self.folder)))
        return self.lives[-1]

    def start(self):
        barrier = self.spawn()
        barrier.wait_err("subscribed")
        return barrier

    def send(self, **pulses):
        subprocess.run(
            self.mosquitto.client("mosquitto_pub", "-V", "mqttv311", "-t",
                                  "acme/B1/down", "-l"),
            input="".join(json.dumps({"reqId": name, "pulseMs": ms}) + "\n"
                          for name, ms in pulses.items()),
            text=True, check=True, timeout=rig.WAIT_S)

    def pulses(self):
        return [int(line.split()[1]) for life in self.lives
                for line in life.out().splitlines()]

    def replies(self):
        return [(reply["reqId"], reply["result"])
                for reply in self.server.payloads()]

    def wait_reply(self, name, count=1):
        rig.wait_for(lambda: [reply[0] for reply in self.replies()].count(name)
                     >= count, f"a reply to {name}")

    def wait_stored(self, count):
        db = self.database()
        rig.wait_for(lambda: db.value("SELECT count(*) FROM inbox") == count,
                     "the commands")

    def test_each_command_gets_one_reply_and_a_repeat_gets_it_again(self):
        self.start()
        self.send(a=1, b=0, c="5", d=10001, e=2**32 + 5, f=1.5)
        self.wait_reply("f")
        self.send(a=1)
        self.wait_reply("a", 2)
        self.assertEqual(self.replies(), [
            ("a", "ok"), *((name, "invalid") for name in "bcdef"),
            ("a", "ok")])
        self.assertEqual(self.pulses(), [1])

    def test_nothing_runs_twice_or_late_after_a_kill(self):
        barrier = self.start()
        self.send(running=10000, waiting=2)
        barrier.wait_out("pulse")
        self.wait_stored(2)
        barrier.kill()
        self.send(offline=3)
        self.start()
        self.wait_reply("waiting")
        self.send(running=10000, waiting=2, new=4)
        self.wait_reply("new")
        self.assertEqual(set(self.replies()), {
            ("running", "interrupted"), ("waiting", "interrupted"),
            ("new", "ok")})
        self.assertEqual(self.pulses(), [10000, 4])

    def test_command_of_an_earlier_boot_does_not_run(self):
        barrier = self.start()
        self.send(running=10000, waiting=2)
        barrier.wait_out("pulse")
        self.wait_stored(2)
        barrier.kill()
        self.database().run(
            "UPDATE inbox SET boot = zeroblob(16), mono_ms = mono_ms + 1e9")
        self.start()
        self.wait_reply("waiting")
        self.assertEqual(self.pulses(), [10000])

    def test_command_that_has_waited_too_long_does_not_run(self):
        self.start()
        self.send(slow=7000, waiting=2)
        self.wait_reply("waiting")
        self.assertEqual(self.replies(),
                         [("slow", "ok"), ("waiting", "too late")])
        self.assertEqual(self.pulses(), [7000])

    def test_result_that_cannot_be_stored_causes_no_second_movement(self):
        barrier = self.start()
        db = self.database()
        db.run("CREATE TRIGGER broken BEFORE UPDATE OF state ON inbox"
               " BEGIN SELECT raise(FAIL, 'no'); END")
        self.send(a=1)
        barrier.wait_err("cannot store", 2)
        db.run("DROP TRIGGER broken")
        self.wait_reply("a")
        self.assertEqual(self.replies(), [("a", "ok")])
        self.assertEqual(self.pulses(), [1])

    def test_second_copy_does_not_start(self):
        self.start()
        elsewhere = os.path.join(self.folder, "elsewhere")
        os.mkdir(elsewhere)
        # A container has claims of its own, but may share the folder.
        for second in (self.spawn(), self.spawn(elsewhere),
                       self.spawn(MOCK_HARDWARE=os.urandom(8).hex())):
            self.assertEqual(second.popen.wait(rig.WAIT_S), 1)
            self.assertIn("another copy", second.err())
        self.send(a=1)
        self.wait_reply("a")
        self.assertEqual(self.pulses(), [1])

    def test_random_kills_and_repeats_move_nothing_twice(self):
        """A command's length identifies its movement."""
        commands = {}
        for life in range(KILLS):
            barrier = self.start()
            new = {f"r{ms}": ms for ms in range(life * 3 + 1, life * 3 + 4)}
            commands |= new
            self.send(**commands)
            moves = len(self.pulses()) + self.random.randrange(3)
            rig.wait_for(lambda: len(self.pulses()) >= moves or set(new) <= {
                name for name, _ in self.replies()}, "movements", interval=0)
            barrier.kill()
            # The relay would suspect a reply that is in flight at five kills.
            barrier = self.start()
            self.send(**commands)
            for name in commands:
                self.wait_reply(name)
            self.database().wait_settled()
            self.assertEqual(barrier.end(), 0)
        results = dict(self.replies())
        self.assertEqual(len(set(self.replies())), len(commands))
        self.assertCountEqual(self.pulses(), set(self.pulses()))
        self.assertLessEqual({commands[name] for name in commands
                              if results[name] == "ok"}, set(self.pulses()))


if __name__ == "__main__":
    rig.need("mosquitto_sub", rig.MOSQUITTO)
    rig.main()
