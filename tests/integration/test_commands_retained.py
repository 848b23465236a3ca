# SPDX-License-Identifier: MIT
"""Tests that a command that mosquitto retains is handled only once, even after
the inbox has forgotten the command's id."""
import rig


class Retained(rig.Case):
    def setUp(self):
        super().setUp()
        self.link = self.broker()
        self.relay = None
        self.starts = 0

    def restart(self, *options):
        """Restarts the gateway, and waits until it has handled all retained
        commands."""
        if self.relay is not None:
            self.assertEqual(self.relay.end(), 0)
        self.starts += 1
        self.relay = self.gateway(
            self.link.uri(), "commands=cmd/#", "inbox_done_max_rows=1000",
            *options)
        self.link.wait_err("Sending SUBACK to gateway-in\n", self.starts)
        self.own = self.database()
        self.flush()

    def flush(self):
        """Sends a marker command and waits for its effect. Commands are
        handled in order, so all earlier commands are then finished too."""
        marker = f"marker-{self.random.random()}"
        self.publish(self.link, "cmd/a", rig.event(marker))
        rig.wait_for(lambda: self.own.rows(
            "SELECT 1 FROM effect WHERE command = ?", marker), "the marker")

    def runs(self):
        return self.own.value("SELECT count(*) FROM effect"
                              " WHERE command NOT LIKE 'marker-%'")

    def forget(self):
        """Makes the inbox forget the ids of all commands so far. It adds more
        finished commands than inbox_done_max_rows allows, so the oldest ones
        are purged."""
        newest = self.own.value("SELECT max(arrival) FROM inbox")
        self.own.run(
            "INSERT INTO inbox(consumer, id, content_hash, state, topic,"
            " received_ms, processed_ms) WITH RECURSIVE n(i) AS (SELECT 1"
            " UNION ALL SELECT i + 1 FROM n WHERE i < 1100) SELECT 'app',"
            " hex(randomblob(8)), randomblob(32), 'done', 'cmd/a',"
            " unixepoch() * 1000, unixepoch() * 1000 FROM n")
        self.assertEqual(self.relay.end(), 0)
        self.relay = self.gateway(rig.nowhere(), "inbox_done_max_rows=1000",
                                  name="purger")
        rig.wait_for(lambda: self.own.value("SELECT min(arrival) FROM inbox")
                     > newest, "the ids are forgotten")

    def once(self, payload, *options):
        """Checks that two retained commands run once each. One is published
        before the first start, and one while the gateway is subscribed."""
        self.publish(self.link, "cmd/b", payload % 1, "-r")
        self.restart(*options)
        self.publish(self.link, "cmd/a", payload % 2, "-r")
        self.flush()
        self.assertEqual(self.runs(), 2)
        self.forget()
        for _ in range(2):
            self.restart(*options)
            self.assertEqual(self.runs(), 2)

    def test_command_with_an_id_runs_once(self):
        self.once(rig.event("r%d"))

    def test_command_identified_by_its_hash_runs_once_on_mqtt_311(self):
        self.once("state %d", "no_identity=hash", "mqtt_version=4")

    def test_retained_command_without_an_id_runs_once(self):
        self.once("state %d", "no_identity=unprotected")

    def test_retained_command_that_changed_while_offline_is_run(self):
        """The broker does not queue a QoS 0 message for the stopped gateway.
        So each change reaches the gateway only as the retained message, when
        it subscribes again."""
        self.restart("no_identity=unprotected")
        self.publish(self.link, "cmd/a", "on", "-r")
        self.flush()
        self.restart("no_identity=unprotected")
        self.assertEqual(self.runs(), 1)
        for runs, state in enumerate(("off", "on"), 2):
            self.assertEqual(self.relay.end(), 0)
            self.relay = None
            self.publish(self.link, "cmd/a", state, "-r", "-q", "0")
            self.link.wait_err("(d0, q0, r1", runs - 1)
            self.restart("no_identity=unprotected")
            self.assertEqual(self.runs(), runs)

    def test_empty_message_that_clears_a_retained_command_is_ignored(self):
        self.publish(self.link, "cmd/b", rig.event("r"), "-r")
        self.restart()
        self.publish(self.link, "cmd/b", "", "-r")
        self.publish(self.link, "cmd/never-retained", "")
        self.flush()
        self.assertEqual(
            self.own.rows("SELECT topic FROM inbox WHERE state = 'dead'"),
            [("cmd/never-retained",)])

    def test_retained_command_is_answered_only_once_despite_a_restart(self):
        self.restart("reply_topics=reply/#")
        self.publish(self.link, "cmd/a", rig.event("r"), "-r",
                     "-D", "publish", "response-topic", "reply/a")
        self.flush()
        self.restart("reply_topics=reply/#")
        self.assertEqual(self.own.counts()["put"], 1)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    rig.main()
