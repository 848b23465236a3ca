# SPDX-License-Identifier: MIT
"""A local and an upstream mosquitto, with a forwarding relay between them."""
import collections
import os
import signal
import subprocess
import unittest

from harness import DEADLINE_S, Relay, RelayCase, rig, wait_for

import faultproxy
import mqtt5
from mqttwire import (CONNECT, PINGRESP, PUBACK, PUBLISH, SUBACK, SUBSCRIBE,
                      Reader, content, packet, packet_id, text, varint)

IS_FULL = rig.FULL or rig.PROVE
LONG = unittest.skipUnless(IS_FULL, "runs with POSTBAG_FULL=1")

IS_TEXT, EXPIRY, CONTENT_TYPE, RESPONSE_TOPIC, CORRELATION = 1, 2, 3, 8, 9
USER = 0x26

CONFIG = """[postbag]
db = {db}
run_dir = {run_dir}
reconnect_base_ms = 20
reconnect_cap_ms = 100
{pace}{postbag}
[mqtt]
uri = {upstream}
client_id = gw
{mqtt}
[forward local]
uri = {local}
{rules}
{forward}
"""

Message = collections.namedtuple(
    "Message", "topic payload retain properties user")


def user(pairs):
    return b"".join(bytes([USER]) + text(name) + text(value)
                    for name, value in pairs)


class Client(mqtt5.Client):
    """An MQTT client that subscribes with the option Retain As Published. It
    stores each received message with all its properties."""
    OPTIONS = b"\x09"

    def __init__(self, broker, name, topic):
        self.messages = []
        super().__init__(broker.port, name, topic)

    def _subscribe(self, topic):
        self.socket.sendall(packet(SUBSCRIBE, 2,
                                   b"\0\1\0" + text(topic) + self.OPTIONS))
        self._wait(lambda: self.answered[SUBACK])

    def _one(self, first, body):
        if first >> 4 != PUBLISH:
            return super()._one(first, body)
        topic, mid, properties, payload = Reader(body).publish(first)
        self.messages.append(Message(
            topic, payload, first & 1, dict(properties),
            [value for code, value in properties if code == USER]))
        return mid and packet(mqtt5.PUBACK, 0, mid.to_bytes(2, "big"))

    def send(self, topic, payload, properties=b"", retain=0):
        self.unacknowledged.add(1)
        self.socket.sendall(packet(
            PUBLISH, 2 | retain, text(topic) + b"\0\1"
            + varint(len(properties)) + properties
            + (payload.encode() if isinstance(payload, str) else payload)))
        self._wait(lambda: not self.unacknowledged)

    def burst(self, topic, payloads):
        for payload in payloads:
            self.publish(topic, payload)
        self._wait(lambda: not self.unacknowledged)

    def payloads(self):
        return [one.payload.decode("latin-1") for one in self.messages]

    def until(self, last):
        """Waits for the payload `last`, and returns all payloads so far."""
        self._wait(lambda: last in self.payloads())
        return self.payloads()


class Peer(Client):
    """A client that receives neither its own messages nor those that were
    retained before it subscribed."""
    OPTIONS = b"\x2d"

    def take_news(self):
        """Returns (topic, payload, RETAIN) of each message that was received
        since the last call. It omits the "mark N" messages, which the tests
        send only to wait for earlier messages."""
        news = [(one.topic, one.payload.decode(), one.retain)
                for one in self.messages
                if not one.payload.startswith(b"mark ")]
        self.messages.clear()
        return news


class Connection(faultproxy.Link):
    # `packets` counts the packets that the relay has sent on this connection.
    # The first is the CONNECT. The relay sends a second only after it has
    # received the CONNACK.
    packets = 0

    def _from_client(self, first, body, whole):
        self.packets += 1
        return super()._from_client(first, body, whole)


