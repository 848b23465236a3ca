# SPDX-License-Identifier: MIT
"""Commands without a key run in order, and an unanswered one does not block
its gateway. All classes but `Relay` use hand-written traffic, and all
simulate time by changing the stored timestamps."""
import logging
import os
import unittest
from pathlib import Path

import backend  # noqa: F401
import rig
import test_remote
import test_settings
from postbag_backend.protocol.topics import Topics
from postbag_backend.store import commands
from samples import health, message, reply
from test_page import OnPostgresql, OnSqlite
from test_remote_relay import SECTION

DAY_S = 86400
TIMES = {"gateway": "contact offline", "return": "returned",
         "command": "expires first_sent last_sent resend",
         "request": "first_sent last_sent resend settled"}
DOOR = "door/add", "door/add", "door/revoke"
REMOTE = health(inbox="9f-1")  # The gateway takes requests.


def pass_time(db, seconds):
    with db.transaction():
        for table, times in TIMES.items():
            if db.has_table(f"postbag_{table}"):
                db.run(f"UPDATE postbag_{table} SET " + ", ".join(
                    f"{time}_ms = {time}_ms - {seconds * 1000}"
                    for time in times.split()))


class Rules(test_remote.Verbs):
    def queue(self, *ids, key=None, gateway="a"):
        """A command's name is its id without the digits."""
        for each in ids:
            self.sql("INSERT INTO postbag_command(id, name, gateway, key)"
                     " VALUES (?, ?, ?, ?)", each, each.strip("0123456789"),
                     gateway, key)

    def sent(self, **options):
        """Runs a step of the sender. Returns the ids of its first sends."""
        unsent = self.sql("SELECT id FROM postbag_command WHERE sends = 0")
        due = commands.take_due(self.db, Topics(), 3 * DAY_S, True,
                                lambda _: None, **options)
        return [each.properties["id"] for each in due
                if each.properties["id"] in unsent]

    def wait(self, seconds, *traffic, **options):
        """Returns the first sends of this time. Every 5 s, the back end gets
        the traffic and runs a step."""
        sent = self.sent(**options)
        for _ in range(seconds // 5):
            pass_time(self.db, 5)
            if traffic:
                self.receive(*traffic)
            sent += self.sent(**options)
        return sent

    def answer_all(self):
        """Returns the first sends of each step, while the gateway replies."""
        steps = []
        while sent := self.sent():
            steps.append(sent)
            self.receive(*map(reply, sent))
        return steps

    def begin(self, *traffic):
        self.receive(message(1), *traffic)
        self.queue("add1", "add2", "revoke")
        self.assertEqual(self.sent(), ["add1"])

    def assert_order_is_kept(self):
        self.receive(reply("add1"))
        self.assertEqual(self.answer_all(), [["add2"], ["revoke"]])

    def test_commands_without_a_key_go_one_at_a_time(self):
        self.begin(health())
        self.assert_order_is_kept()

    def test_send_and_sql_share_one_order_and_the_wire_has_the_name(self):
        self.receive(health(), message(1))
        self.call("send", "*", "add", "--yes")
        self.queue("open")
        self.call("send", "a", "revoke")
        for name in "add", "open", "revoke":
            sent, = self.due(commands.QUEUE)
            self.assertEqual((sent.topic, sent.properties["partitionkey"]),
                             (f"gw/a/cmd/{name}", name))
            self.answer(sent, b"")

    def test_keys_requests_and_other_gateways_neither_wait_nor_block(self):
        self.receive(health(), health(gateway="b"))
        self.queue("update", key="slow")
        self.queue("add1", "revoke")
        self.queue("stop", key="pump")
        self.queue("open", gateway="b")
        self.ask("inspect", "a")
        self.assertEqual(self.sent(), ["update", "add1", "stop", "open"])
        self.assertEqual(len(self.due()), 1)

    def test_key_that_equals_a_name_shares_its_order(self):
        self.receive(health())
        self.queue("prime", key="add")
        self.queue("add1", "revoke")
        self.queue("stop", key="revoke")
        self.assertEqual(self.answer_all(),
                         [["prime"], ["add1"], ["revoke"], ["stop"]])

    def test_ignored_command_with_a_name_as_its_key_blocks_only_that(self):
        self.receive(health())
        self.queue("prime", key="add")
        self.queue("add1", "revoke")
        self.assertEqual(self.wait(55), ["prime"])
        self.assertEqual(self.wait(5), ["revoke"])

    def test_cancelled_expired_and_unsendable_commands_end_their_turn(self):
        self.begin(health())
        self.queue("bad+", "open")
        self.call("cancel", "a", "add1")
        self.assertEqual(self.sent(), ["add2"])
        self.sql("UPDATE postbag_command SET expires_ms = 0 WHERE id = 'add2'")
        self.assertEqual(self.answer_all(), [["revoke"]])
        self.assertEqual(self.sent(), ["open"])

    def test_ignored_name_holds_up_no_other_after_a_minute(self):
        self.begin(health())
        self.queue("open1", "add3", "close", "open2")
        self.assertEqual(self.wait(55), [])
        pass_time(self.db, 5)
        self.assertEqual(self.answer_all(),
                         [["revoke"], ["open1"], ["close"], ["open2"]])
        self.assertEqual(self.wait(100, health()), [])
        self.queue("open3")
        self.assertEqual(self.answer_all(), [["open3"]])
        self.queue("open4")
        self.receive(reply("add1"))
        self.assertEqual(self.answer_all(), [["add2"], ["add3"], ["open4"]])

    def test_each_ignored_name_has_its_own_minute(self):
        self.begin(health())
        self.queue("open")
        self.assertEqual(self.wait(115), ["revoke"])
        self.assertEqual(self.wait(5), ["open"])

    def test_commands_that_0110_has_sent_together_end_before_the_next(self):
        self.begin(health())
        self.queue("open")
        self.sql("UPDATE postbag_command SET sends = 1, first_sent_ms = {now},"
                 " last_sent_ms = {now}, resend_ms = {now} + 5000"
                 " WHERE id = 'revoke'")
        self.receive(reply("add1"))
        self.assertEqual(self.sent(), [])
        self.receive(reply("revoke"))
        self.assertEqual(self.answer_all(), [["add2"], ["open"]])

    def test_gateway_that_returns_after_a_day_gets_a_new_minute(self):
        for leave in [health("offline")], []:
            self.sql("DELETE FROM postbag_command")
            self.begin(health())
            self.assertEqual(self.wait(50), [])
            self.receive(*leave, message(2, gateway="b"))
            pass_time(self.db, DAY_S)
            self.assertEqual(self.sent(), [])
            self.receive(health())
            self.assertEqual(self.wait(55), [])
            self.assert_order_is_kept()

    def test_minute_after_a_return_ends(self):
        self.begin(health())
        self.receive(health("offline"))
        self.assertEqual(self.wait(100), [])
        self.receive(health())
        self.assertEqual(self.wait(60), ["revoke"])

    def test_gateway_that_never_stays_for_a_minute_is_not_blocked(self):
        self.begin(health())
        sent = []
        for _ in range(6):
            sent += self.wait(10)
            self.receive(health("offline"))
            pass_time(self.db, 3600)
            self.receive(health())
        self.assertEqual(sent + self.sent(), ["revoke"])

    def test_gateway_without_a_last_will_must_show_that_it_is_there(self):
        self.begin()
        self.assertEqual(self.wait(300), [])
        self.assertEqual(self.wait(5, message(2)), [])
        self.assert_order_is_kept()
        self.queue("add3", "open")
        self.assertEqual(self.wait(60, message(3)), ["add3", "open"])

    def test_quiet_gateway_without_a_last_will_is_not_blocked(self):
        self.receive(message(1))
        self.queue("beep", "open")
        self.assertEqual(self.wait(55), ["beep"])
        self.assertEqual(self.wait(5), ["open"])

    def test_quiet_gateway_gets_a_lost_command_again(self):
        self.begin()
        self.assertEqual(self.wait(55), [])
        self.assertEqual(self.sql("SELECT sends FROM postbag_command"
                                  " WHERE id = 'add1'"), [4])
        self.assert_order_is_kept()

    def test_absent_gateway_without_a_last_will_gets_only_four_sends(self):
        self.receive(message(1))
        self.queue("beep")
        self.wait(1000)
        self.queue("open")
        self.wait(100)
        self.assertEqual(self.sql("SELECT sends FROM postbag_command"
                                  " ORDER BY number"), [4, 0])

    def test_gateway_without_a_last_will_that_is_there_is_not_blocked(self):
        self.begin()
        self.assertEqual(self.wait(200, message(2)), ["revoke"])

    def test_workers_outage_does_not_count_without_a_last_will(self):
        self.receive(message(1))
        self.queue("beep", "open")
        self.assertEqual(self.sent(), ["beep"])
        pass_time(self.db, 600)
        self.assertEqual(self.wait(5), [])

    def test_workers_outage_does_not_count(self):
        self.begin(health())
        pass_time(self.db, 600)
        self.assertEqual(self.wait(5), [])
        self.assert_order_is_kept()

    def test_worker_that_is_behind_waits_longer_for_the_reply(self):
        self.begin(health())
        self.assertEqual(self.wait(200, health(), is_behind=True), [])
        self.assertEqual(self.wait(220, health(), is_behind=True), ["revoke"])

    def test_gateway_that_answers_the_probe_is_not_blocked(self):
        self.begin(REMOTE)
        self.assertEqual((self.wait(55), self.due()), ([], []))
        self.assertEqual(self.wait(5), [])
        probe, = self.due()
        self.answer(probe, {"counts": {}})
        self.assertEqual(self.answer_all(), [["revoke"]])
        self.wait(100)
        self.queue("open")
        self.assertEqual((self.answer_all(), self.due()), ([["open"]], []))

    def test_gateway_that_has_lost_power_without_a_will_keeps_the_order(self):
        self.begin(REMOTE)
        self.assertEqual(self.wait(60), [])
        probe, = self.due()
        self.assertEqual(self.wait(200), [])
        self.receive(REMOTE)
        self.answer(probe, {"counts": {}})
        self.assertEqual((self.wait(55), self.due()), ([], []))
        self.assertEqual(self.wait(5), [])
        self.answer(*self.due(), {"counts": {}})
        self.assertEqual(self.sent(), ["revoke"])

    def test_command_that_holds_up_no_other_name_causes_no_probe(self):
        self.receive(REMOTE)
        self.queue("add1", "add2")
        self.queue("update1", "update2", key="slow")
        self.assertEqual((self.wait(70), self.due()),
                         (["add1", "update1"], []))

    def test_gateway_that_answers_no_probe_is_not_blocked_for_ever(self):
        self.begin(REMOTE)
        self.assertEqual(self.wait(420, REMOTE), ["revoke"])

    def test_send_warns_only_while_another_name_holds_it_up(self):
        self.begin(health())
        self.wait(10)
        self.assertIn("waits behind add1", self.call("send", "a", "open"))
        self.assertNotIn("behind", self.call("send", "a", "stop", "--key=k"))
        pass_time(self.db, 60)
        self.assertNotIn("behind", self.call("send", "a", "close"))


class Sqlite(OnSqlite, Rules, unittest.TestCase):
    pass


class Postgresql(OnPostgresql, Rules, unittest.TestCase):
    pass


class Relay(test_settings.Case):
    """A real worker and relay. Nothing pulls the command `hang`."""

    def setUp(self):
        super().setUp()
        self.use(os.path.abspath("backend.db"))
        self.gateway = self.relay(
            "a", self.mosquitto.uri(), ["1"], "", SECTION.format(name="a")
            + "[consumer door]\nfilter = gw/a/cmd/door/+\nexec = tee -a ran\n"
            "[consumer hang]\nfilter = gw/a/cmd/hang\n")
        self.gateway.wait_err("subscribed")
        self.run_worker()
        self.wait_rows("postbag_inbox_mark WHERE mark <> ''")

    def queue(self, *names):
        self.sql("INSERT INTO postbag_command(gateway, name, payload) VALUES "
                 + ", ".join(f"('a', '{name}', '{name} ')" for name in names))

    def pass_a_minute(self):
        for sends in 1, 2, 3:
            self.wait_rows(f"postbag_command WHERE sends >= {sends}")
            pass_time(self.db, 20)

    def assert_door_ran_in_order(self):
        self.wait_rows("postbag_command WHERE state = 'answered'", 3)
        self.assertEqual(Path("ran").read_text().split(), [*DOOR])

    def test_add_add_revoke_runs_in_that_order(self):
        self.queue(*DOOR)
        self.assert_door_ran_in_order()

    def test_other_names_run_in_order_behind_an_ignored_one(self):
        self.queue("hang", "hang", *DOOR)
        self.pass_a_minute()
        self.assert_door_ran_in_order()
        self.wait_rows("postbag_command WHERE sends = 0")

    def test_frozen_gateway_keeps_the_order(self):
        self.gateway.pause()
        self.queue(*DOOR)
        self.pass_a_minute()
        self.wait_rows("postbag_request WHERE sends = 1")
        pass_time(self.db, 100)
        self.wait_rows("postbag_request WHERE sends = 2")
        self.wait_rows("postbag_command WHERE sends = 0", 2)
        self.gateway.resume()
        self.assert_door_ran_in_order()


if __name__ == "__main__":
    logging.root.addHandler(logging.NullHandler())
    rig.main()
