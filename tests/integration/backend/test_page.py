# SPDX-License-Identifier: MIT
# ctest: Sqlite Postgresql
# ctest: LargeSqlite LargePostgresql prove NAME=backend_page_large
#   RUN_SERIAL=ON
"""The fleet page over HTTP, on a real SQLite and PostgreSQL."""
import contextlib
import html
import http.client
import os
import re
import socket
import subprocess
import tempfile
import time
import tracemalloc
import unittest
from unittest import mock
from urllib.parse import quote, urljoin

import backend
import crowd
import rig
import scene
from postbag_backend import report
from postbag_backend.cli.verbs import open_database
from postbag_backend.settings import sync
from postbag_backend.store import schema
from postbag_backend.web import metrics, server
from samples import health, message, reply


# Any element that a gateway's text could have added.
INJECTED = r'<img|<script(?! src="./reload.js")'


def words(page):
    """The text of a page, with single spaces between the words."""
    text = re.sub("<[^>]*>", " ", re.sub("</?(span|bdi|code)[^>]*>", "", page))
    return " ".join(html.unescape(text).split())


class Case(unittest.TestCase):
    def setUp(self):
        self.place = self.new_database()
        self.db = self.enterContext(
            contextlib.closing(open_database(self.place, True)))
        schema.create(self.db)
        self.port = self.enterContext(scene.served(self.place))

    def set_zone(self, zone):
        self.addCleanup(time.tzset)
        self.enterContext(mock.patch.dict(os.environ, TZ=zone))
        time.tzset()

    def sql(self, text, *values):
        with self.db.transaction():
            self.db.run(text, *values)

    def get(self, path, status=200, method="GET", **headers):
        with contextlib.closing(http.client.HTTPConnection(
                "127.0.0.1", self.port, timeout=rig.WAIT_S)) as client:
            client.request(method, path, headers=headers)
            response = client.getresponse()
            if location := response.getheader("Location"):
                return self.get(urljoin(path, location), status, method)
            self.assertEqual(response.status, status)
            return response.read().decode()

    def text(self, path):
        return words(self.get(path))

    def links(self, path):
        return [html.unescape(link) for link in re.findall(
            r'href="\.(/gateway\?[^"]*|/gateway)"', self.get(path))]

    def names(self, path):
        return [link.partition("=")[2] for link in self.links(path)]


class OnSqlite:
    def new_database(self):
        return self.enterContext(tempfile.TemporaryDirectory()) + "/a.db"


class OnPostgresql:
    def new_database(self):
        return backend.postgresql_with_tables()


