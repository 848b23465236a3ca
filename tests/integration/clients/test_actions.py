# SPDX-License-Identifier: MIT
# ctest: PythonInRealTime Node
# ctest: Python quick NAME=clients_actions_python
"""test_actions.py Python|Node: what a client does with an action's commands.

The tests store the commands, and check the names as a mock of the relay.
test_dosing.py has actions with the real one.
"""
import json
import os
import signal
import sqlite3
import stat
import time
from pathlib import Path

import languages
import rig
from node_tools import HERE
from test_handlers import BOOT, CRASHED, HOUR_MS, OTHER_BOOT, mono_ms

FULL = ("CREATE TRIGGER mock_limit BEFORE INSERT ON outbox BEGIN"
        " SELECT RAISE(ABORT, 'postbag: outbox is full: '); END")
DEAD_REPLIES = """CREATE TABLE IF NOT EXISTS inbox_dead_reply(
    arrival INTEGER PRIMARY KEY, dead_ms INTEGER NOT NULL,
    reply_id BLOB NOT NULL, status TEXT NOT NULL, reason TEXT) STRICT"""
# The state, and the reply's status, reason, and claim that nothing has moved.
DONE = "done", None, None, None
EXPIRED = "dead", "expired", None, 1


def failed(reason=None):
    return "dead", "failed", reason, None


def rejected(reason):
    return "dead", "rejected", reason, 1


def store(db, id, name="dose", **columns):
    row = {"consumer": "commands", "id": id, "topic": f"gw/gw1/cmd/{name}",
           "payload": "{no json", "content_hash": bytes(32),
           "response_topic": "res", "received_ms": int(time.time() * 1000),
           "boot": BOOT, "mono_ms": mono_ms(), "expires_ms": HOUR_MS,
           **columns}
    db.run(f"INSERT INTO inbox({', '.join(row)})"
           f" VALUES ({', '.join('?' * len(row))})", *row.values())


class MockRelay:
    """Does the relay's part by SQL."""

    def store(self, id, **columns):
        store(self.db, id, **columns)

    def unchecked(self):
        return self.count("pragma_table_list('inbox_action')") and self.count(
            "inbox_action WHERE is_registered AND checked_version IS NOT"
            " (SELECT * FROM pragma_schema_version)")

    def check_names(self):
        rig.wait_for(self.unchecked, "the program has registered")
        self.db.run(DEAD_REPLIES)
        self.db.run("UPDATE inbox_action SET checked_version ="
                    " (SELECT * FROM pragma_schema_version)")

    def endings(self):
        rig.wait_for(
            lambda: not self.count("inbox WHERE state IN ('due', 'claimed')"),
            "all commands have ended")
        return {id: tuple(rest) for id, *rest in self.db.rows(
            "SELECT i.id, state, status, r.reply ->> 'headers' ->> 'reason',"
            " r.reply ->> 'no_effect'"
            " FROM inbox AS i LEFT JOIN inbox_reply AS r USING (arrival)")}


class Programs(MockRelay):
    def setUp(self):
        super().setUp()
        self.db.run("CREATE TABLE effect(id)")
        self.apps = []

    def launch(self, **options):
        self.apps.append(self.start(
            HERE / f"actions{self.SUFFIX}", self.db_path, json.dumps(options),
            name=f"app{len(self.apps)}"))
        return self.apps[-1]

    def app(self, **options):
        app = self.launch(**options)
        self.check_names()
        return app

    def calls(self):
        return [line for app in self.apps for line in app.out().splitlines()
                if line != "stopping"]

    def go(self):
        Path(self.folder, "go").touch()

    def wait_claimed(self, count):
        rig.wait_for(lambda: self.count("inbox WHERE state = 'claimed'")
                     == count, f"{count} commands are claimed")

    def backup(self):
        copy = sqlite3.connect(":memory:")
        self.addCleanup(copy.close)
        self.db.connection.backup(copy)
        return copy


