# SPDX-License-Identifier: MIT
"""Tests the MQTT 5 session in which the relay receives commands from
mosquitto."""
import rig
import session_cases


class Mqtt5(session_cases.Subscriptions):
    version = 5


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    rig.main()
