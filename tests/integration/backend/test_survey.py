# SPDX-License-Identifier: MIT
# ctest: VIA=with_paho2.py
# ctest: Workers prove NAME=backend_survey_paho1
"""Tests what a worker learns from retained health reports."""
import logging
import tempfile
import unittest
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from unittest import mock

import backend
import faultproxy
import mqttwire
import rig
import workers
from postbag_backend.protocol.topics import Topics
from postbag_backend.store.commands import dispatch
from postbag_backend.worker import prune, survey
from samples import bare, health, message
from test_tables import Tables

ONLINE = "postbag_presence WHERE online"


def report(age_s=0, gateway="a", **more):
    time = (datetime.now(UTC) - timedelta(seconds=age_s)).isoformat()
    return replace(health(gateway=gateway, **{"time": time, **more}),
                   retained=True)


def will(gateway="a"):
    return replace(health("offline", gateway), retained=True)


def live(publish):
    return replace(publish, retained=False)


class Rules(Tables):
    def online(self):
        return self.sql(f"SELECT name FROM {ONLINE}")

    def test_missed_report_counts_from_its_own_time(self):
        self.receive(live(will()))
        self.receive(report(800))
        self.assertEqual(self.online(), ["a"])
        self.later(101)
        self.assertEqual(self.online(), [])

    def test_missed_will_counts_soon_after_a_stopped_workers_report(self):
        self.receive(live(report()), worker="stopped")
        self.receive(will())
        self.assertEqual(self.online(), [])

    def test_will_is_old_if_the_gateway_has_gone_on_without_reports(self):
        self.receive(live(report()), live(will()))
        self.sql("UPDATE postbag_report SET reported_ms = {now} - 901000")
        self.later(901)
        self.receive(message(1), message(1, gateway="b"))
        self.receive(will(), will("b"))
        self.assertCountEqual(self.online(), ["a", "b"])

    def test_known_report_is_no_sign_of_life(self):
        for each in (report(), report(-9999, "ahead"),
                     report(0, "unset", time="1970-01-01T00:00:09Z"),
                     report(0, "odd", time=[1])):
            self.receive(each)
            self.assertEqual(len(self.online()), 1)
            self.later(901)
            self.receive(each)
            self.assertEqual(self.online(), [])

    def test_report_from_before_the_stored_one_is_ignored(self):
        self.receive(live(report(pending=2)), live(will()))
        self.receive(report(60, pending=1))
        self.assertEqual(
            self.sql("SELECT online, backlog FROM postbag_presence"), [(0, 2)])

    def test_only_a_later_report_brings_back_a_forgotten_gateway(self):
        self.receive(report(9))
        with self.db.transaction():
            prune.forget(self.db, "a")
        self.receive(report(5))
        self.assertEqual(self.count("gateway"), 0)
        self.receive(report(-1))
        self.assertEqual(self.online(), ["a"])

    def sends(self):
        """Lets each resend be due, and returns the sends by gateway."""
        for _ in range(6):
            self.sql("UPDATE postbag_command SET resend_ms = 0")
            dispatch.take_due(self.db, Topics(), 3600, True, lambda _: None)
        return dict(self.sql("SELECT gateway, sends FROM postbag_command"))

    def test_silence_holds_back_commands_only_if_reports_are_missing(self):
        self.receive(live(report(0, "stopped")))
        self.sql("UPDATE postbag_report SET reported_ms = {now} - 9000000")
        self.receive(message(1, gateway="quiet"), live(report(0, "missing")),
                     message(1, gateway="stopped"), message(1, gateway="left"))
        self.receive(live(will("left")))
        self.later(901)
        for name in "quiet", "stopped", "missing", "left", "unheard":
            self.sql("INSERT INTO postbag_command(gateway, name)"
                     " VALUES (?, 'dose')", name)
        self.assertEqual(self.sends(), {"quiet": 4, "stopped": 4, "missing": 0,
                                        "left": 0, "unheard": 0})

    def test_old_report_counts_once_for_a_new_gateway_with_a_command(self):
        """Its clock may be hours slow."""
        self.receive(live(will("known")))
        for name in "new", "known":
            self.sql("INSERT INTO postbag_command(gateway, name)"
                     " VALUES (?, 'dose')", name)
        old = report(10800, "new"), report(10800, "known")
        self.receive(*old)
        self.assertEqual(self.sends(), {"new": 4, "known": 0})
        self.later(901)
        self.receive(*old)
        self.assertEqual(self.online(), [])

    def test_old_report_or_will_adds_no_gateway(self):
        self.receive(report(901), message(1, gateway="c"), will("b"))
        self.assertEqual(self.sql("SELECT name FROM postbag_gateway"), ["c"])


class Sqlite(Rules, unittest.TestCase):
    def new_database(self):
        return self.enterContext(tempfile.TemporaryDirectory()) + "/db"

    def survey(self, each_s):
        """Returns the duration of each fetch from a mock of a broker that
        needs this time for a subscription, and that of the whole survey."""
        self.receive(*(health(gateway=f"g{n}") for n in range(500)))
        link = mock.Mock(is_unsubscribing=False)
        fetched, durations, now = [], [], 0
        link.fetch_retained = fetched.extend
        tested = survey.Survey(Topics())
        tested.note_connect()
        with mock.patch("time.monotonic", lambda: now):
            while (before := len(fetched)) < 500:
                tested.step(self.db, link)
                if spent := (len(fetched) - before) * each_s:
                    link.fetch_s = spent
                    durations.append(spent)
                now += max(spent, 0.25)
        return durations, now

    def test_slow_subscriptions_leave_the_connection_to_the_messages(self):
        durations, whole_s = self.survey(0.02)
        self.assertLess(max(durations[1:]), 0.3)
        self.assertLess(sum(durations), whole_s / 3)

    def test_unknown_name_is_fetched_once_and_without_the_fleet(self):
        self.receive(health(gateway="known"))
        link = mock.Mock(is_unsubscribing=False, fetch_s=0)
        tested = survey.Survey(Topics())
        for name in "known", "typo", "typo", "a/#":
            self.sql("INSERT INTO postbag_command(gateway, name)"
                     " VALUES (?, 'dose')", name)
        for now in range(1, 100):
            with mock.patch("time.monotonic", return_value=now):
                tested.step(self.db, link, has_waiting=True)
        link.fetch_retained.assert_called_once_with(["gw/typo/health"])

    def test_quick_subscriptions_cause_no_rest(self):
        self.assertLess(self.survey(0.0003)[1], 2)


