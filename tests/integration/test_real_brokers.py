# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND NOT POSTBAG_SANITIZE
# ctest: RabbitMQ prove NAME=brokers_rabbitmq
# ctest: RabbitMQStayingConnected prove NAME=brokers_rabbitmqstayingconnected
# ctest: Ejabberd prove NAME=brokers_ejabberd
# ctest: Ejabberd311 prove NAME=brokers_ejabberd311
# ctest: Aedes prove NAME=brokers_aedes
# ctest: Mosquitto prove NAME=brokers_mosquitto
"""One scenario on each broker of real_brokers.py, with postbag-backend.

The gateway uses the configuration that `postbag setup` writes.  It sends a
backlog with receipts, answers commands, meets a wrong ACL that is later
corrected, and sends a message that is too large.  The test prints its
measurements before it checks them.  docs/brokers.md has the results.

Before the scenario, a raw MQTT client checks that fakebroker.py refuses
messages in the same way as the real broker.

Name one class on the command line to run one broker.
"""
import contextlib
import json
import os
import re
import socket
import sqlite3
import subprocess
import time
from pathlib import Path

import real_brokers
import rig
from mqttwire import (CONNACK, CONNECT, DISCONNECT, PUBACK, PUBLISH, Reader,
                      packet, packets, text)

# The system's Python, which can import Debian's paho-mqtt.
PYTHON = "/usr/bin/python3"
BACKEND = Path(__file__).resolve().parents[2] / "port/backend"
READINGS, ALARMS = "gw/gw1/data/t", "gw/gw1/alarm"
FORBIDDEN = "gw/gw1/evt/door"
WRONG_ACL = [READINGS, ALARMS, "gw/gw1/health", "gw/gw1/receipts",
             "gw/gw1/receipts/#", "gw/gw1/cmd/#", "gw/gw1/res/#"]
BACKLOG, COMMANDS = 600, 20
# The ACL stays wrong until the messages that it allows have arrived, but for
# at least SHORTEST_WRONG_S and at most LONGEST_WRONG_S.  Meanwhile, the test
# puts an alarm every ALARM_S.
SHORTEST_WRONG_S, LONGEST_WRONG_S, ALARM_S = 30, 180, 5
# How long a message that the wrong ACL allows may take to arrive.  This is a
# minute, plus a margin for the other brokers that run at the same time.
PASS_S = 75
# How long the test waits for any other step.
STEP_S = 180
POLL_S = 0.25


def reached(condition, seconds=STEP_S):
    """Returns whether condition() became true within `seconds`."""
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(POLL_S)
    return True


def answers(port, version, topic, size):
    """Logs in, and publishes one message with QoS 1.  Returns the broker's
    answers, up to its PUBACK or the end of the connection."""
    no_properties = b"\0" if version == 5 else b""
    seen, data = [], bytearray()
    with socket.create_connection(("127.0.0.1", port), STEP_S) as link, \
            contextlib.suppress(ConnectionError):
        link.sendall(packet(
            CONNECT, 0, text("MQTT") + bytes([version, 0xc2, 0, 0])
            + no_properties + text("raw") + text(real_brokers.USER)
            + text(real_brokers.PASSWORD)))
        while more := link.recv(4096):
            data += more
            for first, body, _ in packets(data):
                if first >> 4 == PUBACK:
                    # A reason code below 0x80 is not a refusal.
                    return [*seen, ("PUBACK", [code for code in body[2:3]
                                               if code >= 0x80])]
                if first >> 4 == DISCONNECT:
                    seen.append(("DISCONNECT", body[0]))
                elif first >> 4 == CONNACK and body[1]:
                    return [("CONNACK", body[1])]
                else:
                    limits = Reader(body, 2).properties() if body[2:] else []
                    seen.append(("packet limit", dict(limits).get(0x27)))
                    link.sendall(packet(PUBLISH, 2, text(topic) + b"\0\1"
                                        + no_properties + bytes(size)))
    return [*seen, "closed"]


