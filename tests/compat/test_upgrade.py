# SPDX-License-Identifier: MIT
# Its first run builds every release, which can take as long as its cases.
# ctest: prove TIMEOUT=2800
"""Tests that a device loses no unfinished work when Postbag is upgraded,
falls back, and is upgraded again.

A released version creates the database. Then the current build, the last
release, and the current build again each run for one "turn". All use the same
configuration file.

Each turn finishes a part of the work that it finds. It leaves this work for
the next turn:

- a backlog with keys and priorities, partly in flight if the relay is killed;
- refused messages with others held behind them, and a dead message;
- with receipts, unconfirmed messages that the broker has discarded;
- commands in the inbox, and new and repeated ones in the broker's session;
- forwarded messages in the database, and in the sessions of both brokers.

The application is the example commands.py. It comes from the first release in
the first turn, and from the last release afterwards.
"""
import collections
import json
import re
import signal
import subprocess
import sys
from pathlib import Path

import released
import rig
import test_receipts
from git_history import COMMITS

LAST_TURN = 4
# The number of messages in each backlog. It exceeds the option `window`, so a
# relay cannot have them all in flight.
BACKLOG = 200
VALVE = "[consumer valve]\nfilter = cmd/valve\n"
# The tables of the example application, whose commands set a valve. The
# trigger logs each update, so the test can count a command's effects.
APPLICATION = """
CREATE TABLE valve(name TEXT PRIMARY KEY, is_open);
CREATE TABLE moved(name TEXT);
CREATE TRIGGER valve_moved AFTER UPDATE ON valve
BEGIN INSERT INTO moved VALUES (new.name); END;
"""
# A shell script that handles commands. The test runs in numbered turns, one
# for each relay version, and a command's payload is a turn number. The script
# fails until that turn has begun, so the command stays in the inbox until
# then.
NOTE = """
cd "$(dirname "$0")" && test -e "turn$(cat)" || exit 1
echo "$POSTBAG_ID" >>notes
printf %s "$POSTBAG_ID"
"""


