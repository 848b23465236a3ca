# SPDX-License-Identifier: MIT
"""What the field does to a gateway, in half a minute."""
import json
import time
import uuid

from stage import DEVICE, RECEIPTS, TOPICS, comes_true, wait_for
from verdict import Ledger, dose_replies, rows_committed
from wire import now_us

COMMANDS = 20


class Story:
    """Plays once; say(text) prints a line, random chooses the moments."""

    def __init__(self, stage, random, say):
        self.stage = stage
        self.random = random
        self.say = say
        self.kills = 0
        self.broken_us = []    # when something broke
        self.oldest_age_ms = 0
        self.commands = []
        self.doses = {}        # id: the state in which it must end
        self.once = []         # of these only one copy was sent
        self.lost_by_broker = set()  # ids that it had acknowledged
        self.status = None
        self.begun = self.said = time.monotonic()

    def play(self):
        self._calm()
        self._kill_in_a_dose()
        self._cut_the_cable()
        self._stop_the_broker()
        self._kill_in_traffic(RECEIPTS)
        self._kill_the_broker()
        self._finish()

    # ---- acts --------------------------------------------------------------

    def _calm(self):
        self.act("the firmware starts")
        self.stage.start_firmware()
        self.stage.wait_for_subscription("host-in", f"{DEVICE}/cmd/")
        # No counter can be reset that was never read.
        wait_for("each sensor was read", lambda: len(self.stage.heard) > 10)
        self.send_first(4)
        self.act("the action \"dose\" pumps 5 litres, and refuses 500")
        doses = self.dose(5, "answered"), self.dose(500, "rejected")
        self.watch(4)
        self.send_second()
        for dose in doses:
            self.stage.publish_dose(*dose)

    def _kill_in_a_dose(self) -> None:
        self.send_first(3)
        self.act("a dose of 100 litres begins, and one of 3 litres waits")
        doses = self.dose(100, "unknown"), self.dose(3, "answered")
        wait_for("the pump runs",
                 lambda: f"on {doses[0][0]}" in self.stage.pump_log())
        self.watch(1 + self.random.random())
        self.kill("in the middle of the dose")
        self.send_second()
        for dose in doses:
            self.stage.publish_dose(*dose)
        self.stage.start_firmware()
        self.watch(2)
        wait_for("the last dose is done", self._commands_are_done)

    def _kill_in_traffic(self, *receipt_topic):
        self.send_first(3)
        self.watch(1 + self.random.random())
        self.kill("while it runs normally")
        self.send_second()  # it is dead: the broker keeps them
        self.stage.start_firmware(*receipt_topic)
        self.watch(2)

    def _cut_the_cable(self):
        wire = self.stage.wire
        self.act("the network fails: first packets are dropped, then all"
                 " connections are reset")
        self.note_broken()
        wire.mute()
        self.watch(0.5)
        wire.cut()
        self.send_first(4)
        self.watch(2 + self.random.random())
        self.kill("while it is offline")
        self.stage.start_firmware()
        self.send_second()
        self.watch(2.5)
        self.act("the network is back")
        wire.mend()
        self.wait_for_drain(now_us())

    def _stop_the_broker(self):
        self.send_first(3)
        self.watch(1.5)
        self.send_second()
        self.act("the broker is stopped (SIGTERM; it saves its sessions)")
        self.note_broken()
        self.stage.stop_broker()
        self.watch(2 + self.random.random())
        self.kill("while the broker is down")
        self.stage.start_firmware()
        self.watch(2.5)
        self.act("the broker starts again, on the same port")
        mended = now_us()
        self.stage.start_broker()
        wait_for("the firmware sends again",
                 lambda: self.pubacks_after(mended))
        self.kill("while it sends its backlog")
        self.stage.start_firmware()
        self.wait_for_drain(mended)

    def _kill_the_broker(self):
        stage = self.stage
        # Receipts cover messages; a command in the broker would be lost.
        wait_for("all commands so far are done", self._commands_are_done)
        self.act("receipts are on now; the subscriber goes away, and the"
                 " broker queues its messages")
        stage.stop_subscriber()
        wait_for("the broker has acknowledged messages",
                 lambda: self.look() or len(self.unheard()) >= 50)
        self.note_broken()
        stage.kill_broker()
        self.lost_by_broker = self.unheard()
        self.act(f"kill -9 the broker, with {len(self.lost_by_broker)}"
                 " acknowledged messages in its memory")
        stage.start_broker()
        stage.start_subscriber(TOPICS)
        self.act("the broker and the subscriber are back; the firmware resends"
                 " the messages that have no receipt")
        comes_true(lambda: self.look() or
                   self.lost_by_broker <= set(stage.heard))

    def unheard(self):
        """The ids of acknowledged messages that the subscriber lacks."""
        with self.stage.wire.lock:
            return set(self.stage.wire.puback_us) - set(self.stage.heard)

    def _finish(self):
        self.send_first(COMMANDS - 1 - len(self.commands))
        self.act("the last command asks for one reading a minute")
        self.send("set-interval", {"interval_ms": 60000})
        self.send_second()
        wait_for("all commands are done", self._commands_are_done)
        wait_for("all is delivered", self._nothing_waits)
        # What is not heard by then is lost, and the verdict says so.
        comes_true(lambda: set(self.stage.heard) >=
                   set(Ledger(self.stage.db).put_us) and
                   len(dose_replies(self.stage)) >= len(self.doses))
        self.stage.stop_firmware()

    def _nothing_waits(self):
        self.look()
        return self.status["pending"] == 0

    def _commands_are_done(self):
        self.look()
        inbox = self.status["inbox"]
        return inbox["done"] + inbox["dead"] >= (len(self.commands) +
                                                 len(self.doses))

    # ---- the firmware ------------------------------------------------------

    def kill(self, when):
        self.act(f"kill -9 the firmware {when}")
        self.note_broken()
        self.stage.kill_firmware()
        self.kills += 1

    # ---- commands ----------------------------------------------------------

    def send_first(self, count):
        for _ in range(count):
            if len(self.commands) % 4 == 3:
                self.send("reset-counter", {"counter": "network_received"})
            else:
                self.send("set-interval",
                          {"interval_ms": self.random.randint(8, 16)})

    def send(self, word, payload):
        command = {"id": str(uuid.uuid4()), "word": word,
                   "payload": json.dumps(payload)}
        self.stage.publish_command(len(self.commands), command)
        self.once.append((len(self.commands), command))
        self.commands.append(command)

    def dose(self, litres: int, state: str) -> tuple[str, int]:
        """Sends the first copy, and returns the arguments for the second."""
        name = f"dose-{len(self.doses) + 1}"
        self.doses[name] = state
        self.stage.publish_dose(name, litres)
        return name, litres

    def send_second(self):
        for number, command in self.once:
            self.stage.publish_command(number, command)
        self.once = []

    # ---- waiting and telling -----------------------------------------------

    def note_broken(self):
        self.broken_us.append(now_us())

    def pubacks_after(self, since):
        with self.stage.wire.lock:
            return [us for us in self.stage.wire.puback_us.values()
                    if us > since]

    def look(self):
        self.status = self.stage.status() or self.status
        if self.status:
            self.oldest_age_ms = max(self.oldest_age_ms,
                                     self.status["oldest_age_ms"] or 0)
        if time.monotonic() - self.said >= 1:
            self.progress()

    def watch(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.look()
            time.sleep(0.25)

    def wait_for_drain(self, since):
        def is_drained():
            self.look()
            return self.pubacks_after(since) and self.status["pending"] < 64
        wait_for("the backlog is gone", is_drained)

    def stamp(self):
        return f"{time.monotonic() - self.begun:5.1f} s  "

    def act(self, text):
        self.say(f"{self.stamp()}-- {text}")

    def progress(self):
        self.said = time.monotonic()
        s = self.status
        if s is None or s["put"] == 0:  # the ledger may not exist yet
            return
        heard = len(self.stage.heard) - len(dose_replies(self.stage))
        # Not s["put"], which also counts the replies to repeated commands.
        committed = rows_committed(self.stage.db)
        # pending: until the cursor is saved
        waiting = max(0, min(s["pending"], committed - heard))
        self.say(f"{self.stamp()}committed {committed:5}   received {heard:5}"
                 f"   waiting {waiting:4}"
                 f"   link {s['link']}")
