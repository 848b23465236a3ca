# SPDX-License-Identifier: MIT
"""An upgrade gives no role more rights than it needs."""
import re
import secrets
import subprocess
from urllib.parse import quote

import backend
import git_history
import pages
import rig
import workers
from test_command import PROGRAM

WRITES = "INSERT", "UPDATE", "DELETE"
WIDENED = "postbag_deadline", "postbag_inbox_mark"
SERVICE = "SELECT, UPDATE ON postbag_version, postbag_command, postbag_request"


class Grants(workers.Case):
    def init(self, release=None, url=None):
        """Returns the log."""
        program = PROGRAM
        if release:
            git_history.extract(release, release, "port/backend")
            program = "env", "-C", release, *PROGRAM
        done = subprocess.run([*program, "init", "--db", url or self.url],
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def role(self, *grants):
        """Its name looks like a macro and like placeholders."""
        name = f"{{now}} ?%s {secrets.token_hex(4)}"
        self.server.sql(f'CREATE ROLE "{name}" LOGIN')
        self.grant(name, "USAGE ON SCHEMA public", *grants)
        return name

    def grant(self, role, *grants):
        self.server.sql("".join(f'GRANT {each} TO "{role}";'
                                for each in grants))

    def url_of(self, role):
        return f"{self.url}&user={quote(role)}"

    def rights(self, role, kinds=("SELECT", *WRITES)):
        return {tuple(each) for each in self.value(f"""
            SELECT coalesce(json_agg(ARRAY[relname::text, kind]), '[]')
            FROM pg_class, unnest(ARRAY{list(kinds)}) AS kind
            WHERE relname ~ '^postbag' AND relkind IN ('r', 'v')
            AND has_table_privilege('{role}', oid, kind)""")}

    def written(self, role):
        return {table for table, _ in self.rights(role, WRITES)}

    def assert_cancels(self, role):
        self.call("send", "a", "open", "--ttl=1h", "--db", self.url)
        self.server.sql(f'SET ROLE "{role}"; UPDATE postbag_command'
                        " SET expires_ms = expires_ms - 1")
        self.assertEqual(self.count("postbag_deadline"), 1)
        said = self.call("cancel", "a", "--all", "--db", self.url_of(role))
        self.assertIn("Cancelled 1 ", said)

    def test_service_gains_nothing_from_any_release(self):
        """It has the guide's rights, as far as the release has the tables."""
        guide = re.findall("GRANT (.*) ON (.*) TO shop",
                           pages.read("docs/guides/fleet.md"))
        for release in "0.4.0", "0.7.0", "0.9.1", "0.10.0":
            backend.empty_postgresql()
            self.init(release)
            shop = self.role(*(
                f"{rights} ON {table}" for rights, tables in guide
                for table in tables.split(", ")
                if self.value(f"SELECT to_regclass('{table}')")))
            before = self.rights(shop)
            self.assertIn(("postbag_command", "DELETE"), before)
            self.init()
            self.assertEqual(self.rights(shop), before, release)

    def test_service_still_cancels_after_an_upgrade_from_0_10_0(self):
        self.init("0.10.0")
        shop = self.role(SERVICE)
        self.init()
        self.assert_cancels(shop)

    def test_only_a_worker_gets_all_write_rights_and_none_on_a_view(self):
        self.init("0.7.0")
        staff = self.role("DELETE ON postbag_gateway")
        viewer = self.role("ALL ON postbag_worker_state")
        worker = self.role("INSERT ON postbag_gateway, postbag_worker")
        self.init()
        self.assertEqual(self.rights(staff, ["INSERT", "UPDATE"]),
                         {("postbag_forgotten", "INSERT")})
        self.assertEqual(self.written(viewer), {"postbag_worker_state"})
        self.assertLess({(table, kind) for kind in WRITES for table in (
            *WIDENED, "postbag_seal", "postbag_behind", "postbag_running")},
            self.rights(worker))
        self.assertNotIn("postbag_activity", self.written(worker))

    def test_rights_from_0_11_0_are_taken_back_once(self):
        self.init("0.10.0")
        shop = self.role(SERVICE)
        worker = self.role("ALL ON ALL TABLES IN SCHEMA public")
        member = self.role("UPDATE ON postbag_command", f'"{worker}"')
        self.server.sql("GRANT INSERT ON postbag_command TO PUBLIC")
        self.init("0.11.0")
        self.server.sql("COMMENT ON TABLE postbag_deadline IS 'It''s ours.'")
        self.grant(worker, "CREATE ON SCHEMA public")
        of_shop = self.rights(shop)
        self.assertLess(set(WIDENED), self.written(shop))

        self.assertIn("owner runs `init`", self.init(url=self.url_of(worker)))
        self.assertEqual(self.rights(shop), of_shop)
        before = {each: self.rights(each) for each in (shop, worker, member)}
        self.assertIn("taking back", self.init())
        before[shop] -= {(table, kind) for table in WIDENED for kind in WRITES}
        self.assertEqual({each: self.rights(each) for each in before}, before)
        self.assert_cancels(shop)
        self.assertIn("It's ours.", self.value(
            "SELECT obj_description('postbag_deadline'::regclass)"))

        self.init("0.12.0")
        self.assertEqual(self.rights(shop), before[shop])
        self.grant(shop, "DELETE ON postbag_deadline")
        self.assertEqual(self.init(), "")
        self.assertIn("postbag_deadline", self.written(shop))

    def test_last_release_needs_no_table_that_a_new_database_lacks(self):
        """The workers' role may not create tables."""
        self.init()
        worker = self.role("ALL ON ALL TABLES IN SCHEMA public")
        self.assertEqual(self.init(git_history.LAST, self.url_of(worker)), "")

    def test_grants_on_a_new_database_stay(self):
        self.init()
        role = self.role("UPDATE ON postbag_inbox_mark")
        self.init()
        self.assertEqual(self.written(role), {"postbag_inbox_mark"})


if __name__ == "__main__":
    rig.main()
