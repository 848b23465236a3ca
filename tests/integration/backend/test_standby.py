# SPDX-License-Identifier: MIT
"""Tests the worker that has neither --alone nor --shared."""
import contextlib
import os
import re
import signal
import sys
import urllib.request
from pathlib import Path
from unittest import mock

import git_history
import rig
import workers

STANDING_BY = "standing by"
OTHER = """INSERT INTO postbag_worker(id, consumer, host, version, started_ms,
  heartbeat_ms) SELECT 'other', 'default', 'elsewhere', version, started_ms,
  heartbeat_ms + 86400000 FROM postbag_worker"""
# A worker for which a heartbeat lasts one second.
IMPATIENT = """
import sys
from postbag_backend.worker import standby
from postbag_backend.cli import main
standby.SILENT_S = 1
sys.exit(main())
"""

FORKS = """
import os, time
def handle(db, message):
    if child := os.fork():
        open("child", "w").write(str(child))
    else:
        time.sleep(60)
        os._exit(0)
"""


class Case(workers.Case):
    def default(self, *words, **options):
        return self.worker(*words, shared=False, **options)

    def second(self, *words, **options):
        second = self.default(*words, until=STANDING_BY, **options)
        self.assertRegex(second.err(), f"{STANDING_BY}.*--shared")
        return second

    def released(self, *words):
        git_history.extract(git_history.LAST, "old", "port/backend")
        with contextlib.chdir("old"):
            return self.default(*words)


class Postgresql(Case):
    def test_restart_loses_nothing(self):
        self.assertEqual(self.default().end(), 0)
        self.feed(*"x" * 100)
        self.default()
        self.wait_count("postbag_message", 100)

    def test_restart_after_a_kill_neither_waits_nor_loses(self):
        for count, url in enumerate((self.url, self.pooler()), 1):
            self.default(url=url).kill()
            self.feed(*"x" * 50)
            worker = self.default(url=url)
            self.wait_count("postbag_message", 50 * count)
            self.assertNotIn(STANDING_BY, worker.err())
            self.assertEqual(worker.end(), 0)

    def test_second_worker_is_ready_and_takes_over_only_after_a_stop(self):
        first, port = self.default(), rig.free_port()
        second = self.second(f"--listen={port}", "--handler=app:store")
        self.feed(*"x" * 20)
        self.wait_count("postbag_message", 20)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"http://127.0.0.1:{port}/ready") as answer:
            self.assertEqual(answer.status, 200)
        self.assertEqual([each["state"] for each in self.workers()],
                         ["running"])
        self.assertEqual(self.value("SELECT handler FROM postbag_setup"), "")
        self.assertEqual(self.second().end(), 0)
        self.assertNotIn("subscribed", second.err())
        self.assertEqual(first.err().count("subscribed"), 1)
        self.assertEqual(first.end(), 0)
        self.feed(*"x" * 20)
        self.wait_count("effect", 20)

    def test_one_of_several_that_start_together_works(self):
        self.call("init", "--db", self.url)
        started = [self.default(until="") for _ in range(4)]

        def are_settled():
            last = [re.findall(f"subscribed|{STANDING_BY}", each.err())[-1:]
                    for each in started]
            return sorted(last) == [[STANDING_BY]] * 3 + [["subscribed"]]
        rig.wait_for(are_settled, "one works")
        self.feed(*"x" * 20)
        self.wait_count("postbag_message", 20)
        self.assertEqual(
            sum(each.err().count("subscribed") for each in started), 1)

    def test_disconnected_worker_gives_way_and_returns(self):
        first = self.default()
        second = self.worker("--alone")
        first.wait_err(STANDING_BY)
        self.feed("x")
        self.wait_count("postbag_message", 1)
        self.assertEqual(self.count("postbag_worker"), 1)
        self.assertEqual(second.err().count("subscribed"), 1)
        self.assertEqual(second.end(), 0)
        self.feed("x")
        self.wait_count("postbag_message", 2)
        self.assertEqual(self.count("postbag_worker"), 1)
        self.assertNotIn("another back end", first.err())

    def test_heartbeat_from_the_future_is_awaited_only_once(self):
        first = self.default()
        self.server.sql(OTHER)
        self.assertEqual(first.end(), 0)
        worker = self.default(program=[sys.executable, "-c", IMPATIENT])
        self.assertIn("worker other on elsewhere", worker.err())

    def test_other_consumers_and_observers_hold_up_nobody(self):
        observer = self.default("--observe")
        self.assertRegex(observer.err(), r"as \S+\.observe-\w+\n")  # shared
        self.default("--observe")
        self.default()
        self.assertEqual(observer.popen.wait(rig.WAIT_S), 2)
        other = self.default("--consumer=a", "--handler=app:store")
        self.assertNotIn(STANDING_BY, other.err())

    def test_shared_workers_run_together(self):
        started = [self.default("--shared") for _ in range(2)]
        self.feed(*"x" * 20)
        self.wait_count("postbag_message", 20)
        self.assertEqual(self.count("postbag_worker"), 2)
        for each in started:
            self.assertNotIn("WARNING: shared", each.err())

    def test_flag_overrides_the_variable_of_the_other_mode(self):
        with mock.patch.dict(os.environ, POSTBAG_BACKEND_ALONE="1"):
            shared = self.default("--shared")
        name = self.value("SELECT name FROM postbag_name")
        self.assertIn(f"as {name}-", shared.err())
        self.assertIn(f"as {name}\n", self.worker("--alone").err())
        self.assertIn("not allowed with", self.call(
            "run", self.mosquitto.uri(), "--alone", "--shared", code=2))

    def test_default_worker_of_the_last_release_is_awaited(self):
        old = self.released()
        new = self.second()
        self.assertEqual(old.end(), 0)
        new.wait_err("subscribed")

    def test_upgrade_and_fallback_lose_nothing(self):
        old = self.released()
        self.feed(*"x" * 20)
        self.assertEqual(old.end(), 0)
        self.feed(*"x" * 20)
        new = self.default()
        self.wait_count("postbag_message", 40)
        new.kill()
        self.feed(*"x" * 20)
        self.released()
        self.wait_count("postbag_message", 60)


class Sqlite(Case):
    def setUp(self):
        super().setUp()
        self.url = "backend.db"

    def test_second_worker_takes_over_after_a_kill(self):
        first, second = self.default(), self.second()
        self.assertEqual(self.second().end(), 0)
        self.assertNotIn("subscribed", second.err())
        first.kill()
        self.feed(*"x" * 20)
        self.rows(20, "SELECT 1 FROM postbag_message")

    def test_forked_child_of_a_handler_does_not_keep_the_lock(self):
        Path("forks.py").write_text(FORKS)
        first = self.worker("--handler=forks:handle")
        self.feed("x")
        self.rows(1, "SELECT 1 FROM postbag_id")
        child = int(Path("child").read_text())
        self.addCleanup(os.kill, child, signal.SIGKILL)
        first.kill()
        self.worker("--handler=forks:handle", "--alone")

    def test_explicit_modes_are_refused_instead(self):
        self.default()
        run = "run", self.mosquitto.uri()
        self.assertIn("already has a worker",
                      self.call(*run, "--alone", code=1))
        self.assertIn("needs PostgreSQL", self.call(*run, "--shared", code=1))


if __name__ == "__main__":
    rig.main()
