# SPDX-License-Identifier: MIT
# ctest: Sqlite Postgresql
# ctest: Upgrade prove NAME=backend_messages_upgrade
"""The verb `messages` and its index, on a real SQLite and PostgreSQL."""
import contextlib
import io
import json
import logging
from unittest import mock

import backend  # noqa: F401
import psycopg
import rig
import samples
import scene
import test_page
import workers
from postbag_backend.cli import main, messages
from postbag_backend.model import RetryLater
from postbag_backend.push import queue
from postbag_backend.store import message_index

DROP = f"DROP INDEX {message_index.NAME}"
INSERT = ("INSERT INTO postbag_message(number, gateway, topic, source,"
          " unprotected, attributes, payload)"
          " VALUES (%d, 'a', 't', '', true, 'null', '')")


def message(seq, payload=b"", gateway="a", **more):
    return samples.message(seq, payload, gateway,
                           **{"source": f"/gateways/{gateway}", **more})


def handle(_db, received):
    if received.payload:
        kind = RetryLater if received.payload == b"later" else ValueError
        raise kind(received.payload.decode())


class Verb:
    def call(self, *words, code=0, verb="messages"):
        """Returns the output, and leaves the log in `self.log`."""
        with mock.patch("sys.argv", ["", verb, *words, "--db", self.place]), \
                mock.patch.object(logging.root, "handlers", []), \
                contextlib.redirect_stdout(io.StringIO()) as out, \
                contextlib.redirect_stderr(io.StringIO()) as err:
            self.assertEqual(main(), code, err.getvalue())
        self.log = err.getvalue()
        return out.getvalue()

    def states(self, id_, *words, code=0):
        return [(each["state"], each["consumer"]) for each in json.loads(
            self.call("a", "-ojson", id_, *words, code=code))]

    def test_lists_the_newest_messages_of_one_gateway(self):
        scene.store(self.db, message(1), message(2, b"x" * 999),
                    message(3, b"\xff\0"), message(4, gateway="ab"))
        self.assertRegex(self.call("a", "--limit=2"),
                         r"^\S+Z  id2  gw/a/data  x{200}\.\.\.\n"
                         r"\S+Z  id3  gw/a/data  \(2 bytes\)\n$")
        _, long, binary = json.loads(self.call("a", "-ojson"))
        self.assertEqual((long["payload"], binary["payload_base64"], self.log),
                         ("x" * 999, "/wA=", ""))
        self.assertEqual(self.call("b", "-ojson", code=3), "[]\n")

    def test_lists_messages_whose_numbers_are_far_apart(self):
        numbers = [8191, 8192, 8193, 100_000, 5_000_000]
        for number in numbers:
            self.sql(INSERT % number)
        for limit in 3, 10:
            found = json.loads(self.call("a", "-ojson", f"--limit={limit}"))
            self.assertEqual([each["number"] for each in found],
                             numbers[-limit:])

    def test_says_that_a_handler_stores_nothing(self):
        scene.store(self.db, message(1), handler=handle)
        self.assertEqual(self.call("a"), "")
        self.assertRegex(self.log, r"none are stored.* came \d+ s ago")
        self.call("a", "--follow", code=1)

    def test_gives_the_state_of_a_message_for_each_consumer(self):
        sent = message(1), message(2, b"later"), message(3, b"bad")
        scene.store(self.db, *sent, message(4), handler=handle)
        scene.store(self.db, *sent, handler=handle, consumer="other")
        for seq, state in enumerate(("applied", "postponed", "dead"), 1):
            self.assertEqual(self.states(f"id{seq}"),
                             [(state, "default"), (state, "other")])
        self.assertIn("ValueError: bad", self.call("a", "id3"))
        scene.store(self.db, message(4), consumer="store")
        self.assertEqual(self.states("id4"), [
            ("stored", None), ("applied", "default"), ("missing", "other")])

    def test_traces_a_message_through_push_and_its_deletion(self):
        with self.db.transaction():
            queue.attach(self.db)
        scene.store(self.db, message(1))
        self.assertEqual(self.states("id1"),
                         [("stored", None), ("waiting", "push")])
        with self.db.transaction():
            (entry,), _ = queue.oldest(self.db, 0, 1)
            queue.dead_letter(self.db, entry, "422")
            self.db.run("DELETE FROM postbag_message")
        self.assertEqual(self.states("id1"),
                         [("applied", "default"), ("dead", "push")])
        self.assertIn("no row is kept", self.call("a", "id1"))

    def test_gateway_source_and_id_must_match_exactly(self):
        odd = '%_!"\\水{}?'
        scene.store(self.db, message(1, b"bad", id=odd), message(2, b"bad"),
                    message(3, b"bad", source="s"), message(4, b"bad", "b"),
                    handler=handle)
        self.assertEqual(self.states(odd), [("dead", "default")])
        scene.store(self.db, message(5, source="s"))
        for id_ in "%", "ID2", "id3", "id4", "id5":
            self.assertEqual(self.states(id_, code=3), [])
        self.assertIn("the source 's'; try --source", self.log)
        self.assertEqual(self.states("id5", "--source=s"), [("stored", None)])

    def test_default_source_is_found_with_or_without_percent_encoding(self):
        name = "zürich:1 #2"
        for n, ending in enumerate((name, "z%C3%BCrich:1%20%232")):
            scene.store(self.db, message(n, b"x", name,
                                         source="/gateways/" + ending))
            self.assertIn("stored", self.call(name, f"id{n}"))
        self.call(name, "id1", f"--source=/gateways/{name}", code=3)

    def test_uuid_is_found_in_any_spelling(self):
        usual, own = "0190a1b2-0000-7000-8000-00000000000a", "AB" * 16
        scene.store(self.db, message(1, id=usual), message(2, id=own))
        for id_ in usual.upper(), usual.upper().replace("-", ""), own:
            self.assertEqual(self.states(id_), [("stored", None)])

    def test_a_gateway_s_text_cannot_control_the_terminal(self):
        odd = "\x1b[2J\r\x9b\u202e"
        scene.store(self.db, message(1, odd.encode(), subtopic=odd),
                    message(2, id=odd, source=odd))
        for text in (self.call("a"), self.call("a", "id1"),
                     self.call("a", "x", code=3) + self.log):
            self.assertIn("[2J", text)
            self.assertTrue(text.replace("\n", "").isprintable(), ascii(text))

    def test_refuses_arguments_that_contradict_each_other(self):
        for words in ["--source=s"], ["id1", "-f"], [""], ["x" * 60000]:
            self.call("a", *words, code=1)
            self.assertIn("a message's id", self.log)

    @mock.patch.object(messages, "POLL_S", 0)
    def test_follow_yields_each_message_once_even_if_committed_late(self):
        heads = messages.follow(self.db, "a", [], 10)
        for number, late_s in (5, 60), (3, 60), (6, 0), (7, 0), (8, 0):
            self.sql(INSERT % number)
            with mock.patch.object(messages, "LATE_COMMIT_S", late_s):
                self.assertEqual(next(heads)["number"], number)

    @mock.patch("postbag_backend.store.messages.UNINDEXED_ROWS", 1)
    def test_lists_only_recent_rows_until_init_has_added_the_index(self):
        self.sql(DROP)
        scene.store(self.db, message(1), message(2))
        self.assertEqual(self.states("id1"), [("stored", None)])
        self.assertEqual(self.call("a").count("\n"), 1)
        self.assertIn("postbag-backend init", self.log)
        self.call(verb="init")
        self.assertEqual((self.call("a").count("\n"), self.log), (2, ""))


