# SPDX-License-Identifier: MIT
"""Tests restores of the server with a relay and workers of release 0.7.0."""
import sys
from urllib.parse import quote

import release
import released
import rig

sys.path.insert(1, str(release.HERE.parent / "integration/backend"))
import backend  # noqa: E402
from test_command import PROGRAM  # noqa: E402
from test_restores_relay import Board, Case  # noqa: E402


class Released(Case):
    """The workers are shared, and release 0.7.0 creates the tables."""

    def setUp(self):
        super().setUp()
        self.use(self.url)
        backend.empty_postgresql()
        self.old_program = [
            "env", "-C", released.source("0.7.0") / "port/backend", *PROGRAM]
        self.old = self.old_worker()
        self.send(20, Board(self, "old", released.command("0.7.0")),
                  Board(self, "new"))

    def old_worker(self):
        return self.worker(program=self.old_program)

    def test_upgrades_and_rollbacks_raise_no_alarm(self):
        running = self.old
        for start in self.worker, self.old_worker, self.worker:
            successor = start()
            self.send(5, *self.boards)
            running.end()
            running = successor
            self.boards[0].relay.end()
            self.boards[0].start()
            self.send(5, *self.boards)
            self.assertEqual(self.losses(), {})
        self.assert_stored()
        self.assertEqual(self.sql("SELECT id FROM postbag_request"), [])

    def test_roles_of_070_need_no_new_grants(self):
        self.old.end()
        urls = {}
        for role, rights in (("Night staff", "SELECT"),
                             ("work", "SELECT, INSERT, UPDATE, DELETE")):
            self.sql(f'CREATE ROLE "{role}" LOGIN; GRANT USAGE ON SCHEMA'
                     f' public TO "{role}"; GRANT {rights} ON ALL TABLES'
                     f' IN SCHEMA public TO "{role}"')
            urls[role] = self.url.replace("user=app", f"user={quote(role)}")
        self.call("status", "--db", urls["Night staff"],
                  program=self.old_program)
        self.call("init", "--db", self.url)
        for verb in "status", "metrics":
            self.call(verb, "--db", urls["Night staff"])
        self.worker(url=urls["work"])
        self.send(1, *self.boards)
        self.assert_stored()
        self.assertEqual(self.sql("SELECT has_table_privilege('Night staff',"
                                  " 'postbag_loss', 'DELETE')"), [(False,)])

    def test_view_of_070_keeps_its_users_and_gains_may_lack(self):
        self.sql("CREATE VIEW mine AS TABLE postbag_status;"
                 " CREATE ROLE shop; GRANT SELECT ON postbag_status TO shop;"
                 " CREATE ROLE guest LOGIN;"
                 " GRANT ALL ON SCHEMA public TO guest, shop;"
                 " GRANT ALL ON ALL TABLES IN SCHEMA public TO guest")
        self.worker(url=self.url.replace("user=app", "user=guest")
                    ).wait_err("until its owner runs `init`")
        self.call("init", "--db", self.url)
        self.sql("INSERT INTO postbag_loss(gateway, outbox, since_ms, verdict,"
                 " unsent) VALUES ('old', '', 0, 'guessed', 0)")
        self.call("init", "--db", self.url, program=self.old_program)
        lacking = "SELECT gateway FROM {} WHERE problems ~ 'may_lack'".format
        self.assertEqual(self.sql(lacking("mine")), [("old",)])
        self.sql("SET ROLE shop")
        self.assertEqual(self.sql(lacking("postbag_status")), [("old",)])

    def lose_and_upgrade(self):
        self.back_up()
        self.send(30, *self.boards[:2])
        self.old.end()
        self.restore()
        return self.worker()

    def test_backup_of_070_recovers_beside_a_worker_of_070(self):
        self.send(20, whole := Board(self, "whole"))
        workers = self.lose_and_upgrade(), self.old_worker()
        self.send(5, whole)
        self.assertNotIn("whole", self.losses())
        self.recover("--wait", 0)
        self.assert_stored()
        for _ in range(2):
            self.send(5, *self.boards)
            self.assertEqual(self.losses(), {})
        for worker in workers:
            self.assertTrue(worker.is_running())
            self.assertNotIn("lacks messages that 'whole'", worker.err())

    def test_after_a_rollback_070_shows_and_repairs_the_loss(self):
        worker = self.lose_and_upgrade()
        for board in self.boards:
            board.relay.end()
            board.start()
        self.send(1, *self.boards)
        self.wait_rows("postbag_gap WHERE lost", 2)
        worker.end()
        old = self.old_worker()
        self.assertIn("lost_confirmed", self.call(
            "status", "--db", self.url, program=self.old_program))
        self.call("resend", "*", "--db", self.url, program=self.old_program)
        self.send(1, *self.boards)
        self.assert_stored()
        old.end()
        self.worker()
        self.send(1, *self.boards)
        self.assertEqual(self.losses(), {})


if __name__ == "__main__":
    rig.main()
