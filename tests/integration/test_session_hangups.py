# SPDX-License-Identifier: MIT
# ctest: prove
"""A mock broker that refuses a filter by closing the connection."""
import rig
import session_cases


class HangUps(session_cases.Case):
    def test_filter_that_makes_the_broker_disconnect_is_retried_later(self):
        broker = self.fake_broker("subcut=admin/#")
        self.start(broker, "commands=cmd/#", "failing=admin/#",
                   "reconnect_cap_ms=200")
        self.firmware.wait_err("filter admin/#: going on without", seconds=10)
        self.firmware.wait_err("inbound link: subscribed")
        broker.tell("set subcut=")
        self.firmware.wait_err("filter admin/#: granted now")

    def test_engine_stops_unsubscribing_if_that_makes_the_broker_hang_up(self):
        broker = self.fake_broker("unsubcut=1")
        self.start_subscribed(broker, "commands=cmd/#", "failing=meter/#")
        self.stop()
        self.start_subscribed(broker, "commands=cmd/#")
        self.assertIn("filter meter/#: going on without", self.firmware.err())


if __name__ == "__main__":
    rig.main()
