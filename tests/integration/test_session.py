# SPDX-License-Identifier: MIT
"""The inbound session on mosquitto, with MQTT 5."""
import rig
import session_cases


class Mqtt5(session_cases.Subscriptions):
    version = 5


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    rig.main()
