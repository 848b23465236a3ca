# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_page_history_postgresql
"""The fleet page's search, lists and alarms over HTTP, on a real SQLite and
PostgreSQL, with hand-written messages from gateways."""
import html
import re
import time
from unittest import mock
from urllib.parse import quote, urljoin

import backend
import crowd
import rig
import scene
import test_page
from postbag_backend import RetryLater, send_command
from postbag_backend.store import history, lookup, message_index
from postbag_backend.web import site
from samples import health, message, question, reply

ID = "01a2f3c4-5d6e-7f80-9a1b-2c3d4e5f6012"
SOURCE = "/gateways/a"
ENDLESS = ("WITH RECURSIVE each(n) AS (SELECT 1 UNION ALL SELECT n FROM each)"
           " SELECT count(*) FROM each")


def sale(seq, at, **more):
    return message(seq, subtopic="evt/sale", time=at, **more)


def fail(error):
    def handler(_db, _message):
        raise error
    return handler


class Case(test_page.Case):
    def setUp(self):
        super().setUp()
        scene.listen(self.db)
        self.set_zone("UTC")

    def search(self, typed):
        """The text of the page on which a search ends."""
        return self.text(f"/?q={quote(typed)}")

    def ids(self, path):
        return re.findall('class="id short">([^<]*)', self.get(path))

    def follow(self, path, label):
        found = re.findall(f'href="([^"]*)">{label}<', self.get(path))
        return urljoin(path, html.unescape(found[-1])) if found else None

    def all_ids(self, path):
        """Follows the links to the end. Returns the ids and the pages."""
        ids, pages = [], 0
        while path:
            ids, pages = ids + self.ids(path), pages + 1
            path = self.follow(path, "(?:Older|Search further)")
        return ids, pages

    def hurry(self):
        """Each search now ends after one small step."""
        self.enterContext(mock.patch.multiple(
            history, SEARCH_S=-1, STEP_ROWS=20, STEP_NUMBERS=20))


