# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: SharedWorkers OldMqtt OldMqttEverywhere prove
#   NAME=backend_lost_variants
# ctest: Gateways Starter prove NAME=backend_lost_gateways
"""Tests what becomes of a command that is lost on its way, with real relays,
mosquitto and the real back end."""
import subprocess
import sys
from pathlib import Path

import backend
import rig
import stalls
from stalls import WITHDRAWN, Mode

OPEN = b'{"open":true}'
OTHER_COMMANDS = """
INSERT INTO inbox(consumer, id, state, content_hash, received_ms, processed_ms)
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1100)
SELECT 'other', 'id' || i, 'done', randomblob(32), unixepoch() * 1000,
  unixepoch() * 1000 FROM n"""


class Rules(stalls.Case):
    """These cases run with each database and each MQTT version."""
    version = 5

    def setUp(self):
        super().setUp()
        self.prepare()
        self.start_workers()
        self.gateway = self.board(version=self.version)

    def prepare(self):
        pass

    def start_workers(self):
        self.running = [self.run_worker()]

    def restore_server(self):
        self.restore()
        self.start_workers()

    def stop_workers(self):
        for worker in self.running:
            worker.kill()

    def send_with_ttl(self, board):
        """On a slow machine, a short TTL can end before the send."""
        for ttl_s in 2, 8, 32:
            command = f"ttl-{ttl_s}"
            self.verb("send", "a", "open", "--id", command, f"--ttl={ttl_s}s")
            rig.wait_for(lambda: self.outcome(command)[0] != "waiting",
                         "the deadline", ttl_s + rig.WAIT_S, 0.05)
            if board.link.copies_of(command):
                break
        return command

    def test_lost_commands_expire_and_do_not_run_later(self):
        board = self.gateway
        self.probe(board)
        for command in "cancelled", "deleted":
            self.send_into(Mode.STALLED, board, command)
        timed = self.send_with_ttl(board)
        self.verb("cancel", "a", "deleted", "--delete")
        self.verb("cancel", "a", "cancelled")
        for command in timed, "cancelled":
            self.assertEqual(self.outcome(command)[0], "unknown")
        board.come_back(has_will=True)
        for command in timed, "cancelled":
            self.wait_state(command, "expired", WITHDRAWN)
        self.wait(lambda: len(self.verdicts()) == 3, "three verdicts")
        self.assertEqual(self.verdicts()["deleted"], {"command": "withdrawn"})
        self.assert_never_runs(board, timed, "cancelled", "deleted")
        self.assertEqual(self.outcome("cancelled")[0], "expired")
        self.assertNotIn("dead", board.sql("SELECT state FROM inbox"))

    def test_restored_server_resends_a_withdrawn_command_in_vain(self):
        board = self.gateway
        self.send_into(Mode.STALLED, board, "door")
        self.back_up()
        self.verb("cancel", "a", "door")
        board.come_back()
        self.wait_state("door", "expired", WITHDRAWN)
        self.stop_workers()
        board.relay.end()
        # The withdrawal also binds a consumer that did not exist then.
        board.edit("[consumer commands]", "[consumer renamed]")
        board.start()
        self.restore_server()
        self.wait_state("door", "expired", "the gateway reports")
        self.assert_never_runs(board, "door")

    def test_ticket_that_was_printed_after_the_backup_is_not_refunded(self):
        board = self.gateway
        self.stop_workers()
        self.insert(board, "printed")
        self.insert(board, "unprinted")
        self.back_up()
        self.sql("DELETE FROM postbag_command WHERE id = 'unprinted'")
        self.start_workers()
        self.wait_state("printed", "answered")
        rig.wait_for(board.is_confirmed, "the receipt", interval=0.1)
        self.stop_workers()
        board.relay.end()
        self.restore()
        self.give_up("printed", "unprinted")
        self.start_workers()
        for command in "printed", "unprinted":
            self.wait_state(command, "unknown", "before a restore")
        board.start()
        self.wait_state("unprinted", "expired", WITHDRAWN)
        self.wait_state("printed", "unknown", "has reached the gateway")
        self.verb("recover", "--wait")
        self.wait_state("printed", "answered")
        self.assertEqual(self.ran(), ["printed"])


class Sqlite(Rules):
    pass


class SharedWorkers(Rules):
    """Two workers use PostgreSQL, and the broker has the fleet guide's ACL."""

    def prepare(self):
        self.use(self.url)
        acl = backend.ROOT / "port/dist/server/acl"
        self.mosquitto = self.broker(name="guarded", lines=[f"acl_file {acl}"])

    def start_workers(self):
        self.running = [self.worker("--username=backend") for _ in range(2)]

    def tearDown(self):
        self.assertNotIn("Denied", self.mosquitto.err())