class Link(faultproxy.Proxy):
    """A proxy between the relay and a broker, which a test can take down.
    `refusals` maps payloads to MQTT 5 reason codes. The proxy itself refuses a
    message with such a payload."""
    LINK = Connection

    def __init__(self, broker):
        self.is_down = self.loses_pubacks = False
        self.refusals = {}
        self.connects = []  # the properties of each MQTT 5 CONNECT
        super().__init__(broker.port)

    def from_client(self, link, first, body):
        if self.is_down:
            link.close()
        elif first >> 4 == CONNECT and body[6] == 5:
            self.connects.append(dict(Reader(body, 10).properties()))
        elif first >> 4 == PUBLISH and self.refusals:
            reason = self.refusals.get(content(body)[2].decode())
            if reason:
                number = packet_id(first, body).to_bytes(2, "big")
                link.down.put(packet(PUBACK, 0, number + bytes([reason])))
                return True
        return self.is_down or self.loses_pubacks and first >> 4 == PUBACK

    def down(self):
        self.is_down = True
        self.cut()

    def up(self):
        self.is_down = False

    def awaits_connect(self):
        return not self.is_down and any(
            not one.packets and not one.gone for one in list(self.links))

    def wake_paho(self, is_needed):
        """Makes the relay connect faster, by sending it a PINGRESP every 30 ms
        while is_needed() is true.

        Paho before 1.3.16 takes up to two seconds to notice a new socket while
        its other sockets are silent. A PINGRESP on one of those sockets ends
        that wait. Paho does not pass the PINGRESP on to Postbag.

        In a full test run (IS_FULL), this method does nothing.
        """
        def wake():
            if is_needed():
                for one in list(self.links):
                    if one.packets > 1:
                        one.down.put(packet(PINGRESP, 0, b""))
            self.loop.call_later(0.03, wake)
        if not IS_FULL:
            self.call(wake)


class Broker(rig.Broker):
    def _settings(self, lines):
        return ["log_type all", "max_queued_messages 1000000",
                "set_tcp_nodelay true", "allow_anonymous true", *lines]


class ForwardCase(RelayCase):
    TOPIC_KEY = "topic ="
    PACE = ""
    clients = 0

    def client(self, broker, name=None, topic="#", kind=Client):
        self.clients += 1
        client = kind(broker, name or f"client{self.clients}", topic)
        self.addCleanup(client.close)
        return client

    def start_broker(self, name, *lines):
        broker = Broker(self.folder, name, lines)
        self.addCleanup(broker.clean_up)
        return broker

    def start_brokers(self, *upstream_lines):
        self.local = self.start_broker("local")
        self.upstream = self.start_broker("upstream", *upstream_lines)

    def configure(self, *topics, **parts):
        """Writes the relay's configuration file, and returns its path. The
        [forward] section gets a `topic` line for each of `topics`, or a
        `filter` line if `topics` is empty."""
        rules = ([f"{self.TOPIC_KEY} {topic}" for topic in topics]
                 or ["filter = " + parts.get("filter", "#")])
        return self.write("gw.ini", CONFIG.format(**{
            "db": self.db, "run_dir": self.run_dir, "rules": "\n".join(rules),
            "postbag": "", "mqtt": "", "forward": "", "pace": self.PACE,
            "local": parts.get("local") or self.local.uri(),
            "upstream": parts.get("upstream") or self.upstream.uri(),
            **parts}), 0o600)

    def start_relay(self, log="gw.log", topics=(), **parts):
        relay = Relay(self.configure(*topics, **parts), self.path(log))
        self.addCleanup(relay.close)
        return relay

    def wait_log(self, relay, words, count=1):
        wait_for(lambda: relay.log_text().count(words) >= count
                 or relay.process.poll() is not None, words)
        self.assertIsNone(relay.process.poll(), relay.log_text())

    def forward(self, **parts):
        """Starts a relay, and waits until it has subscribed."""
        relay = self.start_relay(**parts)
        self.wait_log(relay, "subscribed to")
        return relay

    def publish(self, topic, payloads, *options, broker=None):
        """Publishes with QoS 1, unless the options say otherwise."""
        subprocess.run(
            ["mosquitto_pub", "-h", "127.0.0.1", "-p",
             str((broker or self.local).port), "-q", "1", "-t", topic,
             *options, *(["-m", payloads] if isinstance(payloads, str)
                         else ["-l"])],
            input="".join(f"{one}\n" for one in payloads), text=True,
            check=True, timeout=DEADLINE_S)

    def stored(self):
        """Returns the number of messages that were ever put."""
        return self.sql("SELECT ifnull(max(seq), 0) FROM outbox")[0][0]

    def wait_counters(self, **wanted):
        """Waits until the relay's counters have the wanted values. It reads
        them from the relay's *.state file, which is faster than running
        `postbag status`."""
        def counters():
            found = {}
            for name in os.listdir(self.run_dir):
                if name.endswith(".state"):
                    with open(os.path.join(self.run_dir, name),
                              encoding="utf-8") as file:
                        found = dict(line.split("=", 1) for line in file)
            return {key: int(found[key].split()[0])
                    for key in wanted if key in found}
        try:
            wait_for(lambda: os.path.isdir(self.run_dir)
                     and counters() == wanted, "counters")
        finally:
            self.assertEqual(counters(), wanted)


