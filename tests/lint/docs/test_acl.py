# SPDX-License-Identifier: MIT
"""Sends live values with QoS 0 through mosquitto, under each ACL that Postbag
ships or prints."""
import re
import socket
import unittest

import harness
import pages
from mqttwire import (CONNECT, PINGREQ, PINGRESP, PUBLISH, SUBSCRIBE, Reader,
                      packet, packets, text)


class Client:
    """An MQTT 3.1.1 client that subscribes to all live values."""

    def __init__(self, connection, name, user):
        self.connection = connection
        login = text(user) if user else b""
        flags = b"\x82" if user else b"\x02"
        self.send(packet(CONNECT, 0, text("MQTT") + b"\4" + flags + b"\0\0"
                         + text(name) + login)
                  + packet(SUBSCRIBE, 2, b"\0\1" + text("live/#") + b"\0"))

    def send(self, data=b""):
        """Waits until the broker has handled `data`.  Returns the topics that
        have arrived since the last call."""
        self.connection.sendall(data + packet(PINGREQ, 0, b""))
        received, topics = bytearray(), []
        while more := self.connection.recv(4096):
            received += more
            for first, body, _ in packets(received):
                if first >> 4 == PINGRESP:
                    return topics
                if first >> 4 == PUBLISH:
                    topics.append(Reader(body).text())
        raise AssertionError("the broker has hung up")

    def publish(self, *topics):
        return self.send(b"".join(packet(PUBLISH, 0, text(topic) + b"21.5")
                                  for topic in topics))


class LiveValues(harness.RelayCase):
    def connect(self, port, name, user):
        return Client(self.enterContext(socket.create_connection(
            ("127.0.0.1", port), harness.DEADLINE_S)), name, user)

    def assert_confined(self, acl, login="gw1", reader_login="backend"):
        port = self.broker("allow_anonymous true",
                           f"acl_file {self.write('acl', acl)}").port
        gateway = self.connect(port, "gw1", login)
        neighbour = self.connect(port, "gw2", login and "gw2")
        reader = self.connect(port, "reader", reader_login)
        self.assertEqual(
            gateway.publish("live/gw2/level", "live/gw1/level", "live/x"), [])
        self.assertEqual(reader.publish("live/gw1/forged"), ["live/gw1/level"])
        self.assertEqual(neighbour.send(), [])

    def printed_by_setup(self, *flags):
        result = self.run_cli(
            "setup", "tcp://127.0.0.1:1883", "--offline", "--name", "gw1",
            "--db", self.path("new.db"), "--config", self.path("new.ini"),
            "--remote", *flags)
        self.assertEqual(result.returncode, harness.OK, result.err)
        lines = re.search(r"acl_file.*\n\n((?:    .*\n)+)", result.out)[1]
        return lines.replace("    ", "")

    def test_acl_of_the_server(self):
        self.assert_confined(pages.read("port/dist/server/acl"))

    def test_acl_of_the_server_has_a_reader_besides_the_worker(self):
        self.assert_confined(pages.read("port/dist/server/acl"),
                             reader_login="live-reader")

    def test_acl_of_the_production_guide(self):
        _, acl = pages.blocks(pages.read("docs/guides/production.md"), "text")
        self.assert_confined(acl)

    def test_setup_with_the_name_as_login(self):
        self.assert_confined(self.printed_by_setup("--username", "gw1"))

    def test_setup_with_another_login(self):
        self.assert_confined(self.printed_by_setup("--username", "own"), "own")

    def test_setup_without_a_login(self):
        self.assert_confined(self.printed_by_setup(), None)


if __name__ == "__main__":
    unittest.main(verbosity=2)