class Postgresql(Rules, unittest.TestCase):
    def new_database(self):
        return backend.postgresql_with_tables()


class Strict(faultproxy.Proxy):
    """A mock of a broker that disconnects for a subscription to reports."""

    def from_client(self, link, first, body):
        if first >> 4 == mqttwire.SUBSCRIBE and b"/health" in body:
            link.close()
            return True


class Workers(workers.Case):
    def command(self, gateway):
        self.server.sql("INSERT INTO postbag_command(gateway, name)"
                        f" VALUES ('{gateway}', 'dose')")

    def use_a_small_queue(self):
        self.mosquitto = self.keep(rig.DefaultBroker(
            self.folder, "small", ["max_queued_messages 100"]))

    def miss_reports(self, *words):
        self.use_a_small_queue()
        worker = self.worker(*words)
        # This message has no id, so it counts twice if it is in flight when
        # the worker ends. It therefore comes first, and is retained only
        # later, when no survey of this worker can fetch it.
        foreign = bare(b"ok", "foreign", "health")
        self.send(foreign)
        self.wait_count("postbag_message WHERE unprotected", 1)
        names = [f"g{n}" for n in range(150)]
        for part in names[:75], names[75:]:
            self.send(*map(will, part))
            self.wait_count(f"postbag_gateway WHERE name = '{part[-1]}'", 1)
        self.send(report(0, "failed"), report(0, "forgotten"))
        self.wait_count(ONLINE, 3)
        worker.end()
        self.call("forget", "forgotten", "--db", self.url)
        for name in "g0", "new", "+", "a/#":
            self.command(name)
        self.send(*[message(1, gateway="foreign")] * 130, will("failed"),
                  replace(foreign, retained=True),
                  *(report(0, name) for name in ("new", *names)))
        self.worker(*words)
        returned = f"{ONLINE} AND name LIKE 'g%'"
        # The survey slows down on a busy machine, so wait for its progress.
        for count in 50, 100:
            rig.wait_for(lambda count=count: self.count(returned) >= count,
                         f"{count} gateways are online", interval=0.05)
        self.wait_count(returned, 150)
        self.wait_count("postbag_command WHERE sends > 0", 2)
        self.wait_count("postbag_presence WHERE NOT online", 1)
        self.assertEqual(self.count("postbag_gateway"), 153)

    def test_worker_learns_what_its_session_has_dropped(self):
        self.miss_reports("--alone")
        self.assertEqual(self.count("postbag_message WHERE unprotected"), 1)

    def test_shared_worker_learns_what_happened_in_its_absence(self):
        self.miss_reports()

    def test_connected_worker_learns_what_its_full_queue_has_dropped(self):
        self.use_a_small_queue()
        self.call("init", "--db", self.url)
        self.command("b")
        worker = self.worker("--alone")
        self.mosquitto.wait_err("Sending UNSUBACK")
        worker.pause()
        self.send(*[message(1)] * 1200, report(0, "b"))
        self.mosquitto.wait_err("being dropped")
        worker.resume()
        self.wait_count("postbag_command WHERE sends > 0", 1)

    def test_command_for_an_unknown_gateway_fetches_its_report(self):
        """The gateway is newer than the backup, and has nothing to say."""
        self.use_a_small_queue()
        self.call("init", "--db", self.url)
        self.command("absent")
        self.worker()
        self.mosquitto.wait_err("Sending UNSUBACK")
        self.send(report(0, "new"))
        self.wait_count(ONLINE, 1)
        self.server.sql("DELETE FROM postbag_gateway")
        self.command("new")
        self.wait_count("postbag_command WHERE sends > 0", 1)

    def test_later_survey_does_not_repeat_a_will(self):
        """In a cluster, a node may retain the will of a gateway that now
        reports to another node. A report without RETAIN stands for that."""
        self.use_a_small_queue()
        self.call("init", "--db", self.url)
        self.command("a")
        self.command("b")
        self.send(will())
        worker = self.worker()
        self.mosquitto.wait_err("Sending UNSUBACK")
        self.send(live(report()))
        self.wait_count(ONLINE, 1)
        worker.pause()
        self.send(*[message(1)] * 1200, report(0, "b"))
        worker.resume()
        self.wait_count(f"{ONLINE} AND name = 'b'", 1)
        self.assertEqual(self.count(ONLINE), 2)

    def test_broker_that_forbids_the_subscription_does_not_stop_the_work(self):
        proxy = Strict(self.mosquitto.port)
        self.addCleanup(proxy.close)
        self.call("init", "--db", self.url)
        self.command("a")
        self.worker("--alone", uri=proxy.uri(), until="cannot fetch")
        self.feed("1")
        self.wait_count("postbag_command WHERE sends > 0", 1)
        self.assertEqual(len(proxy.accepts), 3)


if __name__ == "__main__":
    logging.disable()
    rig.main()
