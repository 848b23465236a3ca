# SPDX-License-Identifier: MIT
# ctest: prove
"""More tests of commands that cannot be stored at first. They vary the size of
the command, the number of connections and the transport. They also reload or
replace `postbag relay` while a command waits."""
import os
import signal

import rig
import routes
import test_disk_full
import test_single_connection as single
from test_single_connection import CONNECTED, SINGLE, WITHHELD

TWO = ("commands=cmd/#", "reconnect_cap_ms=1000")


class FullDisk(single.Case):
    def recovers(self, size, words):
        self.start_on_full_disk(3000, size, *words)
        self.wait_stored()
        counts = self.own.wait_settled()
        self.assertEqual((counts["delivered"], counts["held"]), (3000, 0))
        self.wait_effects("a")
        if words is SINGLE:
            self.assertLessEqual(self.count("Sending PUBLISH to"), 3)

    def test_small_command_is_handled_once_sending_frees_disk_space(self):
        self.recovers(2000, SINGLE)

    def test_medium_command_is_handled_once_sending_frees_disk_space(self):
        self.recovers(100000, SINGLE)

    def test_large_command_is_handled_once_sending_frees_disk_space(self):
        self.recovers(400000, SINGLE)

    def test_medium_command_survives_a_full_disk_with_two_connections(self):
        self.recovers(100000, TWO)

    def test_large_command_survives_a_full_disk_with_two_connections(self):
        self.recovers(600000, TWO)

    def test_command_larger_than_the_wal_waits_for_free_space(self):
        self.start_on_full_disk(3000, 2000000, *SINGLE)
        self.firmware.wait_err(WITHHELD)
        self.assertEqual(self.own.wait_settled()["delivered"], 3000)
        self.volume.empty()
        self.wait_effects("a")
        self.assertEqual(self.count("Sending PUBLISH to"), 2)


class RoomForOneCopy(single.Case):
    """The disk is full, and the free pages in the database file have room for
    only one copy of the command. Counting an attempt rewrites the command's
    row, which needs room for a second copy.

    That write must not add pages to the database. A checkpoint would have to
    copy those pages from the WAL into the file, which cannot grow. So every
    later checkpoint would fail."""

    def start(self, *words):
        super().start(*words)
        self.firmware.end()
        self.own.run("CREATE TABLE room AS SELECT zeroblob(1000000)")
        self.own.run("DROP TABLE room")
        self.own.run("PRAGMA wal_checkpoint(RESTART)")

    def check(self, words):
        self.start_on_full_disk(0, 850000, *words)
        self.wait_stored()
        # Two outcomes are right. If a checkpoint happens to run before the
        # handler, the command is handled. Otherwise command handling pauses
        # for lack of space.
        rig.wait_for(
            lambda: "command handling is paused" in self.firmware.err()
            or self.own.rows("SELECT 1 FROM inbox WHERE state = 'done'"),
            "the command is tried")
        self.assertLessEqual(
            self.own.value("SELECT page_count * page_size"
                           " FROM pragma_page_count, pragma_page_size"),
            os.stat(self.db_path).st_blocks * 512)
        self.volume.empty()
        self.wait_effects("a")

    def test_database_does_not_outgrow_a_full_disk_on_one_connection(self):
        self.check(SINGLE)

    def test_database_does_not_outgrow_a_full_disk_on_two_connections(self):
        self.check(TWO)


class Routes(single.InboxCase):
    def through_proxy(self, scheme):
        proxy = self.keep(routes.Tinyproxy(self.folder))
        self.check(scheme, f"proxy={proxy.url()}")
        proxy.wait_out("CONNECT localhost:")

    def gateway(self, *words):
        return super().gateway(*words, env=routes.Case.DIRECT)

    def test_full_inbox_does_not_stop_sending_over_tls(self):
        self.check("ssl")

    def test_full_inbox_does_not_stop_sending_over_ws(self):
        self.check("ws")

    def test_full_inbox_does_not_stop_sending_over_wss(self):
        self.check("wss")

    def test_full_inbox_does_not_stop_sending_over_tcp_with_a_proxy(self):
        self.through_proxy("tcp")

    def test_full_inbox_does_not_stop_sending_over_tls_with_a_proxy(self):
        self.through_proxy("ssl")

    def test_full_inbox_does_not_stop_sending_over_wss_with_a_proxy(self):
        self.through_proxy("wss")


class Relay(routes.Case, single.Case):
    """Each test starts with a full inbox. The relay has received the command
    "a", but cannot store it and has not acknowledged it."""

    def start_relay(self):
        return self.relay(*self.route("tcp"), options=(
            "single_connection = 1", "lease_ms = 1000",
            "[consumer app]", "filter = cmd/#"))

    def setUp(self):
        super().setUp()
        self.link = self.listeners()
        self.first = self.start_relay()
        self.first.wait_err("link: subscribed")
        self.own = self.database()
        self.own.run("UPDATE inbox_sum SET max_rows = 1")
        self.command("stored")
        self.command("a")
        self.first.wait_err(WITHHELD)

    def goes_on(self):
        self.own.put_many(1, 100)
        self.assertEqual(self.own.wait_settled()["delivered"], 100)
        self.own.run("UPDATE inbox_sum SET max_rows = 10")
        rig.wait_for(
            lambda: self.own.rows("SELECT id FROM inbox ORDER BY arrival")
            == [("stored",), ("a",)], "the command is stored")
        self.assertNotIn("gw-commands", self.link.err())

    def test_unacknowledged_command_is_stored_after_a_relay_reload(self):
        self.first.signal(signal.SIGHUP)
        self.first.wait_err(CONNECTED, 2)
        self.goes_on()

    def test_unacknowledged_command_is_stored_after_a_standby_takes_over(self):
        second = self.start_relay()
        second.wait_err("relaying")
        self.first.kill()
        second.wait_err(CONNECTED)
        self.goes_on()


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "openssl", "tinyproxy")
    test_disk_full.need_mounts()
    rig.main()
