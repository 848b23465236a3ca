# SPDX-License-Identifier: MIT
# ctest: Sqlite quick
# ctest: Postgresql NAME=backend_running_postgresql
"""An action that outlasts its deadline raises no warning for a day. The tests
use a real SQLite and PostgreSQL, and hand-written messages from a gateway."""
import logging
import unittest

import backend  # noqa: F401
import rig
from postbag_backend.protocol.topics import Topics
from postbag_backend.store.commands import dispatch, withdrawals
from postbag_backend.web import fleet_page, metrics
from postbag_backend.worker import prune
from samples import health, message, reply
from test_restores import OnPostgresql, OnSqlite, Server

HOUR_MS = 3_600_000
MARK = "9f9f9f-1000000000-1"
RUNNING = {"command": "stored", "running": True}


class Rules(Server):
    def setUp(self) -> None:
        super().setUp()
        self.receive(message(1), health(inbox=MARK))

    def outlast(self, name: str, answer: object, *before: object) -> None:
        """The gateway sends `before`, and then answers the withdrawal."""
        self.call("send", "a", name, "--key", name, "--id", name, "--ttl=1h")
        self.assertEqual(len(self.due(dispatch.QUEUE)), 1)
        self.sql("UPDATE postbag_command SET expires_ms = 1")
        dispatch.give_up(self.db, 3600)
        withdrawals.ask(self.db, Topics())
        request, = self.due()
        self.receive(*before)
        self.answer(request, answer)

    def pass_hours(self, hours: int) -> None:
        for table in "postbag_command", "postbag_running":
            self.sql(f"UPDATE {table} SET settled_ms = settled_ms - ?",
                     hours * HOUR_MS)

    def assert_warns(self, count: int, others: str = "") -> None:
        problems = ["unknown_commands"] * bool(count) + others.split()
        severity = int(bool(problems))
        self.assertEqual(self.problems(), {"a": problems})
        for view in "postbag_status", "postbag_fleet":
            self.assertEqual(self.sql(
                f"SELECT severity, unknown_commands, problems FROM {view}"),
                [(severity, count, " ".join(problems))])
        text = metrics.of_database(self.db, 9)
        self.assertIn(f"fleet_warning {severity}\n", text)
        self.assertIn(f'unknown_commands{{gateway="a"}} {count}\n', text)
        page = fleet_page.render(self.db, {"q": "unknown_commands"}).text
        self.assertEqual("have no known outcome" in page, bool(count))

    def test_running_action_is_unknown_but_healthy_for_a_day(self) -> None:
        self.outlast("x", RUNNING)
        self.assertEqual(
            self.sql("SELECT state, detail FROM postbag_command"), [(
                "unknown",
                "no reply in time; its action is running on the gateway")])
        self.pass_hours(23)
        prune.tidy(self.db)
        self.assert_warns(0)
        self.pass_hours(1)
        self.assert_warns(1)
        prune.tidy(self.db)
        self.assertEqual(self.sql("SELECT id FROM postbag_running"), [])

    def test_gateway_that_could_not_report_its_mark_is_asked_too(self) -> None:
        """A relay reports only its stream while another has the write lock."""
        self.receive(health(inbox=MARK.partition("-")[0]))
        self.outlast("x", RUNNING)
        self.assert_warns(0)

    def test_reply_settles_it(self) -> None:
        self.outlast("x", RUNNING)
        self.receive(reply("x", status="done"))
        self.assertEqual(self.states("commands", "a"), ["answered"])
        self.assert_warns(0)

    def test_failure_warns_whether_it_comes_early_or_late(self) -> None:
        failure = {"status": "failed", "reason": "its work had begun"}
        self.outlast("x", RUNNING)
        self.receive(reply("x", b"", "a", **failure))
        self.assert_warns(1)
        self.outlast("y", RUNNING, reply("y", b"", "a", **failure))
        self.assert_warns(2)

    def test_other_commands_and_problems_still_warn(self) -> None:
        self.outlast("x", RUNNING)
        self.receive(health(inbox=MARK, problems={"inbox": "WARNING"}))
        self.assert_warns(0, "inbox")
        self.outlast("y", {"command": "stored"})
        self.outlast("z", {"command": "stored", "running": "no"})
        self.assert_warns(2, "inbox")

    def test_new_command_with_the_same_id_is_not_running(self) -> None:
        self.outlast("x", RUNNING)
        self.pass_hours(1)
        self.sql("DELETE FROM postbag_command")
        self.assert_warns(0)
        self.outlast("x", {"command": "stored"})
        self.assert_warns(1)

    def test_replaced_board_runs_nothing(self) -> None:
        self.outlast("x", RUNNING)
        self.receive(health(inbox="0a0a0a-1000000000-1"))
        self.assert_warns(1)


class Sqlite(OnSqlite, Rules, unittest.TestCase):
    pass


class Postgresql(OnPostgresql, Rules, unittest.TestCase):
    pass


if __name__ == "__main__":
    logging.root.addHandler(logging.NullHandler())
    rig.main()
