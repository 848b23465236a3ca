# SPDX-License-Identifier: MIT
"""Tests that the guide's broker and the manual's sizes suit a fleet."""
import resource
import socket
import sys

import backend
import pages
import rig
from mqttwire import CONNECT, packet, text

sys.path += [str(backend.ROOT / "tests" / folder)
             for folder in ("bench/fleet", "integration")]
import parts


class Sizing(rig.Case):
    def test_guides_broker_accepts_more_than_a_thousand_gateways(self):
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        broker = self.keep(parts.Mosquitto(self.folder))
        for n in range(1100):
            link = self.enterContext(socket.create_connection(
                ("127.0.0.1", broker.port), rig.WAIT_S))
            link.sendall(packet(CONNECT, 0, text("MQTT") + b"\4\x82\0\0"
                                + text(f"gw{n}") * 2))
            self.assertEqual(link.recv(4), b"\x20\2\0\0", n)

    def test_each_queue_in_the_table_holds_the_fleets_windows(self):
        table = {name: cells for name, *cells in pages.table(
            pages.read("docs/backend/operations.md"), "Gateways")}
        for gateways, window, queue in zip(
                table["Gateways"], table["`receipt_window`"],
                table["Mosquitto's `max_queued_messages`"], strict=True):
            self.assertLessEqual(
                int(gateways.replace(",", "")) * int(window) * 1.2, int(queue))


if __name__ == "__main__":
    rig.main()
