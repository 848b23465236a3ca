# SPDX-License-Identifier: MIT
"""The firmware and the relay answer the server's requests, if the file of
`postbag setup --remote` enables them."""
import json
import subprocess
import uuid

import rig
from fixture import CardCase

REPLIES = "gw/gw1/res/backend"


class Requests(CardCase):
    def values(self, member):
        """Returns this member of each reply that has it."""
        events = [json.loads(one.payload) for one in self.arrivals()
                  if one.topic == REPLIES]
        replies = [event.get("data", event) for event in events]
        return [reply[member] for reply in replies if member in reply]

    def send(self, name):
        event = {"specversion": "1.0", "id": str(uuid.uuid4()), "data": {},
                 "source": "test", "type": "test", "responsetopic": REPLIES}
        self.publish(self.remote, f"gw/gw1/postbag/do/{name}",
                     json.dumps(event))

    def ask(self, name, member):
        self.send(name)
        return rig.wait_for(lambda: self.values(member), "the reply")[0]

    def assert_answers(self, process):
        self.assertEqual(self.ask("requeue", "requeued"), 0)
        self.assertIs(self.ask("resend", "purged"), False)
        self.assertEqual(self.ask("inspect", "counts")["dead"], 0)
        self.assertIn("does not know", self.ask("shell", "error"))
        self.assertIn('request requeue from the server: {"requeued":0}',
                      process.err())
        self.assertNotIn("another relay", process.err())
        self.assertEqual([one for one in self.cloud.messages()
                          if "offline" in one.payload], [])


class Short(Requests):
    def test_firmware_answers_while_its_threads_keep_the_card_busy(self):
        self.start_firmware("--remote")
        effects = self.db.rows("SELECT id FROM effect")
        self.firmware.tell("shared 8 0")
        self.assert_answers(self.firmware)
        self.assertEqual(self.db.rows("SELECT id FROM effect"), effects)

    def test_relay_answers_on_mqtt_311_with_single_process(self):
        self.configure("--remote", "--mqtt-version", "3.1.1", single_process=1)
        self.db.connection.close()
        relay = self.spawn("relay", "relay", "--config", self.ini)
        self.remote.wait_err("gw1 1 gw/gw1/postbag/do/+")
        self.assert_answers(relay)
        self.assertEqual(relay.end(), 0)

    def test_request_has_no_effect_in_a_consumer_of_the_user(self):
        self.start_relay("[consumer postbag]\nfilter = gw/gw1/postbag/#\n")
        self.send("resend")
        self.arrival(self.command())
        self.assertEqual(self.db.rows(
            "SELECT state, attempts FROM inbox WHERE consumer = 'postbag'"),
            [("due", 0)])

    def test_only_setup_remote_enables_requests_and_names_the_cost(self):
        for flags in [], ["--remote"]:
            out = subprocess.check_output(
                [rig.COMMAND, "setup", self.remote.uri(), *rig.offline(*flags),
                 "--db", self.db_path, "--config", self.ini], text=True)
            text = self.ini.read_text("utf-8")
            self.ini.unlink()
            for line in "[consumer postbag]", "keep_s = 7d", "receipt_topics":
                self.assertEqual(f"\n{line}" in text, bool(flags), line)
            self.assertEqual("Flash writes" in out, bool(flags))
