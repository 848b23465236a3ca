# SPDX-License-Identifier: MIT
"""test_handlers.py Python|Node: what a client does with stored commands.

No relay runs; the tests store the commands themselves.
"""
import json
import time
import uuid
from pathlib import Path

import languages
import rig
from node_tools import HERE

BOOT = uuid.UUID(
    Path("/proc/sys/kernel/random/boot_id").read_text().strip()).bytes
OTHER_BOOT = bytes(16)
CRASHED = "the process ended while the handler ran"
HOUR_MS = 3600000
WALL_MS = 1800000000000


def mono_ms():
    return int(time.clock_gettime(time.CLOCK_BOOTTIME) * 1000)


class Handlers:
    def setUp(self):
        super().setUp()
        self.db.run("CREATE TABLE effect(id)")
        self.db.run("CREATE TABLE once(n UNIQUE)")

    def store(self, payload, **columns):
        row = {"consumer": "valve", "id": str(payload), "topic": "cmd/valve",
               "payload": payload, "content_hash": bytes(32),
               "response_topic": "res/valve", "received_ms": WALL_MS,
               "boot": BOOT, "mono_ms": mono_ms(), **columns}
        self.db.run(f"INSERT INTO inbox({', '.join(row)})"
                    f" VALUES ({', '.join('?' * len(row))})", *row.values())

    def app(self, name="app", **options):
        return self.start(HERE / f"app{self.SUFFIX}", self.db_path,
                          json.dumps(options), name=name)

    def once(self, code=0, **options):
        app = self.app(once=True, **{"retryMs": 300000, **options})
        self.assertEqual(app.popen.wait(rig.WAIT_S), code)
        return app

    def finish(self, **options):
        app = self.app(**options)
        rig.wait_for(lambda: not self.count("inbox WHERE state = 'due'"),
                     "no command is due")
        return app

    def inbox(self, columns):
        return self.db.rows(f"SELECT {columns} FROM inbox ORDER BY arrival")

    def effects(self):
        return [id for id, in self.db.rows("SELECT id FROM effect")]

    def kept(self, columns):
        return self.db.rows(f"SELECT {columns} FROM inbox_reply ORDER BY n")

    def test_return_value_of_a_handler_becomes_the_reply(self):
        for payload in "ok", "silent", "empty", "headers", "nul":
            self.store(payload)
        self.store("ok", id="no topic", response_topic=None)
        self.once()
        self.assertEqual(self.inbox("state, attempts, error"),
                         [("done", 1, None)] * 6)
        self.assertEqual(len(self.effects()), 6)
        replies = self.kept("id, payload, reply ->> 'content_type',"
                            " reply ->> 'headers'")
        self.assertEqual(replies, [
            ("ok", '{"id":"ok"}', "application/json", None),
            ("empty", b"", None, None),
            ("headers", "no", "text/plain", '{"status":404}'),
            ("nul", b"a\0b", None, None)])
        self.assertEqual(
            [row for row in self.inbox("result, reply") if row[1]],
            self.kept("payload, reply"))

    def test_handlers_are_called_in_the_order_of_arrival(self):
        # A command that waits for a retry holds up only its key and consumer.
        self.store("ok", id="waits", consumer="b", key="k", due_boot=BOOT,
                   due_ms=mono_ms() + HOUR_MS)
        self.store("ok", id="behind", consumer="b", key="k")
        self.store("ok", id="c", consumer="a", key="k")
        ids = [f"c{n}" for n in range(90)]
        for id in ids:
            self.store("ok", id=id,
                       consumer=self.random.choice(["a", "b", "valve"]))
        self.once(others=["a", "b", "idle"])
        self.assertEqual(self.effects(), ["c", *ids])

    def test_due_retry_goes_before_a_newer_command_of_any_consumer(self):
        due = dict(attempts=1, due_boot=BOOT, due_ms=mono_ms())
        self.store("throw", id="fails", **due)
        self.store("ok", id="retry", **due)
        self.store("ok", id="new 1", consumer="a")
        self.store("ok", id="new 2")
        self.once(others=["a"])
        self.assertEqual(self.effects(), ["retry", "new 1", "new 2"])

    def test_attributes_and_large_integers_reach_the_handler_unchanged(self):
        attributes = dict(
            source="/cloud", content_type="text/plain", key="5",
            key_version=2**63 - 1, previous_version=2**53 + 1)
        self.store("describe", headers='{"a":"ü"}', **attributes)
        text = '{"n":[9007199254740993,-1.5,2],"s":"\\"9007199254740993"}'
        self.store(text.encode())
        self.once()
        (described,), (echoed,) = self.kept("payload")
        self.assertEqual(json.loads(described), dict(
            attributes, id="describe", topic="cmd/valve", payload="describe",
            headers={"a": "ü"}, response_topic="res/valve", attempt=1,
            expires_in_ms=0))
        self.assertEqual(echoed, text)

    def test_failing_handler_is_rolled_back_and_its_command_becomes_dead(self):
        # For each payload: the expected number of attempts, the status of the
        # reply, and a part of the stored error.
        cases = {
            "throw": (3, "failed", "it is jammed"),
            "commit": (3, "failed", "commit"),
            "script": (3, "failed", "commit"),
            "bad reply": (1, "failed", "cannot be sent as JSON"),
            "bad header": (1, "failed", "must not have the name id"),
            "bad text": (1, "failed", "surrogate"),
            "deep reply": (1, "failed", "the reply cannot be encoded"),
            "no payload": (1, "failed", "payload must not be"),
            "async": (1, "failed", "must not be async"),
            "reject": (1, "rejected", "no such valve"),
            "large": (1, "failed", "max_payload is 65536"),
            "long header": (1, "failed", "32768"),
            "long type": (1, "failed", "32768"),
            "odd type": (1, "failed", "ASCII"),
            "{no json": (1, "rejected", "not understood as JSON"),
            b'"\xff"': (1, "rejected", "not understood as JSON")}
        for payload in cases:
            self.store(payload)
        self.store("flaky")
        app = self.finish(maxAttempts=3)
        self.assertEqual(self.effects(), ["flaky"])
        statuses = dict(self.kept("id, status"))
        for payload, (id, state, attempts, error) in zip(
                cases, self.inbox("id, state, attempts, error")):
            self.assertEqual((state, attempts, statuses[id]),
                             ("dead", *cases[payload][:2]), payload)
            self.assertIn(cases[payload][2], error)
        app.wait_err("is dead", len(cases))

    def reasons(self):
        return [headers and json.loads(headers)["reason"]
                for headers, in self.kept("reply ->> 'headers'")]

    def test_oversized_reply_fails_with_its_limit_as_the_reason(self):
        self.store("large")
        self.store("long header")
        self.once()
        payload, headers = map(str, self.reasons())
        self.assertRegex(payload, r"reply has \d+ bytes; max_payload is 65536")
        self.assertIn("exceed 32768 bytes", headers)
        self.assertEqual(self.kept("status"), 2 * [("failed",)])

    def test_reply_has_the_text_of_a_rejection_but_of_no_other_error(self):
        others = ("reject silently", "throw", "commit", "bad reply",
                  "odd type", "rollback", "async", "bad header")
        for payload in "reject", "{no json", *others:
            self.store(payload)
        self.store("reject", id="late", expires_ms=1, boot=OTHER_BOOT)
        self.once(maxAttempts=1)
        given, parser, *rest = self.reasons()
        self.assertEqual(given, "no such valve")
        self.assertRegex(parser, "^not understood as JSON")
        self.assertEqual(rest, [None] * (len(others) + 1))
        self.assertEqual(self.kept("status, payload")[0], ("rejected", ""))

    def test_reject_reason_is_shortened_and_cleaned_for_mqtt(self):
        cases = {
            "": None, 'a "b" \\ ü': 'a "b" \\ ü', "x" * 70000: "x" * 200,
            "x" * 198 + "üü": "x" * 198 + "ü", "x" * 199 + "ü": "x" * 199,
            "x" * 199 + "🚰": "x" * 199, "🚰" * 51: "🚰" * 50,
            "a\0\n\x1b\x7f\x9fb": "a     b", "a\udc00\ud800b": "a  b",
            "a\ufdd0\ufdef\ufffe\U0001ffff\U0010fffe\ufeffb": "a      b"}
        for number, why in enumerate(cases):
            self.store("reject as told", id=str(number),
                       headers=json.dumps({"why": why}))
        self.once()
        self.assertEqual(self.reasons(), list(cases.values()))

    def test_command_name_is_taken_from_the_end_of_the_topic(self):
        names = {"gw/gw1/cmd/valve/open": "valve/open", "a/b/c": "c",
                 "gw/cmd/cmd/open": "open", "gw/gw1/cmd/a/cmd/b": "a/cmd/b",
                 "gw/cmd/a/b": "b", "gw/gw1/cmd/": "", "open": "open"}
        for topic in names:
            self.store("name", id=topic, topic=topic)
        self.once()
        self.assertEqual(dict(self.kept("id, payload")), names)

    def test_command_arguments_are_the_same_with_and_without_an_envelope(self):
        event = {"specversion": "1.0", "id": "1"}
        for number, value in enumerate((
                {"data": 5}, {**event, "data": {"data": 5}},
                {**event, "data": '{"data": 5}'}, event,
                {**event, "data": "no json"})):
            self.store(json.dumps(value), id=str(number), topic="arguments")
        self.once()
        self.assertEqual(self.kept("status, payload"),
                         [(None, '[{"data":5}]')] * 3
                         + [(None, "[null]"), ("rejected", "")])

    def test_reply_is_sent_even_if_it_is_too_large_for_the_inbox_row(self):
        self.postbag("init", self.db_path, "--max-payload", "100000")
        self.store("large")
        self.once()
        self.assertEqual(self.kept("length(payload)"), [(70000,)])
        self.assertEqual(self.inbox("state, result, error"),
                         [("done", None, "reply too large to store")])

    def test_async_handler_fails_and_commits_nothing(self):
        self.store("async")
        self.once(maxAttempts=1)
        self.assertEqual(self.effects(), [])
        (state, error), = self.inbox("state, error")
        self.assertEqual(state, "dead")
        self.assertRegex(error, "async|coroutine")

    def test_handler_is_not_run_again_if_it_ended_its_own_transaction(self):
        self.store("rollback")
        self.finish()
        self.assertEqual(self.effects(), ["rollback"])
        self.assertEqual(self.inbox("state, error"), [
            ("dead", "the transaction ended while the handler ran")])

    def test_command_that_expires_in_the_wait_for_the_lock_is_not_run(self):
        self.store("ok", expires_ms=1500)
        end_ms = mono_ms() + 1500
        self.db.run("BEGIN IMMEDIATE")
        self.app(sayReady=True).wait_out("ready")
        rig.wait_for(lambda: mono_ms() > end_ms + 20, "it has expired")
        self.db.run("ROLLBACK")
        rig.wait_for(lambda: self.inbox("state") != [("due",)], "it has ended")
        self.assertEqual(self.inbox("state"), [("dead",)])
        self.assertEqual(self.effects(), [])

    def test_handler_can_use_a_nested_transaction(self):
        self.store("nested")
        self.once()
        self.assertEqual(self.effects(), ["nested"])
        self.assertEqual(self.db.rows("SELECT payload FROM outbox"),
                         [("nested",)])

    def test_only_the_command_that_crashes_its_handler_becomes_dead(self):
        self.store("ok", id="before")
        self.store("crash")
        self.store("ok", id="after")
        # It takes three crashes to use up the two attempts, because the first
        # crash is not counted. It directly follows the successful command
        # "before", and the client does not count a crash that follows a
        # success.
        for _ in range(3):
            self.db.run("UPDATE inbox SET due_ms = NULL")
            self.once(code=-9, maxAttempts=2)
        self.once(maxAttempts=2)
        self.assertEqual(self.effects(), ["before", "after"])
        self.db.run("UPDATE inbox SET due_ms = NULL")
        self.once(maxAttempts=2)
        state, attempts, error = self.inbox("state, attempts, error")[1]
        self.assertEqual((state, attempts), ("dead", 2))
        self.assertIn("the process ended", error)

    def attempt(self, payload, code=0, **options):
        """Makes the command due, as after a reboot, and returns the log."""
        self.db.run("UPDATE inbox SET payload = ?, due_boot = ?"
                    " WHERE state = 'due' AND attempts", payload, OTHER_BOOT)
        return self.once(code, **options).err()

    def check_crashes_end(self, attempts, **options):
        self.assertRegex(self.attempt("crash", **options),
                         f"is dead: {CRASHED}.*cmd/valve")
        self.assertEqual(self.inbox("state, attempts"), [("dead", attempts)])
        self.assertEqual(self.db.rows(
            "SELECT DISTINCT status, reply ->> 'headers' ->> 'reason'"
            " FROM inbox_reply"), [("failed", CRASHED)])

    def test_two_crashes_in_a_row_end_a_command(self):
        self.store("crash", topic="cmd/valve\nx")
        self.once(code=-9)
        self.assertRegex(self.attempt("crash", -9), f"{CRASHED}.*cmd/valve x")
        self.check_crashes_end(2)

    def test_crashes_are_counted_afresh_after_an_ordinary_failure(self):
        self.store("crash", attempts=3, error="it is jammed")
        self.once(code=-9)
        self.attempt("throw")
        self.attempt("crash", -9)
        self.attempt("crash", -9)
        self.check_crashes_end(7)

    def test_crashes_use_a_given_max_attempts_that_equals_the_default(self):
        self.store("crash", attempts=9)
        for _ in range(3):
            self.attempt("crash", -9, maxAttempts=12)
        self.check_crashes_end(12, maxAttempts=12)

    def test_crashed_handler_is_not_run_again_if_max_attempts_is_1(self):
        self.store("ok")
        self.store("crash")
        self.once(code=-9, maxAttempts=1, retryMs=10)
        app = self.finish(maxAttempts=1)
        self.assertEqual(app.out(), "ok 1\ncrash 1\n")

    def test_attempt_counts_if_the_handler_exits_and_closes(self):
        self.store("ok")
        self.store("exit")
        self.once(code=3, maxAttempts=1)
        self.assertEqual(self.inbox("state, attempts")[1], ("due", 1))
        self.attempt("exit", maxAttempts=1)
        self.assertEqual(self.effects(), ["ok"])
        self.assertEqual(self.reasons(), [None, CRASHED])

    def test_sender_learns_of_a_crash_even_after_the_expiry(self):
        self.store("ok", attempts=1, error=CRASHED, expires_ms=1, mono_ms=1)
        self.once()
        self.assertEqual(self.kept("status"), [("expired",)])
        self.assertEqual(self.reasons(), [CRASHED])

    def time_left(self, wall_ms, **columns):
        self.store("describe", id=str(self.count("inbox")), **columns)
        self.once(wallMs=wall_ms)
        return json.loads(self.kept("payload")[-1][0])["expires_in_ms"]

    def test_handler_sees_how_long_its_command_remains_valid(self):
        # A time to live that is longer than this machine's uptime.
        days = mono_ms() + 48 * HOUR_MS
        header = '{"expirytime":"2027-01-15T09:01:00+0100"}'  # in a minute
        for columns in {}, {"expires_ms": days}:
            self.assertEqual(
                self.time_left(WALL_MS, headers=header, **columns), 60000)
        self.assertEqual(self.time_left(1000, headers=header), 60000)
        self.assertEqual(self.time_left(1000, headers=header, received_ms=9),
                         WALL_MS + 60000)
        self.assertEqual(self.time_left(WALL_MS, headers='{"expirytime":1}'),
                         0)
        self.assertEqual(self.time_left(
            WALL_MS + days, expires_ms=days + 7000, boot=OTHER_BOOT), 7000)
        # In the same boot, a jump of the wall clock has no effect.
        before = mono_ms()
        left = self.time_left(WALL_MS + days, expires_ms=HOUR_MS,
                              mono_ms=before - 5000)
        self.assertTrue(
            4900 < HOUR_MS - left < 5100 + mono_ms() - before, left)

    def test_late_command_stays_expired_once_the_clock_is_unset(self):
        self.store("ok", headers='{"expirytime":"2027-01-15T08:01:00Z"}',
                   received_ms=WALL_MS + HOUR_MS)
        self.once(wallMs=1000)
        self.assertEqual(self.kept("status"), [("expired",)])
        self.assertEqual(self.effects(), [])

    def test_command_waiting_for_a_retry_blocks_only_its_own_key(self):
        self.store("throw", key="a")
        self.store("ok", id="same key", key="a")
        self.store("ok", id="other key", key="b")
        before = mono_ms()
        self.once(wallMs=WALL_MS)
        self.assertEqual(self.effects(), ["other key"])
        due_ms, = self.inbox("due_ms")[0]
        self.assertTrue(before + 149000 < due_ms < mono_ms() + 301000)
        # The failed command waits for its retry. A jump of the wall clock does
        # not end that wait, but a reboot does.
        self.once(wallMs=WALL_MS + 99 * HOUR_MS)
        self.assertEqual(self.inbox("attempts")[0], (1,))
        self.db.run("UPDATE inbox SET due_boot = ? WHERE due_ms", OTHER_BOOT)
        self.once(wallMs=0, maxAttempts=2)
        self.assertEqual(self.effects(), ["other key", "same key"])

    def test_retry_waits_no_longer_than_the_deadline(self):
        arrived = mono_ms()
        self.store("throw", mono_ms=arrived, expires_ms=120000)
        self.once()
        self.assertEqual(self.inbox("attempts, due_ms"),
                         [(1, arrived + 120000)])

    def test_commands_expire_correctly_across_clock_jumps_and_reboots(self):
        # A time to live that is longer than this machine's uptime.
        days = mono_ms() + 48 * HOUR_MS
        self.store("ok", id="late", expires_ms=1000, mono_ms=mono_ms() - 2000)
        self.store("ok", id="jump", expires_ms=HOUR_MS)
        self.store("ok", id="off long", expires_ms=days, boot=OTHER_BOOT)
        self.store("ok", id="off briefly", expires_ms=days, boot=OTHER_BOOT,
                   received_ms=WALL_MS + days - mono_ms() - HOUR_MS)
        self.store("ok", id="saved clock", expires_ms=days, boot=OTHER_BOOT,
                   received_ms=WALL_MS + days + HOUR_MS)
        self.store("ok", id="header",
                   headers='{"expirytime":"2025-01-01T00:00:00Z"}')
        self.once(wallMs=WALL_MS + days + 1000)
        self.store("ok", id="no clock", expires_ms=days, boot=OTHER_BOOT,
                   headers='{"expirytime":"2025-01-01T00:00:00Z"}')
        self.store("ok", id="no deadline", boot=OTHER_BOOT)
        self.once(wallMs=1000)
        self.assertEqual(self.effects(),
                         ["jump", "off briefly", "no deadline"])
        self.assertEqual(self.kept("id, status")[0], ("late", "expired"))
        self.assertEqual(
            [row[1:] for row in self.inbox("state, attempts, substr(error, 1,"
                                           " 8)") if row[0] == "dead"],
            [(0, "expired:")] * 5)

    def test_full_outbox_does_not_use_up_the_attempts_of_a_command(self):
        self.db.run("CREATE TRIGGER mock_limit BEFORE INSERT ON outbox BEGIN"
                    " SELECT RAISE(ABORT, 'postbag: outbox is full: '); END")
        self.store("put")
        self.store("ok")
        for _ in range(4):
            app = self.once(maxAttempts=2)
            self.db.run("UPDATE inbox SET due_ms = NULL")
        self.assertEqual(app.out().count("put 1\n"), 4)
        self.wait_done(1)
        self.assertEqual(self.effects(), ["ok"])
        self.db.run("DROP TRIGGER mock_limit")
        self.once(maxAttempts=2)
        self.wait_done(2)
        self.assertEqual(self.effects(), ["ok", "put"])
        self.assertEqual(self.count("outbox"), 1)

    def test_full_database_does_not_use_up_the_attempts_of_a_command(self):
        self.store("grow")
        pages = self.db.value("PRAGMA page_count") + 20
        self.once(maxAttempts=1, pragma=f"max_page_count = {pages}")
        self.assertEqual(self.inbox("state, attempts, error"),
                         [("due", 0, "database or disk is full")])
        self.assertEqual(self.effects(), [])

    def test_locked_database_uses_up_an_attempt_only_if_it_stays_locked(self):
        old_ms, locked = mono_ms() - HOUR_MS, "database is locked"
        self.store("own lock", id="new", error=locked)
        self.store("own lock", id="old", mono_ms=old_ms)
        self.store("own lock", id="stuck", mono_ms=old_ms, error=locked)
        self.once(maxAttempts=1)
        self.assertEqual(
            self.inbox("state, attempts, error"),
            [("due", 0, locked), ("due", 0, locked), ("dead", 1, locked)])
        # If the machine booted less than an hour ago, old_ms is negative.
        # Correct that, because the final `postbag verify` refuses a negative
        # mono_ms.
        self.db.run("UPDATE inbox SET mono_ms = max(mono_ms, 0)")

    def test_client_waits_for_a_locked_database_and_then_continues(self):
        self.store("ok")
        self.db.run("BEGIN IMMEDIATE")
        app = self.app(timeoutMs=10)
        app.wait_err("commands wait: database is locked")
        self.db.run("COMMIT")
        self.wait_done(1)
        self.assertEqual(self.inbox("attempts"), [(1,)])

    def test_two_processes_of_one_consumer_handle_each_command_once(self):
        apps = [self.app(name) for name in ("one", "two")]
        for app in apps:
            app.wait_err("unknown consumer")
        ids = [f"c{n:03}" for n in range(100)]
        self.db.run("BEGIN IMMEDIATE")
        for id in ids:
            self.store("ok", id=id, key="k")
        self.db.run("COMMIT")
        self.wait_done(len(ids))
        self.assertEqual(self.effects(), ids)
        self.assertEqual(self.count("inbox_reply"), len(ids))
        self.assertEqual(sum(app.out().count("\n") for app in apps), len(ids))

    def test_client_skips_commands_of_a_consumer_with_the_exec_option(self):
        save = "REPLACE INTO outbox_meta VALUES ('consumers/main', ?)"
        self.db.run(save, '{"valve":"exec"}')
        self.store("ok")
        app = self.app()
        app.wait_err("consumer valve has exec")
        self.assertEqual(self.inbox("state, attempts"), [("due", 0)])
        self.db.run(save, '{"valve":"pull"}')
        self.wait_done(1)

    def block_a_key(self, count, wait_ms):
        self.db.run("BEGIN")
        self.store("silent", id="head", key="k", attempts=1, due_boot=BOOT,
                   due_ms=mono_ms() + wait_ms)
        for n in range(count):
            self.store("silent", id=str(n), key="k")
        self.db.run("COMMIT")

    def test_commands_blocked_by_a_retry_are_not_read_again_and_again(self):
        def read_bytes(done):
            self.store("ok", id=f"free{done}")
            self.wait_done(done)
            counters = Path(f"/proc/{app.popen.pid}/io").read_text()
            return int(counters.split()[1])

        self.block_a_key(5000, HOUR_MS)
        app = self.app()
        *_, before, after = map(read_bytes, (1, 2, 3))
        self.assertLess(after - before, 300000)

    def test_later_commands_of_a_key_run_after_the_retried_command(self):
        self.block_a_key(70, 1000)
        self.finish()
        self.assertEqual(self.effects(), ["head", *map(str, range(70))])

    def test_blocked_commands_run_once_the_failing_one_is_discarded(self):
        self.block_a_key(70, HOUR_MS)
        self.store("ok")
        self.app()
        self.wait_done(1)
        self.postbag("inbox", "discard", self.db_path, "--arrival=1", "--yes")
        self.wait_done(72)

    def test_handled_commands_free_the_database_pages_of_their_payloads(self):
        for n in range(60):
            self.store("null".ljust(2100), id=str(n))
        self.once()
        self.assertGreater(self.db.value("PRAGMA freelist_count"), 40)

    def test_inbox_refuses_a_connection_without_synchronous_full(self):
        app = self.once(code=1, pragma="synchronous = NORMAL")
        self.assertIn("synchronous = FULL", app.err())


class Python(Handlers, languages.Python, languages.Case):
    pass


class Node(Handlers, languages.Node, languages.Case):
    def test_inbox_fails_if_a_handler_leaves_an_iterator_open(self):
        self.store("iterator")
        app = self.app(retryMs=300000)
        app.wait_err("left an iterator open")
        self.assertEqual(app.popen.wait(rig.WAIT_S), 1)
        self.assertEqual(self.effects(), [])
        (state, attempts, error), = self.inbox("state, attempts, error")
        self.assertEqual((state, attempts), ("due", 1))
        self.assertIn("iterator", error)


if __name__ == "__main__":
    rig.main()