class Contents:
    def test_page_shows_totals_and_can_sort_filter_and_search_gateways(self):
        self.assertIn("No gateway has sent anything", self.text("/"))
        scene.ordinary(self.db)
        self.assertIn("6 Gateways 1 Critical 3 Warning 1 Losing messages"
                      " 1 Away 18,528 Reported backlog 2 Commands waiting"
                      " 3 Dead letters", self.text("/"))
        self.assertEqual(self.names("/"), [
            "pump-0412", "pump-0077", "meter-2210", "tank-0031", "meter-1984",
            "meter-2305"])
        for query, names in (
                ("show=away", ["meter-2210"]), ("q=+TANK", ["tank-0031"]),
                ("show=dead_letters", ["pump-0412", "tank-0031"]),
                ("q=%25", []),
                ("q=refused", ["pump-0077"]), ("q=p_mp", []), ("q='", [])):
            self.assertEqual(self.names(f"/?{query}"), names)

    def test_page_shows_problems_in_words_and_the_age_of_a_report(self):
        scene.ordinary(self.db)
        self.sql("UPDATE postbag_report SET reported_ms = {now} - 610000")
        for part in ("Its outbox or disk is nearly full.", "10 min ago",
                     "It is disconnected or silent"):
            self.assertIn(part, self.text("/"))
        self.assertRegex(self.text("/gateway?name=pump-0412"),
                         r"Last health report [^(]* \(10 min ago\) Release")

    def test_pagination_lists_each_gateway_once(self):
        crowd.add(self.db, 120)
        names = [name for page in (1, 2, 3, 4)
                 for name in self.names(f"/?page={page}")]
        self.assertCountEqual(names, [f"gw-{100001 + n}" for n in range(120)])
        self.assertIn("Previous Next", self.text("/?page=2"))
        self.assertNotIn("Next", self.text("/?page=3"))

    def test_gateway_page_shows_its_problems_commands_and_dead_letters(self):
        scene.ordinary(self.db)
        self.sql("INSERT INTO postbag_consumer_dead(consumer, gateway, topic,"
                 " attributes, payload, error, malformed) SELECT 'billing',"
                 " gateway, topic, attributes, payload, error, malformed"
                 " FROM postbag_dead")
        text = self.text("/gateway?name=pump-0412")
        for part in ("Unconfirmed 7", "pressure CRITICAL", "age WARNING",
                     "the gateway reports: failed",
                     "gw/pump-0412/data/level", "KeyError", "billing"):
            self.assertIn(part, text)
        self.assertRegex(text, r"reboot \S+ waiting")
        self.assertNotIn("tank", text)

    def test_gateway_page_shows_messages_settings_release_and_topic(self):
        scene.ordinary(self.db)
        text = self.text("/gateway?name=pump-0412")
        self.assertRegex(text,
                         r"Last message [^(]* \(\d+ s ago.*Release 0.7.0")
        self.assertRegex(text, "data/flow .*5f6012 .*5f6011 .*5f6010")
        self.assertIn("interval_s differs gateway not confirmed", text)
        with self.assertNoLogs(level="WARNING"):
            text = self.text("/gateway?name=pump-0077")
        for part in ("Last message never", "has not reported its settings",
                     "Most refused topic: gw/pump-0077/debug",
                     "postbag-backend inspect pump-0077"):
            self.assertIn(part, text)

    def test_pages_and_metrics_show_no_value_of_a_setting(self):
        scene.receive(self.db, health(), *(
            message(seq, report, subtopic="postbag/settings")
            for seq, report in enumerate((b'{"secret', b'"secret\xff"'), 1)))
        scene.settings(self.db, "a", {"new": "secret1", "same": ["secret2"]},
                       {"new": "secret3", "same": ["secret2"], "x": "secret4"})
        self.sql("INSERT INTO postbag_setting(gateway, name, value)"
                 " VALUES ('*', 'bad', 'secret5')")
        sync.step(self.db)
        for path in "/", "/gateway?name=a", "/metrics":
            self.assertNotIn("secret", self.get(path))
        for row in ("bad differs fleet", "new differs gateway",
                    "same matches gateway", "x not set"):
            self.assertIn(row, self.text("/gateway?name=a"))

    def test_gateway_page_has_the_last_message_s_time_with_a_handler(self):
        scene.store(self.db, message(1), handler=lambda *_: None)
        self.sql("UPDATE postbag_gateway SET message_ms = message_ms - 610000")
        scene.receive(self.db, health(release=[1], refused_topic={}))
        self.assertRegex(self.text("/gateway?name=a"),
                         r"Last message [^(]* \(10 min ago.*none are stored")

    def test_certificate_is_counted_although_worse_gateways_hide_it(self):
        for name, problem in ("a", "certificate"), ("b", "no_certificate"):
            scene.receive(self.db, health(
                gateway=name, problems={"age": "WARNING", problem: "WARNING"}))
        scene.receive(self.db, health("offline", "c"))
        self.assertEqual(self.names("/?show=certificates_expiring"), ["a"])
        self.assertIn("certificate", report.fleet(self.db, 2)[1]["problems"])
        self.assertIn('{gateway="a",problem="certificate"} 1',
                      self.get("/metrics"))
        self.assertIn("fleet_certificates_expiring 1\n",
                      metrics.of_database(self.db, 1))

    def test_the_reason_of_a_rejection_is_shown_as_text(self):
        self.sql("INSERT INTO postbag_command(id, gateway, name)"
                 " VALUES ('c1', 'a', 'dose')")
        scene.receive(self.db,
                      reply("c1", status="rejected", reason=scene.MARKUP))
        self.assertIn(f"the gateway reports: rejected: {scene.MARKUP}",
                      self.text("/gateway?name=a"))
        self.assertNotRegex(self.get("/gateway?name=a"), INJECTED)

    def test_page_shows_dead_and_stalled_workers(self):
        scene.ordinary(self.db)
        self.assertNotIn("alarm", self.get("/"))
        self.sql("INSERT INTO postbag_consumer(name) VALUES ('billing')")
        self.assertIn("billing has no running worker", self.text("/"))
        self.sql("UPDATE postbag_worker SET stalled_ms = 1,"
                 " stalled_reason = 'disk full'")
        self.sql("UPDATE postbag_worker SET heartbeat_ms = 1"
                 " WHERE host = 'app-1'")
        for part in ("app-2 stalled", "disk full", "app-1 dead",
                     "Consumer default has no running worker"):
            self.assertIn(part, self.text("/"))

    def test_page_escapes_text_from_gateways_and_shows_no_payloads(self):
        scene.odd(self.db)
        scene.receive(self.db, message(1, scene.SECRET), error=ValueError(
            f"not null\nDETAIL:  Failing row contains ({scene.SECRET})"))
        links = self.links("/")
        self.assertEqual(len(links), len(scene.ODD_NAMES) + 2)
        details = {
            html.unescape(link) for path in links for link in re.findall(
                r'href="\.(/(?:message|command)[^"]*)"', self.get(path))}
        self.assertGreater(len(details), 4 * len(scene.ODD_NAMES))
        for path in "/", f"/?q={quote(scene.MARKUP[:20])}", *links, *details:
            page = self.get(path)
            self.assertNotRegex(page, INJECTED + "|\u202e|\n|secret")
            self.assertNotIn("z" * 301, words(page))
        self.assertIn(scene.MARKUP, self.text("/"))
        self.assertEqual(self.names("/?q=%25_!"), ["100%25_%21"])