class InRealTime(Programs):
    """A deadline passes here, so these cases are not for the quick tier."""

    def test_nothing_begins_without_a_relay_that_knows_actions(self):
        self.store("ok,patient")
        app = self.launch()
        self.wait_claimed(1)
        self.store("ok,brief", expires_ms=2000)
        app.wait_err("actions wait for a relay of release 0.13.0")
        self.assertEqual(self.calls(), [])
        self.check_names()
        self.assertEqual(self.endings(), {"ok,patient": DONE, "ok,brief": (
            "dead", "expired",
            "no relay of release 0.13.0 or later was running", 1)})


class Actions(Programs):
    def test_ending_of_run_decides_the_state(self):
        cases = {
            "ok": DONE, "value": DONE, "put": DONE,
            "reject": rejected("the tank is low"),
            "throw": failed(), "odd throw": failed(), "generator": failed(),
            "bad reply": failed(),
            "large": failed("the reply has 70000 bytes; max_payload is 65536")}
        for id in *cases, "parse":
            self.store(id)
        self.app()
        endings = self.endings()
        _, status, reason, no_effect = endings.pop("parse")
        self.assertEqual((status, no_effect), ("rejected", 1))
        self.assertIn("not understood as JSON", reason)
        self.assertEqual(endings, cases)
        self.assertEqual(self.calls(),
                         [f"run {id}" for id in (*cases, "parse")])
        self.assertEqual(
            self.db.rows("SELECT payload, reply ->> 'headers' FROM inbox_reply"
                         " WHERE id IN ('ok', 'value') ORDER BY n"),
            [("", '{"status":"done"}'), ('{"attempt":1}', None)])
        self.assertEqual(self.count("outbox"), 1)
        # The attempt shows the relay that a failure may have moved.
        self.assertEqual(self.count("inbox WHERE attempts = 1"), 10)
        self.assertEqual(self.db.value("SELECT runs FROM inbox_action"), 10)

    def test_waiting_commands_run_in_order_and_are_not_read_for_each_run(self):
        def read_bytes():
            counters = Path(f"/proc/{app.popen.pid}/io").read_text()
            return int(counters.split()[1])

        ids, size = ["hold", *(f"ok,,{n}" for n in range(60))], 50000
        for id in ids:
            self.store(id, payload=bytes(size))
        app = self.app(pragma="cache_size = 20")
        self.wait_claimed(len(ids))
        self.db.run("DELETE FROM inbox WHERE id = ?", ids.pop(30))
        before = read_bytes()
        self.go()
        self.endings()
        self.assertEqual(self.calls(), [f"run {id}" for id in ids])
        self.assertLess(read_bytes() - before, 45 * len(ids) * size)

    def test_copy_of_a_begun_command_has_nowhere_to_reply(self):
        self.store("ok")
        self.store("ok", consumer="audit")
        self.store("other", consumer="audit")
        self.app()
        rig.wait_for(lambda: self.count("inbox WHERE state = 'done'"), "done")
        self.assertEqual(
            self.db.rows("SELECT id, response_topic FROM inbox"
                         " WHERE consumer = 'audit' ORDER BY arrival"),
            [("ok", None), ("other", "res")])

    def test_failure_of_record_never_denies_the_movement(self):
        cases = {"value,ok": DONE, "ok,reject": failed("the tank is low"),
                 "ok,throw": failed(), "ok,commit": failed(),
                 "ok,bad reply": failed(),
                 "reject,ok": rejected("the tank is low")}
        for id in cases:
            self.store(id)
        self.app(record=True)
        self.assertEqual(self.endings(), cases)
        self.assertEqual(self.db.rows("SELECT * FROM effect"), [("value,ok",)])

    def test_command_that_must_not_begin_does_not(self):
        self.store("hold")
        self.store("ok,no deadline", expires_ms=None)
        self.store("ok,late", expires_ms=1, mono_ms=mono_ms() - 10)
        self.store("ok,other", name="drain")
        self.store("ok,denied", consumer="other", state="dead")
        self.store("ok,denied")
        self.store("ok,waited")
        self.store("ok,rebooted")
        self.app()
        self.wait_claimed(4)
        self.db.run("INSERT INTO inbox_dead_reply SELECT arrival, 0, x'00',"
                    " 'rejected', NULL FROM inbox WHERE consumer = 'other'")
        self.db.run("UPDATE inbox SET expires_ms = 1 WHERE id = 'ok,waited'")
        self.db.run("UPDATE inbox SET boot = ? WHERE id = 'ok,rebooted'",
                    OTHER_BOOT)
        self.go()
        self.assertEqual(self.endings(), {
            "hold": DONE, "ok,late": EXPIRED, "ok,waited": EXPIRED,
            "ok,rebooted": EXPIRED,
            "ok,no deadline": rejected("an action needs a deadline"),
            "ok,other": rejected("unknown command: drain"),
            "ok,denied": rejected("another consumer has already answered")})
        self.assertEqual(self.calls(), ["run hold"])

    def test_command_whose_attempts_a_handler_has_used_up_does_not_begin(self):
        """An earlier version of the program had a handler for this name. Its
        changes were rolled back, so nothing has moved."""
        self.store("ok,used up", attempts=1000)
        self.store("ok,crashed", attempts=1000, error=CRASHED, expires_ms=None)
        self.store("ok,tried", attempts=1)
        self.app()
        self.assertEqual(self.endings(), {
            "ok,used up": ("dead", "failed", None, 1),
            "ok,crashed": ("dead", "failed", CRASHED, 1), "ok,tried": DONE})
        self.assertEqual(self.calls(), ["run ok,tried"])

    def test_command_whose_deadline_passes_in_the_commit_does_not_begin(self):
        """Both commands are counted in one transaction. The trigger leaves the
        first one a millisecond, and takes far longer for the second."""
        self.store("ok")
        self.store("ok,next", name="drain")
        self.launch(names=["dose", "drain"])
        self.wait_claimed(2)
        self.db.run("CREATE TRIGGER mock_delay AFTER UPDATE OF runs"
                    " ON inbox_action BEGIN UPDATE inbox SET expires_ms = 1,"
                    " mono_ms = 0 WHERE id = 'ok';"
                    " SELECT randomblob(20000000); END")
        self.check_names()
        self.assertEqual(self.endings(), {"ok": EXPIRED, "ok,next": DONE})
        self.assertEqual(self.calls(), ["run ok,next"])

    def test_killed_action_is_settled_before_the_next_and_not_repeated(self):
        self.store("crash")
        self.store("ok")
        self.app().popen.wait(rig.WAIT_S)
        self.app()
        self.assertEqual(self.endings(), {
            "crash": failed("the action was interrupted"), "ok": DONE})
        self.assertEqual(self.calls(), ["run crash", "run ok"])

    def test_recover_gets_three_tries(self):
        self.store("crash")
        for _ in range(4):
            self.app(recover=True).popen.wait(rig.WAIT_S)
        self.app(recover=True)
        self.assertEqual(self.endings(),
                         {"crash": failed("the action was interrupted")})
        self.assertEqual(self.calls(), ["run crash"] + ["recover crash"] * 3)

    def test_only_its_own_reject_lets_recover_deny_the_movement(self):
        for id in "value", "reject", "parse", "put":
            self.store(id, state="claimed", attempts=1, due_boot=bytes(16),
                       due_ms=0, expires_ms=1, boot=OTHER_BOOT)
        self.db.run(FULL)
        self.app(recover=True)
        self.assertEqual(
            {id: (status, no_effect)
             for id, (_, status, _, no_effect) in self.endings().items()},
            {"value": (None, None), "reject": ("rejected", 1),
             "parse": ("failed", None), "put": ("failed", None)})

    def test_full_outbox_repeats_only_record(self):
        self.db.run(FULL)
        self.store("ok,put")
        self.store("ok,ok")
        app = self.app(record=True, handler=True)
        app.wait_err("waits to store its result")
        self.store("ping", name="ping")
        self.wait_done(1)
        self.assertEqual(self.calls(), ["run ok,put"])
        self.db.run("DROP TRIGGER mock_limit")
        self.check_names()
        self.assertEqual(set(self.endings().values()), {DONE})
        self.assertEqual(self.calls(), ["run ok,put", "run ok,ok"])
        self.assertEqual((self.count("outbox"), self.count("effect")), (1, 2))

    def test_full_disk_repeats_only_record(self):
        self.db.run("CREATE TABLE size AS SELECT 10000000 AS n")
        self.store("ok,grow")
        app = self.app(record=True, pragma="max_page_count = 1000")
        app.wait_err("waits to store its result: database or disk is full")
        self.db.run("UPDATE size SET n = 1")
        self.assertEqual(self.endings(), {"ok,grow": DONE})
        self.assertEqual((self.calls(), self.count("effect")),
                         (["run ok,grow"], 2))

    def test_twelve_actions_and_a_handler_run_side_by_side(self):
        names = [f"lock/{n}" for n in range(12)]
        for name in names:
            self.store(f"hold,{name}", name=name, key="one")
            self.store(f"put,{name}", name=name, key="one")
        app = self.app(names=names, handler=True)
        app.wait_out("run hold", 12)
        self.store("ping", name="ping", key="one")
        self.wait_done(1)
        self.assertEqual(len(self.calls()), 12)
        self.go()
        self.assertEqual(list(self.endings().values()), [DONE] * 25)

    def assert_exit_waits(self, app, code=0):
        self.go()
        self.assertEqual(app.popen.wait(rig.WAIT_S), code)
        self.assertEqual(self.db.rows("SELECT state, attempts FROM inbox"),
                         [("done", 1), ("claimed", 0)])

    def hold(self, **options):
        """Returns a program in which one command runs, and one waits."""
        self.store("hold")
        self.store("ok")
        app = self.app(**options)
        app.wait_out("run hold")
        self.wait_claimed(2)
        return app

    def test_orderly_stop_waits_for_the_action_and_begins_no_other(self):
        app = self.hold()
        app.signal(signal.SIGTERM)
        app.wait_out("stopping")
        self.assert_exit_waits(app)

    def test_orderly_stop_does_not_wait_for_a_full_outbox(self):
        self.db.run(FULL)
        self.store("ok,put")
        app = self.app(record=True)
        app.wait_err("waits to store its result")
        self.assertEqual(app.end(), 0)
        self.assertIn("its result is not stored", app.err())

    def test_program_with_its_own_loop_ends_its_actions_with_run(self):
        self.app().end()
        self.db.run("CREATE TRIGGER mock_relay AFTER UPDATE OF is_registered"
                    " ON inbox_action BEGIN UPDATE inbox_action"
                    " SET checked_version = (SELECT version FROM mock); END")
        self.db.run("CREATE TABLE mock(version)")
        self.db.run("INSERT INTO mock SELECT * FROM pragma_schema_version")
        self.store("hold")
        self.store("ok")
        app = self.launch(once=True)
        app.wait_out("stopping")
        self.assert_exit_waits(app)

    def test_second_copy_fails_and_one_without_actions_changes_nothing(self):
        self.hold()
        second = self.launch()
        self.assertEqual(second.popen.wait(rig.WAIT_S), 1)
        self.assertIn("a program with actions is already running",
                      second.err())
        plain = self.launch(names=[], handler=True, once=True)
        self.assertEqual(plain.popen.wait(rig.WAIT_S), 0)
        self.go()
        self.assertEqual(self.endings(), {"hold": DONE, "ok": DONE})

    def test_new_version_of_the_program_unregisters_its_old_actions(self):
        self.app(names=["a", "b"]).end()
        for names in ["b"], []:
            self.launch(names=names, handler=True, once=True).popen.wait(
                rig.WAIT_S)
            self.assertEqual(self.db.rows(
                "SELECT name FROM inbox_action WHERE is_registered"),
                [(name,) for name in names])

    def test_restore_under_a_running_program_repeats_nothing(self):
        before_all = self.backup()
        self.hold()
        while_it_ran = self.backup()
        self.go()
        self.endings()
        while_it_ran.backup(self.db.connection)
        self.db.run("REPLACE INTO outbox_meta VALUES ('inbox_restored', 2)")
        self.check_names()
        self.assertEqual(set(self.endings().values()),
                         {failed("the database was restored")})
        before_all.backup(self.db.connection)
        self.store("value")
        self.check_names()
        self.assertEqual(self.endings(), {"value": DONE})
        self.assertEqual(self.calls(), ["run hold", "run ok", "run value"])

    def test_command_that_another_process_has_ended_stays_so(self):
        self.hold()
        self.db.run("UPDATE inbox SET state = 'dead', processed_ms = 1,"
                    " due_boot = NULL,"
                    " due_ms = NULL, error = 'ended' WHERE id = 'hold'")
        self.go()
        self.endings()
        self.assertEqual(self.db.rows("SELECT id FROM inbox_reply"), [("ok",)])

    def test_lock_is_for_the_users_of_the_database(self):
        os.chmod(self.db_path, 0o660)
        if os.geteuid() == 0:
            os.chown(self.db_path, 1234, 5678)
        self.app()
        db, lock = os.stat(self.db_path), os.stat(f"{self.db_path}-actions")
        self.assertEqual(
            (stat.S_IMODE(lock.st_mode), lock.st_uid, lock.st_gid,
             lock.st_size), (0o660, db.st_uid, db.st_gid, 0))

    def test_lock_that_is_read_only_is_an_error(self):
        Path(f"{self.db_path}-actions").touch(0o444)
        if os.geteuid() == 0:
            rig.need("setpriv")
            self.PROGRAM = ("setpriv", "--bounding-set=-dac_override",
                            "--inh-caps=-dac_override", *self.PROGRAM)
        app = self.launch()
        self.assertEqual(app.popen.wait(rig.WAIT_S), 1)
        self.assertIn("-actions: attempt to write a readonly", app.err())

    def test_invalid_name_is_an_error(self):
        for names, error in (([""], "must not be empty"), (["a/#"], "+ or #"),
                             (["a\n"], "control character"),
                             (["a", "a"], "a already is an action")):
            app = self.launch(names=names)
            self.assertEqual(app.popen.wait(rig.WAIT_S), 1)
            self.assertIn(error, app.err())


