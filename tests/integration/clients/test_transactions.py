# SPDX-License-Identifier: MIT
# ctest: quick
"""Tests the Python client on the application's own database connections. A put
must either be atomic with the application's writes, or raise an exception."""
import asyncio
import contextlib
import contextvars
import errno
import functools
import io
import itertools
import os
import signal
import sqlite3
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from concurrent.futures import TimeoutError as FutureTimeout

import aiosqlite
import sqlalchemy
from sqlalchemy import orm

import languages
import pages
import rig
from node_tools import HERE
from test_actions import store

sys.path[:0] = [str(languages.Python.CLIENT.parent), str(HERE.parent / "cli")]
import postbag  # noqa: E402

HAS_AUTOCOMMIT = sys.version_info >= (3, 12)
IMPLICIT = [{}, {"isolation_level": "IMMEDIATE"}]
EXPLICIT = [{"isolation_level": None},
            *[{"autocommit": True}] * HAS_AUTOCOMMIT]
ALWAYS_OPEN = [{"autocommit": False}] * HAS_AUTOCOMMIT
INSERT = "INSERT INTO state VALUES (NULL)"


class State(orm.declarative_base()):
    __tablename__ = "state"
    n = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)


def put(db):
    postbag.put(db, "t", "x")


class Case(languages.Python, languages.Case):
    def setUp(self):
        super().setUp()
        self.db.run("CREATE TABLE state(n INTEGER PRIMARY KEY)")

    def connect(self, path=None, **mode):
        db = sqlite3.connect(path or self.db_path, **mode)
        self.addCleanup(db.close)
        return db

    def assert_both(self, count):
        self.assertEqual((self.count("state"), self.count("outbox")),
                         (count, count))

    def assert_atomic(self, block, body):
        before = self.count("state")
        with contextlib.suppress(KeyError), block() as db:
            body(db)
            raise KeyError
        self.assert_both(before)
        with block() as db:
            body(db)
            self.assert_both(before)
        self.assert_both(before + 1)


