# SPDX-License-Identifier: MIT
"""A site is a gateway with hardware for both kinds of action at most once: a
door, which a program opens, and the pump of release 0.12.0's dosing.py, which
stores orders and reports them with `commandresult`. The hardware's logs
outlast each restore and each replacement of the board.

As in the file from `setup`, dosing.py also gets the door's commands, and
rejects them."""
import enum
import json
import os
import sys

import backend
import git_history
import rig
import stalls
from faultproxy import Faults
from stalls import Mode

# The payload says how the door behaves. Only `locked` moves nothing.
DOOR = """\
read -r how padding
[ "$how" != locked ] || { echo "it is locked"; exit 65; }
echo "$POSTBAG_ID" >>door.log
case $how in
slow) sleep 0.7 ;;
jam) exit 1 ;;
crash) kill -KILL $$ ;;
esac
echo opened
"""
CONSUMER = """
[consumer door]
filter = gw/{name}/cmd/door
identity = id
reply_priority = 1
exec = sh door.sh
max_attempts = 1
"""
DOSING = "boards/host/examples/dosing.py"


class Weather(enum.Enum):
    CLEAR = enum.auto()
    LOSSY = enum.auto()  # slow, and acknowledged messages get lost
    UNHEARD = enum.auto()  # all of the gateway's messages get lost
    STALLED = enum.auto()  # nothing passes, and neither side is told
    AWAY = enum.auto()  # nothing passes, and the server gets the last will


MODES = {Weather.UNHEARD: Mode.UNHEARD, Weather.STALLED: Mode.STALLED,
         Weather.AWAY: Mode.STALLED}
LOSSES = Faults(delay_ms=100, jitter_ms=300, forge_ack=0.3, drop_ack=0.1)


class Site(stalls.Board):
    def __init__(self, test, name, version=5):
        super().__init__(test, name, consumer="", version=version)
        self.weather = Weather.CLEAR
        self.dosing = None
        # The pump logs only the litres, so each dose has another amount.
        self.doses = {}
        self._amounts = test.random.sample(range(1, 101), 100)
        (self.folder / "door.sh").write_text(DOOR)
        (self.folder / "door.log").touch()
        self.ini.write_text(self.ini.read_text() + CONSUMER.format(name=name))

    def start_dosing(self):
        self.dosing = self.test.keep(rig.Process(
            self.test.folder, f"dosing-{self.name}",
            [sys.executable, git_history.checkout("0.12.0") / DOSING,
             self.ini], cwd=self.folder,
            env={"PYTHONPATH": str(backend.ROOT / "port/python"),
                 "MOCK_HARDWARE": os.environ["MOCK_HARDWARE"] + self.name,
                 "PATH": os.path.dirname(self.command)}))

    def wait_table(self):
        """A later change of the schema would cost the gateway verdicts."""
        rig.wait_for(lambda: self.sql(
            "SELECT 1 FROM pragma_table_list('dose')"), "the table of orders")

    def new_dose(self, command):
        """Returns the command's payload."""
        litres = self._amounts.pop()
        self.doses[litres] = command
        return json.dumps({"litres": litres})

    def ran(self):
        """The ids of the commands for which the hardware has moved."""
        return [*(self.folder / "door.log").read_text().split(),
                *(self.doses[int(line.split()[1])]
                  for line in self.dosing.out().splitlines(keepends=True)
                  if line.endswith("\n"))]

    def put(self, subtopic, payload):
        self.sql("INSERT INTO outbox(topic, payload) VALUES (?, ?)",
                 f"gw/{self.name}/{subtopic}", payload)

    def change_weather(self, weather):
        before, self.weather = self.weather, weather
        if weather is before:
            return
        self.link.faults = LOSSES if weather is Weather.LOSSY else Faults()
        self.link.change(MODES.get(weather, Mode.UP))
        if weather is Weather.AWAY or before is Weather.LOSSY:
            self.link.hang_up(has_will=weather is Weather.AWAY)
        # This is a sign of life, since a health report can take minutes.
        self.put("data", weather.name)
