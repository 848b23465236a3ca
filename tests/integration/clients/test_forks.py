# SPDX-License-Identifier: MIT
"""Tests that the Python client refuses a commit that a fork has made unsafe,
or else stores it.  Each program runs in its own process."""
import textwrap
from pathlib import Path

import languages
import rig

PRELUDE = '''
import multiprocessing, os, sqlite3, subprocess, sys, threading
import postbag

PATH = sys.argv[1]

def ours():
    return postbag.connect(PATH)

def own():
    db = sqlite3.connect(PATH)
    db.execute("SELECT * FROM outbox_meta").fetchall()
    return db

def block(db):
    with postbag.transaction(db):
        postbag.put(db, "t", "x")

def plain(db):
    with db:
        postbag.put(db, "t", "x")

def report(action):
    try:
        action()
        print("stored", flush=True)
    except postbag.Error as error:
        assert "before you fork" in str(error), error
        print("refused", flush=True)

def visit():
    """Another process deletes the WAL if it seems to be the last user."""
    subprocess.run([os.environ["POSTBAG_COMMAND"], "verify", PATH], check=True,
                   stdout=subprocess.DEVNULL)
    subprocess.run([sys.executable, "-c", "import sqlite3, sys\\n"
                    "db = sqlite3.connect(sys.argv[1])\\n"
                    "db.execute('SELECT 1 FROM outbox_meta').fetchall()\\n"
                    "db.close()", PATH], check=True)

def fork(child, parent=lambda: None):
    """`child` gets a function that lets `parent` run, and waits for it."""
    context = multiprocessing.get_context("fork")
    here, there = context.Pipe()
    process = context.Process(
        target=child, args=[lambda: there.send(0) or there.recv()])
    process.start()
    if here in multiprocessing.connection.wait([here, process.sentinel]):
        parent()
        here.send(0)
    process.join()
    assert process.exitcode == 0
'''
DJANGO = '''
import django.conf
django.conf.settings.configure(DATABASES={"default": {
    "ENGINE": "django.db.backends.sqlite3", "NAME": PATH}})
from django.db import connection, transaction
def write():
    with transaction.atomic():
        postbag.put(connection, "t", "x")
close = connection.close
'''
SQLALCHEMY = '''
import sqlalchemy.orm
engine = sqlalchemy.create_engine("sqlite:///" + PATH,
                                  poolclass=sqlalchemy.pool.QueuePool)
def write():
    with sqlalchemy.orm.Session(engine) as session, session.begin():
        postbag.put(session, "t", "x")
close = engine.dispose
'''


class Forks(languages.Python, languages.Case):
    def setUp(self):
        super().setUp()
        self.runs = 0

    def check(self, code, expected):
        """The test has no connection meanwhile, which would keep the WAL."""
        before = self.count("outbox")
        self.db.connection.close()
        self.runs += 1
        script = Path(self.folder, "forks.py")
        script.write_text(PRELUDE + textwrap.dedent(code))
        app = self.start(script, self.db_path, name=f"app{self.runs}")
        self.assertEqual(app.popen.wait(rig.WAIT_S), 0, app.err())
        self.db = self.database()
        self.assertEqual(
            (app.out().split(), self.count("outbox") - before),
            (expected.split(), expected.count("stored")), code + app.err())
        self.assertEqual(self.db.value("PRAGMA integrity_check"), "ok")

    def test_inherited_connection_is_refused_and_the_parent_goes_on(self):
        self.check("""
            db = ours()
            inbox = postbag.Inbox(db).on("a", print)
            def child(_):
                report(lambda: block(db))
                report(lambda: postbag.put(db, "t", "x"))
                report(inbox.step)
            fork(child)
            report(lambda: block(db))""", "refused refused refused stored")

    def test_child_is_refused_once_the_parent_has_closed(self):
        for write in ("block(db)", "plain(db)", "block(ours())",
                      "plain(own())"):
            self.check(f"""
                db = own()
                report(lambda: block(db))
                fork(lambda wait: (wait(), report(lambda: {write})),
                     db.close)""", "stored refused")

    def test_child_is_refused_if_another_process_has_a_new_wal(self):
        self.check("""
            db = ours()
            def parent():
                global db
                db.close()
                db = ours()
                for _ in range(5):
                    report(lambda: block(db))
            report(lambda: block(db))
            fork(lambda wait: (wait(), report(lambda: block(ours()))),
                 parent)""", "stored " * 6 + "refused")

    def test_child_that_began_beside_its_parent_may_outlast_it(self):
        for connect, write in (("ours()", "block"), ("own()", "plain"),
                               ("db", "plain"), ("db", "block")):
            self.check(f"""
                db = own()
                def child(wait):
                    mine = {connect}
                    report(lambda: {write}(mine))
                    wait()
                    report(lambda: {write}(mine))
                fork(child, lambda: (db.close(), visit()))""", "stored stored")

    def test_parent_may_close_during_the_first_transaction_of_a_child(self):
        self.check("""
            db = own()
            def write(wait):
                with own() as mine:
                    postbag.put(mine, "t", "x")
                    wait()
            fork(lambda wait: report(lambda: write(wait)), db.close)
            """, "stored")

    def test_transaction_that_was_open_at_the_fork_stays_the_parents(self):
        self.check("""
            db = own()
            def write():
                with postbag.transaction(db):
                    postbag.put(db, "t", "x")
                    if os.fork():
                        os.wait()
            report(write)""", "refused stored")
        self.check("""
            db = own()
            postbag.put(db, "t", "x")
            fork(lambda _: report(lambda: plain(db)))
            report(db.commit)""", "refused stored")

    def test_daemon_stores_its_commits_or_is_refused(self):
        for step, expected in (("pass", "stored stored"),
                               ("os.closerange(3, 99)", "refused refused")):
            self.check(f"""
                ended, alive = os.pipe()
                os.dup2(alive, 100)
                os.close(alive)
                def start(_):
                    db = ours()
                    if os.fork():
                        os._exit(0)
                    os.setsid()
                    {step}
                    report(lambda: block(ours()))
                    visit()
                    report(lambda: block(ours()))
                fork(start)
                os.close(100)
                os.read(ended, 1)""", expected)

    def test_safe_ways_to_start_processes_keep_working(self):
        self.check("""
            write = lambda _: report(lambda: block(ours()))
            fork(write)
            db = ours()
            db.close()
            fork(write)
            db = ours()
            fork(lambda wait: (db.close(), wait(), write(0)), db.close)
            db = ours()
            with postbag.transaction(db):
                fork(lambda _: None)
                subprocess.run(["true"], preexec_fn=os.setsid)
                report(lambda: postbag.put(db, "t", "x"))""", "stored " * 4)

    def test_workers_of_a_pre_fork_server_with_django_or_sqlalchemy(self):
        for framework in DJANGO, SQLALCHEMY:
            self.check(framework + textwrap.dedent("""
                report(write)
                fork(lambda wait: (report(write), wait(), report(write)),
                     lambda: (close(), visit()))
                report(write)
                fork(lambda wait: (wait(), report(write), close(),
                                   report(write)), close)"""),
                       "stored stored stored stored refused stored")

    def test_connection_in_exclusive_locking_mode_is_not_refused(self):
        self.check("""
            db = sqlite3.connect(PATH)
            db.execute("PRAGMA locking_mode = EXCLUSIVE")
            report(lambda: plain(db))
            db.close()
            db = sqlite3.connect(f"file:{PATH}?vfs=unix-excl", uri=True)
            report(lambda: block(db))""", "stored stored")


if __name__ == "__main__":
    rig.main()