class Sqlite3(Case):
    def test_put_is_atomic_as_the_first_statement_of_a_transaction(self):
        for mode in IMPLICIT + ALWAYS_OPEN:
            own = self.connect(**mode)
            self.assert_atomic(lambda: own,
                               lambda db: put(db) or db.execute(INSERT))

    def test_transaction_block_is_atomic_in_each_supported_sqlite3_mode(self):
        for mode in IMPLICIT + EXPLICIT:
            self.assert_atomic(
                lambda: postbag.transaction(self.connect(**mode)),
                lambda db: put(db) or db.execute(INSERT))
        for mode in ALWAYS_OPEN:
            with self.assertRaisesRegex(postbag.Error, "autocommit=False"):
                with postbag.transaction(self.connect(**mode)):
                    pass

    def test_put_outside_a_transaction_is_refused(self):
        for mode in EXPLICIT:
            with self.connect(**mode) as db:
                self.assertRaisesRegex(postbag.Error, "needs a", put, db)
        self.assert_both(0)

    def test_transaction_block_commits_nothing_after_a_manual_rollback(self):
        for rest in put, lambda db: db.execute(INSERT):
            with self.assertRaisesRegex(postbag.Error, "transaction"):
                with postbag.transaction(self.connect()) as db:
                    db.rollback()
                    rest(db)
        self.assert_both(0)

    def test_first_put_succeeds_if_another_writer_commits_just_before(self):
        db = self.connect()
        db.execute("BEGIN")
        other = [INSERT]
        db.set_trace_callback(lambda sql: "INTO outbox" in sql and other
                              and self.db.run(other.pop()))
        put(db)
        db.commit()
        self.assert_both(1)

    def test_put_does_not_change_last_insert_rowid(self):
        db = self.connect()
        for rowid in 500, 0, -2**63, 2**63 - 1:
            db.execute("INSERT INTO state VALUES (?)", (rowid,))
            put(db)
            self.assertRaises(postbag.Error, postbag.put, db, "#", "x")
            self.assertEqual(db.execute("SELECT last_insert_rowid()")
                             .fetchall(), [(rowid,)])
            db.commit() if rowid == 0 else db.rollback()

    def test_first_put_does_not_abort_a_running_select(self):
        for _ in range(3):
            self.db.run(INSERT)
        with postbag.transaction(self.connect()) as db:
            for _ in db.execute("SELECT (SELECT count(*) FROM state"
                                " WHERE n < s.n) FROM state AS s"):
                put(db)
        self.assert_both(3)

    def test_put_works_on_a_connection_that_forbids_sql_attach(self):
        with self.connect() as db:
            db.set_authorizer(lambda action, *_: sqlite3.SQLITE_DENY * (
                action == sqlite3.SQLITE_ATTACH))
            db.execute(INSERT)
            put(db)
        self.assert_both(1)

    def test_inbox_works_on_an_in_memory_database(self):
        db = self.connect(":memory:")
        db.executescript(subprocess.check_output(
            [rig.COMMAND, "init", "--sql"], text=True))
        with db:
            db.execute("INSERT INTO inbox(consumer, id, received_ms,"
                       " content_hash) VALUES ('a', 'c1', 0, zeroblob(32))")
        self.assertTrue(postbag.Inbox(db).on("a", lambda _: put(db)).step())
        self.assertEqual(db.execute("SELECT state FROM inbox, outbox")
                         .fetchall(), [("done",)])

    def test_put_works_without_the_boot_id_and_boot_clock_of_linux(self):
        subprocess.check_output([
            *self.PROGRAM, "-c", "import pathlib, postbag, sys, time\n"
            "pathlib.Path.read_text = lambda *_: open('')\n"
            "del time.CLOCK_BOOTTIME\n"
            "with postbag.transaction(postbag.connect(sys.argv[1])) as db:"
            " postbag.put(db, 't', 'x')", self.db_path], env=self.env)
        self.assertEqual(self.db.rows("SELECT boot, mono_ms FROM outbox"),
                         [(None, None)])

    def test_python_and_c_use_the_same_boot_id_and_clock_under_seccomp(self):
        os.environ["POSTBAG"] = rig.COMMAND
        import test_boot_state as boot
        in_c = [rig.COMMAND, "put", self.db_path, "t", "-m", "x"]
        in_python = [
            *self.PROGRAM, "-c", "import postbag, sys\n"
            "with postbag.transaction(postbag.connect(sys.argv[1])) as db:"
            " postbag.put(db, 't', 'x')", self.db_path]
        actions = [boot.ALLOW, boot.FAIL, boot.FAIL | errno.EPERM, boot.KILL]
        for action in [None] + (actions if boot.CALLS else []):
            for command in in_c, in_python, in_c:
                subprocess.check_output(
                    command, env=self.env,
                    preexec_fn=action and boot.filter_clock_calls(action))
            boots, times = zip(*self.db.rows(
                "SELECT boot, mono_ms FROM outbox ORDER BY seq")[-3:])
            marks = {(one[:8], len(one) == 9) for one in boots}
            self.assertEqual(len(marks), 1, boots)
            self.assertEqual(list(times), sorted(times))