class Sqlite(OnSqlite, Contents, Case):
    def test_pages_explain_each_problem_that_a_gateway_can_report(self):
        header = (backend.ROOT / "include/postbag/stats.h").read_text()
        names = re.findall(r"X\((\w+), (?:\w+, (?:WARNING|CRITICAL)|\d)",
                           header)
        self.assertLess({"sessions_lost", "dead"}, set(names))
        scene.receive(self.db, health(
            problems=dict.fromkeys([*names, "future"], "WARNING")))
        for text in map(self.text, ("/", "/gateway?name=a")):
            self.assertEqual(
                set(re.findall(r"reports the problem (\w+)", text)),
                {"future"})
            self.assertRegex(text, r"lost its session\. [^.]*Nothing is")

    def test_a_remedy_omits_a_name_that_is_not_a_plain_word(self):
        for name in "*", "a;b", "--yes", "a`b`":
            scene.receive(self.db,
                          health(gateway=name, problems={"dead": "WARNING"}))
            self.assertIn("requeue NAME",
                          self.text(f"/gateway?name={quote(name)}"))

    def test_values_of_the_wrong_type_do_not_break_the_page(self):
        self.sql("INSERT INTO postbag_command(gateway, name, created_ms,"
                 " sends) VALUES ('a', x'ff', 'today', '<b>'),"
                 " (CAST(x'e9' AS text), 'n', 1 << 62, 0)")
        self.assertEqual(len(self.links("/")), 2)
        self.assertNotIn("<b>", self.get("/gateway?name=a"))

    def test_page_on_loopback_is_served_only_for_local_host_names(self):
        for host in "localhost", "LOCALHOST:80", "127.0.0.1:1", "[::1]:1":
            self.get("/", Host=host)
        for host in ("example.com", "localhost.example.com", "",
                     "127.0.0.1.example.com:80", "example.com:localhost"):
            self.assertNotIn("Fleet", self.get("/", 403, Host=host))

    def test_bad_requests_are_refused(self):
        for path in ("/x", "/../store/schema.sql", "/?page=0", "/?show=x",
                     "/?page=" + "9" * 30, "/gateway?name=%ff"):
            self.get(path, 404)
        self.get("/?q=%00", 400)
        self.get("/?q=" + "x" * 60000, 400)
        self.get("/", 501, "POST")
        self.assertEqual(self.get("/", method="HEAD"), "")

    def test_page_is_served_although_idle_clients_use_all_connections(self):
        idle = [self.enterContext(socket.create_connection(
            ("127.0.0.1", self.port), 5))
            for _ in range(server.MAX_CONNECTIONS)]
        self.get("/")
        self.assertEqual(idle[0].recv(1), b"")


class Postgresql(OnPostgresql, Contents, Case):
    def test_the_page_recovers_after_a_restart_of_the_database(self):
        self.get("/")
        backend.postgresql().stop()
        try:
            with self.assertLogs(level="WARNING"):
                self.assertIn("database is unavailable", self.get("/", 503))
        finally:
            backend.postgresql().start()
        self.get("/")


class Size:
    def test_page_for_100000_gateways_needs_under_4_s_of_cpu_and_2_mb(self):
        crowd.add(self.db, 100_000)
        self.sql("ANALYZE")
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        for path in ("/", "/?q=1234", "/?page=1999", "/?show=away",
                     "/gateway?name=gw-100500"):
            times = []
            while len(times) < 5 and min(times, default=4) >= 4:
                began = self.cpu_s()
                self.assertIn("gw-1", self.get(path))
                times.append(self.cpu_s() - began)
            print(f"{path}: {min(times):.2f} s")
            self.assertLess(min(times), 4, path)
        self.assertLess(tracemalloc.get_traced_memory()[1], 2_000_000)


class LargeSqlite(OnSqlite, Size, Case):
    def cpu_s(self):
        return time.process_time()


class LargePostgresql(OnPostgresql, Size, Case):
    def cpu_s(self):
        """Includes the processes of the database server."""
        pid = str(backend.postgresql().process.pid)
        children = subprocess.check_output(["pgrep", "-P", pid], text=True)
        return time.process_time() + sum(
            map(rig.cpu_s, (*children.split(), pid)))


if __name__ == "__main__":
    rig.main()
