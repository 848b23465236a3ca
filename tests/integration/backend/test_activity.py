# SPDX-License-Identifier: MIT
"""A gateway whose relay runs while its application sends nothing. The tests
use a real SQLite and PostgreSQL, and simulate time in the stored rows."""
import backend  # noqa: F401
import rig
import scene
import test_command
import test_page
from postbag_backend import report
from postbag_backend.protocol import remote
from postbag_backend.store import consumers
from postbag_backend.web import metrics
from samples import health, message, question, reply

HOUR_MS = 3600000


class Rules:
    def setUp(self):
        super().setUp()
        scene.store(self.db, health(), message(1), health(gateway="mute"))

    def earlier(self, table, column):
        self.sql(f"UPDATE postbag_{table} SET {column} = {column} - ?",
                 2 * HOUR_MS)

    def silent(self):
        """The gateways with the problem, on which list and view must agree."""
        names = [each["gateway"] for each in report.fleet(self.db, 9)
                 if "no_messages" in each["problems"] and each["severity"]]
        with self.db.transaction(write=False):
            self.assertCountEqual(zip(names), self.db.run(
                "SELECT gateway FROM postbag_activity WHERE no_messages"))
        return sorted(names)

    def test_list_page_view_and_metrics_have_the_last_message(self):
        self.earlier("gateway", "message_ms")
        self.assertRegex(self.text("/"), "Last message.* 2 h ago.* never")
        times = {each["gateway"]: each["message_ms"]
                 for each in report.fleet(self.db, 9)}
        with self.db.transaction(write=False):
            self.assertEqual(times, dict(self.db.run(
                "SELECT gateway, message_ms FROM postbag_activity")))
        self.assertIn('last_message_timestamp_seconds{gateway="a"}'
                      f' {times["a"] // 1000}\n#',
                      metrics.of_database(self.db, 9))
        self.assertEqual(self.silent(), [])

    def test_silence_lasts_until_the_application_sends(self):
        consumers.note_max_silence(self.db, "default", 3600)
        self.assertEqual(self.silent(), [])
        self.earlier("gateway", "message_ms")
        self.earlier("first_contact", "first_ms")
        scene.store(self.db, health(), question(), message(1),
                    reply(remote.ID_PREFIX + "1", b"{}"),
                    reply("c", status="expired"))
        self.assertEqual(self.silent(), ["a", "mute"])
        self.assertIn("no_messages WARNING", self.text("/gateway?name=a"))
        self.assertIn("fleet_no_messages 2\n", self.get("/metrics"))
        scene.store(self.db, message(2))
        self.assertEqual(self.silent(), ["mute"])

    def test_absence_neither_raises_nor_ends_the_problem(self):
        consumers.note_max_silence(self.db, "default", 3600)
        self.earlier("gateway", "contact_ms")
        for names in [], ["a"]:
            self.earlier("gateway", "message_ms")
            self.assertEqual(self.silent(), names)

    def test_limit_belongs_to_its_consumer(self):
        scene.store(self.db, consumer="other", handler=print)
        consumers.note_max_silence(self.db, "other", 3600)
        consumers.note_max_silence(self.db, "default", None)
        self.earlier("gateway", "message_ms")
        self.assertEqual(self.silent(), ["a"])
        consumers.retire(self.db, "other")
        self.assertEqual(self.silent(), [])


class Sqlite(Rules, test_page.OnSqlite, test_page.Case):
    pass


class Postgresql(Rules, test_page.OnPostgresql, test_page.Case):
    pass


class Worker(test_command.Case):
    def test_relay_without_an_application_has_a_problem_with_the_flag(self):
        uri = self.broker().uri()
        worker = self.start("run", uri, "--max-silence=100ms")
        self.relay("a", uri, [])
        self.rows(1, "SELECT 1 FROM postbag_activity WHERE no_messages")
        self.assertRegex(self.call("status"), "MESSAGE\na +WARN.*no_messages")
        self.assertEqual(worker.end(), 0)
        self.start("run", uri)
        self.assertNotIn("no_messages", self.call("status"))


if __name__ == "__main__":
    rig.main()