class Handlers(Case):
    """A handler cannot end its transaction, although the connection keeps its
    compiled statements from one command to the next."""

    def setUp(self):
        super().setUp()
        self.ids = itertools.count()
        self.use(postbag.connect(self.db_path))

    def use(self, db):
        self.addCleanup(db.close)
        self.own = db
        self.inbox = postbag.Inbox(db).on("commands", self.handler)

    def handler(self, _):
        self.own.execute(INSERT)
        self.body(self.own)

    def handle(self, body=lambda db: None):
        """Returns the command's error, and the number of committed rows."""
        self.body, id, before = body, next(self.ids), self.count("state")
        store(self.db, id)
        with contextlib.redirect_stderr(io.StringIO()):
            self.assertTrue(self.inbox.step())
        error = self.db.value("SELECT error FROM inbox WHERE id = ?", id)
        self.db.run("DELETE FROM inbox")
        return error, self.count("state") - before

    def assert_refused(self, body):
        error, rows = self.handle(body)
        self.assertRegex(error or "", "must not begin, commit or roll back")
        self.assertEqual(rows, 0)

    def warm_up(self):
        for _ in range(3):
            self.assertEqual(self.handle(), (None, 1))

    def test_handler_cannot_end_its_transaction_by_a_cached_statement(self):
        def block(db):
            with db:
                pass

        ways = [block, lambda db: db.commit(), lambda db: db.rollback(),
                lambda db: db.executescript("SELECT 1"),
                lambda db: setattr(db, "isolation_level", None),
                *(lambda db, sql=sql: sqlite3.Cursor(db).execute(sql)
                  for sql in ("COMMIT", "END", "ROLLBACK"))]
        for db in self.own, self.connect(isolation_level=None):
            self.use(db)
            for way, is_cached in itertools.product(ways, (False, True)):
                self.warm_up()
                if is_cached:
                    db.execute("BEGIN")
                    way(db)
                    db.rollback()
                    with postbag.transaction(db):
                        pass
                self.assert_refused(way)

    def test_release_of_a_savepoint_in_a_handler_commits_nothing(self):
        def release(db):
            db.execute("SAVEPOINT mine")
            db.execute("RELEASE mine")
            raise KeyError("later")

        self.warm_up()
        self.assertEqual(self.handle(release), ("KeyError: 'later'", 0))

    def test_handler_cannot_begin_again_after_a_conflict_has_rolled_back(self):
        def begin_again(db):
            with contextlib.suppress(sqlite3.IntegrityError):
                db.execute("INSERT OR ROLLBACK INTO state VALUES (0), (0)")
            with postbag.transaction(db):
                db.execute(INSERT)

        self.warm_up()
        self.assert_refused(begin_again)

    def test_own_authorizer_holds_until_a_handler_runs(self):
        self.warm_up()
        self.own.set_authorizer(lambda action, *_: sqlite3.SQLITE_DENY * (
            action == sqlite3.SQLITE_INSERT))
        self.assertRaisesRegex(sqlite3.Error, "not authorized",
                               self.own.execute, INSERT)
        self.assert_refused(lambda db: db.commit())
        self.assertEqual(self.handle(
            lambda db: db.set_authorizer(lambda *_: sqlite3.SQLITE_DENY)),
            (None, 1))
        self.assert_refused(lambda db: db.commit())

    def python_calls(self, work):
        calls = []
        sys.setprofile(lambda frame, event, _: event == "call"
                       and calls.append(frame.f_code.co_name))
        try:
            work()
        finally:
            sys.setprofile(None)
        return calls

    def test_compiling_outside_a_handler_cannot_swallow_an_interrupt(self):
        self.warm_up()
        self.assertEqual(self.python_calls(functools.partial(
            self.own.execute, "SELECT max(n) FROM state")), [])

    def test_statements_of_a_handler_are_not_compiled_for_each_command(self):
        def count_callbacks(db):
            counts.append(len(self.python_calls(
                functools.partial(db.execute, "DELETE FROM state WHERE 0"))))

        counts = []
        self.warm_up()
        for _ in range(3):
            self.assertEqual(self.handle(count_callbacks), (None, 1))
            with postbag.transaction(self.own):
                put(self.own)
        self.assertEqual([count > 0 for count in counts], [True, False, False])


class Async(Case):
    def test_aiosqlite_is_refused(self):
        async def main():
            async with aiosqlite.connect(self.db_path) as db:
                await db.execute(INSERT)
                for call in put, postbag.Inbox, postbag.transaction(db)(id):
                    self.assertRaisesRegex(TypeError, "async", call, db)
        asyncio.run(main())

    def test_async_session_is_refused(self):
        from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

        async def main():
            engine = create_async_engine(f"sqlite+aiosqlite:///{self.db_path}")
            try:
                async with AsyncSession(engine) as session:
                    for db in session, await session.connection():
                        self.assertRaisesRegex(TypeError, "async", put, db)
                    with self.assertRaisesRegex(TypeError, "async"):
                        await session.run_sync(put)
            finally:
                await engine.dispose()
        asyncio.run(main())

    def test_transaction_decorator_refuses_an_async_function(self):
        db = self.connect()
        decorate = postbag.transaction(db)
        self.assertRaisesRegex(TypeError, "async", decorate, asyncio.sleep)
        both = decorate(lambda: put(db) or db.execute(INSERT))
        both()
        both()
        self.assert_both(2)

    def test_unrelated_asyncio_task_cannot_join_an_open_transaction(self):
        db = self.connect()

        async def write():
            with postbag.transaction(db):
                db.execute(INSERT)
                put(db)

        async def main():
            unrelated = asyncio.create_task(write())
            with postbag.transaction(db):
                await asyncio.create_task(write())
            with self.assertRaisesRegex(postbag.Error, "another async task"):
                await unrelated
            await write()
        asyncio.run(main())
        self.assert_both(2)

    def test_task_of_an_ended_transaction_cannot_join_a_later_one(self):
        db = self.connect()

        async def late():
            put(db)

        async def other():
            with postbag.transaction(db):
                await asyncio.sleep(0)

        async def main():
            first = asyncio.create_task(other())
            with postbag.transaction(db):
                second = asyncio.create_task(late())
            with self.assertRaisesRegex(postbag.Error, "another async task"):
                await asyncio.gather(first, second)
        asyncio.run(main())
        self.assert_both(0)

    def test_callback_cannot_join_the_transaction_of_a_waiting_task(self):
        db, errors = self.connect(), []

        async def main():
            loop = asyncio.get_running_loop()
            loop.set_exception_handler(
                lambda _, facts: errors.append(facts["exception"]))
            loop.call_soon(put, db)
            with postbag.transaction(db):
                await asyncio.sleep(0)
        asyncio.run(main())
        self.assertRegex(str(errors), "another async task")
        self.assert_both(0)

    def test_blocks_of_tasks_inside_a_transaction_cannot_overlap(self):
        db = self.connect(isolation_level=None)

        async def write():
            with postbag.transaction(db):
                db.execute(INSERT)
                await asyncio.sleep(0)
                put(db)

        async def siblings():
            with postbag.transaction(db):
                await asyncio.gather(write(), write())

        async def unfinished():
            with postbag.transaction(db):
                asyncio.create_task(write())
                await asyncio.sleep(0)

        for main in siblings, unfinished:
            with self.assertRaisesRegex(postbag.Error, "another async task"):
                asyncio.run(main())
            self.assert_both(0)
        asyncio.run(write())
        self.assert_both(1)


