# SPDX-License-Identifier: MIT
# ctest: Messages Starts Postgresql
# ctest: Messages NAME=backend_clone_paho2 VIA=with_paho2.py
"""A worker on a copy of the database yields to the original's worker, and
takes over by itself if there is none."""
import contextlib
import sqlite3
import sys
import urllib.request
from pathlib import Path

import backend  # noqa: F401
import rig
import workers
from postbag_backend.cli.verbs import open_database

YIELDING = "may be a copy"
# A worker with other constants.
TUNED = """
import sys
from postbag_backend.cli import main
from postbag_backend.worker import loop, trial
%s
sys.exit(main())
"""
# A trial ends when it fails, so a long one costs no time.
PATIENT = "trial.TRIAL_S = 12"
CONNECTED = "New client connected"


def tuned(*settings):
    return [sys.executable, "-c", TUNED % "\n".join(settings)]


class Case(workers.Case):
    def start_on(self, place, *words, **options):
        return self.worker(*words, url=place, shared=False, **options)

    def clone(self):
        return self.start_on(self.copy, until=YIELDING, program=tuned(PATIENT))

    def read(self, place, sql):
        with contextlib.closing(open_database(place, False)) as db, \
                db.transaction(write=False):
            return [each for each, in db.run(sql)]

    def stored(self, place):
        return self.read(
            place, "SELECT payload FROM postbag_message ORDER BY number")

    def wait_stored(self, place, payloads):
        rig.wait_for(lambda: len(self.stored(place)) >= len(payloads),
                     "all messages are stored", interval=0.05)
        self.assertEqual(self.stored(place), [each.encode()
                                              for each in payloads])

    def back_up(self, *words, **options):
        """The original's worker has run, and is stopped."""
        self.assertEqual(self.start_on(self.url, *words, **options).end(), 0)
        self.make_copy()


class OnSqlite(Case):
    def setUp(self):
        super().setUp()
        self.url, self.copy = "live.db", "copy.db"

    def make_copy(self):
        with contextlib.closing(sqlite3.connect(self.url)) as db:
            db.execute("VACUUM INTO ?", [self.copy])
        Path(f"{self.copy}-seal").touch()


class Messages(OnSqlite):
    def test_clone_takes_nothing_and_takes_over_after_the_original(self):
        """The broker has unacknowledged messages for each trial."""
        self.back_up()
        live, port = self.start_on(self.url), rig.free_port()
        live.pause()
        self.feed(*"x" * 50)
        before = self.mosquitto.err().count(CONNECTED)
        clone = self.start_on(
            self.copy, f"--listen={port}", until="",
            program=tuned("trial.TRIAL_S = 6", "trial.FIRST_PAUSE_S = 2",
                          "trial.LONGEST_PAUSE_S = 8"))
        self.mosquitto.wait_err(CONNECTED, before + 1)
        live.resume()
        clone.wait_err(YIELDING, 2)
        self.feed(*"y" * 50)
        self.wait_stored(self.url, "x" * 50 + "y" * 50)
        self.assertEqual(self.stored(self.copy), [])
        # Otherwise a rolling deployment would never stop the original.
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        opener.open(f"http://127.0.0.1:{port}/ready").close()
        self.assertEqual(live.end(), 0)
        clone.wait_err("subscribed")
        self.feed("z")
        rig.wait_for(lambda: b"z" in self.stored(self.copy),
                     "the copy has the message", interval=0.05)

    def test_clone_yields_over_tls_with_mqtt_3_and_a_full_socket(self):
        """The end of the connection is stuck behind the unread messages."""
        self.call(program=["sh", f"{rig.HERE}/certificates.sh"])
        port = rig.free_port()
        self.mosquitto = self.keep(rig.DefaultBroker(self.folder, "tls", [
            f"listener {port} 127.0.0.1", "certfile server.pem",
            "keyfile server.key"]))
        words = "--ca-file=ca.pem", "--mqtt-version=3.1.1"
        uri = f"mqtts://localhost:{port}"
        self.back_up(*words, uri=uri)
        payloads = [f"{number:01000000}" for number in range(12)]
        self.feed(*payloads)
        clone = self.start_on(self.copy, *words, uri=uri, until="",
                              program=tuned(PATIENT))
        self.mosquitto.wait_err("Sending PUBLISH", 2)
        self.start_on(self.url, *words, uri=uri)
        clone.wait_err(YIELDING)
        self.wait_stored(self.url, payloads)

    def test_restore_loses_nothing_that_the_broker_has_queued(self):
        """It has begun while the broker was away, and includes QoS 0."""
        self.mosquitto = self.keep(rig.DefaultBroker(self.folder, "keeping", [
            "queue_qos0_messages true", "persistence true",
            f"persistence_location {self.folder}/"]))
        self.back_up()
        for payload, qos in zip("abcd", "0101"):
            self.publish(self.mosquitto, "gw/a/data", payload, "-q", qos)
        self.mosquitto.end()
        worker = self.start_on(self.copy, until="cannot use the broker")
        self.mosquitto.restart()
        self.wait_stored(self.copy, "abcd")
        worker.wait_err("subscribed")
        self.assertNotIn(YIELDING, worker.err())


