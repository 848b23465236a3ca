# SPDX-License-Identifier: MIT
"""Runs the back end, which the checker calls the consumer.  That is the
example consumer_sqlite.py, or a worker of postbag-backend.  Also has minimal
MQTT clients that publish and subscribe."""
import contextlib
import os
import socket
import sqlite3
import subprocess
import sys

import rig
from history import Commit
from mqttwire import (CONNECT, DISCONNECT, PUBLISH, SUBSCRIBE, packet, packets,
                      text, varint)

CLIENT_ID = "consumer"
PACKAGE = os.path.join(os.path.dirname(os.path.abspath(__file__)),
                       "../../port/backend")
# This SQL lets the checker find the source and id of each payload that the
# back end has stored. consumer_sqlite.py stores payloads in the table
# `reading`, which has no id column. So a trigger records each source and id in
# the table `journal`. A message has the same rowid in both tables.
JOURNAL = """
CREATE TABLE journal(source, id);
CREATE TRIGGER note AFTER INSERT ON seen BEGIN
  INSERT INTO journal VALUES (NEW.source, NEW.id); END;
"""


def python_with_paho():
    for python in (sys.executable, "/usr/bin/python3"):
        with contextlib.suppress(FileNotFoundError):
            if subprocess.run([python, "-c", "import paho.mqtt.client"],
                              stderr=subprocess.DEVNULL).returncode == 0:
                return python
    return None


def exchange(port, client_id, requests):
    """Sends the packets in a persistent session, and waits for the answers."""
    session_expiry = b"\5\x11\0\1\0\0"
    with socket.create_connection(("127.0.0.1", port), rig.WAIT_S) as link:
        link.sendall(packet(CONNECT, 0, text("MQTT") + b"\5\0\0\0"
                            + session_expiry + text(client_id))
                     + b"".join(requests))
        data, answers = bytearray(), 0
        while answers <= len(requests):
            more = link.recv(1 << 16)
            if not more:
                raise ConnectionError("the broker has hung up")
            data += more
            answers += len(list(packets(data)))
        link.sendall(packet(DISCONNECT, 0, b""))


def publish(port, publications, response_topic=None):
    """Publishes each Publication with QoS 1.  A placeholder in
    `response_topic`, such as {id}, is replaced by the message's user property
    of that name."""
    requests = []
    for mid, (topic, payload, pairs, retain) in enumerate(publications, 1):
        properties = b"".join(b"\x26" + text(name) + text(value)
                              for name, value in pairs.items())
        if response_topic:
            properties += b"\x08" + text(response_topic.format(**pairs))
        requests.append(packet(
            PUBLISH, 2 | retain, text(topic) + mid.to_bytes(2, "big")
            + varint(len(properties)) + properties + payload))
    exchange(port, "publisher", requests)


class Backend:
    """A process with a persistent session, which stores messages in SQLite.

    A subclass sets `topics`, its filter, and `stored`, a query for the number,
    source, id and payload of each message above a given number."""
    topics = stored = None

    def __init__(self, folder, port, command, env=None):
        self.folder, self.port = folder, port
        self.command, self.env = command, env
        self.process = self.db = None
        self._commits, self._newest = {}, 0
        self.create_session()
        self.start()

    def _open(self, path, table):
        rig.wait_for(lambda: os.path.exists(path + "-wal"), "the consumer",
                     interval=.05)
        self.db = sqlite3.connect(path, timeout=rig.WAIT_S,
                                  isolation_level=None)
        rig.wait_for(lambda: self.db.execute(
            "SELECT 1 FROM sqlite_master WHERE name = ?", (table,)).fetchall(),
            "the consumer's tables")

    def create_session(self):
        """Subscribes with the consumer's client id, so that the broker queues
        messages even before the consumer connects."""
        # The broker closes this connection if the consumer connects meanwhile
        # with the same client id.  Then try again.
        for _ in range(5):
            with contextlib.suppress(ConnectionError):
                return exchange(self.port, CLIENT_ID, [packet(
                    SUBSCRIBE, 2, b"\0\1\0" + text(self.topics) + b"\1")])
        raise AssertionError("no session for the consumer")

    def is_running(self):
        return self.process is not None and self.process.is_running()

    def start(self):
        if not self.is_running():
            self.process = rig.Process(self.folder, "consumer", self.command,
                                       self.env)

    def kill(self):
        self.process.kill()

    def reported_losses(self):
        """The gateways that have the problem lost_confirmed."""
        return []

    def commits(self):
        """Maps (source, id) to a Commit, for each message that the consumer
        has stored so far."""
        for number, source, id_, payload in self.db.execute(
                self.stored, (self._newest,)).fetchall():
            assert (source, id_) not in self._commits, \
                f"the consumer has stored {id_} of {source!r} twice"
            self._commits[source, id_] = Commit(number, payload)
            self._newest = number
        return self._commits


class Consumer(Backend):
    """consumer_sqlite.py, subscribed to every topic."""
    topics = "#"
    stored = """SELECT j.rowid, source, id, payload FROM journal j
        JOIN reading r ON r.rowid = j.rowid WHERE j.rowid > ? ORDER BY 1"""

    def __init__(self, folder, python, code_folder, port):
        path = os.path.join(folder, "backend.db")
        super().__init__(folder, port, [
            python, "-B", os.path.join(code_folder, "consumer_sqlite.py"),
            "127.0.0.1", str(port), CLIENT_ID, self.topics, path])
        self._open(path, "reading")
        self.db.executescript(JOURNAL)


class Worker(Backend):
    """`postbag-backend run`.  It takes a topic's first level as the gateway's
    name, which is "gw" in all that the relays send."""
    topics = "+/#"
    stored = """SELECT number, source, id, payload FROM postbag_message
        WHERE number > ? AND id IS NOT NULL ORDER BY 1"""

    def __init__(self, folder, python, port):
        path = os.path.join(folder, "backend.db")
        rig.init_backend(path, python, PACKAGE)
        super().__init__(folder, port, [
            python, "-B", "-m", "postbag_backend", "run",
            f"mqtt://127.0.0.1:{port}", "--name", CLIENT_ID, "--db", path,
            "--topics", "{gateway}/#"], {"PYTHONPATH": PACKAGE})
        self._open(path, "postbag_message")

    def reported_losses(self):
        return [name for name, in self.db.execute(
            "SELECT gateway FROM postbag_gap WHERE lost")]
