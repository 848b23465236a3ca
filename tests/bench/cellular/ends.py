# SPDX-License-Identifier: MIT
"""The programs at the two ends of an emulated link. One end is the server. The
other is the device, which runs either Postbag or a mosquitto bridge.

The ends use mutual TLS 1.3 with RSA 2048. The server sends a chain of three
certificates.

Each payload contains a name, as "n":"NAME", which identifies the message. The
server records when each name arrives.
"""
import base64
import collections
import configparser
import json
import os
import re
import socket
import sqlite3
import subprocess
import sys
import threading
import time
import zlib
from pathlib import Path

import mqttwire as wire
from emulator import SERVER

DIST = Path(__file__).resolve().parents[3] / "port/dist"
DEFLATED_BUNDLE = b"\xffPB\1\3"
TLS_LISTENER = """listener 8883
cafile ../root.pem
certfile ../chain.pem
keyfile ../server.key
require_certificate true
"""
TLS_BRIDGE = f"""address {SERVER}:8883
bridge_cafile ../root.pem
bridge_certfile ../client.pem
bridge_keyfile ../client.key
"""


def make_certificates(folder):
    authority = "basicConstraints=critical,CA:TRUE"
    for name, issuer, extension in (
        ("root", None, authority),
        ("middle", "root", authority),
        ("server", "middle", f"subjectAltName=IP:{SERVER}"),
        ("client", "root", "extendedKeyUsage=clientAuth"),
    ):
        signer = f"-CA {issuer}.pem -CAkey {issuer}.key" if issuer else ""
        # A certificate from a public CA is larger than a bare test
        # certificate, because it has URLs and policies. To get a realistic
        # size, pad all but the client's certificate with the extension
        # nsComment.
        comment = "x" * (1 if name == "client" else 430)
        subprocess.run(
            f"openssl req -config /dev/null -x509 -newkey rsa:2048 -nodes "
            f"-days 90 -subj /CN={name} -keyout {name}.key -out {name}.pem "
            f"-addext {extension} -addext nsComment={comment} "
            f"{signer}".split(),
            cwd=folder,
            check=True,
            capture_output=True,
        )
    (folder / "chain.pem").write_text(
        "".join(
            (folder / f"{name}.pem").read_text()
            for name in ("server", "middle", "root")
        )
    )


def payload(name, size):
    """Returns a JSON payload of `size` bytes that holds `name` and random
    text."""
    start = f'{{"n":"{name}","v":"'
    return (
        start
        + base64.b64encode(os.urandom(size)).decode()[
            : max(0, size - len(start) - 2)
        ]
        + '"}'
    )


def names(data):
    """The names in a message, a batch or a bundle."""
    if data.startswith(DEFLATED_BUNDLE):
        reader = wire.Reader(data, len(DEFLATED_BUNDLE))
        reader.take(reader.varint())  # the ids
        data = reader.rest()
    if data.startswith(b"\x78"):
        data = zlib.decompress(data)
    return [name.decode() for name in re.findall(rb'"n":"(\w+)"', data)]


def wait_for(condition, seconds, step_s=0.25):
    end = time.monotonic() + seconds
    while not condition() and time.monotonic() < end:
        time.sleep(step_s)
    return condition()


class Client:
    """An MQTT client of the broker on a host.  Its thread calls take(payload)
    for each message."""

    def __init__(self, host, topic, take):
        with host.entered():
            self.socket = socket.socket()
        wait_for(
            lambda: self.socket.connect_ex(("127.0.0.1", 1883)) in (0, 106), 60
        )
        self.socket.sendall(
            wire.packet(
                wire.CONNECT,
                0,
                wire.text("MQTT") + b"\5\2\0\0\0" + wire.text("bench"),
            )
            + wire.packet(
                wire.SUBSCRIBE,
                2,
                # The last byte asks for QoS 0 and No Local.
                b"\0\1\0" + wire.text(topic) + b"\4",
            )
        )
        self.lock = threading.Lock()
        threading.Thread(target=self._read, args=[take], daemon=True).start()

    def publish(self, topic, text, properties=b""):
        with self.lock:
            self.socket.sendall(
                wire.packet(
                    wire.PUBLISH,
                    2,
                    wire.text(topic)
                    + b"\0\2"
                    + wire.varint(len(properties))
                    + properties
                    + text.encode(),
                )
            )

    def _read(self, take):
        data = bytearray()
        while more := self.socket.recv(1 << 16):
            data += more
            for first, body, _ in wire.packets(data):
                if first >> 4 == wire.PUBLISH:
                    take(wire.Reader(body).publish(first)[3])