class TwoWayCase(ForwardCase):
    """A base class for tests that forward in both directions.

    `site` is a client of the local broker, and `cloud` is a client of the
    upstream broker. Each relay gets the extra topic rules in MARKS. settle()
    sends marker messages on those topics. When the markers arrive, all earlier
    messages have been forwarded.
    """
    MARKS = ("mark/out out", "mark/in in")
    # Tests often wait until the relay has saved its cursor, so PACE shortens
    # the delay before that save. A full test run (IS_FULL) keeps the default
    # delay.
    PACE = "" if IS_FULL else "ack_delay_ms = 20\n"
    marks = 0

    def setUp(self):
        super().setUp()
        self.addCleanup(self.ok, "verify", self.db)
        self.relays, self.links = [], []

    def tearDown(self):
        """Stops each relay that the test did not kill, and checks for exit
        code 0. A sanitizer error would change the exit code."""
        for relay in self.relays:
            if relay.process.poll() != -signal.SIGKILL:
                self.assertEqual(relay.stop(), 0, relay.log_text())

    def persistence(self, name):
        return ("persistence true", f"persistence_location {self.folder}/",
                f"persistence_file {name}.sessions")

    def begin(self, local=(), upstream=()):
        self.local = self.start_broker("local", *local)
        self.upstream = self.start_broker("upstream", *upstream)
        self.site = self.peer(self.local)
        self.cloud = self.peer(self.upstream)

    def link(self, broker, kind=Link):
        """Returns a new proxy in front of the broker. To speed up the relay's
        connects, the proxy sends PINGRESPs (see wake_paho) whenever one of the
        test's proxies is waiting for a CONNECT."""
        link = kind(broker)
        self.addCleanup(link.close)
        self.links.append(link)
        link.wake_paho(lambda: any(map(Link.awaits_connect, self.links)))
        return link

    def waking(self, broker):
        """Returns a URI for the broker. To speed up the relay's connects, the
        URI leads through a proxy that keeps sending PINGRESPs (see wake_paho).
        A full test run (IS_FULL) gets the broker's own URI instead."""
        if IS_FULL:
            return broker.uri()
        link = Link(broker)
        self.addCleanup(link.close)
        link.wake_paho(lambda: True)
        return link.uri()

    def waiting(self, state="due"):
        """Returns the number of inbox messages in this state."""
        return self.sql(
            f"SELECT count(*) FROM inbox WHERE state = '{state}'")[0][0]

    def stop(self, relay):
        """Stops the relay when nothing is in flight, so that the next relay
        repeats nothing."""
        self.wait_idle()
        self.assertEqual(relay.stop(), 0, relay.log_text())

    def wait_idle(self):
        wait_for(lambda: not self.waiting(), "the inbox is empty")
        self.wait_for_status(pending=0)

    def peer(self, broker):
        return self.client(broker, kind=Peer)

    def launch(self, *topics, **parts):
        self.relays.append(self.start_relay(
            f"gw{len(self.relays)}.log", (*topics, *self.MARKS), **parts))
        return self.relays[-1]

    def bridge(self, *topics, **parts):
        """Starts a relay, and waits until it has subscribed at both
        brokers."""
        relay = self.launch(*topics, **parts)
        self.wait_log(relay, "mark/out at the local broker")
        self.wait_log(relay, " at the remote broker")
        return relay

    def reload(self, relay, *topics, **parts):
        self.configure(*topics, *self.MARKS, **parts)
        relay.process.send_signal(signal.SIGHUP)

    def cross(self, source, topic, target):
        self.marks += 1
        source.send(topic, f"mark {self.marks}")
        target.until(f"mark {self.marks}")

    def settle(self):
        """Waits until the relay has forwarded all earlier messages. To do so,
        it sends a marker message through the relay in each direction. It does
        this twice, so that any message that the relay wrongly sends back to
        its origin has arrived too."""
        for _ in range(2):
            self.cross(self.site, "mark/out", self.cloud)
            self.cross(self.cloud, "mark/in", self.site)

    def assert_crossed(self, out=(), back=()):
        """Asserts which messages were forwarded since the last call. The
        upstream client must have received exactly `out`, and the local client
        exactly `back`."""
        self.settle()
        self.assertEqual((self.cloud.take_news(), self.site.take_news()),
                         (list(out), list(back)))

    def retained(self, broker):
        client = self.client(broker)
        client.send("end", "mark end")
        client.until("mark end")
        client.close()
        return {one.topic: one.payload.decode()
                for one in client.messages if one.retain}

    def assert_check(self, code, words=""):
        """Repeats `postbag check` until it exits with `code` and prints
        `words`. One try is not enough, because the relay writes its state file
        with a delay."""
        def fits():
            self.last_check = self.run_cli("check", self.db, "--run-dir",
                                           self.run_dir)
            return (self.last_check.returncode == code
                    and words in self.last_check.out)
        try:
            wait_for(fits, f"check exits with {code} and says {words!r}")
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.last_check.out}") from None
