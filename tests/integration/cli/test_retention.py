# SPDX-License-Identifier: MIT
"""A relay without a configuration file keeps what the service keeps."""
import unittest

from harness import OK, RelayCase

ROWS = 600


class Retention(RelayCase):
    def setUp(self):
        super().setUp()
        self.port = self.broker().port
        self.put_many(ROWS)
        self.serve(ROWS)

    def serve(self, delivered):
        service = self.relay(self.port, more="[postbag]\nkeep_s = 7d\n")
        self.wait_for_status(delivered=delivered)
        self.assertEqual(service.stop(), OK)

    def assert_kept_without_file(self):
        self.put("t", "one more")
        done = self.run_cli("relay", self.db, "--once", "--uri",
                            f"tcp://127.0.0.1:{self.port}")
        self.assertEqual(done.returncode, OK, done.err)
        self.assertEqual(self.sql("SELECT count(*) FROM outbox"),
                         [(ROWS + 1,)])

    def test_delivered_messages_stay(self):
        self.assert_kept_without_file()

    def test_delivered_messages_stay_after_dropped_tables_are_recreated(self):
        self.sql("DROP TABLE outbox_dest", "DROP TABLE outbox_acks")
        self.assertEqual(self.run_cli("init", self.db).returncode, OK)
        self.assert_kept_without_file()

    def test_damaged_options_neither_stop_a_relay_nor_end_the_keeping(self):
        self.spoil_table("outbox_retention")
        self.assert_kept_without_file()
        self.put("t", "last")
        self.serve(ROWS + 2)


if __name__ == "__main__":
    unittest.main()
