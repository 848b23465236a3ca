# SPDX-License-Identifier: MIT
"""A huge inbound message must not reach the device's memory (MQTT 5)."""
import subprocess

import rig

MIB = 1 << 20
# The MQTT Receive Maximum that the gateway announces on its connection for
# commands.
RECEIVE_MAXIMUM = 16


class PacketLimit(rig.Case):
    def setUp(self):
        super().setUp()
        self.link = self.broker(lines=[f"max_packet_size {64 * MIB}"])
        self.firmware = self.gateway(self.link.uri(), "commands=cmd/#")
        self.firmware.wait_err("inbound link: subscribed")
        self.own = self.database()

    def send(self, name, size, repeat=1):
        subprocess.run(
            ["mosquitto_pub", "-V", "mqttv5", "-h", "127.0.0.1", "-p",
             str(self.link.port), "-q", "1", "-t", "cmd/1", "-s", "--repeat",
             str(repeat)], check=True, text=True, timeout=rig.WAIT_S,
            input=rig.event(name).ljust(size))

    def next_command_is_handled(self):
        self.send("small", 0)
        self.wait_handled()

    def wait_handled(self):
        rig.wait_for(
            lambda: self.own.value("SELECT count(*) FROM effect") == 1,
            "the next command is handled")

    def peak_bytes(self):
        with open(f"/proc/{self.firmware.pid}/status", encoding="ascii") as f:
            return next(int(line.split()[1]) * 1024 for line in f
                        if line.startswith("VmHWM:"))

    def test_huge_message_is_not_received(self):
        before = self.peak_bytes()
        self.send("huge", 32 * MIB)
        self.next_command_is_handled()
        self.assertLess(self.peak_bytes() - before, 8 * MIB)

    def test_small_command_is_still_handled_after_many_huge_messages(self):
        """mosquitto 2.0.11 drops a message that is too large for the client,
        but still counts it against the client's Receive Maximum. Once that
        maximum is reached, the broker sends nothing more until the client
        reconnects. The test therefore restarts the gateway."""
        self.send("huge", 5 * MIB, repeat=RECEIVE_MAXIMUM + 1)
        self.send("small", 0)
        self.firmware.end()
        self.gateway(self.link.uri(), "commands=cmd/#")
        self.wait_handled()

    def test_message_somewhat_over_max_payload_is_a_dead_letter(self):
        self.send("large", 4 * MIB)
        self.next_command_is_handled()
        self.assertEqual(self.own.value(
            "SELECT count(*) FROM inbox WHERE state = 'dead'"), 1)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    rig.main()
