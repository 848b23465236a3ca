# SPDX-License-Identifier: MIT
"""What every program of boards/host/examples must do, whatever it is written in.

A class of these and rig.Case says how its program is built and started.  It
runs a copy; each control is a copy that was spoilt on purpose, and the same
check must find out.
"""
import contextlib
import json
import os
import shutil
import subprocess

import rig

ROOT = os.path.join(rig.HERE, "..", "..")
EXAMPLES = os.path.join(ROOT, "boards", "host", "examples")
KILLPOINT = os.environ.get("POSTBAG_KILLPOINT")
GRACE_S = 1  # to give up early, for who should wait
LATER = 75
KILLED = (-9, 137)  # 137: as a shell says it
CONFIG = """[postbag]
db = {db}
run_dir = {folder}
[mqtt]
uri = {uri}
client_id = gw1
"""


def dashed(raw):
    text = raw.hex()
    return "-".join((text[:8], text[8:12], text[12:16], text[16:20],
                     text[20:]))


def kill_at(kind, n):
    """An environment: SIGKILL before the n-th call of that kind."""
    return {"LD_PRELOAD": KILLPOINT, "KILLPOINT": f"{kind}:{n}"}


def write_relay_ini(folder, broker, db_path):
    """The example's, for this broker and database.  Returns its path."""
    with open(os.path.join(EXAMPLES, "relay.ini"), encoding="utf-8") as file:
        text = file.read().replace("tcp://127.0.0.1:1883", broker.uri())
    path = os.path.join(folder, "relay.ini")
    with open(path, "w", encoding="utf-8") as file:
        file.write(text.replace("gateway.db", f"{db_path}\nrun_dir = none"))
    return path


class Example(rig.Case):
    FILES = ()

    def setUp(self):
        super().setUp()
        subprocess.run([rig.COMMAND, "init", self.db_path], check=True,
                       timeout=rig.WAIT_S)
        self.own = self.database()
        self.copy = os.path.join(self.folder, "copy")
        os.mkdir(self.copy)
        for name in self.FILES:
            shutil.copy(os.path.join(EXAMPLES, name), self.copy)

    def spoil(self, name, old, new):
        """What stands there once becomes something else."""
        path = os.path.join(self.copy, name)
        with open(path, encoding="utf-8") as file:
            text = file.read()
        self.assertEqual(text.count(old), 1, f"{name}: {old}")
        with open(path, "w", encoding="utf-8") as file:
            file.write(text.replace(old, new))

    def relay_once(self, broker):
        path = os.path.join(self.folder, "relay.ini")
        with open(path, "w", encoding="utf-8") as file:
            file.write(CONFIG.format(db=self.db_path, folder=self.folder,
                                     uri=broker.uri()))
        subprocess.run([rig.COMMAND, "relay", "--once", "--config", path],
                       check=True, timeout=rig.WAIT_S)

    def heard(self, broker, subscriber):
        """All that came, now that all was sent; those of different keys may
        come in another order."""
        self.publish(broker, "end", "end")
        subscriber.wait_payload("end")
        return sorted((m for m in subscriber.messages() if m.topic != "end"),
                      key=rig.Message.seq)

    def ids(self):
        return [dashed(raw) for raw, in self.own.rows(
            "SELECT id FROM outbox ORDER BY seq")]


