# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
# ctest: prove
"""What a PostgreSQL administrator has set up for 0.7.0 still suffices."""
import sys

import release
import released
import rig

sys.path.insert(1, str(release.HERE.parent / "integration/backend"))
import backend  # noqa: F401
import workers
from test_command import PROGRAM


class Released(workers.Case):
    def setUp(self):
        super().setUp()
        self.old = released.backend("0.7.0")
        self.call("init", "--db", self.url, program=self.old)

    def role(self, name, **tables):
        """Returns the URL of a new role. Each keyword is a right."""
        self.server.sql(
            f"CREATE ROLE {name} LOGIN; GRANT USAGE ON SCHEMA public TO"
            f" {name}; GRANT SELECT ON postbag_version TO {name};" + "".join(
                f"GRANT SELECT, {right} ON postbag_{table} TO {name};"
                for right in tables for table in tables[right].split()))
        return self.url.replace("user=app", f"user={name}")

    def assert_both_releases_run(self, *calls):
        for version, program in ("0.7.0", self.old), ("current", PROGRAM):
            self.call("init", "--db", self.url, program=program)
            self.server.sql("INSERT INTO postbag_gateway(name) VALUES ('a')")
            for url, line in calls:
                with self.subTest(version, line=line):
                    self.call(*line.split(), "--db", url, program=program)

    def test_roles_with_few_rights_keep_their_verbs(self):
        monitor = self.role(
            "monitor", select="judged gateway report setting_state command"
            " gap worker_state consumer pusher postponed handler setup")
        shop = self.role("shop", update="command request")
        staff = self.role(
            "staff", select="dead consumer_dead postponed setting",
            update="command request", delete="gateway id sequence report"
            " floor key gap command setting_state setting_event")
        self.assert_both_releases_run(
            (monitor, "status"), (monitor, "metrics"), (shop, "commands a"),
            (shop, "cancel a --all"), (staff, "forget a"))
        self.assertEqual(self.count(
            "pg_class WHERE relname LIKE 'postbag%' AND has_table_privilege("
            "'monitor', oid, 'INSERT, UPDATE, DELETE')"), 0)
        self.assertFalse(self.value(
            "SELECT has_table_privilege('shop', 'postbag_mark', 'SELECT')"))

    def test_upgraded_tables_suit_a_publication_of_all_tables(self):
        self.server.sql("SET client_min_messages = error;"
                        "CREATE PUBLICATION everything FOR ALL TABLES")
        self.addCleanup(self.server.sql, "DROP PUBLICATION everything")
        self.call("init", "--db", self.url)
        self.assert_both_releases_run((self.url, "forget a"))


if __name__ == "__main__":
    rig.main()
