# SPDX-License-Identifier: MIT
"""Envelopes, batches and requests for receipts keep their released format.

For each set of options, wire-options.json records the messages that the
released relay sent from a sample database.
"""
import os

import release
import rig
import wire


class Wire(release.Case):
    def setUp(self):
        super().setUp()
        self.mosquitto = self.broker()
        self.listener = self.subscriber(self.mosquitto, kind=wire.Publish)

    def sent(self, name, database, options):
        """Runs a relay on a copy of `database`, and returns the messages that
        it publishes. With receipts, the list ends at the relay's first request
        for a receipt."""
        self.copy(database)
        self.ok("init")
        first = len(self.listener.messages())

        def so_far():
            # A relay asks for the time if this machine has no NTP.
            return [one.fields for one in self.listener.messages()[first:]
                    if "/postbag/doctor" not in str(one.fields)]

        def up_to_question():
            sent = so_far()
            return next((sent[:at + 1] for at, one in enumerate(sent)
                         if one["topic"].endswith("/ask")), None)

        sent = None
        if "receipt_topic" in options:
            relay = self.relay(self.mosquitto.uri(), **options)
            sent = rig.wait_for(up_to_question, "a question")
            self.assertEqual(relay.end(), 0)
        else:
            self.relay_once(self.mosquitto.uri(), receipt_topic="none",
                            **options)
        self.publish(self.mosquitto, "end", name)
        self.listener.wait_payload(name)
        return sent or so_far()[:-1]

    def test_relay_sends_the_same_messages_as_the_released_relay_did(self):
        for name, sample in release.samples("wire-options.json").items():
            with self.subTest(name):
                if ("compress" in sample["options"]
                        and os.environ["POSTBAG_WITH_ZLIB"] != "1"):
                    self.skipTest("built without zlib")
                sent = self.sent(name, sample["database"], {
                    "source": wire.SOURCE, **sample["options"]})
                self.assertCountEqual(wire.without_additions(sent),
                                      sample["sent"])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
