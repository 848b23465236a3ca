# SPDX-License-Identifier: MIT
"""Tests the MQTT 3.1.1 session in which the relay receives commands from
mosquitto."""
import rig
import session_cases


class Mqtt311(session_cases.Subscriptions):
    version = 4

    def test_commands_arrive_even_if_the_broker_grants_only_qos_0(self):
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
