# SPDX-License-Identifier: MIT
"""A puller answers "expired" only if its record proves that nothing has
fetched the command.  Changes to the database mock time and reboots."""
import shutil
import subprocess
from pathlib import Path

import rig
from bench import APP, BEGUN, Bench, Command
from scenarios import FUTURE, TIME_PASSES, until

EXPIRED = ["expired"]


def command(id_: str) -> Command:
    return Command(id_, attributes=(*until(FUTURE),
                                    ("source", "postbag-backend")))


class Fetches(rig.Case):
    def setUp(self) -> None:
        super().setUp()
        self.bench = Bench(Path(self.folder), self.broker())
        self.addCleanup(self.bench.close)
        self.db = self.bench.db
        self.bench.configure()
        self.relay = self.bench.relay()

    def send(self, *ids: str) -> None:
        self.bench.send(map(command, ids))

    def serve(self, *ids: str) -> None:
        """A puller polls, and then the commands arrive."""
        self.bench.poll_in_vain()
        self.send(*ids)

    def fetch(self) -> None:
        self.bench.postbag("inbox", "next", "gw.db", "app")

    def expire(self) -> dict[str, list[str]]:
        """Lets all commands expire, polls, and returns the replies."""
        self.db.run(f"UPDATE inbox SET {TIME_PASSES} WHERE state = 'due'")
        self.bench.poll_in_vain()
        self.assertNotIn("due", self.bench.states().values())
        return self.bench.collect()

    def assert_only_later_commands_have_a_proof(self) -> None:
        self.assertEqual(self.expire(), {})
        self.send("later")
        self.assertEqual(self.expire(), {"later": EXPIRED})

    def restart(self, *sql: str) -> None:
        self.relay.end()
        for statement in sql:
            self.db.run(statement)
        self.relay = self.bench.relay()

    def test_fetch_uses_no_attempt_and_spares_later_commands(self) -> None:
        self.serve("fetched", "unfetched")
        self.fetch()
        self.restart()
        self.assertEqual(self.expire(), {"unfetched": EXPIRED})
        self.assertEqual(self.db.value("SELECT sum(attempts) FROM inbox"), 0)

    def test_command_from_before_the_first_poll_has_no_proof(self) -> None:
        self.send("early")
        self.assert_only_later_commands_have_a_proof()

    def test_repeat_is_not_told_expired_without_a_proof(self) -> None:
        self.serve("fetched")
        self.fetch()
        self.expire()
        for reply_dead in "yes", "no":
            self.bench.configure(reply_dead=reply_dead)
            self.restart()
            self.assertEqual(self.bench.repeat([command("fetched")]),
                             {"fetched": [f"failed: {BEGUN}"]})

    def test_fetch_that_is_rolled_back_still_counts(self) -> None:
        self.serve("fetched")
        subprocess.run([APP, "rollback"], cwd=self.folder, check=True,
                       timeout=rig.WAIT_S)
        self.assert_only_later_commands_have_a_proof()

    def test_locked_database_still_gives_its_command(self) -> None:
        self.serve("fetched")
        self.db.run("BEGIN IMMEDIATE")
        self.fetch()
        self.db.run("ROLLBACK")
        self.assert_only_later_commands_have_a_proof()

    def test_puller_that_can_write_no_byte_gets_its_command(self) -> None:
        """The file size limit mocks a full disk."""
        self.serve("fetched")
        subprocess.run(
            ["sh", "-c", 'trap "" XFSZ; ulimit -f 0; exec "$@"', "sh",
             rig.COMMAND, "inbox", "next", self.db_path, "app"],
            check=True, stdout=subprocess.PIPE, timeout=rig.WAIT_S)
        self.assert_only_later_commands_have_a_proof()

    def test_reboot_ends_the_proof_of_waiting_commands(self) -> None:
        self.serve("waited")
        self.restart("UPDATE inbox_fetch SET boot = zeroblob(16)")
        self.send("new")
        self.assertEqual(self.expire(), {"new": EXPIRED})

    def test_lease_of_an_older_relay_ends_the_proof(self) -> None:
        """The mock of that relay raises the epoch and does nothing else."""
        self.serve("waited")
        self.restart("UPDATE outbox_dest SET epoch = epoch + 1")
        self.send("unserved")
        self.assert_only_later_commands_have_a_proof()

    def test_restore_ends_the_proof(self) -> None:
        self.serve("fetched")
        backup = Path(self.folder, "backup.db")
        self.db.run("VACUUM INTO ?", str(backup))
        self.fetch()
        self.relay.end()
        self.db.connection.close()
        for suffix in "-wal", "-shm":
            Path(self.db_path + suffix).unlink(missing_ok=True)
        shutil.copy(backup, self.db_path)
        self.relay = self.bench.relay()
        self.db = self.bench.db = self.database()
        self.assert_only_later_commands_have_a_proof()

    def test_idle_poll_writes_nothing(self) -> None:
        def written() -> tuple[int, int]:
            return (self.db.value("PRAGMA data_version"),
                    Path(self.db_path + "-fetches").stat().st_mtime_ns)
        self.bench.poll_in_vain()
        self.relay.end()
        before = written()
        self.bench.poll_in_vain()
        self.assertEqual(written(), before)

    def test_narrower_consumer_gets_no_fetched_command(self) -> None:
        self.serve("fetched", "unfetched")
        self.fetch()
        self.bench.configure("yield_to_narrower = yes", "[consumer narrow]",
                             f"filter = cmd/{self.bench.name}/reply")
        self.restart()
        self.bench.repeat(map(command, ("fetched", "unfetched")))
        self.assertEqual(self.db.rows(
            "SELECT id, consumer FROM inbox WHERE state = 'due'"
            " AND id GLOB '*fetched' ORDER BY id"),
            [("fetched", "app"), ("unfetched", "narrow")])


if __name__ == "__main__":
    rig.main()
