# SPDX-License-Identifier: MIT
"""Good messages get past those on which mosquitto hangs up.  Where they
cannot, `check` says what to do."""
import re
import unittest

from harness import RelayCase, wait_for

READINGS = 12
ADVICE = r"message 1 blocks its key: .* postbag (dead discard) DB (--seq 1)\b"


class BadMessages(RelayCase):
    def start(self, sizes):
        """Puts readings with one key and topic.  `sizes` has the large ones,
        by seq."""
        broker = self.broker("allow_anonymous true", "max_packet_size 4096")
        self.sql(*("INSERT INTO outbox(topic, key, payload)"
                   f" VALUES ('gw/t', 'k', zeroblob({sizes.get(seq, 60)}))"
                   for seq in range(1, READINGS + 1)))
        self.relay(broker.port,
                   more="mqtt_version = 4\n[postbag]\nretry_cap_ms = 2s\n")

    def test_readings_pass_large_ones_without_any_other_traffic(self):
        self.start({4: 5000, 5: 5000, 9: 20000})
        self.wait_for_status(delivered=READINGS - 3, dead=3, held=0, pending=0)

    def test_check_names_a_first_message_that_blocks_its_key(self):
        def advice():
            check = self.run_cli("check", self.db, "--run-dir", self.run_dir)
            return re.search(ADVICE, check.out)

        self.start({1: 5000})
        verb, flag = wait_for(advice, "check names the message").groups()
        remedy = *verb.split(), self.db, *flag.split(), "--yes"
        wait_for(lambda: self.run_cli(*remedy).returncode == 0, "the discard")
        self.wait_for_status(delivered=READINGS - 1, dropped=1, held=0,
                             pending=0)


if __name__ == "__main__":
    unittest.main()