class Threads(Case):
    def shared(self, **mode):
        return self.connect(check_same_thread=False, **mode)

    def in_thread(self, function, *values):
        with ThreadPoolExecutor() as pool:
            return pool.submit(function, *values).result()

    def test_threads_that_share_a_connection_take_turns(self):
        def write(db, thread):
            for n in range(25):
                with contextlib.suppress(KeyError), postbag.transaction(db):
                    db.execute(INSERT)
                    with postbag.transaction(db):
                        put(db)
                    if thread % 2:
                        raise KeyError

        for done, mode in enumerate(IMPLICIT + EXPLICIT, 1):
            db = self.shared(timeout=rig.WAIT_S, **mode)
            db.execute("PRAGMA synchronous = OFF")
            with ThreadPoolExecutor(8) as pool:
                list(pool.map(write, [db] * 8, range(8)))
            self.assert_both(100 * done)

    def test_second_thread_waits_no_longer_than_the_busy_timeout(self):
        db = self.shared(timeout=0.05)
        with postbag.transaction(db):
            db.execute(INSERT)
            with self.assertRaisesRegex(sqlite3.OperationalError,
                                        "is locked.*its own connection"):
                self.in_thread(postbag.transaction(db)(put), db)
            put(db)
        self.in_thread(postbag.transaction(db)(lambda: None))
        self.assert_both(1)

    def test_put_does_not_join_the_transaction_of_another_thread(self):
        pool = ThreadPoolExecutor(1)
        self.addCleanup(pool.shutdown)
        pool.submit(int).result()
        for mode in IMPLICIT + EXPLICIT:
            with postbag.transaction(self.shared(**mode)) as db:
                self.assertRaisesRegex(postbag.Error, "another thread",
                                       pool.submit(put, db).result)
        self.assert_both(0)

    def test_thread_that_is_started_in_a_block_may_put_in_it(self):
        with postbag.transaction(self.shared()) as db:
            db.execute(INSERT)
            self.in_thread(put, db)
        self.assert_both(1)

    def test_signal_handler_waits_for_the_lock_like_the_code_it_stops(self):
        db, other = self.connect(timeout=rig.WAIT_S), self.shared()
        write = postbag.transaction(db)(lambda: put(db) or db.execute(INSERT))

        def on_alarm(*_):
            release = threading.Timer(0.15, other.rollback)
            release.start()
            self.addCleanup(release.join)
            write()

        self.addCleanup(signal.signal, signal.SIGALRM,
                        signal.signal(signal.SIGALRM, on_alarm))
        other.execute("BEGIN IMMEDIATE")
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        write()
        self.assert_both(2)

    def test_transaction_can_be_handed_to_another_thread(self):
        db = self.shared()

        def dependency():  # as in FastAPI, where any thread runs each part
            with postbag.transaction(db):
                yield db.execute(INSERT)

        parts = dependency()
        self.in_thread(next, parts)
        put(db)
        self.in_thread(list, parts)
        with postbag.transaction(db):
            db.execute(INSERT)
            self.in_thread(contextvars.copy_context().run, put, db)

        async def main():
            with postbag.transaction(db):
                db.execute(INSERT)
                await asyncio.to_thread(postbag.transaction(db)(put), db)
        asyncio.run(main())
        self.assert_both(3)

    def test_block_inside_a_generators_transaction_is_told_the_remedy(self):
        db = self.shared(timeout=0.01)

        def dependency():
            with postbag.transaction(db):
                yield db.execute(INSERT)

        parts = dependency()
        self.in_thread(next, parts)
        with self.assertRaisesRegex(sqlite3.OperationalError,
                                    "is locked: .*generator.*only put"):
            postbag.transaction(db)(put)(db)
        put(db)
        self.in_thread(list, parts)
        self.assert_both(1)

    def test_manuals_fastapi_dependency_allows_a_block_on_another_thread(self):
        code = pages.only_block("docs/guides/existing-application.md",
                                "### FastAPI", "py")
        names = {}
        exec(code.replace("gateway.db", str(self.db_path)), names)

        def request():
            parts, given = names["get_db"](), []
            self.in_thread(lambda: given.append(next(parts)))
            db, = given
            with postbag.transaction(db):
                db.execute(INSERT)
                put(db)
            return parts

        self.in_thread(request().close)
        self.assert_both(0)
        self.in_thread(list, request())
        self.assert_both(1)

    def test_inbox_takes_turns_with_other_threads(self):
        db, stop = self.shared(timeout=rig.WAIT_S), threading.Event()
        inbox = postbag.Inbox(db).on("a", lambda _: put(db))
        with ThreadPoolExecutor() as pool:
            try:
                with postbag.transaction(db):
                    running = pool.submit(inbox.run, stop)
                    db.execute(INSERT)
                    db.execute(
                        "INSERT INTO inbox(consumer, id, received_ms,"
                        " content_hash) VALUES ('a', 'c1', 0, zeroblob(32))")
                    self.assertRaises(FutureTimeout, running.result, 0.2)
                self.wait_done(1)
            finally:
                stop.set()
            running.result()
        self.assert_both(1)


