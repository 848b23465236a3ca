# SPDX-License-Identifier: MIT
# ctest: Sqlite gate
# ctest: Postgresql prove NAME=backend_remote_relay_postgresql
"""Tests requests with mosquitto, real relays and real workers."""
import json
import os
from pathlib import Path

import backend  # noqa: F401
import rig
import test_settings

SECTION = """
[consumer postbag]
filter = gw/{name}/postbag/do/+
identity = id
reply_priority = 1
"""


class Sqlite(test_settings.Case):
    def setUp(self):
        super().setUp()
        self.use(os.path.abspath("backend.db"))

    def verb(self, *words, **options):
        return self.call(*words, "--db", self.place, **options)

    def remote_relay(self, name, payloads, version=5):
        relay = self.relay(
            name, self.mosquitto.uri(), payloads,
            f"receipt_topic = gw/{name}/receipts\nreceipt_s = 1\nkeep_s = 2d\n"
            "max_attempts = 1",
            f"mqtt_version = {version}" + SECTION.format(name=name))
        relay.wait_err("subscribed")
        return relay

    def inspect_until(self, count, value):
        def inspected():
            given = json.loads(self.verb("inspect", "a", "-ojson"))
            return given["counts"][count] == value and given
        return rig.wait_for(inspected, f"{value} {count}")

    def test_gateways_answer_before_their_mqtt_version_is_known(self):
        self.remote_relay("a", [])
        self.remote_relay("b", [], 4)
        self.run_worker()
        self.wait_rows("postbag_presence WHERE online", 2)
        self.assertIn("2 answered", self.verb("resend", "*", "--since=1h"))
        self.assertIn("2 answered", self.verb("requeue", "*", "--yes"))
        self.assertEqual(self.sql("SELECT topic FROM postbag_message"), [])

    def test_resend_by_name_waits_for_a_gateway_that_the_backup_lacks(self):
        worker = self.run_worker()
        self.remote_relay("a", ["1", "2"])
        self.wait_confirmed(2)
        worker.end()
        self.verb("forget", "a")
        self.sql("DELETE FROM postbag_message")
        self.sql("DELETE FROM postbag_id")
        self.verb("resend", "a", "--timeout=0.01", code=6)
        self.run_worker()
        self.call("put", "a.db", "gw/a/data", "-m", "3", program=[rig.COMMAND])
        self.wait_rows("postbag_request WHERE state = 'answered'", 1)
        self.wait_confirmed(4)  # The reply is the fourth message.
        self.assertCountEqual(self.sql("SELECT payload FROM postbag_message"),
                              [(b"1",), (b"2",), (b"3",)])

    def test_dead_messages_and_commands_are_found_and_ended(self):
        Path("acl").write_text("topic readwrite gw/#\n")
        self.mosquitto = self.broker(lines=("acl_file acl",))
        self.run_worker()
        self.remote_relay("a", ["1"])
        dead = self.call("put", "a.db", "wg/a", "-m", "1",
                         program=[rig.COMMAND]).strip()
        self.verb("send", "a", "dose", "--wait", code=3)
        self.inspect_until("dead", 1)
        text = self.verb("inspect", "a")
        for part in dead, "wg/a", "gw/a/cmd/dose", "exited with 65":
            self.assertIn(part, text)
        self.assertIn("requeued: 1", self.verb("requeue", "a"))
        self.inspect_until("dead", 1)
        self.assertIn("discarded: 1", self.verb("discard", "a", dead))
        self.assertIn("dismissed: 1", self.verb("dismiss", "a"))
        self.assertEqual(
            self.inspect_until("dead", 0)["counts"]["dead_commands"], 0)


class Postgresql(Sqlite):
    def setUp(self):
        super().setUp()
        self.use(self.url)


if __name__ == "__main__":
    rig.main()