class Case(released.Case):
    version = None  # the release that creates the database
    is_killed = False
    common = {"client_id": "gw1", "reply_topics": "gw/gw1/res/#",
              "max_attempts": 1000000, "retry_base_ms": 50,
              "retry_cap_ms": 200, "stable_ms": 100}

    def setUp(self):
        super().setUp()
        self.first = released.command(self.version)
        self.fallback = released.command()
        self.turn = 0
        # The test runs in numbered turns, one for each relay version. These
        # map each payload and each command id to the turn in which it must be
        # delivered or handled.
        self.messages, self.commands = {}, {}
        self.ordered = collections.defaultdict(list)  # payloads by key
        self.dead = []
        self.repeats = []
        self.acl = Path(self.folder, "acl")
        self.acl.touch()
        self.notes = Path(self.folder, "notes")
        self.notes.touch()
        self.mosquitto = self.broker(lines=[
            f"acl_file {self.acl}", "retain_available false",
            "persistence true", f"persistence_location {self.folder}/"])
        self.ok_with(self.first, "init")
        self.db = self.database()
        self.db.connection.executescript(APPLICATION)
        self.consumer = None

    def begin_turn(self):
        self.turn += 1
        self.verify_with(self.fallback, rig.COMMAND)
        self.acl.write_text("topic readwrite #\n" + "".join(
            f"topic deny gw/until/{turn}\n"
            for turn in range(self.turn + 1, LAST_TURN + 1)), "utf-8")
        self.mosquitto.signal(signal.SIGHUP)
        self.mosquitto.wait_err("Reloading config", self.turn)
        Path(self.folder, f"turn{self.turn}").touch()
        self.consumer = self.consumer or self.start_consumer(self.mosquitto)

    def allow_retained(self):
        """Restarts mosquitto with retained messages allowed, because a reload
        does not apply that option."""
        conf = Path(self.mosquitto.conf)
        conf.write_text(conf.read_text("utf-8").replace(
            "retain_available false", ""), "utf-8")
        starts = self.mosquitto.err().count(" running\n")
        self.mosquitto.restart()
        self.mosquitto.wait_err(" running\n", starts + 1)

    def start(self, build):
        return self.start_program(build, "relay", "--config", self.ini)

    def configure(self, **options):
        self.ini = self.config(self.mosquitto.uri(), **self.common, **options)

    def status_of(self, build):
        dest, = json.loads(self.ok_with(
            build, "status", "-o", "json", "--run-dir",
            Path(self.folder, "run")))["destinations"]
        return dest

    def wait_status(self, build, **expected):
        self.wait_equal(
            lambda: {key: value for key, value in self.status_of(build).items()
                     if key in expected}, expected)

    def wait_equal(self, read, expected):
        try:
            rig.wait_for(lambda: read() == expected, "equal", interval=.05)
        except AssertionError as error:
            self.fail(f"turn {self.turn}: {read()} is not {expected}: {error}")

    def put(self, kind, until, topic="gw/t", key=None, priority=0, retain=0):
        payload = f"{kind} {self.turn}.{len(self.messages)}".encode()
        self.db.run("INSERT INTO outbox(topic, payload, key, priority, retain)"
                    " VALUES (?, ?, ?, ?, ?)", topic, payload, key, priority,
                    retain)
        self.messages[payload] = until
        return payload

    def send(self, consumer, name, payload, reply, until):
        words = (f"cmd/{consumer}", payload,
                 "-D", "publish", "user-property", "id", name,
                 "-D", "publish", "response-topic", f"gw/gw1/res/{name}")
        self.publish(self.mosquitto, *words)
        self.repeats.append(words)
        self.commands[name] = self.messages[reply.encode()] = until

    def send_valve(self, until):
        name = f"valve-{self.turn}.{len(self.commands)}"
        self.db.run("INSERT INTO valve VALUES (?, 0)", name)
        # The example's reply repeats the payload. Before 0.3.0, it had blanks.
        has_blanks = until == 1 and self.version in ("0.1.0", "0.2.0")
        payload = json.dumps({"valve": name, "open": True},
                             separators=None if has_blanks else (",", ":"))
        self.send("valve", name, payload, payload, until)

    def effects(self):
        return [name for name, in self.db.rows("SELECT name FROM moved")
                ] + self.notes.read_text("utf-8").split()

    def wait_finished(self, read, work):
        """Waits until the work of this turn and all earlier turns is finished.
        `work` maps each payload or command id to the turn that must finish it.
        read() must return each finished item exactly once, and nothing
        else."""
        due = collections.Counter(
            name for name, turn in work.items() if turn <= self.turn)

        def difference():
            found = collections.Counter(read())
            return {"missing": list(due - found), "extra": list(found - due)}

        self.wait_equal(difference, {"missing": [], "extra": []})

    def wait_inbox(self, build):
        """Waits until every command is in the inbox with the expected state.
        That state is `done` for the commands of this or an earlier turn, and
        `due` for the rest."""
        self.wait_equal(
            lambda: {row["id"]: row["state"] for row in json.loads(
                self.ok_with(build, "inbox ls", "--limit", "999", "-o",
                             "json")) if row["consumer"] != "forward/site"},
            {name: "done" if turn <= self.turn else "due"
             for name, turn in self.commands.items()})

    def finish_work(self, build):
        version = self.version if self.turn == 1 else released.LAST
        source = released.source(version)
        # Before 0.6.0, the example took the database's path.
        takes_path = version in list(COMMITS)[:5]
        application = self.keep(rig.Process(self.folder, "application", [
            sys.executable, "-B", source / "boards/host/examples/commands.py",
            self.db_path if takes_path else self.ini], {
                "PYTHONPATH": str(source / "port/python"),
                "PATH": str(Path(build).parent)}))
        self.wait_finished(self.effects, self.commands)
        self.wait_inbox(build)
        application.kill()
        self.wait_finished(self.received, self.messages)

    def leave_commands(self, build):
        for _ in range(3):
            self.send_valve(self.turn + 1)
        self.wait_inbox(build)

    def leave_refused(self, build):
        for until in (self.turn + 1, LAST_TURN):
            key = f"held-{self.turn}.{len(self.ordered)}"
            self.ordered[key] = [
                self.put("held", until, topic, key)
                for topic in (f"gw/until/{until}", "gw/t", "gw/t")]
        self.dead.append(self.put("dead", LAST_TURN, retain=1))
        self.wait_status(build, pending=0, dead=len(self.dead), held=sum(
            self.messages[payload] > self.turn
            for payloads in self.ordered.values() for payload in payloads))

    def leave_unconfirmed(self, build):
        """Leaves unconfirmed messages for the next relay version. It does
        nothing here; subclasses that use receipts override it."""

    def put_backlog(self):
        for number in range(BACKLOG):
            key = f"key-{number % 8}" if number % 3 else None
            self.note_order(key, self.put("backlog", self.turn + 1, key=key,
                                          priority=number % 4))

    def note_order(self, key, payload):
        if key:
            self.ordered[key].append(payload)

    def end(self, relay):
        if self.is_killed:
            relay.kill()
        else:
            self.assertEqual(relay.end(), 0, relay.err())

    def leave_backlog(self, build, relay):
        if self.is_killed:
            self.mosquitto.pause()
            self.put_backlog()
            rig.wait_for(lambda: self.status_of(build)["in_flight"],
                         "messages are in flight", interval=.05)
            self.end(relay)
            self.mosquitto.resume()
        else:
            self.end(relay)
            self.put_backlog()
        self.assertGreaterEqual(self.status_of(build)["pending"], BACKLOG)

    def leave_session(self):
        """Leaves commands in the broker's session while no relay runs: first a
        repeat of each earlier command, and then three new ones. The broker
        delivers them in that order. So once the new commands have taken
        effect, the repeats must have arrived too."""
        for words in self.repeats:
            self.publish(self.mosquitto, *words)
        for _ in range(3):
            self.send_valve(self.turn + 1)

    def work(self, build):
        relay = self.start(build)
        relay.wait_err("inbound link: subscribed")
        self.finish_work(build)
        self.send_valve(self.turn)
        self.put("live", self.turn)
        self.finish_work(build)
        self.leave_commands(build)
        self.leave_refused(build)
        self.leave_unconfirmed(build)
        self.leave_backlog(build, relay)
        self.leave_session()

    def roll_back_and_finish(self):
        self.begin_turn()
        self.work(self.fallback)

        self.allow_retained()
        self.begin_turn()
        relay = self.start(rig.COMMAND)
        self.assertEqual(self.status()["dead"], len(self.dead))
        self.ok("dead requeue", "--all")
        self.finish_work(rig.COMMAND)
        self.wait_status(rig.COMMAND, pending=0, held=0, dead=0, dropped=0)
        rig.wait_for(lambda: not self.status().get("unconfirmed"),
                     "every message is confirmed", interval=.05)
        self.assertEqual(relay.end(), 0, relay.err())
        self.verify_with(self.fallback, rig.COMMAND)

        self.assertCountEqual(self.effects(), list(self.commands))
        received = self.received()
        self.assertCountEqual(received, list(self.messages))
        for key, payloads in self.ordered.items():
            self.assertEqual([one for one in received if one in payloads],
                             payloads, key)