class Claims:
    def test_each_page_has_the_alarms_and_calls_no_gateway_healthy(self):
        scene.store(self.db, health(), message(1, source=SOURCE))
        scene.receive(self.db, health("offline", "b"), health(gateway="b"),
                      health("offline", "b"))
        self.sql("INSERT INTO postbag_command(id, gateway, name)"
                 " VALUES ('c', 'a', 'unlock')")
        self.assertRegex(self.text("/gateway?name=a"), " OK .* online ")
        self.sql("UPDATE postbag_worker SET stalled_ms = 1,"
                 " stalled_reason = 'cannot use the broker'")
        for path, status in {
                "/": 200, "/?q=a": 200, "/?q=none": 200, "/?show=away": 200,
                "/gateway?name=a": 200, "/gateway?name=b": 200,
                "/messages?gateway=a": 200, "/commands": 200,
                "/command?id=c": 200, "/message?gateway=a&id=id1": 200,
                "/message?gateway=a&id=x": 200, "/gateway?name=x": 404,
                "/command?id=x": 404, "/x/y": 404, "/?page=0": 404,
                "/messages?gateway=a&from=x": 400}.items():
            with self.subTest(path):
                text = test_page.words(self.get(path, status))
                self.assertRegex(text, "cannot hear any gateway.*cannot use"
                                 " the broker.*Start or repair the broker")
                self.assertNotRegex(text, " OK |online|No present|its power")

    def test_a_gateway_is_not_ok_until_the_present_workers_hear_it(self):
        scene.store(self.db, health(), message(1),
                    health(gateway="b", problems={"lease": "WARNING"}))
        self.sql("UPDATE postbag_gateway SET contact_ms = contact_ms - 9000")
        self.sql("UPDATE postbag_worker SET started_ms = {now} - 5000")
        for path in ("/", "/gateway?name=a", "/gateway?name=b",
                     "/?q=failed+unnoticed", "/?q=not+known"):
            self.assertRegex(self.text(path), "NOT KNOWN .*failed unnoticed")
            self.assertNotRegex(self.text(path), " OK |online|No present")
        self.assertIn("not been heard since", self.text("/messages?gateway=a"))
        self.assertEqual(self.names("/?q=ok") + self.names("/?q=online"), [])
        scene.receive(self.db, question())
        self.assertRegex(self.text("/gateway?name=a"), " OK .* online ")
        self.assertEqual(self.names("/?q=online"), ["a"])
        self.assertEqual(self.names("/?q=not+known"), ["b"])

    def test_present_faults_come_before_past_events(self):
        scene.receive(self.db, health(problems={"lease": "WARNING"}))
        scene.store(self.db, message(1), handler=fail(KeyError()))
        self.sql("INSERT INTO postbag_command(gateway, name, sends,"
                 " first_sent_ms) VALUES ('a', 'update', 1, 1)")
        self.assertRegex(self.text("/"), "has no reply.* Earlier: ")

    def test_a_past_event_is_no_present_fault(self):
        scene.receive(self.db, health(problems={"lease": "WARNING"}))
        self.assertIn("a OK Earlier: Its relay crash", self.text("/"))
        self.assertRegex(self.text("/gateway?name=a"), "No present problem is"
                         " known.* Past events .* Its relay crashed")

    def test_an_old_backlog_does_not_vouch_for_the_newest_message(self):
        scene.store(self.db, health(pending=0), message(1), health("offline"))
        text = self.text("/gateway?name=a")
        self.assertRegex(text, "Newer messages may still wait on the gateway."
                         " It has not been heard since .* id1 ")
        self.assertRegex(text, r"report \S+ \S+ UTC .* Backlog 0 .*not of now")

    def test_the_first_gateway_is_led_from_setup_to_its_relay(self):
        self.assertRegex(self.text("/"), "postbag setup .* postbag relay ")
        scene.receive(self.db, health("offline"), question())
        for path in "/", "/gateway?name=a", "/?q=during+its+setup":
            self.assertIn("Start its relay", self.text(path))
            self.assertNotIn("power", self.text(path))

    def test_no_backlog_outranks_a_worse_state(self):
        scene.receive(
            self.db, health(pending=2**63 - 1), health(gateway="b", pending=9),
            *(health(gateway=name, pending=pending,
                     problems={problem: "WARNING"})
              for name, pending, problem in (("c", 2**63 - 1, "age"),
                                             ("d", 0, "refused"))))
        self.assertEqual(self.names("/"), ["d", "c", "a", "b"])

    def test_a_mistyped_name_comes_last_and_needs_no_power(self):
        scene.receive(self.db, health(problems={"age": "WARNING"}))
        self.sql("INSERT INTO postbag_command(gateway, name)"
                 " VALUES ('s', 'unlock')")
        self.assertEqual(self.names("/"), ["a", "s"])
        self.assertEqual(self.names("/?q=never+seen"), ["s"])
        for path in "/", "/gateway?name=s":
            self.assertRegex(self.text(path), "NEVER SEEN.*Check the spelling")
            self.assertNotIn("power", self.text(path))