class Readings(Example):
    """A state and its message."""

    TWICE = ()   # a change: state and message in two transactions
    NORMAL = ()  # one that does not wait for the disk
    SYNC = "fdatasync"
    NAME = "SN'7"  # the device's

    def build(self):
        """Nothing, where it is not compiled."""

    def command(self):
        raise NotImplementedError

    def argument(self):
        """The first one: a file that names the device and the database."""
        path = os.path.join(self.folder, "the device's.ini")
        with open(path, "w", encoding="utf-8") as file:
            file.write(CONFIG.format(
                db=self.db_path, folder=self.folder,
                uri="tcp://127.0.0.1:1").replace("gw1", self.NAME))
        return path

    def start(self, sensor, celsius, env=None):
        return subprocess.Popen(
            [*self.command(), self.argument(), sensor, celsius],
            stderr=subprocess.PIPE, text=True, cwd=self.copy,
            env={**os.environ, **(env or {})})

    def record(self, sensor, celsius, env=None):
        """The exit code, and what it said."""
        with self.start(sensor, celsius, env) as process:
            _, said = process.communicate(timeout=rig.WAIT_S)
        return process.returncode, said

    def check_both(self):
        """Each state has its message, and the other way round."""
        states = self.own.rows("SELECT sensor, celsius FROM reading")
        messages = [tuple(json.loads(payload).values()) for payload, in
                    self.own.rows("SELECT payload FROM outbox ORDER BY seq")]
        self.assertEqual(states, messages, "state, messages")
        return len(states)

    def refusals(self):
        self.build()
        self.assertEqual(self.record("kitchen", "21.5"), (0, ""))
        for sensor, celsius, why in (
                ("kitchen", "999", "CHECK constraint"),
                ("kit#chen", "4", "postbag: topic")):
            code, said = self.record(sensor, celsius)
            self.assertEqual(code, 1, said)
            self.assertIn(why, said)
        self.assertEqual(self.record("it's", "-3"), (0, ""))
        self.assertEqual(self.check_both(), 2)

    def test_committed_ones_arrive_and_refused_ones_leave_nothing(self):
        self.refusals()
        self.assertEqual(self.own.value("SELECT count(*) FROM outbox"
                                        " WHERE typeof(payload) = 'text'"), 2)
        ids, broker = self.ids(), self.broker()
        subscriber = self.subscriber(broker)
        self.relay_once(broker)
        heard = self.heard(broker, subscriber)
        self.assertEqual([m.id for m in heard], ids)
        self.assertEqual(
            [m.topic for m in heard],
            [f"gw/{self.NAME}/evt/kitchen", f"gw/{self.NAME}/evt/it's"])
        self.assertEqual([json.loads(m.payload)["celsius"] for m in heard],
                         [21.5, -3])
        self.assertEqual(
            {(m.property("partitionkey"), m.property("type"), m.content_type)
             for m in heard},
            {(sensor, "com.example.reading", "application/json")
             for sensor in ("kitchen", "it's")})

    def test_what_is_no_number_is_refused(self):
        self.build()
        self.record("kitchen", "1")
        for celsius in ("", "warm", "21,5", "nan", "inf", "1); --"):
            code, said = self.record("kitchen", celsius)
            self.assertEqual((code, said[:8]), (1, "refused:"), celsius)
        self.assertEqual(self.check_both(), 1)

    def test_full_outbox_is_temporary(self):
        self.build()
        self.record("kitchen", "1")
        self.own.run("CREATE TRIGGER full BEFORE INSERT ON outbox BEGIN SELECT"
                     " RAISE(ABORT, 'postbag: outbox is full: test'); END")
        code, said = self.record("kitchen", "2")
        self.assertIn("outbox is full", said)
        self.assertEqual(code, LATER)
        self.assertEqual(self.check_both(), 1)

    def test_missing_argument_gets_the_usage(self):
        self.build()
        done = subprocess.run(
            [*self.command(), self.db_path], cwd=self.copy, check=False,
            capture_output=True, text=True, timeout=rig.WAIT_S)
        self.assertEqual((done.returncode, done.stderr[:6]), (2, "usage:"))

    def test_waits_for_another_writer(self):
        self.build()
        self.record("kitchen", "1")
        self.own.run("BEGIN IMMEDIATE")
        with self.start("kitchen", "2") as process:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(GRACE_S)
            self.own.run("COMMIT")
            self.assertEqual(process.wait(rig.WAIT_S), 0)
        self.assertEqual(self.check_both(), 2)

    def test_misspelt_path_makes_no_database(self):
        self.build()
        self.db_path += ".no"
        self.assertNotEqual(self.record("kitchen", "1")[0], 0)
        self.assertFalse(os.path.exists(self.db_path))
        self.db_path = self.db_path[:-3]

    def test_misspelt_argument_stores_nothing(self):
        self.build()
        done = subprocess.run(
            [*self.command(), self.argument() + ".no", "kitchen", "1"],
            cwd=self.copy, check=False, capture_output=True, text=True,
            timeout=rig.WAIT_S)
        self.assertIn(done.returncode, (1, LATER), done.stderr)
        self.assertEqual(self.ids(), [])

    def killed_at_each_write(self):
        self.build()
        self.own.rows("SELECT 1 FROM outbox")  # and so the WAL is kept
        self.record("kitchen", "0")
        for n in range(1, 200):
            code, said = self.record("kitchen", "1", kill_at("pwrite64", n))
            self.check_both()
            if code == 0:
                break
            self.assertIn(code, KILLED, said)
        self.assertGreater(n, 3, "it was never killed")
        print(f"  killed at {n - 1} writes", flush=True)

    def test_killed_at_each_write_it_leaves_both_or_neither(self):
        self.killed_at_each_write()

    def test_control_two_transactions_are_found_out_by_a_refusal(self):
        self.spoil(*self.TWICE)
        with self.assertRaisesRegex(AssertionError, "state, messages"):
            self.refusals()

    def test_control_two_transactions_are_found_out_by_a_kill(self):
        self.spoil(*self.TWICE)
        with self.assertRaisesRegex(AssertionError, "state, messages"):
            self.killed_at_each_write()

    def killed_at_the_sync(self):
        """While ours has the database open, closing it does not sync, nor is
        the WAL begun anew."""
        self.build()
        self.own.rows("SELECT 1 FROM outbox")
        self.record("kitchen", "1")
        code, _ = self.record("kitchen", "2", kill_at(self.SYNC, 1))
        self.assertNotEqual(code, 0, "the commit does not sync")

    def test_commit_is_on_disk(self):
        self.killed_at_the_sync()
        self.check_both()

    def test_control_commit_without_sync_is_found_out(self):
        self.spoil(*self.NORMAL)
        with self.assertRaisesRegex(AssertionError, "does not sync"):
            self.killed_at_the_sync()


