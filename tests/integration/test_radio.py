# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND POSTBAG_WITH_TLS
"""A relay and mosquitto on the benchmark's emulated radio link."""
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import rig

sys.path.append(str(Path(__file__).resolve().parents[1] / "bench/cellular"))
import emulator
import ends
import scenarios


class Radio(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.root = Path(folder.name)
        ends.make_certificates(cls.root)

    def start(self, profile, **options):
        os.chdir(tempfile.mkdtemp(dir=self.root))
        self.link = emulator.Link(emulator.profile(profile))
        self.server = ends.Server(self.link)
        self.addCleanup(self.server.stop)
        self.relay = ends.Postbag(
            self.link,
            1,
            os.environ["POSTBAG_COMMAND"],
            "default",
            options,
        )
        self.addCleanup(self.relay.stop)
        self.relay.start()

    def wait_log(self, text, count=1):
        rig.wait_for(
            lambda: self.relay.log.read_text().count(text) >= count, text
        )

    def deliver(self, name):
        self.relay.put([ends.payload(name, 65)])
        rig.wait_for(lambda: name in self.server.arrivals, f"{name} arrives")

    def wait_counted(self, key, way):
        def is_counted():
            (status,) = self.relay.status()["destinations"]
            return 0.95 < status[key] / way.billed < 1.05

        rig.wait_for(is_counted, f"status shows {key}", interval=1)

    def test_relay_reconnects_cheaply_after_its_ip_address_changes(self):
        self.start("1000/1000/0.02/0/64000", reconnect_base_ms="5m")
        self.wait_log("subscribed")
        self.link.device.ip(
            "address add 10.3.0.1/32 dev lo", "address del 10.3.0.1/32 dev lo"
        )
        scenarios.settle(self.link, 2)
        self.deliver("first")
        self.assertEqual(len(self.link.flows), 2)
        self.wait_counted("bytes_received", self.link.down)
        first = self.link.billed()
        self.link.detach()
        self.wait_log("the network has changed", 2)
        self.link.attach()
        self.wait_log("subscribed", 2)
        self.deliver("second")
        self.assertLess(self.link.billed() - first, 0.6 * first)
        # Compare only the sent bytes with the emulated link's count. The
        # received bytes would differ, because the link also counts packets
        # that the broker sends to the old address. The relay never receives
        # those.
        self.wait_counted("bytes_sent", self.link.up)

    def test_connection_closed_after_a_timeout_retransmits_nothing(self):
        self.start(
            "1000/1000/0.02/0/64000", ack_timeout_ms="2s", single_connection=1
        )
        self.deliver("first")
        scenarios.settle(self.link, 0.5)
        self.link.is_silent = True
        self.relay.put([ends.payload("large", 20000)])
        self.wait_log("no PUBACK in time")
        with self.link.device.entered():
            closing = subprocess.check_output(
                "ss -Htn state fin-wait-1".split()
            )
        self.assertEqual(closing, b"")

    def test_slow_handshakes_succeed_at_the_first_attempt(self):
        """A relay with TLS and a relay without TLS connect at the same time,
        each over its own slow link."""
        self.start("100/100/4.5/0/64000")
        logs = {"with TLS": self.relay.log.resolve()}
        self.start(
            "100/100/7/0/64000", **{"mqtt.uri": f"tcp://{emulator.SERVER}"}
        )
        logs["without TLS"] = self.relay.log.resolve()

        def texts():
            return {name: log.read_text() for name, log in logs.items()}

        rig.wait_for(
            lambda: all("outbound link: " in one for one in texts().values()),
            "both attempts end",
        )
        for name, text in texts().items():
            first = text.partition("outbound link: ")[2]
            self.assertRegex(first, r"\Aconnected", name)


if __name__ == "__main__":
    rig.need("mosquitto", "openssl", "ss")
    rig.in_own_network()
    try:
        emulator.Host().configure(emulator.SERVER)
    except (OSError, subprocess.CalledProcessError):
        print("skipped: not permitted: a TUN device with CUBIC")
        sys.exit(77)
    rig.main()
