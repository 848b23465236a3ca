# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
# ctest: MixedOnSqlite MixedOnPostgresql Idle prove
# ctest: FullDisk prove NAME=compat_lost_commands_full_disk
# ctest: Random prove NAME=compat_lost_commands_random
"""Tests lost commands beside the last release. The class FullDisk mounts a
file system."""
import contextlib
import json
import os
import struct
import subprocess
import sys
from pathlib import Path

import release
import released
import rig

sys.path[1:1] = [str(release.HERE.parent / "integration/backend"),
                 str(release.HERE.parent / "integration")]
import stalls  # noqa: E402
import test_lost_random  # noqa: E402
from stalls import Board, Mode  # noqa: E402


class Case(stalls.Case):
    def setUp(self):
        self.old = released.command()
        self.old_backend = released.backend()
        super().setUp()

    def use(self, place):
        super().use(place if "://" in place else os.path.abspath(place))

    def old_worker(self):
        return self.run_worker(program=self.old_backend)

    def old_board(self, name="a"):
        board = Board(self, name, self.old)
        board.start()
        board.relay.wait_err("subscribed")
        return board

    def change_build(self, board, command):
        board.relay.kill()
        board.command = command
        board.call("verify")
        board.start()


class Mixed(Case):
    def assert_resends_and_withdraws(self, board):
        self.wait_mark(board)
        self.probe(board)
        self.send_into(Mode.STALLED, board, "resent")
        self.send_into(Mode.STALLED, board, "lost")
        self.give_up("lost")
        self.wait_state("lost", "unknown")
        board.come_back()
        self.wait_state("resent", "answered")
        self.wait_state("lost", "expired", stalls.WITHDRAWN)
        self.assert_never_runs(board, "lost")
        self.assertEqual(self.sql("SELECT * FROM postbag_dead"), [])
        self.assertEqual([each for each in self.ran() if "probe" not in each],
                         ["resent"])

    def test_old_gateway_withdraws_before_and_after_its_upgrade(self):
        self.run_worker()
        self.assert_resends_and_withdraws(board := self.old_board())
        self.change_build(board, rig.COMMAND)
        self.probe(board)
        self.wait_mark(board)
        self.withdraw(board, "later")
        self.assert_never_runs(board, "lost", "later")

    def test_old_worker_withdraws_from_a_new_gateway(self):
        self.old_worker()
        self.assert_resends_and_withdraws(self.board())

    def test_both_sides_fall_back_after_a_kill_and_upgrade_again(self):
        worker = self.run_worker()
        board = self.board()
        self.withdraw(board, "first")
        self.send_into(Mode.STALLED, board, "second")
        worker.kill()
        self.change_build(board, self.old)
        worker = self.old_worker()
        self.verb("cancel", "a", "second", program=self.old_backend)
        board.come_back()
        self.wait_state("second", "expired", stalls.WITHDRAWN)
        self.assert_never_runs(board, "first", "second")
        self.assertEqual(self.outcome("first")[0], "expired")
        self.verb("commands", program=self.old_backend)

        self.change_build(board, rig.COMMAND)
        worker.kill()
        self.run_worker()
        self.probe(board)
        self.wait_mark(board)
        self.withdraw(board, "third")
        self.assert_never_runs(board, "first", "second", "third")

    def test_gateway_that_falls_back_answers_an_open_withdrawal(self):
        self.run_worker()
        board = self.board()
        self.send_into(Mode.STALLED, board, "lost")
        self.verb("cancel", "a", "lost")
        self.wait_rows("postbag_request")
        self.change_build(board, self.old)
        board.come_back()
        self.wait_state("lost", "expired", stalls.WITHDRAWN)
        self.assert_never_runs(board, "lost")
        self.wait_rows("postbag_request WHERE state = 'waiting'", 0)

    def test_withdrawal_that_an_old_worker_sends_still_stops_the_command(self):
        worker = self.run_worker()
        board = self.board()
        self.send_into(Mode.STALLED, board, "lost")
        self.verb("cancel", "a", "lost")
        self.wait_rows("postbag_request")
        worker.kill()
        self.old_worker()
        board.come_back()
        self.wait(lambda: board.has("lost"), "the withdrawal")
        self.deliver_late(board, "lost")
        self.wait_state("lost", "expired")
        self.assertEqual(self.ran(), [])


class MixedOnSqlite(Mixed):
    pass


class MixedOnPostgresql(Mixed):
    def use(self, _place):
        super().use(self.url)


def commits(path):
    """Counts the commits in a database's WAL, in SQLite's file format."""
    wal = Path(f"{path}-wal").read_bytes()
    page, = struct.unpack_from(">I", wal, 8)
    return sum(wal[at + 4:at + 8] != bytes(4)
               and wal[at + 8:at + 16] == wal[16:24]
               for at in range(32, len(wal) - page, 24 + page))


