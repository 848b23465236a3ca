# SPDX-License-Identifier: MIT
"""A proxy between a firmware and its broker.  It checks that the firmware
acknowledges a command only after storing it.

A command's payload is JSON with "source" and "id".  Before the proxy passes a
PUBACK on, it reads the inbox through its own connection.  The column `seen`
must count at least as many copies of the command as were acknowledged,
including this one.  Whatever a reader sees is committed, and with
synchronous=FULL it is also synced.
"""
import collections
import json
import sqlite3

from faultproxy import Faults, Proxy
from mqttwire import PUBACK, PUBLISH, packet_id


class AckProxy(Proxy):
    """Counts packets, and finds commands that are acknowledged too early.

    `delivered` counts the commands sent to the firmware, and `again` those
    with the DUP flag.  `acknowledged` counts the PUBACKs of each command.
    `published` counts the firmware's own messages.  `early` lists the commands
    that were acknowledged before they were stored.
    """

    def __init__(self, to_port, db_path, faults=Faults(), seed=1):
        self.db_path = db_path
        self.delivered = self.again = self.published = 0
        self.acknowledged = collections.Counter()
        self.early = []
        self.db = None
        super().__init__(to_port, faults, seed)

    def from_broker(self, link, first, body):
        number = packet_id(first, body)
        if first >> 4 != PUBLISH or number is None:
            return
        # Skip to the JSON payload, because MQTT 5 properties come before it.
        command = json.loads(body[body.index(b'{"'):])
        link.commands = getattr(link, "commands", {})
        link.commands[number] = (command["source"], command["id"])
        self.delivered += 1
        self.again += bool(first & 0x08)

    def from_client(self, link, first, body):
        if first >> 4 == PUBLISH:
            self.published += 1
        if first >> 4 == PUBACK:
            self.acknowledge(link.commands.pop(packet_id(first, body)))

    def close(self):
        super().close()
        if self.db:
            self.db.close()

    def acknowledge(self, command):
        self.acknowledged[command] += 1
        if self.stored(command) < self.acknowledged[command]:
            self.early.append(command)

    def stored(self, command):
        """Returns how many copies of the command the inbox has recorded."""
        if self.db is None:
            self.db = sqlite3.connect(self.db_path, timeout=30,
                                      isolation_level=None,
                                      check_same_thread=False)
        row = self.db.execute(
            "SELECT seen FROM inbox WHERE consumer = 'app' AND source = ?"
            " AND id = ?", command).fetchone()
        return row[0] if row else 0