class OldMqtt(Rules):
    """Only the gateway uses MQTT 3.1.1."""
    version = 4


class OldMqttEverywhere(Rules):
    version = 4

    def start_workers(self):
        self.running = [self.run_worker("--mqtt-version=3.1.1")]


class Gateways(stalls.Case):
    def setUp(self):
        super().setUp()
        self.run_worker()

    def test_gateway_whose_commands_are_all_answered_gets_no_request(self):
        board, other = self.board("a"), self.board("b")
        self.probe(board)
        self.send_into(Mode.STALLED, board, "resent")
        board.come_back()
        self.wait_state("resent", "answered")
        board.relay.kill()
        board.start()
        self.probe(board)
        self.withdraw(other, "lost")
        self.wait_rows("postbag_withdrawal", 0)
        self.assertEqual(self.sql("SELECT gateway FROM postbag_request"),
                         [("b",)])
        self.assertEqual(board.link.requests, 0)

    def test_cancelled_command_that_the_broker_has_kept_is_answered(self):
        board = self.board()
        self.send_into(Mode.STALLED, board, "kept")
        self.verb("cancel", "a", "kept")
        self.wait_rows("postbag_request")
        board.link.change(Mode.UP)
        self.wait_state("kept", "answered")
        self.assertEqual(self.wait(self.verdicts, "the verdict"),
                         {"kept": {"command": "stored"}})

    def test_slow_command_is_not_withdrawn_and_delays_no_withdrawal(self):
        board = self.board()
        self.insert(board, "running", "slow")
        rig.wait_for(self.ran, "the slow command runs")
        self.insert(board, "behind")
        rig.wait_for(lambda: board.has("behind"), "the next one is stored")
        self.verb("cancel", "a", "--all")
        self.withdraw(board, "lost", "slow")
        for command in "running", "behind":
            self.wait_state(command, "unknown", "has reached the gateway")
        Path("release").touch()
        for command in "running", "behind":
            self.wait_state(command, "answered")
        self.assert_never_runs(board, "lost")

    def test_pulled_command_is_not_withdrawn_nor_a_lost_one_pulled(self):
        board = self.board(consumer="")
        self.insert(board, "pulled")
        arrival = board.call("inbox", "next", "commands", "--wait=20s").strip()
        self.verb("cancel", "a", "pulled")
        self.wait_state("pulled", "unknown", "has reached the gateway")
        self.withdraw(board, "lost")
        board.call("inbox", "done", arrival, "-m", "ok",
                   "--reply-topics=gw/a/res/#")
        self.wait_state("pulled", "answered")
        self.deliver_late(board, "lost")
        self.wait_state("lost", "expired", "the gateway reports")
        board.call("inbox", "next", "commands", codes=[3])

    def test_command_that_the_retention_has_deleted_is_not_withdrawn(self):
        board = self.board()
        board.edit("inbox_max_bytes =", "inbox_done_max_rows = 1000\n"
                                        "inbox_max_bytes =")
        self.send_into(Mode.UNHEARD, board, "old")
        rig.wait_for(lambda: board.sql(
            "SELECT 1 FROM inbox WHERE state = 'done'"), "it is done")
        board.link.change(Mode.STALLED)
        board.relay.end()
        board.sql(OTHER_COMMANDS)
        board.start()
        rig.wait_for(lambda: not board.has("old"), "the purge")
        self.verb("cancel", "a", "old")
        self.wait_rows("postbag_request")
        board.come_back()
        self.assertEqual(self.wait(self.verdicts, "the verdict"),
                         {"old": {"command": "unknown", "reason": "pruned"}})


class Starter(stalls.Case):
    def test_withdraws_after_its_first_start_and_a_kill(self):
        sys.path.append(str(backend.ROOT / "tests/integration"))
        from test_pasted import LINK
        self.run_worker()
        firmware = Path("firmware").resolve()
        subprocess.run(["cc", f"-I{backend.ROOT}/include", "-o", firmware,
                        *backend.ROOT.glob("boards/starter/src/*.c"), *LINK],
                       check=True)
        board = self.board("a", firmware, consumer="")
        self.withdraw(board, "first", "valve", OPEN)
        self.send_into(Mode.STALLED, board, "second", "valve", OPEN)
        self.give_up("second")
        self.wait_state("second", "unknown")
        board.relay.kill()
        board.start(firmware)
        board.come_back()
        self.wait_state("second", "expired", WITHDRAWN)
        for command in "first", "second":
            self.deliver_late(board, command)
            self.wait_state(command, "expired", "the gateway reports")
        self.assertEqual(board.sql("SELECT is_open FROM valve"), [])
        self.verb("send", "a", "valve", "--wait", "-m", OPEN)
        self.assertEqual(board.sql("SELECT is_open FROM valve"), [1])


if __name__ == "__main__":
    rig.main()