def init_backend(package):
    subprocess.run(
        ["env", f"PYTHONPATH={package}", sys.executable]
        + "-B -m postbag_backend init".split(),
        check=True,
    )


class End:
    process = None

    def run(self, host, log, *command):
        self.log = Path(log)
        with host.entered(), open(log, "a") as output:
            self.process = subprocess.Popen(command, stderr=output)

    def run_mosquitto(self, host, name, settings):
        Path(f"{name}.conf").write_text(
            "user root\nallow_anonymous true\nlistener 1883\n" + settings
        )
        self.run(host, f"{name}.log", "mosquitto", "-c", f"{name}.conf")

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()


class Server(End):
    """The broker.  It announces `receive_max` as its Receive Maximum, or none
    if that is 0.  mosquitto's default is 20."""

    def __init__(self, link, receive_max=20):
        self.link = link
        # Maps the name in each payload to the times at which it arrived.
        self.arrivals = collections.defaultdict(list)
        self.run_mosquitto(
            link.server,
            "server",
            f"max_inflight_messages {receive_max}\n{TLS_LISTENER}",
        )
        self.client = Client(link.server, "gw/#", self._take)

    def _take(self, data):
        for name in names(data):
            self.arrivals[name].append(time.monotonic())

    def command(self, name):
        """Publishes a command to the device, which replies with the same
        payload."""
        self.client.publish(
            "gw/7/cmd/echo",
            payload(name, 40),
            b"\x08"
            + wire.text("gw/7/res/echo")
            + b"\x26"
            + wire.text("id")
            + wire.text(name),
        )


class BackEnd(End):
    """A worker of postbag-backend beside the server's broker."""

    def __init__(self, link):
        init_backend(DIST.parent / "backend")
        self.run(
            link.server,
            "backend.log",
            "env",
            f"PYTHONPATH={DIST.parent / 'backend'}",
            sys.executable,
            *"-B -m postbag_backend run mqtt://127.0.0.1:1883".split(),
        )
        # An earlier message would be resent, and add to the bill.
        if not wait_for(lambda: "subscribed" in self.log.read_text(), 120):
            self.stop()
            raise TimeoutError("the back end has not subscribed")


def add_remote(ini, file):
    """Adds the options that `postbag setup --remote` writes."""
    if file == "cellular":
        ini["postbag"].update(
            bundle_topic="gw/7/bundle",
            batch_max="500",
            window_bytes="256K",
            receipt_window="8000",
            bulk_rate="5000",
        )
    ini.read_dict(
        {
            "postbag": {
                "receipt_topic": "gw/7/receipts",
                "receipt_topics": "gw/7/#",
                "receipt_s": "10m" if file == "cellular" else "1m",
                "keep_s": "7d",
            },
            "consumer postbag": {
                "filter": "gw/7/postbag/do/+",
                "identity": "id",
                "reply_priority": 1,
            },
        }
    )