class Search:
    def test_names_match_whatever_their_case_accents_and_blanks(self):
        names = ("Écluse", "Gare\xa0Nord", "STRAẞE  7", "Søby", "a\u200bb",
                 "ecru", "U\u0308nal")
        scene.receive(self.db, *(health(gateway=each) for each in names))
        for typed, place in (
                ("ecluse", 0), ("ÉCLUSE", 0), ("gare nord", 1),
                ("Gare\u2009 NORD", 1), ("strasse 7", 2), ("soby", 3),
                ("ab", 4), (r"a\u200b", 4), ("ÉCRU", 5), ("ünal", 6)):
            with self.subTest(typed):
                self.assertEqual(self.names(f"/?q={quote(typed)}"),
                                 [quote(names[place], "").replace("%20", "+")])
        self.assertIn(">Gare\xa0Nord<", self.get("/"))

    def test_problems_match_by_their_words_and_by_their_names(self):
        scene.ordinary(self.db)
        scene.receive(self.db, health(problems={"future": "WARNING"}))
        for typed, name in (
                ("Disconnected", "meter-2210"), ("away", "meter-2210"),
                ("Its outbox or disk is nearly full.", "pump-0412"),
                ("critical", "pump-0412"), ("future", "a")):
            self.assertEqual(self.names(f"/?q={quote(typed)}"), [name], typed)

    def test_the_exact_name_is_offered_before_worse_gateways(self):
        scene.receive(self.db, health(gateway="gw1"), health(
            gateway="gw10", problems={"age": "WARNING"}))
        self.assertEqual(self.names("/?q=GW1"), ["gw1", "gw10", "gw1"])

    def test_a_command_is_found_by_its_id_or_the_fleet_s(self):
        for id_, gateway in ("Ordre-É1", "a"), ("all@1", "a"), ("all@2", "b"):
            self.sql("INSERT INTO postbag_command(id, gateway, name)"
                     " VALUES (?, ?, 'unlock')", id_, gateway)
        for typed in "Ordre-É1", " ordre-e1\xa0":
            self.assertIn("Command unlock for a", self.search(typed))
        self.assertEqual(self.ids("/?q=ALL"), ["all@2", "all@1"])

    def test_a_message_is_found_whatever_became_of_it(self):
        for number, (handler, state) in enumerate((
                (None, "It is stored"), (lambda *_: None, "has taken it"),
                (fail(KeyError("x")), "dead letter. .* KeyError"),
                (fail(RetryLater("busy")), "not applied yet. .* busy"))):
            id_ = f"{ID[:-1]}{number}"
            scene.store(self.db, message(number, id=id_, source=SOURCE),
                        handler=handler)
            for typed in id_, id_.upper().replace("-", ""):
                self.assertRegex(self.search(typed),
                                 f"from a .* It has arrived.* {state}")
        self.assertIn("does not prove", self.search(ID[:-1] + "f"))

    def test_a_message_with_an_encoded_default_source_is_found(self):
        scene.store(self.db, message(1, gateway="É 1", id=ID,
                                     source="/gateways/%C3%89%201"),
                    handler=lambda *_: None)
        self.assertIn("Message from É 1", self.search(ID))

    def test_a_message_with_another_source_and_id_is_found(self):
        scene.store(self.db, message(1, id="Sale-1"))
        scene.store(self.db, message(2, id="Sale-2"), handler=fail(KeyError()))
        for typed in "sale-1", "SALE-2":
            self.assertIn("It has arrived", self.search(typed))
        self.assertIn("It has arrived",
                      self.text("/messages?gateway=a&text=Sale-1"))

    def test_a_large_fleet_says_what_it_has_not_searched(self):
        self.enterContext(
            mock.patch.multiple(lookup, NEWEST_ROWS=2, STEP_GATEWAYS=2))
        crowd.add(self.db, 5)
        scene.store(self.db, message(1, id="Old"),
                    message(2, id=ID, gateway="z", source="/gateways/z"))
        scene.store(self.db, *map(message, range(3, 9)))
        self.assertIn("Message from z", self.search(ID))
        self.assertIn("another source", self.search(ID[:-1] + "f"))
        further = self.follow("/?q=old", "Search everything")
        self.assertIn("It has arrived", self.text(further))

    def test_a_message_leads_to_the_command_that_it_has_caused(self):
        now = time.strftime("%FT%TZ", time.gmtime())
        scene.store(self.db, sale(1, now, id=ID, source=SOURCE),
                    handler=lambda _, given: send_command(given, "unlock",
                                                          ttl_s=30))
        self.assertIn("has caused Command State What happened Created unlock",
                      self.search(ID))
        for state, tone in (("waiting", "warning"), ("expired", "warning"),
                            ("unknown", "warning"), ("answered", "ok")):
            self.sql("UPDATE postbag_command SET state = ?", state)
            self.assertRegex(self.get(f"/?q={ID}"),
                             f"(?s)verdict {tone}.*unlock.*Record")

    def test_a_message_that_can_still_be_applied_is_cleared_for_no_refund(
            self):
        for number, (error, verdict) in enumerate((
                (KeyError(), "until an operator"), (RetryLater(), "again"))):
            scene.store(self.db, message(number, id=f"m{number}"),
                        handler=fail(error))
            self.assertRegex(self.search(f"m{number}"),
                             f"{verdict}.* cannot clear it for a refund")
        self.assertIn("cannot clear it for a refund",
                      self.text("/message?gateway=a&id=absent"))


