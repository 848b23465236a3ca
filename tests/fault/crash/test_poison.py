# SPDX-License-Identifier: MIT
"""One command crashes the firmware in its handler. It must become dead after
max_attempts. All other commands must take effect once, in order."""
import rig

MAX_ATTEMPTS = 3
COMMANDS = 6
WORDS = ("commands=cmd/#", "poison=bad", f"max_attempts={MAX_ATTEMPTS}",
         "retry_base_ms=10", "retry_cap_ms=10", "reconnect_base_ms=10")


class Poison(rig.Case):
    def setUp(self):
        super().setUp()
        self.link = self.broker()
        self.deaths = 0

    def command(self, name, key):
        self.publish(self.link, "cmd/1", f"do {name}", "-D", "publish",
                     "user-property", "id", name, "-D", "publish",
                     "user-property", "partitionkey", key)

    def live(self):
        """Runs the firmware once. Returns True if it finished all commands,
        and False if it crashed."""
        firmware = self.gateway(self.link.uri(), *WORDS)

        def is_over():
            return not firmware.is_running() or self.own.value(
                "SELECT count(*) FROM inbox WHERE state <> 'due'") == COMMANDS
        rig.wait_for(is_over, "it dies, or no command is left")
        if firmware.is_running():
            self.assertEqual(firmware.end(), 0)
            return True
        self.deaths += 1
        return False

    def test_crashing_command_becomes_dead_and_the_rest_take_effect(self):
        firmware = self.gateway(self.link.uri(), "commands=cmd/#")
        self.link.wait_err("Sending SUBACK to gateway-in\n")
        self.assertEqual(firmware.end(), 0)
        for name in ("1", "2", "bad", "3", "4"):
            self.command(name, "k")
        self.command("5", "other")
        firmware = self.gateway(self.link.uri(), *WORDS)
        rig.wait_for(lambda: not firmware.is_running(), "it dies")
        self.own = own = self.database()
        while not self.live():
            self.assertLess(self.deaths, 20)
        self.assertEqual(
            own.rows("SELECT state, attempts FROM inbox WHERE id = 'bad'"),
            [("dead", MAX_ATTEMPTS)])
        self.assertIn("the process ended while the handler ran",
                      own.value("SELECT error FROM inbox WHERE id = 'bad'"))
        effects = [row[0] for row in own.rows(
            "SELECT command FROM effect ORDER BY rowid")]
        self.assertEqual(sorted(effects), ["1", "2", "3", "4", "5"])
        self.assertEqual([e for e in effects if e != "5"],
                         ["1", "2", "3", "4"])
        # The + 1 is the crash before the loop. It may not count as an attempt:
        # only some attempts are recorded before the handler runs.
        self.assertIn(self.deaths + 1, (MAX_ATTEMPTS, MAX_ATTEMPTS + 1))
        print(f"  {self.deaths + 1} deaths", flush=True)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "stdbuf")
    rig.main()