class Scenario:
    """A mixin with the test.  Combine it with rig.Case, and set `kind` to a
    broker class from real_brokers.py."""

    kind = None
    version = "5"
    setup_flags = ()
    # Whether the broker acknowledges a forbidden message and then discards it.
    discards = False

    def postbag(self, *words, check=True):
        done = subprocess.run([rig.COMMAND, *words], capture_output=True,
                              text=True, check=False, timeout=STEP_S)
        if check:
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def status(self):
        return json.loads(self.postbag("status", "-c", self.ini, "-o",
                                       "json"))["destinations"][0]

    def start_backend(self):
        path = f"{self.folder}/backend.db"
        rig.init_backend(path, PYTHON)
        backend = self.keep(rig.Process(
            self.folder, "backend",
            [PYTHON, "-m", "postbag_backend", "run", self.url, "--db", path,
             "--mqtt-version", self.version, *self.login],
            {"PYTHONPATH": str(BACKEND)}))
        backend.wait_err("subscribed", seconds=STEP_S)
        self.server = sqlite3.connect(path, timeout=30, isolation_level=None)
        self.addCleanup(self.server.close)

    def set_up_gateway(self):
        self.postbag("setup", self.url, "--name", "gw1", "--db", self.db_path,
                     "-c", self.ini, "--receipts", *self.login,
                     *self.setup_flags)
        # A lower retry_cap_ms shortens the wait for the probe that follows
        # the correction of the ACL.
        ini = self.ini.read_text("utf-8").replace(
            "[postbag]\n", f"[postbag]\nrun_dir = {self.folder}/run\n"
            "retry_cap_ms = 30s\n").replace(
            "[consumer commands]\n",
            f"[consumer commands]\nexec = tee -a {self.effects}\n")
        self.ini.write_text(ini, "utf-8")
        self.postbag("doctor", "-c", self.ini, "--end-to-end")
        self.own = self.database()

    def start_relay(self, name):
        self.relay = self.keep(rig.Process(
            self.folder, name, [rig.COMMAND, "relay", "-c", self.ini]))
        self.relay.wait_err(f": connected (MQTT {self.version},")

    def connections(self):
        return self.relay.err().count(": connected (")

    def put(self, messages, priority=0):
        """Puts `messages`, a dict from payload to topic, in one transaction.
        Returns the time of the commit."""
        self.own.run("BEGIN IMMEDIATE")
        for payload, topic in messages.items():
            self.own.run("INSERT INTO outbox(topic, payload, priority)"
                         " VALUES (?, ?, ?)", topic, payload, priority)
        self.own.run("COMMIT")
        return time.time()

    def arrivals(self):
        """Returns the time at which the back end stored each payload."""
        rows = self.server.execute(
            "SELECT CAST(payload AS TEXT), received_ms / 1000.0"
            " FROM postbag_message WHERE topic IN (?, ?, ?)",
            (READINGS, ALARMS, FORBIDDEN)).fetchall()
        self.assertEqual(len(dict(rows)), len(rows), "a message came twice")
        return dict(rows)

    def missing(self, payloads):
        return set(payloads) - self.arrivals().keys()

    def dead(self):
        return {payload for payload, in self.own.rows(
            "SELECT CAST(payload AS TEXT) FROM outbox_held"
            " WHERE state = 'dead'")}

    def delay(self, put_at):
        """Returns the longest delay from put to arrival.  `put_at` maps each
        payload to the time of its put.  A payload that has not arrived counts
        as arriving now."""
        arrivals = self.arrivals()
        return round(max(arrivals.get(payload, time.time()) - at
                         for payload, at in put_at.items()), 1)

    def backlog(self):
        messages = {f"backlog {n}": READINGS for n in range(BACKLOG)}
        self.put(messages)
        self.start_relay("relay")
        self.assertTrue(reached(lambda: not self.missing(messages)))

        def is_confirmed():
            now = self.status()
            return now["receipts"] and not now["pending"] + now["unconfirmed"]
        self.assertTrue(reached(is_confirmed), self.status())

    def commands(self):
        """Checks that each command runs once and is answered.  The handler
        echoes its input.  On MQTT 3.1.1 that input is a whole CloudEvent, so
        the test searches the output for the command's text."""
        texts = [f"command {n}" for n in range(COMMANDS)]
        self.server.executemany(
            "INSERT INTO postbag_command(gateway, name, payload)"
            " VALUES ('gw1', 'echo', ?)", [(one.encode(),) for one in texts])

        def replies():
            return [reply.decode() for reply, in self.server.execute(
                "SELECT reply FROM postbag_command WHERE state = 'answered'"
                " ORDER BY number")]
        reached(lambda: len(replies()) == COMMANDS)
        for output in "".join(replies()), self.effects.read_text("utf-8"):
            self.assertEqual(re.findall(r"command \d+", output), texts)

    def wrong_acl(self):
        """Sends a backlog while the ACL forbids one of its topics, and then
        corrects the ACL.  Returns the measurements."""
        messages = {f"mixed {n}": FORBIDDEN if n % 10 == 9 else READINGS
                    for n in range(BACKLOG)}
        allowed = [one for one in messages if messages[one] == READINGS]
        self.node.allow(WRONG_ACL)
        earlier = self.connections()
        begun, alarms = self.put(messages), {}
        while (waited := time.time() - begun) < LONGEST_WRONG_S and (
                waited < SHORTEST_WRONG_S or self.missing(allowed)):
            if waited > ALARM_S * (len(alarms) + 0.5):
                alarm = f"alarm {len(alarms)}"
                alarms[alarm] = self.put({alarm: ALARMS}, priority=1)
            time.sleep(POLL_S)
        seen = {
            "allowed_arrived": len(allowed) - len(self.missing(allowed)),
            "allowed_s": self.delay(dict.fromkeys(allowed, begun)),
            "forbidden_arrived": len(
                messages.keys() - allowed - self.missing(messages)),
            "check": self.postbag("check", "-c", self.ini, check=False)}
        self.node.allow(["#"])
        corrected = time.time()
        everything = [*messages, *alarms]
        reached(lambda: self.missing(everything) <= self.dead())
        dead, missing = self.dead(), self.missing(everything)
        return {**seen, "recovery_s": round(time.time() - corrected, 1),
                "alarm_s": self.delay(alarms), "dead": len(dead),
                "undelivered": len(missing - dead),
                "lost": self.status()["dropped"],
                "connections": self.connections() - earlier}

    def oversized(self):
        """Sends one oversized message among small ones, and returns the
        measurements.  It first restarts the relay, to clear the backoff that
        the previous step left."""
        self.assertEqual(self.relay.end(), 0)
        self.start_relay("second-relay")
        large = "x" * 2 * real_brokers.MAX_BYTES
        others = [f"beside {n}" for n in range(40)]
        earlier = self.dead()
        begun = self.put(dict.fromkeys([*others[:20], large, *others[20:]],
                                       READINGS))
        reached(lambda: large in self.dead() and not self.missing(others))
        return {"others_arrived": len(others) - len(self.missing(others)),
                "others_s": self.delay(dict.fromkeys(others, begun)),
                "is_dead": large in self.dead(),
                "others_dead": len(self.dead() - earlier - {large}),
                "connections": self.connections() - 1}

    def prepare(self):
        home = f"{self.folder}/broker"
        os.mkdir(home)
        self.node = self.keep(self.kind(home))
        self.url = f"mqtt://127.0.0.1:{self.node.port}"
        self.ini = Path(self.folder, "gateway.ini")
        self.effects = Path(self.folder, "effects")
        password = Path(self.folder, "password")
        password.touch(0o600)
        password.write_text(real_brokers.PASSWORD, "ascii")
        self.login = ["--username", real_brokers.USER, "--password-file",
                      str(password)]

    def compare_with_mock(self):
        mock = self.fake_broker(*self.kind.MOCK,
                                f"sizelimit={real_brokers.MAX_BYTES}")
        self.node.allow(["yes"])
        for version in 5, 4:
            for message in (("yes", 1), ("no", 1),
                            ("yes", 2 * real_brokers.MAX_BYTES)):
                self.assertEqual(answers(mock.port, version, *message),
                                 answers(self.node.port, version, *message),
                                 (version, message))
        self.node.allow(["#"])

    def test_gateway_copes_with_a_wrong_acl_and_an_oversized_message(self):
        self.prepare()
        self.compare_with_mock()
        self.start_backend()
        self.set_up_gateway()
        self.backlog()
        self.commands()
        acl = self.wrong_acl()
        print(f"\n{type(self).__name__}, wrong ACL: {acl}", flush=True)
        large = self.oversized()
        print(f"{type(self).__name__}, oversized: {large}", flush=True)

        self.assertEqual(acl["forbidden_arrived"], 0, "the ACL had no effect")
        self.assertEqual(acl["allowed_arrived"], BACKLOG * 9 // 10)
        self.assertLess(acl["allowed_s"], PASS_S)
        self.assertLess(acl["alarm_s"], PASS_S)
        self.assertEqual((acl["lost"], acl["undelivered"]), (0, 0))
        if not self.discards:
            self.assertEqual(acl["dead"], 0)
            self.assertIn(FORBIDDEN, acl["check"])
        self.assertEqual((large["is_dead"], large["others_dead"],
                          large["others_arrived"]), (True, 0, 40))


class Mosquitto(Scenario, rig.Case):
    kind = real_brokers.Mosquitto


class RabbitMQ(Scenario, rig.Case):
    kind = real_brokers.RabbitMQ


class RabbitMQStayingConnected(Scenario, rig.Case):
    kind = real_brokers.RabbitMQStayingConnected


class Ejabberd(Scenario, rig.Case):
    kind = real_brokers.Ejabberd


class Ejabberd311(Scenario, rig.Case):
    """Only receipts show that the broker has discarded a message."""

    kind, version, discards = real_brokers.Ejabberd, "3.1.1", True
    setup_flags = ("--mqtt-version", version)


class Aedes(Scenario, rig.Case):
    """`setup` finds out that the broker lacks MQTT 5."""

    kind, version = real_brokers.Aedes, "3.1.1"


if __name__ == "__main__":
    rig.need(*real_brokers.TOOLS)
    rig.main()
