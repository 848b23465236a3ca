# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_recovered_postgresql
"""After `recover`, the server shows the truth about real gateways."""
import json
import sys
import time
from pathlib import Path

import pages
import rig
import test_restores_relay
from test_restores_relay import Board

SETTINGS = """
[consumer commands]
filter = gw/{name}/cmd/settings
identity = id
reply_priority = 1
"""
ROOT = Path(pages.ROOT)


class Case(test_restores_relay.Case):
    def status(self):
        return {row["gateway"]: row["problems"]
                for row in json.loads(self.result("status", "-ojson").stdout)}

    def verb(self, *words):
        return self.call(*words, "--db", self.place)

    def lose_database(self, worker):
        self.send(0, *self.boards)
        worker.end()
        self.restore()

    def firmware(self, name):
        """A board with the manual's example for settings."""
        board = Board(self, name)
        board.relay.end()
        with (board.folder / "ini").open("a") as file:
            file.write(SETTINGS.format(name=name))
        board.start()
        self.keep(rig.Process(board.folder, "app", [
            sys.executable, "-B", ROOT / "boards/host/examples/settings.py",
            "ini"], cwd=board.folder,
            env={"PYTHONPATH": str(ROOT / "port/python"),
                 "PATH": str(Path(rig.COMMAND).parent)}))
        self.wait_rows(f"postbag_setting_state WHERE gateway = '{name}'")
        return board

    def shown(self, board):
        """What `settings` says that it holds, and the problems."""
        rows = json.loads(self.result("settings", board.name, "-ojson").stdout)
        return {row["name"]: (row["held"], row["problem"]) for row in rows}

    def set(self, board, value):
        self.verb("set", board.name, "interval_s", str(value))
        rig.wait_for(
            lambda: self.shown(board) == {"interval_s": (value, None)},
            "the reply")

    def assert_holds(self, board, value):
        self.assertEqual(self.shown(board), {"interval_s": (value, None)})
        self.assertEqual(board.sql("SELECT value FROM setting"), [str(value)])


