# SPDX-License-Identifier: MIT
"""The inbound session on mosquitto, with MQTT 3.1.1."""
import rig
import session_cases


class Mqtt311(session_cases.Subscriptions):
    version = 4

    def test_filter_granted_at_qos0_still_brings_commands(self):
        broker = self.broker(lines=["max_qos 0"])
        self.start(broker, "commands=cmd/#")
        self.firmware.wait_err("filter cmd/#: granted at QoS 0", seconds=10)
        self.command(broker, "a", "-q", "0")
        self.wait_effects("a")
        self.assert_connected_once()
        self.wait_live("filters_qos0", 1)
        self.assertEqual(self.findings(), {"filters_qos0": "WARNING"})


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    rig.main()
