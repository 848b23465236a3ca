# SPDX-License-Identifier: MIT
"""A gateway on the emulated card, with the file that `postbag setup` writes.
Its relay is a thread of firmware.c, or the process `postbag relay`."""
import json
import re
import subprocess
import time
from pathlib import Path

import card
import rig

FIRMWARE = Path(rig.COMMAND).with_name("test_card_firmware")
HEALTH = "gw/gw1/health"
# An alert is lasting if `check` still has it after this time.
ALERT_S = 8


class Arrival:
    """A message at the broker, parsed from one line of mosquitto_sub."""

    FORMAT = "%U\t%t\t%p"

    def __init__(self, line):
        at, self.topic, self.payload = line.split("\t")
        self.at = float(at)


class Fed(rig.Process):
    """A process that reads lines from the test."""

    def __init__(self, *arguments):
        super().__init__(*arguments, stdin=subprocess.PIPE, text=True)

    def tell(self, line):
        self.popen.stdin.write(line + "\n")
        self.popen.stdin.flush()

    def finish(self):
        """Ends the input, and returns the exit code."""
        self.popen.stdin.close()
        return self.popen.wait(rig.WAIT_S)

    def clean_up(self):
        super().clean_up()
        self.popen.stdin.close()


class CardCase(rig.Case):
    def setUp(self):
        super().setUp()
        self.card = card.Card(self.folder, card.library_beside(rig.COMMAND),
                              card.STEADY, rig.SEED)
        self.remote = self.broker(lines=["set_tcp_nodelay true"])
        self.cloud = self.subscriber(self.remote, topic="gw/#", kind=Arrival)
        self.ini = Path(self.folder, "gw.ini")
        self.run_dir = Path(self.folder, "run")
        self.run_dir.mkdir()
        self.firmware = self.relay = self.db = None
        self.commands = {}  # maps each command's ID to the time of its send
        self.alarms = []

    def _show_logs(self):
        for path in sorted(Path(self.folder).glob("*.err")):
            if not path.with_suffix(".conf").exists() and path.stat().st_size:
                print(f"--- end of {path.name}:\n"
                      f"{path.read_text('utf-8')[-2000:]}")

    # Starting the gateway

    def configure(self, *flags, more="", **options):
        """Runs `setup`.  Each option replaces its line in the file, or is
        added to [postbag].  The text `more` is added at the file's end."""
        subprocess.run(
            [rig.COMMAND, "setup", self.remote.uri(), *rig.offline(*flags),
             "--name", "gw1", "--db", self.db_path, "--config", self.ini],
            check=True, capture_output=True)
        text = self.ini.read_text("utf-8")
        for name, value in {"run_dir": self.run_dir, "start_jitter_ms": 1,
                            **options}.items():
            line = f"{name} = {value}"
            text, count = re.subn(f"(?m)^{name} = .*", line, text)
            if not count:
                text = text.replace("[postbag]", f"[postbag]\n{line}")
        self.ini.write_text(text + more, "utf-8")
        self.db = self.database()

    def start_firmware(self, *flags, **options):
        self.configure(*flags, **options)
        self.firmware = self.keep(Fed(
            self.folder, "firmware", [FIRMWARE, self.ini], self.card.env))
        self.firmware.wait_out("ready\n")
        self._warm_up()

    def start_relay(self, more="", **options):
        self.configure(more="exec = cat\n" + more, **options)
        self.relay = self.spawn("relay", "relay", "--config", self.ini)
        self._warm_up()

    def spawn(self, name, *words):
        """Starts the `postbag` command on the card."""
        return self.keep(rig.Process(self.folder, name, [rig.COMMAND, *words],
                                     self.card.env))

    def _warm_up(self):
        """Waits until the gateway answers, and then until it is idle."""
        self.remote.wait_err("Sending SUBACK to gw1")
        self.arrival(self.command())
        self.commands.clear()
        self.wait_idle()

    def wait_idle(self):
        """Waits until the card has had nothing to do for half a second."""
        rig.wait_for(
            lambda: time.monotonic() > self.card.state.free_us / 1e6 + .5,
            "the card is idle")

    # Traffic

    def command(self, name="set"):
        """Publishes a command.  Returns its ID, which is also its reply."""
        id_ = f"command-{self.random.getrandbits(32):08x}"
        self.commands[id_] = time.time()
        self.publish(self.remote, f"gw/gw1/cmd/{name}", id_,
                     "-D", "publish", "user-property", "id", id_,
                     "-D", "publish", "response-topic", "gw/gw1/res/test")
        return id_

    def alarm(self):
        """Orders the firmware to commit an alarm, and returns its payload."""
        self.alarms.append(f"alarm {len(self.alarms)}")
        self.firmware.tell(self.alarms[-1])
        return self.alarms[-1]

    def put(self, payload):
        """Starts another process that puts an alarm."""
        return self.spawn("put", "put", self.db_path, "gw/gw1/alarm",
                          "-m", payload, "--priority", "3")

    # Observations

    def arrivals(self):
        """Returns the messages from the gateway's outbox."""
        others = HEALTH, "gw/gw1/cmd/", "gw/gw1/receipts"
        return [one for one in self.cloud.messages()
                if not one.topic.startswith(others)]

    def arrival(self, payload):
        """Waits for a message, and returns when it first arrived."""
        return rig.wait_for(
            lambda: [one.at for one in self.arrivals()
                     if one.payload == payload], f"{payload!r} arrives")[0]

    def alarm_delay(self, alarm):
        """Returns the time from the alarm's commit to its arrival."""
        self.firmware.wait_out(f"{alarm} at ")
        return self.arrival(alarm) - float(
            re.search(f"{alarm} at (.*)", self.firmware.out())[1])

    def alerts(self):
        done = subprocess.run(
            [rig.COMMAND, "check", self.db_path, "--run-dir", self.run_dir,
             "-o", "json"], capture_output=True, check=False)
        return [one for one in json.loads(done.stdout)["findings"]
                if one["state"] != "OK"]

    def assert_no_harm(self):
        """Asserts that each command and alarm is through, and that the slow
        card has cost nothing but time."""
        for payload in (*self.commands, *self.alarms):
            self.arrival(payload)
        self.assertEqual(self.remote.err().count(" as gw1 ("), 1,
                         "the gateway has reconnected")
        self.assertEqual([one.payload for one in self.cloud.messages()
                          if one.topic == HEALTH and "offline" in one.payload],
                         [], "the broker has published the last will")
        self.assert_each_arrived_once()
        self.assertEqual(self.db.rows("SELECT * FROM outbox_lost"), [])
        if self.firmware:
            effects = self.db.rows("SELECT id FROM effect")
            for id_ in self.commands:
                self.assertEqual(effects.count((id_,)), 1, id_)
            self.assertNotIn("firmware: ", self.firmware.err())
        end = time.monotonic() + ALERT_S
        rig.wait_for(lambda: not self.alerts() or time.monotonic() > end,
                     "check ends", interval=.5)
        self.assertEqual(self.alerts(), [])

    def assert_each_arrived_once(self):
        payloads = [one.payload for one in self.arrivals()]
        self.assertEqual(sorted(payloads), sorted(set(payloads)))