class Sqlite(Case):
    def test_settings_are_those_that_the_gateways_hold(self):
        worker = self.run_worker()
        changed, unset, away = map(self.firmware, ("changed", "unset", "away"))
        for board in changed, away:
            self.set(board, 450)
        self.back_up()
        new = self.firmware("new")
        for board in self.boards:
            self.set(board, 500)
        self.lose_database(worker)
        away.relay.end()
        new.relay.end()
        self.run_worker()
        self.recover("--timeout=1", 6)
        self.assertEqual(self.shown(away),
                         {"interval_s": (None, "not confirmed")})

        away.start()
        new.start()
        self.wait_rows("postbag_presence WHERE online", 4)
        self.recover("--wait", 0)
        for board in changed, away:
            self.assert_holds(board, 450)
        for board in unset, new:
            self.assert_holds(board, 500)
        self.assertNotIn("settings_differ", str(self.status()))

        commands = "SELECT count(*) FROM inbox WHERE consumer = 'commands'"
        before = changed.sql(commands)
        self.recover("--wait", 0)
        self.assertEqual(changed.sql(commands), before)

    def test_repeated_reply_to_a_document_of_the_backup_is_not_believed(self):
        worker = self.run_worker()
        board = self.firmware("a")
        board.relay.end()
        self.verb("set", "a", "interval_s", "450")
        self.wait_rows("postbag_command")
        self.back_up()
        board.start()
        self.wait_rows("postbag_command WHERE state = 'answered'")
        self.set(board, 500)
        self.lose_database(worker)
        self.recover("--timeout=0.01", 6)
        self.run_worker()
        self.recover("--wait", 0)
        self.assert_holds(board, 450)

    def test_message_that_has_expired_since_its_receipt_is_no_problem(self):
        worker = self.run_worker()
        board = Board(self, "a")
        self.send(1, board)
        board.call("put", "gw/a/tap", "--ttl=3s", "-mx")
        expired = time.monotonic() + 3
        self.send(1, board)
        self.wait_rows("postbag_message WHERE topic = 'gw/a/tap'")

        def is_forgotten():
            self.send(1, board)
            return time.monotonic() > expired and not self.sql(
                "SELECT 1 FROM postbag_sequence WHERE low <= 2")
        rig.wait_for(is_forgotten, "the expiry", interval=0.5)
        self.back_up()
        self.lose_database(worker)
        self.run_worker()
        self.recover("--wait", 0)
        self.wait_rows("postbag_gateway WHERE health LIKE '%%\"dropped\":1%%'")
        self.assertNotIn("receipts_expired", self.status()["a"])
        self.assertNotIn(b"expired before", board.call("status"))

    def test_json_has_all_that_the_text_has(self):
        worker = self.run_worker()
        whole, away, old = (Board(self, name)
                            for name in ("whole", "away", "replaced"))
        self.send(1, *self.boards)
        self.back_up()
        old.relay.end()
        self.send(1, whole, away, Board(self, "replaced"))
        worker.end()
        away.relay.end()
        self.restore()
        self.run_worker()

        def recover(*words):
            done = self.result("recover", "-o", "json", *words)
            return done.returncode, json.loads(done.stdout)

        def states():
            _, found = recover("--timeout=1")
            return {each["gateway"]: (each["state"], each["replaced"])
                    for each in found["gateways"]}
        rig.wait_for(lambda: states() == {
            "whole": ("done", False), "away": ("away", False),
            "replaced": ("done", True)}, "the resends")
        self.sql("INSERT INTO postbag_loss(gateway, outbox, since_ms,"
                 " until_ms, verdict, unsent, is_final)"
                 " VALUES ('whole', '', 1, 2, 'guessed', 0, true)")
        code, found = recover("--timeout=0.01")
        self.assertEqual((code, found["state"]), (6, "waiting"))
        self.assertLess(found["since_ms"], time.time() * 1000)
        self.assertEqual(json.dumps(found["losses"]), json.dumps([
            {"gateway": "whole", "since_ms": 1, "until_ms": 2,
             "certain": False, "final": True}]))
        self.assertEqual(recover("--dismiss=*"), (0, {
            "dismissed": ["replaced", "whole"], "given_up": ["away"]}))
        code, found = recover()
        self.assertEqual((code, found["state"]), (0, "done"))

    def test_replacement_is_not_ok_while_older_commands_are_open(self):
        """No consumer takes `wash`, so it gets no reply."""
        self.run_worker()
        names = "sent", "unsent", "forgotten", "idle"
        self.send(1, *(Board(self, name) for name in names))
        self.wait_rows("postbag_inbox_mark WHERE mark <> ''", len(names))
        self.verb("send", "sent", "wash")
        self.wait_rows("postbag_command WHERE sends > 0")
        for board in self.boards:
            board.relay.end()
        self.wait_rows("postbag_presence WHERE online", 0)
        self.verb("forget", "forgotten")
        for name in "unsent", "forgotten":
            self.verb("send", name, "wash", "--id", name)
        self.send(1, *(Board(self, name) for name in names))
        self.verb("send", "idle", "wash")
        self.wait_rows("postbag_presence WHERE online", len(names))
        self.wait_rows("postbag_command WHERE sends > 0", len(names))

        expected = {"sent": ["unknown_commands"], "unsent": ["replaced"],
                    "forgotten": [], "idle": []}
        self.assertEqual(self.status(), expected)
        self.assertCountEqual(
            self.sql("SELECT gateway, severity, problems FROM postbag_status"),
            [(name, len(each), "".join(each))
             for name, each in expected.items()])
        self.verb("cancel", "unsent", "--all", "--delete")
        self.assertEqual(self.status()["unsent"], [])


class Postgresql(Sqlite):
    def setUp(self):
        super().setUp()
        self.use(self.url)


if __name__ == "__main__":
    rig.main()