class Idle(Case):
    def commits_of_a_start(self, board, command):
        """The relay runs until its third health report. An open read keeps
        all commits in the WAL."""
        board.command = command
        with contextlib.closing(rig.Database(board.path).connection) as db:
            db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
            db.execute("BEGIN").execute("SELECT * FROM outbox").fetchall()
            before = len(self.reports.messages())
            board.start()
            rig.wait_for(lambda: sum(
                "online" in each for each in self.reports.payloads()[before:]
            ) >= 3, "three reports")
            self.assertEqual(board.relay.end(), 0)
            return commits(board.path)

    def test_each_start_costs_at_most_one_more_commit(self):
        self.run_worker()
        self.reports = self.subscriber(self.mosquitto, topic="gw/a/health")
        board = Board(self, "a", self.old)
        board.edit("health_interval_s = 15m", "health_interval_s = 5")
        _, old, upgrade, later = (
            self.commits_of_a_start(board, each)
            for each in (self.old, self.old, rig.COMMAND, rig.COMMAND))
        print(f"commits: {old} with the release, then {upgrade} and {later}")
        self.assertGreater(old, 0)
        self.assertLessEqual(max(upgrade, later), old + 1)


class FullDisk(Case):
    """Two gateways have the same history, but only one is upgraded."""

    def small_board(self, name):
        os.mkdir(name)
        subprocess.run(["mount", "-ttmpfs", "-osize=12M", "none", name],
                       check=True)
        self.addCleanup(subprocess.run, ["umount", "-l", name], check=True)
        return self.old_board(name)

    def problems_on_a_full_disk(self, board, command, stop):
        """Starts `command` with a backlog and no room, and waits until it has
        delivered the backlog. Returns the problems that it then has."""
        stop(board.relay)
        for _ in range(3):
            board.call("put", f"gw/{board.name}/data", "-m", "x")
        with open(board.folder / "filler", "wb", buffering=0) as filler, \
                self.assertRaisesRegex(OSError, "No space"):
            while True:
                filler.write(bytes(4096))
        board.command = command
        board.start()
        rig.wait_for(board.is_confirmed, "the receipt", interval=0.1)
        found = json.loads(board.call("check", "-o", "json", codes=range(3)))
        (board.folder / "filler").unlink()
        # The test itself loses a session for each withdrawal.
        return {each["check"] for each in found["findings"]
                if each["check"] != "sessions_lost"}

    def check_starts(self, stop):
        self.run_worker()
        old, new = self.small_board("old"), self.small_board("new")
        for count, start in enumerate(("first", "later"), 1):
            self.assertLessEqual(
                self.problems_on_a_full_disk(new, rig.COMMAND, stop),
                self.problems_on_a_full_disk(old, self.old, stop), start)
            self.wait_rows("postbag_message WHERE gateway = 'new'"
                           " AND topic = 'gw/new/data'", 3 * count)
            new.link.cut()  # The next health report has a mark.
            self.wait_mark(new)
            self.probe(old, new)
            self.withdraw(new, f"{start}-lost")
            rig.wait_for(new.is_confirmed, "the receipt", interval=0.1)

    def test_starts_and_delivers_after_a_stop(self):
        self.check_starts(rig.Process.end)

    def test_starts_and_delivers_after_a_kill(self):
        self.check_starts(rig.Process.kill)

    def test_withdraws_after_a_kill_on_a_small_disk(self):
        self.run_worker()
        board = self.small_board("a")
        self.change_build(board, rig.COMMAND)
        self.wait_mark(board)
        self.probe(board)
        self.send_into(Mode.STALLED, board, "lost")
        self.verb("cancel", board.name, "lost")
        board.relay.kill()
        board.come_back()
        board.start()
        self.wait_state("lost", "expired", stalls.WITHDRAWN)


class Random(Case, test_lost_random.Forgetful):
    """Each side also changes between the two releases."""
    GATEWAY_FAULTS = [*test_lost_random.Forgetful.GATEWAY_FAULTS,
                      *["fall_back"] * 3]
    SERVER_FAULTS = [*test_lost_random.Forgetful.SERVER_FAULTS,
                     *["fall_back_server"] * 3]
    is_worker_old = False

    def start_worker(self):
        self.running = (self.old_worker if self.is_worker_old
                        else self.run_worker)()

    def fall_back(self, board):
        self.change_build(board, self.old)

    def fall_back_server(self):
        self.running.kill()
        self.is_worker_old = True
        self.start_worker()

    def upgrade(self, chance):
        for board in self.boards:
            if board.command == self.old and self.random.random() < chance:
                self.note("upgrade", board.name)
                self.change_build(board, rig.COMMAND)
        if self.is_worker_old and self.random.random() < chance:
            self.note("upgrade_server")
            self.running.kill()
            self.is_worker_old = False
            self.start_worker()

    def cause_faults(self):
        self.upgrade(0.5)
        super().cause_faults()

    def settle(self):
        self.upgrade(0.6)
        super().settle()

    def test_no_command_is_wrongly_expired(self):
        self.play()


if __name__ == "__main__":
    if not sys.argv[1:] or sys.argv[1].startswith("FullDisk"):
        from test_disk_full import need_mounts
        need_mounts()
    rig.main()