class Bridge(End):
    """A mosquitto bridge with an unlimited queue, and otherwise by default
    with mosquitto's own settings."""

    def __init__(self, link, keepalive_s=60, has_tls=True, settings=""):
        self.link, self.keepalive_s = link, keepalive_s
        self.has_tls, self.settings = has_tls, settings

    def start(self):
        self.run_mosquitto(
            self.link.device,
            "device",
            f"""max_queued_messages 0
connection up
{TLS_BRIDGE if self.has_tls else f"address {SERVER}:1883"}
remote_clientid gw-7
keepalive_interval {self.keepalive_s}
topic gw/7/data/# out 1
topic gw/7/res/# out 1
topic gw/7/cmd/# in 1
{self.settings}""",
        )
        self.client = Client(
            self.link.device,
            "gw/7/cmd/#",
            lambda data: self.client.publish("gw/7/res/echo", data.decode()),
        )

    def put(self, texts, priority=0):
        for text in texts:
            self.client.publish("gw/7/data/meter", text)

    def dead(self):
        return 0


class Postbag(End):
    """A Postbag relay. `file` names its configuration file in port/dist. If
    `file` is "default", the relay uses the default options, except that its
    replies are urgent. With `remote`, the relay needs a BackEnd.

    PERIODS lists the intervals that determine the relay's data use. Each
    interval is divided by `speed`, to shorten a measurement.
    """

    PERIODS = (
        ("mqtt", "keepalive_s", "60s"),
        ("postbag", "health_interval_s", "5m"),
        ("postbag", "batch_wait_ms", None),
        ("postbag", "receipt_s", None),
    )

    def __init__(self, link, speed, command, file, options, remote=False):
        self.link, self.command = link, command
        ini = configparser.ConfigParser(interpolation=None)
        if file == "default":
            ini.read_dict(
                {
                    "postbag": {
                        "source": "/gateways/7",
                        "reply_topics": "gw/7/res/#",
                    },
                    "mqtt": {"client_id": "gw-7"},
                    "consumer commands": {
                        "filter": "gw/7/cmd/#",
                        "reply_priority": 1,
                    },
                }
            )
        else:
            ini.read_string(
                (DIST / f"{file}.ini").read_text().replace("${device}", "7")
            )
            del (
                ini["variables"],
                ini["mqtt"]["username"],
                ini["mqtt"]["password_file"],
            )
        ini["postbag"].update(
            db="gateway.db", run_dir=os.getcwd(), niceness="1"
        )
        ini["mqtt"].update(
            uri=f"ssl://{SERVER}:8883",
            ca_file="../root.pem",
            cert_file="../client.pem",
            key_file="../client.key",
        )
        ini["consumer commands"]["exec"] = "/bin/cat"
        if remote:
            add_remote(ini, file)
        for name, value in options.items():
            section, _, key = name.rpartition(".")
            ini[section or "postbag"][key] = str(value)
        if ini["mqtt"]["uri"].startswith("tcp:"):
            ini["mqtt"].update(ca_file="", cert_file="", key_file="")
        for section, key, default in self.PERIODS if speed > 1 else ():
            if value := ini[section].get(key, default):
                seconds = int(value[:-1]) * 60 ** "smh".index(value[-1])
                ini[section][key] = f"{seconds // speed}s"
        with open("gateway.ini", "w") as out:
            ini.write(out)
        subprocess.run(
            [command, "init", "gateway.db"],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        self.db = sqlite3.connect("gateway.db", timeout=30)

    def start(self):
        self.run(
            self.link.device,
            "device.log",
            self.command,
            "relay",
            "--config",
            "gateway.ini",
        )

    def put(self, texts, priority=0):
        with self.db:
            self.db.executemany(
                "INSERT INTO outbox(topic, payload, priority, content_type) "
                "VALUES ('gw/7/data/meter', ?, ?, 'application/json')",
                [(text, priority) for text in texts],
            )

    def status(self):
        return json.loads(
            subprocess.check_output(
                [
                    self.command,
                    "status",
                    "--config",
                    "gateway.ini",
                    "--output=json",
                ]
            )
        )

    def dead(self):
        return self.db.execute(
            "SELECT count(*) FROM outbox_held WHERE state = 'dead'"
        ).fetchone()[0]