class Sqlite(test_page.OnSqlite, Verb, test_page.Case):
    pass


class Postgresql(test_page.OnPostgresql, Verb, test_page.Case):
    def test_init_prints_the_sql_that_indexes_a_partitioned_table(self):
        self.sql("ALTER TABLE postbag_message RENAME TO old;"
                 "CREATE TABLE postbag_message(LIKE old)"
                 " PARTITION BY RANGE (received_ms);"
                 "CREATE TABLE rest PARTITION OF postbag_message DEFAULT")
        self.call(verb="init")
        self.assertNotIn("tries again", self.log)
        self.sql(self.log.split("`")[1])
        self.call(verb="init")
        self.assertEqual(self.log, "")


class Upgrade(workers.Case):
    """Real workers start on a PostgreSQL that lacks the index."""

    def setUp(self):
        super().setUp()
        self.call("init", "--db", self.url)
        self.server.sql(DROP)

    def begin_build(self):
        """Returns a worker, and a transaction that holds up its build."""
        blocker = self.enterContext(psycopg.connect(self.url))
        blocker.execute(INSERT % 1000)
        worker = self.worker()
        self.wait_count("pg_index WHERE NOT indisvalid", 1)
        return worker, blocker

    def assert_indexes(self, *running):
        for worker in running:
            worker.wait_err("indexed the stored messages")
        self.assertTrue(self.value(message_index.IS_VALID))

    def test_workers_store_during_the_build_and_outlast_its_killed_owner(self):
        first, blocker = self.begin_build()
        self.feed("1")
        self.wait_count("postbag_message", 1)
        first.kill()
        others = self.worker(), self.worker()
        self.feed("2", "3")
        self.wait_count("postbag_message", 3)
        blocker.rollback()
        self.assert_indexes(*others)

    def test_another_worker_replaces_the_index_of_an_aborted_build(self):
        first, blocker = self.begin_build()
        second = self.worker()
        self.value("SELECT pg_terminate_backend(pid)"
                   " FROM pg_stat_progress_create_index")
        first.wait_err("cannot index")
        self.feed("1", "2")
        self.wait_count("postbag_message", 2)
        blocker.rollback()
        self.assert_indexes(second)

    def test_a_worker_stops_without_waiting_for_its_build(self):
        worker, blocker = self.begin_build()
        self.assertEqual(worker.end(), 0)
        blocker.rollback()
        self.call("init", "--db", self.url)
        self.assertTrue(self.value(message_index.IS_VALID))

    def test_behind_a_pooler_messages_are_followed_without_the_index(self):
        self.worker(url=self.pooler()).wait_err("without a pooler")
        follower = self.start("messages", "a", "-f", "--db", self.url,
                              until="no stored message")
        for payload in "first", "second":
            self.feed(payload)
            follower.wait_out(payload)
        self.assertEqual(follower.out().count("\n"), 2)


if __name__ == "__main__":
    rig.main()
