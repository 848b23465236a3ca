# SPDX-License-Identifier: MIT
# ctest: prove
"""The firmware is killed repeatedly while it handles commands and commits
messages, all on one connection. Each command must take effect once, and each
message must arrive."""
import rig
import test_commands_kill


class Kill(test_commands_kill.Commands):
    def firmware(self, *words):
        is_killed = "fail_commits=0" not in words
        more = ((*rig.OFTEN_KILLED, "work=1000", "gap_us=5000", "tolerate=1")
                if is_killed else rig.LAST_LIFE)
        return super().firmware("single_connection=1", *more, *words)

    def test_kills_neither_repeat_a_command_nor_lose_a_message(self):
        subscriber = self.subscriber(self.link, topic="gw/data")
        self.kill_and_compare()
        self.firmware("fail_commits=0")
        own = self.database()
        own.wait_drained()
        committed = {str(n) for n, in own.rows("SELECT n FROM state")}
        rig.wait_for(lambda: set(subscriber.payloads()) >= committed,
                     "every committed message has arrived")
        self.assertGreater(len(committed), self.KILLS)
        self.assertEqual(set(subscriber.payloads()), committed)
        self.assertEqual(len(set(subscriber.ids())), len(committed))
        self.assertNotIn("gateway-in", self.link.err())
        print(f"  {len(committed)} messages", flush=True)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub")
    rig.main()