class Python(Actions, languages.Python, languages.Case):
    def test_keyboard_interrupt_waits_for_the_action(self):
        app = self.hold()
        app.signal(signal.SIGINT)
        self.assert_exit_waits(app, -signal.SIGINT)

    def test_action_without_a_thread_is_rejected_unless_it_had_begun(self):
        self.store("ok,,begun", state="claimed", attempts=1,
                   due_boot=bytes(16), due_ms=0)
        self.store("ok")
        self.app(no_threads=True, recover=True)
        self.assertEqual(self.endings(), {
            "ok,,begun": failed(), "ok": rejected("the action got no thread")})
        self.assertEqual(self.calls(), [])

    def test_child_of_a_fork_has_no_lock_and_so_begins_nothing(self):
        script = Path(self.folder, "fork.py")
        script.write_text(
            "import os, sqlite3, sys, postbag\n"
            "inbox = postbag.Inbox(sqlite3.connect(sys.argv[1]))\n"
            "inbox.on_action('dose', print)\n"
            "os.wait() if os.fork() else inbox.run()\n")
        self.start(script, self.db_path).wait_err("open during a fork")


class PythonInRealTime(InRealTime, languages.Python, languages.Case):
    pass


class Node(Actions, InRealTime, languages.Node, languages.Case):
    pass


if __name__ == "__main__":
    rig.main()