class SqlAlchemy(Case):
    def engine(self, **options):
        engine = sqlalchemy.create_engine(f"sqlite:///{self.db_path}",
                                          **options)
        self.addCleanup(engine.dispose)
        return engine

    def guided_engine(self):
        engine = self.engine()
        sqlalchemy.event.listen(
            engine, "begin", lambda db: db.exec_driver_sql("BEGIN IMMEDIATE"))
        return engine

    def test_put_is_refused_in_a_savepoint_whose_release_would_commit(self):
        engine = self.engine()
        for block in engine.begin, orm.sessionmaker(engine).begin:
            with self.assertRaisesRegex(postbag.Error, "listener"):
                with block() as db, db.begin_nested():
                    put(db)
        self.assert_both(0)

    def test_put_in_a_savepoint_is_undone_with_a_real_transaction(self):
        def body(session):
            with session.begin_nested():
                put(session)
            session.add(State())

        for engine in self.guided_engine(), *(
                self.engine(connect_args=mode) for mode in ALWAYS_OPEN):
            self.assert_atomic(orm.sessionmaker(engine).begin, body)

    def test_put_commits_together_with_unflushed_orm_objects(self):
        for mode in IMPLICIT + ALWAYS_OPEN:
            for target in (
                    lambda s: s, lambda s: orm.scoped_session(lambda: s),
                    lambda s: s.connection(),
                    lambda s: s.connection().connection,
                    lambda s: s.connection().connection.driver_connection):
                self.assert_atomic(
                    orm.sessionmaker(self.engine(connect_args=mode)).begin,
                    lambda s: s.add(State()) or put(target(s)))

    def test_put_works_in_a_flush_hook_and_a_savepoint_of_an_orm_session(self):
        with orm.Session(self.guided_engine()) as session, session.begin():
            sqlalchemy.event.listen(session, "before_flush",
                                    lambda *_: put(session))
            session.add(State())
            with contextlib.suppress(KeyError), session.begin_nested():
                put(session)
                raise KeyError
        self.assert_both(1)

    def test_put_is_atomic_on_a_sqlalchemy_connection(self):
        self.assert_atomic(self.engine().begin,
                           lambda db: put(db) or db.exec_driver_sql(INSERT))
        with self.engine(future=True).connect() as db:
            put(db)
            db.commit()
        self.assertEqual(self.count("outbox"), 2)

    def test_put_is_refused_in_sqlalchemy_autocommit_mode(self):
        blocks = [self.engine(isolation_level="AUTOCOMMIT").begin]
        if sqlalchemy.__version__.startswith("1."):
            blocks += [self.engine().connect,
                       orm.sessionmaker(self.engine(), autocommit=True)]
        for block in blocks:
            with block() as db:
                self.assertRaisesRegex(postbag.Error, "needs a", put, db)
        self.assertRaisesRegex(TypeError, "Engine", put, self.engine())
        self.assert_both(0)


if __name__ == "__main__":
    rig.main()