class Commands:
    """Commands that are pulled, beside the readings."""

    APART = ()  # a change: effect and mark in two transactions
    MAX_ATTEMPTS = 12

    def commands(self):
        """The command, for that database."""
        raise NotImplementedError

    def prepare_valves(self):
        self.build()
        self.own.connection.executescript("""
            CREATE TABLE valve(name TEXT PRIMARY KEY, is_open INTEGER NOT NULL);
            INSERT INTO valve VALUES ('inlet', 0), ('outlet', 1);
            CREATE TABLE effect(valve TEXT, is_open INTEGER);
            CREATE TRIGGER effects AFTER UPDATE ON valve BEGIN
              INSERT INTO effect VALUES (NEW.name, NEW.is_open); END""")

    def pull(self, env=None):
        return self.keep(rig.Process(
            self.folder, "commands", self.commands(), env, cwd=self.copy))

    def accept(self, name, payload, expires_ms=None):
        """As the receiver does, of an earlier boot."""
        self.own.run(
            "INSERT INTO inbox(consumer, id, content_hash, topic, payload,"
            " response_topic, correlation_data, headers, expires_ms,"
            " received_ms, boot, mono_ms) VALUES ('valve', ?, zeroblob(32),"
            " 'gw/gw1/cmd/valve', ?, 'gw/gw1/res/v', X'0102', '{}', ?,"
            " 1750000000000, zeroblob(16), 1)", name, payload, expires_ms)

    def inbox(self, columns):
        return self.own.rows(f"SELECT {columns} FROM inbox ORDER BY arrival")

    def wait_states(self, *states):
        rig.wait_for(lambda: [s for s, in self.inbox("state")] == list(states),
                     f"states {states}")

    def effects(self):
        return self.own.rows("SELECT * FROM effect")

    def replies(self):
        return self.own.rows("SELECT id, lower(hex(correlation_data))"
                             " FROM inbox_reply WHERE status IS NULL")

    def test_redelivered_command_has_one_effect_and_one_reply(self):
        self.prepare_valves()
        broker = self.broker()
        answers = self.subscriber(broker, topic="gw/gw1/res/#")
        config = write_relay_ini(self.folder, broker, self.db_path)
        self.keep(rig.Process(self.folder, "gw1",
                              [rig.COMMAND, "relay", "--config", config]))
        broker.wait_err("Sending SUBACK to gw1-commands\n", 2)
        send = lambda: self.publish(
            broker, "gw/gw1/cmd/valve", '{"valve":"inlet","open":true}',
            "-D", "publish", "user-property", "id", "c1",
            "-D", "publish", "response-topic", "gw/gw1/res/valve",
            "-D", "publish", "correlation-data", "abc")
        send()
        send()
        rig.wait_for(lambda: self.inbox("seen") == [(2,)], "it came twice")
        self.pull()
        rig.wait_for(lambda: len(answers.messages()) == 1, "a reply")
        self.wait_states("done")
        send()
        rig.wait_for(lambda: len(answers.messages()) == 2, "the same reply")
        first, again = answers.messages()
        self.assertEqual(first.id, again.id)
        for reply in (first, again):
            self.assertEqual(
                (reply.topic, reply.property("causationid"),
                 reply.correlation, reply.content_type),
                ("gw/gw1/res/valve", "c1", "abc", "application/json"))
        self.assertEqual(first.payload, again.payload)
        self.assertEqual(self.effects(), [("inlet", 1)])
        self.assertEqual(self.inbox("attempts, payload, response_topic"),
                         [(1, None, None)])

    def test_what_can_never_be_done_is_dead(self):
        self.prepare_valves()
        self.accept("c1", "open it")
        self.accept("c2", '{"valve":"cellar","open":true}')
        self.accept("c3", '{"valve":"inlet","open":true}', expires_ms=1)
        self.accept("c4", b'{"valve":"outlet","open":false}')
        self.pull()
        self.wait_states("dead", "dead", "dead", "done")
        self.assertEqual(self.effects(), [("outlet", 0)])
        self.assertEqual(self.replies(), [("c4", "0102")])
        self.assertEqual([n for n, in self.inbox("attempts")], [1, 1, 0, 1])
        for (error,), why in zip(self.inbox("error"), (
                "not understood", "no such valve", "expired")):
            self.assertIn(why, error)

    def test_state_that_is_no_boolean_is_rejected_with_a_reply(self):
        self.prepare_valves()
        self.accept("c1", '{"valve":"inlet","open":"false"}')
        self.accept("c2", '{"valve":"outlet"}')
        self.pull()
        self.wait_states("dead", "dead")
        self.assertEqual(self.effects(), [])
        self.assertEqual(
            self.own.rows("SELECT id, status FROM inbox_reply ORDER BY n"),
            [("c1", "rejected"), ("c2", "rejected")])

    def test_what_fails_is_tried_again(self):
        self.prepare_valves()
        self.own.run("CREATE TRIGGER jam BEFORE UPDATE ON valve BEGIN"
                     " SELECT RAISE(ABORT, 'it is jammed'); END")
        self.accept("c1", '{"valve":"inlet","open":true}')
        self.pull()
        rig.wait_for(lambda: self.inbox("attempts > 0, state, error") == [
            (1, "due", "it is jammed")], "a failed attempt")
        self.own.run("DROP TRIGGER jam")
        self.wait_states("done")
        self.assertEqual(self.effects(), [("inlet", 1)])
        self.assertEqual(len(self.replies()), 1)

    def test_error_of_its_sql_holds_up_no_other(self):
        self.prepare_valves()
        self.own.run("CREATE TRIGGER odd BEFORE UPDATE ON valve"
                     " WHEN NEW.name = 'inlet' BEGIN SELECT json('{'); END")
        self.accept("c1", '{"valve":"inlet","open":true}')
        self.accept("c2", '{"valve":"outlet","open":false}')
        self.pull()
        self.wait_states("due", "done")
        rig.wait_for(lambda: self.inbox("attempts > 0, error") == [
            (1, "malformed JSON"), (1, None)], "the error")

    def test_last_try_makes_it_dead(self):
        self.prepare_valves()
        self.own.run("CREATE TRIGGER jam BEFORE UPDATE ON valve BEGIN"
                     " SELECT RAISE(ABORT, 'it is jammed'); END")
        self.accept("c1", '{"valve":"inlet","open":true}')
        self.own.run("UPDATE inbox SET attempts = ?", self.MAX_ATTEMPTS - 1)
        self.pull()
        self.wait_states("dead")
        self.assertEqual(self.inbox("attempts"), [(self.MAX_ATTEMPTS,)])

    def test_full_outbox_does_not_hold_up_the_effect(self):
        self.prepare_valves()
        self.own.run("CREATE TRIGGER full BEFORE INSERT ON outbox BEGIN SELECT"
                     " RAISE(ABORT, 'postbag: outbox is full: test'); END")
        self.accept("c1", '{"valve":"inlet","open":true}')
        self.pull()
        self.wait_states("done")
        self.assertEqual(self.inbox("attempts"), [(1,)])
        self.assertEqual((self.effects(), self.replies()),
                         ([("inlet", 1)], [("c1", "0102")]))

    def after_kill(self):
        """Nothing, where a crash is not counted."""

    def pulled_and_killed(self):
        self.prepare_valves()
        self.accept("c1", '{"valve":"inlet","open":true}')
        for n in range(1, 200):
            process = self.pull(kill_at("pwrite64", n))
            rig.wait_for(lambda: not process.is_running()
                         or self.inbox("state") == [("done",)], "its end")
            lives = process.is_running()
            process.kill()
            if lives:
                break
            self.after_kill()
        self.assertGreater(n, 3, "it was never killed")
        self.assertEqual((len(self.effects()), len(self.replies())), (1, 1),
                         "effects, replies")
        self.assertEqual(self.inbox("state, attempts"), [("done", 1)])

    def test_killed_at_each_write_it_has_one_effect(self):
        self.pulled_and_killed()

    def test_control_mark_of_its_own_is_found_out(self):
        self.spoil(*self.APART)
        with self.assertRaisesRegex(AssertionError, "effects, replies"):
            self.pulled_and_killed()


class ClientCommands(Commands):
    """A client also counts crashes."""

    def after_kill(self):
        self.own.run("UPDATE inbox SET attempts = 0, due_boot = NULL,"
                     " due_ms = NULL, error = NULL WHERE state = 'due'")

    def test_rejections_have_a_reason(self):
        self.prepare_valves()
        self.accept("c1", '{"valve":"inlet","open":true}')
        self.own.run("UPDATE inbox SET topic = 'gw/gw1/cmd/pump/valve'")
        self.accept("c2", '{"valve":"cellar","open":true}')
        self.pull()
        self.wait_states("dead", "dead")
        self.assertEqual(self.effects(), [])
        self.assertEqual(
            self.own.rows("SELECT reply ->> 'headers' ->> 'reason'"
                          " FROM inbox_reply ORDER BY n"),
            [("unknown command: pump/valve",), ("no such valve",)])