class Lists:
    def test_messages_are_paged_and_narrowed_by_topic_and_state(self):
        scene.store(self.db, sale(1, "2026-03-14T09:30:00.000Z"), reply("c"),
                    *map(message, range(2, 121)), message(1, gateway="b"))
        scene.store(self.db, sale(121, ""), handler=fail(KeyError()))
        scene.store(self.db, sale(122, ""), handler=fail(RetryLater()))
        path = "/messages?gateway=a"
        ids, pages = self.all_ids(f"{path}&state=stored&replies=hide")
        self.assertEqual((ids, pages),
                         ([f"id{n}" for n in range(120, 0, -1)], 3))
        self.assertIn("re c", self.all_ids(path)[0])
        for query, ids in (("text=SÄLE", [122, 121, 1]), ("state=dead", [121]),
                           ("state=postponed", [122]), ("text=%25", [])):
            self.assertEqual(self.ids(f"{path}&{quote(query, '=%')}"),
                             [f"id{n}" for n in ids], query)

    def test_messages_are_narrowed_by_the_event_or_by_the_arrival(self):
        scene.store(
            self.db, sale(1, "2026-03-14T09:29:59.999Z"),
            sale(2, "2026-03-14T09:30:00.000Z"),
            sale(3, "2026-03-14T11:31:59+02:00"),
            sale(4, "2026-03-14T09:32:00.000Z"), message(5),
            sale(6, "2025-01-01T00:00:00.000Z", timequality="unsynced"))
        self.sql("UPDATE postbag_message SET received_ms = 1773480900000")
        path = "/messages?gateway=a&from=2026-03-14T{}&until=2026-03-14T{}"
        self.assertEqual(self.ids(path.format("09:30", "09:31")),
                         ["id3", "id2"])
        late = path.format("09:35", "09:35")
        self.assertEqual(self.ids(late), ["id6", "id5"])
        self.assertEqual(len(self.ids(f"{late}&by=arrival")), 6)
        self.assertIn("id2 2026-03-14 09:30:00 UTC 2026-03-14 09:35:00 UTC",
                      self.text("/messages?gateway=a"))
        self.set_zone("CET-1")
        self.assertRegex(self.text(path.format("10:30", "10:30")),
                         r"From \(CET\).* id2 2026-03-14 10:30:00 CET")
        self.assertIn("ends before", self.get(path.format("10:30", "10:29"),
                                              400))

    def test_commands_are_paged_and_narrowed(self):
        with self.db.transaction():
            self.db.insert(
                "postbag_command", "id, gateway, name, state, created_ms",
                [(f"{gateway}{n}", gateway, "Öffnen" if n == 7 else "dose",
                  "waiting" if n % 2 else "answered", n * 3_600_000)
                 for n in range(120) for gateway in "ab"])
        self.hurry()
        for query, numbers in (
                ("", range(120)), ("state=waiting", range(1, 120, 2)),
                ("state=answered", range(0, 120, 2)), ("text=offnen", [7]),
                ("from=1970-01-02&until=1970-01-02", range(24, 48))):
            self.assertEqual(self.all_ids(f"/commands?gateway=a&{query}")[0],
                             [f"a{n}" for n in reversed(numbers)], query)
        self.assertIn("a0", self.ids("/commands?until=1970-01-01T00:00"))

    def test_a_long_search_stops_says_so_and_goes_on_without_a_gap(self):
        scene.store(self.db, *(
            message(n, subtopic="sale" if n % 21 == 1 else "data")
            for n in range(1, 100)))
        self.hurry()
        path = "/messages?gateway=a&text=sale"
        for _has_index in True, False:
            self.assertRegex(self.text(path), "cut off.* It went back to")
            ids, pages = self.all_ids(path)
            self.assertEqual(ids, [f"id{n}" for n in (85, 64, 43, 22, 1)])
            self.assertGreater(pages, 3)
            self.sql(f"DROP INDEX IF EXISTS {message_index.NAME}")
        text = self.text("/message?gateway=a&id=id1")
        self.assertRegex(text, "It has arrived.*Search further.*still open")

    def test_a_missing_message_is_explained_by_what_can_be_ruled_out(self):
        def verdicts(query=""):
            return re.findall("possible|ruled out|no sign",
                              self.text(f"/messages?gateway=a&{query}"))
        scene.store(self.db, health(pending=0, held=0, dead=0, dropped=0))
        self.assertEqual(verdicts(),
                         ["possible", "no sign", "no sign", "no sign"])
        scene.store(self.db, message(1), message(2))
        self.assertEqual(verdicts()[2:5], ["no sign", "possible", "ruled out"])
        self.assertEqual(verdicts("from=2999-01-01")[2:],
                         ["ruled out", "no sign"])
        self.sql("DELETE FROM postbag_message WHERE id = 'id1'")
        self.sql("INSERT INTO postbag_break(heartbeat_ms) VALUES (1)")
        scene.store(self.db, health(dropped=3, held=0, dead=0),
                    handler=lambda *_: None)
        self.assertEqual(verdicts(), ["possible"] * 6)
        self.assertIn("does not mean that none has arrived",
                      self.text("/messages?gateway=a&text=none"))

    def test_a_forgotten_gateway_s_messages_may_have_been_taken(self):
        scene.store(self.db, message(1), handler=lambda *_: None)
        self.sql("DELETE FROM postbag_gateway")  # as `forget` does
        scene.receive(self.db, health())
        for path in "/messages?gateway=a", "/message?gateway=a&id=old":
            self.assertNotIn("pruning ruled out", self.text(path))

    def test_a_slow_query_is_cut_off_and_the_next_one_works(self):
        def endless(db, _query):
            with db.transaction(write=False), db.attempt():
                db.run(ENDLESS)
        with mock.patch.object(site, "LIMIT_S", 0.2), \
                mock.patch.dict(site.PAGES, {"/": endless}), self.assertLogs():
            self.assertIn("cut off after 0.2 s", self.get("/", 503))
        self.get("/")

    def test_many_short_queries_are_cut_off_too(self):
        def many(db, _query):
            end = time.monotonic() + 3
            with db.transaction(write=False):
                while time.monotonic() < end:
                    db.run(f"SELECT {time.monotonic()}")
            return site.Response("")
        with mock.patch.object(site, "LIMIT_S", 0.2), \
                mock.patch.dict(site.PAGES, {"/": many}), self.assertLogs():
            self.assertIn("cut off after 0.2 s", self.get("/", 503))

    def test_a_slow_page_does_not_hold_up_the_metrics(self):
        def slow(_db, _query):
            return site.Response(self.get("/metrics"))
        with mock.patch.dict(site.PAGES, {"/": slow}):
            self.assertIn("database_up 1\n", self.get("/"))

    def test_each_listed_message_leads_to_its_record(self):
        scene.store(self.db, message(1, id=" x "), message(2, source=""),
                    message(3))
        links = re.findall(r'href="\.(/message\?[^"]*)"',
                           self.get("/messages?gateway=a"))
        self.assertEqual(len(links), 3)
        for link in links:
            self.assertIn("It is stored", self.text(html.unescape(link)))

    def test_a_final_slash_and_a_wrong_folder_keep_the_styles(self):
        scene.receive(self.db, health())
        self.assertIn("Last contact", self.text("/gateway/?name=a"))
        self.assertIn('href="../../style.css"', self.get("/x/y/z", 404))


