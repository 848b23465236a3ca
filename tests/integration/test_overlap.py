# SPDX-License-Identifier: MIT
"""Tests that a command without an id is stored once, although mosquitto sends
a copy for each subscription that matches it."""
import subprocess

import rig
import session_cases

WIDE, NARROW = "commands=cmd/#", "failing=cmd/valve"
# The default of mosquitto 2.1.  It affects only MQTT 3.1.1.
COPIES = "allow_duplicate_messages true"


class Mqtt311(session_cases.Case):
    version = 4

    def begin(self, broker: rig.Broker, *consumers: str) -> None:
        self.start_subscribed(broker, "no_identity=unprotected", *consumers)

    def send_twice(self, broker: rig.Broker, topic: str = "cmd/valve") -> None:
        self.publish(broker, topic, "toggle", "--repeat", "2")
        self.publish(broker, topic, '{"id":"last"}')

    def assert_stored_twice(self) -> None:
        count = "SELECT consumer, count(*) FROM inbox WHERE id {} GROUP BY 1"
        rig.wait_for(lambda: self.own.rows(count.format("= 'last'")),
                     "the last command")
        self.assertEqual(self.own.rows(count.format("!= 'last'")),
                         [("app", 2), ("failing", 2)])

    def test_covered_filter_gets_no_subscription(self) -> None:
        broker = self.broker(lines=[COPIES])
        self.begin(broker, WIDE, NARROW)
        self.send_twice(broker)
        self.assert_stored_twice()
        self.assertEqual(broker.err().count("SUBSCRIBE from gateway-in"), 1)

    def test_covered_filter_of_an_earlier_run_is_unsubscribed(self) -> None:
        broker = self.broker(lines=[COPIES])
        self.begin(broker, "commands=cmd/valve")
        self.stop()
        self.begin(broker, WIDE, NARROW)
        broker.wait_err("Sending UNSUBACK to gateway-in")
        self.stop()
        self.send_twice(broker)
        self.begin(broker, WIDE, NARROW)
        self.assert_stored_twice()
        self.assertEqual(broker.err().count("Received UNSUBSCRIBE"), 1)

    def test_covered_filter_of_an_earlier_board_is_unsubscribed(self) -> None:
        broker = self.broker(lines=[COPIES])
        subprocess.run(broker.client("mosquitto_sub", "-c", "-i", "gateway-in",
                                     "-E", "-t", "cmd/#", "-t", "cmd/valve"),
                       check=True, timeout=rig.WAIT_S)
        self.begin(broker, WIDE, NARROW)
        broker.wait_err("Sending UNSUBACK to gateway-in")
        self.send_twice(broker)
        self.assert_stored_twice()

    def test_narrow_filter_works_if_the_wide_one_is_refused(self) -> None:
        broker = self.guarded_broker("cmd/valve")
        self.begin(broker, WIDE, NARROW)
        broker.wait_err("gateway-in 1 cmd/valve")
        self.send_twice(broker)
        self.assert_stored_twice()


class Mqtt5(Mqtt311):
    version = 5

    def test_filters_that_overlap_in_part_bring_a_command_once(self) -> None:
        broker = self.broker()
        consumers = "commands=a/+/c", "failing=a/b/+"
        self.begin(broker, *consumers)
        self.stop()
        self.send_twice(broker, "a/b/c")
        self.begin(broker, *consumers)
        self.assert_stored_twice()

    def test_shared_and_own_filter_bring_a_command_once(self) -> None:
        broker = self.broker()
        self.begin(broker, "commands=$share/g/cmd/#", NARROW)
        self.send_twice(broker)
        self.assert_stored_twice()


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "mosquitto_sub")
    rig.main()
