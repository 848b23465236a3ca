# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Postgresql NAME=backend_page_answers_postgresql
"""The fleet page gives no false "no", and shows present trouble first. The
tests use HTTP, a real SQLite and PostgreSQL, and hand-written messages."""
import html
import re
import time
from unittest import mock
from urllib.parse import quote, urlencode

import backend  # noqa: F401
import rig
import scene
import test_page
from postbag_backend import report
from postbag_backend.store import history
from postbag_backend.web import metrics
from postbag_backend.worker.heartbeat import Heartbeat
from samples import health, message
from test_page_history import ID, Case, fail


def warned(gateway, *problems, **more):
    return health(gateway=gateway, problems=dict.fromkeys(problems, "WARNING"),
                  **more)


class Answers:
    def order(self, id_, gateway="a", name="unlock"):
        self.sql("INSERT INTO postbag_command(id, gateway, name)"
                 " VALUES (?, ?, ?)", id_, gateway, name)

    def submit(self, path, gateway, typed):
        """The address that the page's filter leads to."""
        hidden, = re.findall('"hidden" name="gateway" value="([^"]*)"',
                             self.get(f"{path}?gateway={quote(gateway)}"))
        return f"{path}?" + urlencode(
            {"gateway": html.unescape(hidden), "text": typed})

    def test_forms_submit_each_name_as_it_is(self):
        for number, name in enumerate(scene.WORLD_NAMES):
            with self.subTest(name):
                scene.store(self.db, message(1, gateway=name, id=ID))
                self.order(f"c{number}", name)
                self.assertIn("It has arrived",
                              self.text(self.submit("/messages", name, ID)))
                path = self.submit("/commands", name, "unl")
                self.assertEqual(self.ids(path), [f"c{number}"])
                self.assertEqual(len(self.names(f"/?q={quote(name)}")), 1)

    def test_a_form_keeps_a_character_that_has_no_reference_in_html(self):
        scene.store(self.db, message(1, gateway="a\x85b", id=ID))
        self.assertIn("It has arrived",
                      self.text(self.submit("/messages", "a\x85b", ID)))

    def test_many_texts_match_as_each_does_alone(self):
        usual = [*scene.WORLD_NAMES, *scene.ODD_NAMES, "ΟΔΟΣ", "Straße №１"]
        korean = "".join(map(chr, range(0xac00, 0xac80)))
        for texts in usual, [*usual, korean], [*usual, "ä\0b"], []:
            for typed in (*texts, "strasse no1", "οδος", "backstube", "u200c",
                          "\\u202e", "muller back"):
                words = history.Words(typed)
                self.assertEqual(words.select(texts),
                                 list(filter(words.match, texts)), typed)

    def test_status_keeps_only_the_joiners_that_shape_a_name(self):
        for name in scene.WORLD_NAMES[:2]:
            self.assertEqual(report.safe(name), name)
        self.assertEqual(report.safe("a\u200cb"), r"'a\u200cb'")

    def test_many_names_that_are_not_ascii_are_found(self):
        scene.receive(self.db, *(health(gateway=f"Bäcker {n}")
                                 for n in range(15)), health(gateway="Müller"))
        self.assertEqual(len(self.names("/?q=backer")), 15)

    def test_an_unknown_gateway_is_called_unknown(self):
        for path in "/messages?", "/commands?", f"/message?id={ID}&":
            text = self.text(f"{path}gateway=typo")
            self.assertIn("does not know a gateway typo", text)
            self.assertNotIn("has not reported", text)

    def test_the_topic_s_filter_ignores_the_prefix(self):
        name = "wholesale-1"
        scene.store(self.db, message(1, gateway=name, subtopic="up/sale"),
                    message(2, gateway=name, subtopic="up/setup"))
        path = f"/messages?gateway={name}&text="
        for typed in "sale", f"gw/{name}/up/sale", f"{name}/up/sa", "/up/sa":
            self.assertEqual(self.ids(path + typed), ["id1"], typed)
        self.assertEqual(self.ids(path + "gw"), [])
        self.sql("UPDATE postbag_setup SET topic_filter = 'gw/+/up/#'")
        self.assertEqual(self.ids(path + "up"), ["id2"])

    def test_an_umlaut_takes_no_further_steps(self):
        scene.store(self.db, *(
            message(n, gateway=name, subtopic=topic.format(n) if n else "sale")
            for name, topic in (("Müller", "data/{}"), ("a", "füllstand"))
            for n in range(40)))
        for number in range(40):
            self.order(f"c{number}", name="Öffnen" if number else "sale")
        self.enterContext(mock.patch.object(history, "BATCH_ROWS", 5))
        for path, first in (("messages?gateway=M%C3%BCller", "id0"),
                            ("messages?gateway=a", "id0"),
                            ("commands?gateway=a", "c0")):
            with mock.patch.object(history.Words, "match", autospec=True,
                                   side_effect=history.Words.match) as judged:
                ids, _ = self.all_ids(f"/{path}&text=sale")
            self.assertEqual(ids, [first])
            self.assertLess(judged.call_count, 20, path)

    def test_a_harmless_event_is_no_warning_and_buries_nothing(self):
        scene.receive(
            self.db, warned("fine", "sessions_lost", "lease", pending=9),
            warned("past", "sessions_lost", "database_changes", pending=9),
            warned("paused", "sessions_lost", "paused"),
            warned("loss", "limit_drops"), health(gateway="died"))
        self.sql("UPDATE postbag_gateway SET contact_ms = contact_ms - 9000"
                 " WHERE name = 'died'")
        self.sql("UPDATE postbag_worker SET started_ms ="
                 " (SELECT min(contact_ms) + 1 FROM postbag_gateway)")
        ranks = {"loss": 1, "paused": 1, "past": 1, "died": 0, "fine": 0}
        self.assertEqual(self.names("/"), list(ranks))
        self.assertEqual([(each["gateway"], each["severity"]) for each
                          in report.fleet(self.db, 9)], list(ranks.items()))
        self.assertRegex(self.text("/"), "3 Warning .* 0 Away 1 Not known")
        self.assertEqual(self.names("/?show=unheard"), ["died"])
        self.assertIn("fine", self.names("/?q=lost+its+session"))
        self.assertIn('"fine",problem="lease"} 1', self.get("/metrics"))

    def test_a_harmless_event_has_its_metric_in_a_large_fleet(self):
        scene.receive(self.db, health(gateway="busy", pending=9),
                      warned("crashed", "lease"))
        self.assertIn('"crashed",problem="lease"} 1',
                      metrics.of_database(self.db, 1))

    def test_a_slow_heartbeat_makes_no_gateway_unknown(self):
        self.sql("DELETE FROM postbag_worker")
        heartbeat, run = Heartbeat("default"), self.db.run
        heartbeat.note_connection()
        time.sleep(0.01)  # The stored times are rounded.
        scene.receive(self.db, health())

        def run_late(sql, *values):
            if "postbag_connection" in sql:
                time.sleep(0.5)
            return run(sql, *values)
        with mock.patch.object(self.db, "run", run_late):
            heartbeat.beat(self.db)
        self.assertEqual(self.names("/?show=unheard"), [])

    def test_a_gateway_that_left_before_the_broker_died_keeps_its_remedy(self):
        scene.receive(self.db, health(), *(
            health(state, name) for name in ("early", "late")
            for state in ("online", "offline")), health(gateway="mute"))
        self.sql("UPDATE postbag_gateway SET offline_ms = offline_ms -"
                 " 1500000, contact_ms = contact_ms - 1500000"
                 " WHERE name IN ('early', 'mute')")
        self.sql("UPDATE postbag_worker SET stalled_ms = {now},"
                 " stalled_reason = 'cannot use the broker'")
        for path in "/gateway?name=early", "/?q=early", "/gateway?name=mute":
            self.assertRegex(self.text(path), "WARNING.* check its power")
            self.assertNotIn("may be healthy", self.text(path))
        self.assertIn("may be healthy", self.text("/gateway?name=late"))
        self.assertCountEqual(self.names("/?q=not+known"), ["a", "late"])

    def test_a_missing_message_has_the_gateway_s_causes(self):
        scene.store(self.db, warned("a", "paused", "forward_lost", "lease",
                                    held=0, dead=0, dropped=0))
        self.sql("INSERT INTO postbag_silence VALUES ('default', -1)")
        self.sql("INSERT INTO postbag_gap(gateway, first_missing, lost)"
                 " VALUES ('a', 1, true)")
        for path in f"/message?gateway=a&id={ID}", "/messages?gateway=a":
            text = self.text(path)
            for part in ("postbag resume", "its application runs", "Recover",
                         "should have forwarded", "by the gateway possible"):
                self.assertIn(part, text)
            self.assertNotIn("crashed", text)

    def test_dropped_messages_show_on_a_healthy_gateway_s_pages(self):
        scene.store(self.db, health(held=0, dead=0, dropped=1))
        self.assertRegex(self.text("/gateway?name=a"),
                         "No present problem .* 1 dropped message .* Commands")
        self.assertIn("will not arrive", self.text("/message?gateway=a&id=x"))
        self.assertRegex(self.search("dropped"), "not searched .* dropped")

    def test_a_search_for_absent_gateways_has_those_that_may_be(self):
        scene.receive(self.db, health(),
                      health(gateway="died", interval_s=600),
                      health(gateway="left"), health("offline", "left"))
        self.sql("UPDATE postbag_gateway SET contact_ms = contact_ms - 90000"
                 " WHERE name = 'died'")
        self.sql("UPDATE postbag_worker SET started_ms = {now} - 80000")
        for typed in "offline", "away", "not+connected", "disconnected":
            self.assertEqual(self.names(f"/?q={typed}"), ["left", "died"])
        self.assertEqual(self.names(self.follow(
            "/?show=away", "1 more gateway")), ["died"])
        self.assertIn("reports every 10 min", self.text("/gateway?name=died"))

    def test_a_search_takes_another_keyboard_and_an_id_in_a_sentence(self):
        name = scene.WORLD_NAMES[0]
        scene.store(self.db, message(1, gateway=name, id=ID))
        typed = name.replace("\u06cc", "\u064a").replace("۱۲", "12")
        self.assertEqual(len(self.names(f"/?q={quote(typed)}")), 1)
        self.assertIn("has arrived", self.search(f"id: {ID}, please"))

    def test_a_search_says_what_it_has_left_out(self):
        scene.store(self.db, message(1, gateway="dosed", subtopic="sale"))
        self.order("c", name="dose")
        for typed in "sale", "dose":
            self.assertIn("not searched topics", self.search(typed))
        self.assertEqual(self.ids(self.follow(
            "/?q=dose", "Search the names of commands")), ["c"])
        self.assertIn("No older command", self.text("/commands?before=1"))

    def test_signs_around_an_id_or_a_name_do_not_hide_it(self):
        scene.store(self.db, message(1, gateway="shop", id=ID),
                    message(2, gateway="shop"))
        self.order("pi_3", "shop")
        for form in '"{}"', "#{}", "{}.", "(„#{}“)":
            for path, text, expected in (
                    ("/?q", ID, "has arrived"), ("/?q", "id2", "has arrived"),
                    ("/?q", "pi_3", "Has it run"), ("/?q", "shop", "1 to 1"),
                    ("/messages?gateway=shop&text", ID, "has arrived"),
                    ("/messages?gateway=shop&text", "id2", "has arrived"),
                    ("/commands?text", "pi_3", "unlock")):
                self.assertIn(expected,
                              self.text(f"{path}={quote(form.format(text))}"))

    def test_a_page_says_if_its_id_is_not_the_one_that_was_typed(self):
        scene.store(self.db, message(1, id=ID), message(2),
                    message(3, gateway="b", id="PI_3abc"))
        self.order("pi_3abc")
        for path in "/?q=pi_3ABc", "/?q=ID2", "/messages?gateway=a&text=ID2":
            self.assertIn("but the id here is", self.text(path))
        for typed in "pi_3abc", "id2", ID.upper():
            self.assertNotIn("the id here", self.search(typed))
        self.assertIn("Messages Id Gateway PI_3abc b", self.search("PI_3abc"))

    def test_an_id_in_the_wrong_list_leads_to_the_right_one(self):
        sale = ID[:-1] + "f"
        scene.store(self.db, message(1, id=sale))
        for id_ in ID, "c1":
            self.order(id_)
            self.assertIn("belongs to the command unlock",
                          self.text(f"/messages?gateway=a&text={id_}"))
        self.assertIn("belongs to a message",
                      self.text(f"/commands?gateway=a&text={sale}"))

    def test_a_dead_letter_s_page_has_the_whole_command(self):
        for number, consumer in enumerate(("default", "billing")):
            scene.store(self.db, message(number), handler=fail(KeyError()),
                        consumer=consumer)
        self.assertIn("dead retry 1.", self.search("id0"))
        self.assertIn("dead retry 1 --consumer billing.", self.search("id1"))


class Sqlite(test_page.OnSqlite, Answers, Case):
    pass


class Postgresql(test_page.OnPostgresql, Answers, Case):
    pass


if __name__ == "__main__":
    rig.main()