class Starts(OnSqlite):
    def test_clone_yields_again_after_a_stop_and_after_recover(self):
        """The original must not back off from these interruptions."""
        self.back_up()
        self.start_on(self.url, program=tuned("loop.RETRY_GROWTH = 100"))
        for count in range(1, 4):
            self.assertEqual(self.clone().end(), 0)
            self.feed("x")
            self.wait_stored(self.url, "x" * count)
            if count == 2:
                self.call("recover", "--timeout=0.001", "--db", self.copy,
                          code=6)

    def test_restart_of_the_broker_is_not_taken_for_the_original(self):
        self.back_up()
        before = self.mosquitto.err().count("Sending CONNACK")
        worker = self.start_on(self.copy, until="", program=tuned(PATIENT))
        self.mosquitto.wait_err("Sending CONNACK", before + 1)
        self.mosquitto.wait_err("Received PINGREQ")
        self.mosquitto.end()
        worker.wait_err("cannot use the broker")
        self.mosquitto.restart()
        worker.wait_err("subscribed")
        self.assertNotIn(YIELDING, worker.err())

    def test_clone_yields_although_only_a_proxy_reaches_the_broker(self):
        self.back_up()
        self.start_on(self.url)
        self.start_on(self.copy, until=YIELDING, program=tuned(
            PATIENT, "trial._is_listening = lambda _: False"))

    def test_each_consumer_has_its_own_trial(self):
        other = "--consumer=other", "--handler=app:store"
        self.start_on(self.url, *other).end()
        self.back_up()
        self.start_on(self.url)
        self.start_on(self.copy, *other, program=tuned("trial.TRIAL_S = 0"))
        self.clone()

    def test_signal_ends_a_trial_and_only_a_break_causes_one(self):
        endless = tuned("trial.TRIAL_S = 600")
        self.back_up()
        self.feed("x")
        worker = self.start_on(self.copy, until="", program=endless)
        self.mosquitto.wait_err("Sending PUBLISH")
        self.assertEqual(worker.end(), 0)
        self.assertNotIn("unfinished", worker.err())
        worker = self.start_on(self.copy, program=tuned("trial.TRIAL_S = 0"))
        self.wait_stored(self.copy, "x")
        self.assertEqual(worker.end(), 0)
        self.start_on(self.copy, program=endless)


class Postgresql(Case):
    def make_copy(self):
        self.server.sql("CREATE DATABASE copy TEMPLATE postgres", "template1")
        self.addCleanup(self.server.sql, "DROP DATABASE copy (FORCE)")
        self.copy = self.server.url("copy")

    def test_clone_leaves_all_messages_to_the_original(self):
        self.back_up()
        self.start_on(self.url)
        self.clone()
        self.feed(*"x" * 20)
        self.wait_stored(self.url, "x" * 20)
        self.assertEqual(self.read(self.copy, "SELECT 1 FROM postbag_break"),
                         [])

    def test_loser_of_two_trials_on_one_database_becomes_its_standby(self):
        """It does not wait for the end of its pause."""
        self.back_up()
        before = self.mosquitto.err().count(CONNECTED)
        first = self.start_on(self.copy, until="", program=tuned(
            PATIENT, "trial.FIRST_PAUSE_S = 600"))
        self.mosquitto.wait_err(CONNECTED, before + 1)
        second = self.start_on(self.copy)
        first.wait_err("standing by")
        self.assertEqual(second.end(), 0)
        self.feed("x")
        self.wait_stored(self.copy, "x")


if __name__ == "__main__":
    rig.main()