class From010(Case):
    """Upgrades from 0.1.0, whose `postbag relay` cannot receive commands.
    Before the upgrade, that release's example program relay.c receives them.
    After the upgrade, `postbag relay` does, through a [consumer] section in
    its configuration."""
    version = "0.1.0"

    def test_no_work_is_lost_or_repeated_by_upgrade_and_rollback(self):
        # The line `source` is the upgrade step for repeated replies.
        source = "/gateways/postbag"
        self.configure(source=source)
        self.begin_turn()
        example = self.start_program(
            released.program("0.1.0", "postbag_example_relay"),
            self.mosquitto.uri(), self.db_path, "valve", "cmd/valve")
        example.wait_err("inbound link: subscribed")
        self.send_valve(self.turn)
        self.finish_work(self.first)
        self.leave_commands(self.first)
        self.end(example)
        relay = self.start(self.first)
        self.leave_refused(self.first)
        self.leave_backlog(self.first, relay)
        stored = dict(self.commands), dict(self.messages)
        self.leave_session()

        # The configuration has no [consumer] section yet, so this relay does
        # not receive the commands that wait at the broker. Expect only the
        # work that is already in the database.
        everything = self.commands, self.messages
        self.commands, self.messages = stored
        self.begin_turn()
        relay = self.start(rig.COMMAND)
        self.finish_work(rig.COMMAND)
        self.end(relay)

        self.commands, self.messages = everything
        self.configure(source=source, sections=VALVE)
        self.work(rig.COMMAND)
        self.roll_back_and_finish()