class Sqlite(test_page.OnSqlite, Claims, Search, Lists, Case):
    pass


class Postgresql(test_page.OnPostgresql, Claims, Search, Lists, Case):
    def test_each_page_works_for_a_role_that_may_only_read(self):
        scene.ordinary(self.db)
        self.sql("INSERT INTO postbag_command(id, gateway, name, state)"
                 " VALUES ('c', 'a', 'unlock', 'unknown')")
        backend.postgresql().sql(
            "CREATE ROLE staff LOGIN; GRANT USAGE ON SCHEMA public TO staff;"
            " GRANT SELECT ON ALL TABLES IN SCHEMA public TO staff;"
            " ALTER ROLE staff SET default_transaction_read_only = on")
        self.port = self.enterContext(scene.served(f"{self.place}&user=staff"))
        for path in ("/", "/?q=pump", "/?q=none&all=1", f"/?q={ID}",
                     "/gateway?name=pump-0412", "/messages?gateway=pump-0412",
                     "/commands"):
            self.get(path)
        self.assertIn("expect no verdict", self.text("/command?id=c"))
        backend.postgresql().sql("REVOKE SELECT ON postbag_request FROM staff")
        self.assertIn("may not read", self.text("/command?id=c"))


if __name__ == "__main__":
    rig.main()
