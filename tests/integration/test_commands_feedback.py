# SPDX-License-Identifier: MIT
"""A gateway subscribes to topics on which it also publishes, so its messages
come back as commands. Endless loops must be stopped, but commands that a
program sends to itself on purpose must be handled."""
import subprocess

import rig


class Feedback(rig.Case):
    def start(self, *options, consumer="commands"):
        self.link = self.broker()
        self.relay = self.gateway(self.link.uri(), f"{consumer}=gw/1/#",
                                  "sync=OFF", *options)
        self.link.wait_err("Sending SUBACK to gateway-in\n")
        self.own = self.database()

    def handler_puts(self, payload, topics=("gw/1/state",), when="1"):
        puts = "".join(f"INSERT INTO outbox(topic, payload)"
                       f" VALUES ('{topic}', {payload});" for topic in topics)
        self.own.run(f"CREATE TRIGGER answer AFTER INSERT ON effect"
                     f" WHEN {when} BEGIN {puts} END")

    def runs(self):
        return self.own.value("SELECT count(*) FROM effect")

    def wait_quiet(self, foreign, most):
        """Waits until the inbox has finished one command for each message that
        the gateway put, plus `foreign` commands from other clients. Fails if
        the handler runs more than `most` times."""
        def is_quiet():
            self.assertLessEqual(self.runs(), most)
            return self.own.value(
                "SELECT (SELECT ifnull(max(seq), 0) FROM outbox) + ? ="
                " (SELECT count(*) FROM inbox WHERE state <> 'due')", foreign)
        rig.wait_for(is_quiet, "all commands are finished")

    def loop_ends(self, most):
        self.publish(self.link, "gw/1/cmd", rig.event("c1"))
        self.wait_quiet(1, most)
        self.assertEqual(self.own.rows(
            "SELECT DISTINCT substr(error, 1, 13) FROM inbox"
            " WHERE state = 'dead'"), [("feedback loop",)])

    def check(self):
        return subprocess.run(
            [rig.COMMAND, "check", self.db_path, "--run-dir",
             f"{self.folder}/run"], capture_output=True, text=True,
            check=False).stdout

    def test_feedback_loop_is_stopped_with_a_warning(self):
        self.start()
        self.handler_puts("'open'")
        self.loop_ends(20)
        self.relay.wait_err("is dead: feedback loop")
        rig.wait_for(lambda: "feedback loop" in self.check(), "check warns")
        runs = self.runs()
        self.publish(self.link, "gw/1/state", "open",
                     "-D", "publish", "user-property", "id", "c2")
        self.wait_quiet(2, 40)
        self.assertEqual(self.runs(), 2 * runs)

    def test_loop_with_two_puts_per_command_is_stopped_on_mqtt_311(self):
        self.start("mqtt_version=4", "inbox_loop_limit=10")
        self.handler_puts("'' || NEW.rowid", ("gw/1/a", "gw/1/b"))
        self.loop_ends(50)

    def test_loop_of_messages_without_an_envelope_is_stopped(self):
        self.start("envelope=raw", "no_identity=unprotected")
        self.handler_puts("'open'")
        self.loop_ends(20)

    def test_loop_is_stopped_when_the_application_pulls_its_commands(self):
        self.start("envelope=minimal", consumer="pull")
        self.handler_puts("'open'")
        self.loop_ends(20)

    def test_deliberate_commands_to_oneself_are_handled(self):
        self.start()
        self.handler_puts("'' || NEW.rowid", when="NEW.rowid < 40")
        # To detect loops, the gateway records in outbox_meta each message that
        # a handler puts. Add an old record of a message that never came back
        # as a command. The last assertion checks that the gateway deletes this
        # record.
        self.own.run("INSERT INTO outbox_meta VALUES ('echo', 16630),"
                     " ('echo:0000000000000000000000000001', x'00')")
        self.own.put("first of a chain", "gw/1/cmd")
        self.wait_quiet(0, 40)
        self.own.run("BEGIN")
        for _ in range(150):
            self.own.put("the same", "gw/1/cmd")
        self.own.run("COMMIT")
        self.wait_quiet(0, 190)
        self.assertEqual(self.runs(), 190)
        self.assertNotIn("feedback loop", self.relay.err())
        self.assertEqual(self.own.rows(
            "SELECT key FROM outbox_meta WHERE key LIKE 'echo:%'"), [])

    def test_gateway_warns_if_many_of_its_messages_come_back_as_commands(self):
        self.start()
        self.own.run("BEGIN")
        for _ in range(256):
            self.own.put("open", "gw/1/state")
        self.own.run("COMMIT")
        self.relay.wait_err("256 of our own messages came back", seconds=10)
        self.wait_quiet(0, 256)
        self.assertEqual(self.runs(), 256)

    def test_gateway_warns_if_its_own_reply_comes_back_as_a_command(self):
        self.start("reply_topics=gw/#")
        self.publish(self.link, "gw/1/cmd", rig.event("c1"),
                     "-D", "publish", "response-topic", "gw/1/reply")
        self.relay.wait_err("gets our own output as a command", seconds=10)
        self.wait_quiet(1, 2)

    def test_own_health_message_is_not_stored_as_a_command(self):
        self.start("health_topic=gw/1/health", "no_identity=hash")
        self.relay.wait_err("our own health message", seconds=10)
        self.assertEqual(self.own.rows("SELECT topic FROM inbox"), [])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    rig.main()