class From020(Case):
    """Upgrades from 0.2.0. The device also uses receipts, forwarding, and a
    second consumer that runs a program."""
    version = "0.2.0"
    rules = "filter = gw/#"

    def setUp(self):
        super().setUp()
        self.local = self.broker(name="local", lines=[
            "persistence true", "persistence_file local.db",
            f"persistence_location {self.folder}/"])

    def forward(self, topic):
        payload = f"forwarded {self.turn}.{len(self.messages)}"
        self.publish(self.local, topic, payload)
        self.messages[payload.encode()] = self.turn + 1
        return payload.encode()

    def leave_refused(self, build):
        payload = self.forward(f"gw/until/{self.turn + 1}")
        self.ordered[payload] = [payload]
        super().leave_refused(build)

    def leave_session(self):
        self.forward("gw/t")
        super().leave_session()

    def leave_commands(self, build):
        for until in (self.turn + 1, LAST_TURN):
            name = f"note-{self.turn}.{len(self.commands)}"
            self.send("note", name, str(until), name, until)
        super().leave_commands(build)

    def leave_unconfirmed(self, build):
        """Leaves 12 unconfirmed messages. The back end is killed and its
        session is cleared first, so the broker acknowledges the messages and
        discards them."""
        self.wait_status(build, unconfirmed=0)
        self.consumer.kill()
        self.consumer = None
        subprocess.run(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p",
             str(self.mosquitto.port), "-i", "backend", "-t", "none", "-E"],
            check=True, timeout=rig.WAIT_S)
        for number in range(12):
            self.put("unconfirmed", self.turn + 1, priority=number % 4)
        self.wait_status(build, pending=0, unconfirmed=12)

    def note_order(self, key, payload):
        """Records the order in which a key's messages must arrive.

        A test that kills its relays expects no order, and records nothing. In
        such a test, the broker has no subscriber at the time of the kill, and
        discards the messages in flight. They are resent later, and so arrive
        out of order.
        """
        if not self.is_killed:
            super().note_order(key, payload)

    def test_no_work_is_lost_or_repeated_by_upgrade_and_rollback(self):
        note = Path(self.folder, "note.sh")
        note.write_text(NOTE, "utf-8")
        self.configure(
            source="/gw1", receipt_topic="gw/r", receipt_s=1,
            sections=f"{VALVE}[consumer note]\nfilter = cmd/note\n"
            f"exec = sh {note}\n"
            f"[forward site]\nuri = {self.local.uri()}\n{self.rules}")
        for build in (self.first, rig.COMMAND):
            self.begin_turn()
            self.work(build)
        self.roll_back_and_finish()


class From030(From020):
    """Upgrades from 0.3.0. The device also forwards messages from the remote
    broker to the local one."""
    version = "0.3.0"
    rules = "topic = gw/# out 1\ntopic = down/# in 1"

    def setUp(self):
        super().setUp()
        self.incoming = []
        self.read_site("-E")

    def read_site(self, *options):
        """Returns the payloads that the relay has forwarded to the local
        broker. A persistent session there collects them."""
        return subprocess.check_output(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.local.port),
             "-c", "-i", "site", "-q", "1", "-t", "down/#", *options],
            text=True, timeout=rig.WAIT_S).split()

    def send_inwards(self):
        self.incoming.append(f"down/{len(self.incoming)}")
        self.publish(self.mosquitto, self.incoming[-1], self.incoming[-1])

    def leave_backlog(self, build, relay):
        self.local.end()
        self.send_inwards()
        rig.wait_for(lambda: self.db.rows(
            "SELECT 1 FROM inbox WHERE topic = ?", self.incoming[-1]),
            "it is stored")
        # A kill before the broker has the PUBACK would repeat the message, as
        # the manual allows for one without an id.
        client, mid = re.findall(
            rf"Sending PUBLISH to (\S+) \(.*, m(\d+), '{self.incoming[-1]}'",
            self.mosquitto.err())[-1]
        self.mosquitto.wait_err(f"Received PUBACK from {client} (Mid: {mid},")
        super().leave_backlog(build, relay)
        self.local.restart()
        self.send_inwards()

    def roll_back_and_finish(self):
        super().roll_back_and_finish()
        self.assertEqual(self.read_site("-C", str(len(self.incoming))),
                         self.incoming)


class From0130(From030):
    version = "0.13.0"


class KilledFrom010(From010):
    is_killed = True


class KilledFrom020(From020):
    is_killed = True


class KilledFrom030(From030):
    is_killed = True


class KilledFrom040(KilledFrom030):
    version = "0.4.0"


class KilledFrom050(KilledFrom030):
    version = "0.5.0"


class KilledFrom060(KilledFrom030):
    version = "0.6.0"


class KilledFrom070(KilledFrom030):
    version = "0.7.0"


class KilledFrom080(KilledFrom030):
    version = "0.8.0"


class KilledFrom090(KilledFrom030):
    version = "0.9.0"


class KilledFrom091(KilledFrom030):
    version = "0.9.1"


class KilledFrom0100(KilledFrom030):
    version = "0.10.0"


class KilledFrom0110(KilledFrom030):
    version = "0.11.0"


class KilledFrom0120(KilledFrom030):
    version = "0.12.0"


class KilledFrom0130(KilledFrom030):
    version = "0.13.0"


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "mosquitto_sub")
    test_receipts.PYTHON = test_receipts.python_with_paho()
    for one in COMMITS:
        # Skips all tests if the Git history lacks this release.
        released.source(one)
    rig.main()
