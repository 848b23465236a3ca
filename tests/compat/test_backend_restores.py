# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
# ctest: prove
"""Tests restores of the server beside the last release, and of backups that
earlier releases made."""
import contextlib
import sys
from pathlib import Path
from urllib.parse import quote

import release
import released
import rig

sys.path.insert(1, str(release.HERE.parent / "integration/backend"))
import backend
import services
from postbag_backend.cli.verbs import open_database
from test_restores_relay import Board, Case


class OnPostgresql(Case):
    """The release `version` creates the tables."""

    def setUp(self):
        super().setUp()
        self.use(self.url)
        backend.empty_postgresql()
        self.old_program = released.backend(self.version)
        self.call("init", "--db", self.url, program=self.old_program)
        self.old = self.old_worker()
        self.send(20, Board(self, "old", released.command()),
                  Board(self, "other", released.command()))

    def old_worker(self):
        return self.worker(program=self.old_program)

    def lose_and_upgrade(self):
        self.back_up()
        self.send(30, *self.boards[:2])
        self.old.end()
        self.restore()
        return self.worker()

    def assert_recovers(self, whole, *workers):
        """The gateway `whole` has sent nothing since the backup."""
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


class LastRelease(OnPostgresql):
    """The workers are shared."""
    version = released.LAST

    def test_upgrades_and_rollbacks_raise_no_alarm(self):
        self.send(20, Board(self, "new"))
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

    def test_backup_recovers_beside_an_old_worker(self):
        self.send(20, whole := Board(self, "whole"))
        self.assert_recovers(whole, self.lose_and_upgrade(), self.old_worker())

    def test_old_release_shows_and_repairs_a_loss_after_a_fallback(self):
        worker = self.lose_and_upgrade()
        for board in self.boards:
            board.relay.end()
            board.start()
        self.send(1, *self.boards)
        self.wait_rows("postbag_gap WHERE lost", 2)
        worker.kill()
        old = self.old_worker()
        self.assertIn("lost_confirmed", self.call(
            "status", "--db", self.url, program=self.old_program))
        self.call("recover", "--wait", "--db", self.url,
                  program=self.old_program)
        self.assert_stored()
        old.end()
        self.worker()
        self.send(1, *self.boards)
        self.assertEqual(self.losses(), {})


class TablesOf070(OnPostgresql):
    version = "0.7.0"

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
        self.old.end()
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
        lacking = "SELECT gateway FROM {} WHERE problems ~ 'may_lack'".format
        self.assertEqual(self.sql(lacking("mine")), [("old",)])
        self.sql("SET ROLE shop")
        self.assertEqual(self.sql(lacking("postbag_status")), [("old",)])

    def test_backup_of_070_recovers(self):
        self.send(20, whole := Board(self, "whole", released.command()))
        self.assert_recovers(whole, self.lose_and_upgrade())


class WithoutSeal(Case):
    """Release 0.8.0 creates the tables, in SQLite."""

    def setUp(self):
        super().setUp()
        self.place = self.empty_database()
        self.db = self.enterContext(
            contextlib.closing(open_database(self.place, True)))
        self.old_program = released.backend("0.8.0")
        self.old = self.old_worker()
        self.board = Board(self, "a", released.command())
        self.send(5, self.board)

    def empty_database(self):
        return str(Path("old.db").resolve())

    def old_worker(self):
        return self.worker(url=self.place, program=self.old_program)

    def assert_loss_is_noticed_and_recovered(self):
        self.worker(url=self.place)
        self.send(1, self.board)
        self.assertIn("a", self.losses())
        self.recover("--wait", 0)
        self.assert_stored()

    def test_orderly_upgrade_is_no_break(self):
        self.old.end()
        self.worker(url=self.place)
        self.send(5, self.board)
        self.assertEqual(self.sql("SELECT * FROM postbag_break"), [])
        self.assert_stored()

    def lose_after_an_upgrade(self):
        self.old.end()
        worker = self.worker(url=self.place)
        self.send(30, self.board)
        worker.end()

    def test_dump_with_a_running_worker_is_noticed(self):
        self.back_up()
        self.lose_after_an_upgrade()
        self.restore()
        self.assert_loss_is_noticed_and_recovered()

    def test_old_dump_without_a_worker_is_noticed(self):
        self.old.end()
        self.back_up()
        self.lose_after_an_upgrade()
        self.restore()
        self.sql("UPDATE postbag_answering SET heartbeat_ms = {now} - 601000")
        self.assert_loss_is_noticed_and_recovered()

    def test_status_shows_a_recovery_in_the_tables_of_080(self):
        self.board.relay.end()
        self.call("recover", "--timeout=0.001", "--db", self.place, code=6,
                  program=self.old_program)
        self.old.end()
        self.call("init", "--db", self.place)
        self.assertIn("recovery waits", self.result("status").stderr)

    def test_recovery_that_080_began_finishes(self):
        self.back_up()
        self.send(30, self.board)
        self.old.end()
        self.restore()
        self.board.relay.end()
        old = self.old_worker()
        self.call("recover", "--timeout=0.001", "--db", self.place, code=6,
                  program=self.old_program)
        old.end()
        self.worker(url=self.place)
        self.board.start()
        self.wait_rows("postbag_resend WHERE state = 'done'")
        self.assert_stored()
        self.assertEqual(self.losses(), {})


class WithoutSealOnPostgresql(WithoutSeal):
    def empty_database(self):
        return backend.empty_postgresql().url()

    def test_dump_that_is_loaded_beside_the_seal_is_noticed(self):
        self.back_up()
        self.lose_after_an_upgrade()
        # Today's view reads tables that the old dump drops before it.
        self.sql("DROP VIEW postbag_fleet")
        self.call("-d", self.url, "--clean", "--if-exists", "-npublic",
                  "dump", program=[services.find("pg_restore")])
        self.assert_loss_is_noticed_and_recovered()


if __name__ == "__main__":
    rig.main()
