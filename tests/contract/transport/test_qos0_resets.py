# SPDX-License-Identifier: MIT
"""Resets connections to mosquitto while the transport sends with QoS 0.

Paho's own heap tracking reports a double free in its trace.  With
AddressSanitizer, the tests also measure leaks.  Paho before 1.3.14 leaks the
messages that are still in its queue at a reset, whatever their QoS.
"""
import os
import re
import subprocess

import faultproxy
import rig
import routes

IS_SANITIZED = "address" in os.environ.get("POSTBAG_SANITIZE", "")
RESETS = 500 if rig.FULL or IS_SANITIZED else 10
RESET = faultproxy.Faults(end="rst", end_after=(6000, 16000))
TRACE = {"MQTT_C_CLIENT_TRACE": "ON", "MQTT_C_CLIENT_TRACE_LEVEL": "ERROR"}
# The heap of a program that leaks nothing still varies a little.
NOISE_BYTES = 8192


class Resets(routes.Case):
    def send(self, scheme, kind):
        proxy = faultproxy.Proxy(self.ports[scheme], RESET, rig.SEED,
                                 framed=False)
        self.addCleanup(proxy.close)
        done = subprocess.run(
            [*routes.LAUNCHER, os.environ["POSTBAG_QOS0_RESETS"],
             f"{scheme}://localhost:{proxy.port}",
             self.ca if scheme == "ssl" else "", str(RESETS), kind],
            env={**os.environ, **self.DIRECT, **TRACE}, capture_output=True,
            text=True, check=False, timeout=rig.WAIT_S + RESETS)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("Trace Output", done.stdout)
        self.assertNotIn("Failed to remove heap item", done.stdout)
        self.assertGreaterEqual(proxy.count["rst"], RESETS)
        found = {name: int(value) for name, value in re.findall(
            r"(qos0|qos1|growth)=(-?\d+)", done.stdout)}
        print(f"{RESETS} resets over {scheme}, {kind}: {found}", flush=True)
        return found

    def check(self, scheme):
        self.listeners()
        live = self.send(scheme, "live")
        self.assertGreater(live["qos0"], RESETS)
        mixed = self.send(scheme, "mixed")
        self.assertGreater(min(mixed["qos0"], mixed["qos1"]), RESETS)
        if IS_SANITIZED:
            stored = self.send(scheme, "stored")
            self.assertLessEqual(live["growth"],
                                 stored["growth"] + NOISE_BYTES)

    def test_resets_over_tcp(self):
        self.check("tcp")

    def test_resets_over_tls(self):
        self.check("ssl")

    def test_resets_through_the_tunnel(self):
        self.check("ws")


if __name__ == "__main__":
    rig.main()
