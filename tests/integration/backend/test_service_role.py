# SPDX-License-Identifier: MIT
"""The manual's role for a service stops an action, and can forge nothing."""
import re
import secrets

import backend
import git_history
import pages
import psycopg
import rig
import test_restores_relay
from test_command import PROGRAM

GRANTS, = re.findall(r"CREATE ROLE shop[^`]*",
                     pages.read("docs/guides/fleet.md"))
CANCEL, = re.findall("`(UPDATE postbag_command SET expires_ms[^`]*)`",
                     pages.read("docs/commands.md"))
CANCEL = re.sub("id = '[^']*'", "id = 'run-17'", CANCEL)
INPUTS = {"id", "gateway", "name", "payload", "content_type", "key",
          "expires_ms", "structured"}
WRITABLE = """SELECT relname, attname, kind FROM pg_class AS c
JOIN pg_attribute ON attrelid = c.oid,
unnest('{INSERT,UPDATE}'::text[]) AS kind
WHERE relname ~ '^postbag' AND relkind IN ('r', 'v') AND attnum > 0
AND relname NOT IN ('postbag_setting', 'postbag_command_extra')
AND has_column_privilege(c.oid, attnum, kind)"""
DELETABLE = """SELECT relname FROM pg_class WHERE relname ~ '^postbag'
AND relkind IN ('r', 'v') AND has_table_privilege(oid, 'DELETE, TRUNCATE')"""


class New(test_restores_relay.Case):
    def setUp(self):
        super().setUp()
        self.role = f"shop_{secrets.token_hex(4)}"
        self.create()
        self.use(self.url)
        self.shop = f"{self.url}&user={self.role}"

    def create(self):
        self.call("init", "--db", self.url)
        self.grant()

    def grant(self):
        """The test's schema lacks the right that each new database has."""
        self.server.sql("GRANT USAGE ON SCHEMA public TO PUBLIC;"
                        + GRANTS.replace("shop", self.role))

    def as_shop(self, line, code=0):
        return self.call(*line.split(), "--db", self.shop, code=code)

    def run_as_shop(self, sql):
        with psycopg.connect(self.shop) as db:
            cursor = db.execute(sql)
            return cursor.fetchall() if cursor.description else []

    def wait_state(self, command, state):
        self.wait_rows(f"postbag_command WHERE id = '{command}'"
                       f" AND state = '{state}'")

    def test_stop_overtakes_a_cancelled_start(self):
        """No consumer takes `start`, so it gets no reply."""
        self.run_worker()
        board = test_restores_relay.Board(self, "a")
        self.send(1, board)
        self.wait_rows("postbag_inbox_mark WHERE mark <> ''")
        for start in "run-17", "run-18":
            self.as_shop(f"send a start --key pump --id {start} --ttl 1h")
            self.wait_rows(f"postbag_command WHERE id = '{start}'"
                           " AND sends > 0")
            if start in CANCEL:
                self.run_as_shop(CANCEL)
            else:
                self.assertRegex(self.as_shop(f"cancel a {start}"),
                                 f"may still run:\n  {start}\n")
            self.as_shop("send a pump -m x --key pump --wait")
            self.assertIn("no longer waits",
                          self.as_shop(f"cancel a {start}", code=1))
        self.assertEqual((board.folder / "pumped").read_text(), "xx")

    def test_cancelled_commands_are_never_sent(self):
        for line in "a pump --id x", "b pump --id y", "b other --id z":
            self.as_shop(f"send {line}")
        self.assertIn("--delete", self.as_shop("cancel a x --delete", code=1))
        self.assertIn("no command w", self.as_shop("cancel a w", code=1))
        self.assertIn("Cancelled 2 ", self.as_shop("cancel * --name pump"))
        self.run_worker()
        self.send(1, test_restores_relay.Board(self, "a"))
        self.wait_state("x", "expired")
        self.assertEqual(self.sql("SELECT id FROM postbag_command WHERE"
                                  " sends > 0 OR state = 'waiting'"), [("z",)])

    def test_cancelled_commands_expire_at_their_deadline(self):
        """The gateway takes requests, but is away."""
        self.run_worker()
        self.sql("INSERT INTO postbag_gateway(name) VALUES ('a')")
        self.sql("INSERT INTO postbag_inbox_mark VALUES ('a', '9f9f9f-1-0')")
        self.as_shop("send a pump --id x --ttl 1h")
        self.as_shop("cancel a x")
        self.as_shop("send a start --id run-17 --ttl 1h")
        self.run_as_shop(CANCEL)
        for command in "x", "run-17":
            self.wait_state(command, "unknown")
        self.assertCountEqual(self.sql(
            "SELECT id FROM postbag_unsent JOIN postbag_deadline AS d"
            " USING (id) WHERE deadline_ms = d.expires_ms"),
            [("x",), ("run-17",)])
        # This stands for the wait of an hour.
        self.sql("UPDATE postbag_unsent SET deadline_ms ="
                 " date_part('epoch', now()) * 1000")
        for command in "x", "run-17":
            self.wait_state(command, "expired")
        self.assertEqual(self.sql(
            "SELECT id FROM postbag_command WHERE sends > 0"), [])

    def test_role_writes_no_state_and_no_proof(self):
        self.assertEqual(
            set(self.run_as_shop(WRITABLE)),
            {("postbag_command", "expires_ms", "UPDATE"),
             *(("postbag_command", each, "INSERT") for each in INPUTS)})
        self.assertCountEqual(self.run_as_shop(DELETABLE), [
            (f"postbag_{each}",)
            for each in ("message", "command", "command_extra", "setting")])

    def test_role_without_the_right_learns_the_grant(self):
        self.server.sql(f"REVOKE UPDATE ON postbag_command FROM {self.role}")
        self.assertIn("UPDATE (expires_ms) ON postbag_command",
                      self.as_shop("cancel a --all", code=1))


class Upgraded(New):
    def create(self):
        """Release 0.11.0 widens the rights of the role."""
        backend.empty_postgresql()
        for release in "0.10.0", "0.11.0":
            git_history.extract(release, release, "port/backend")
            self.call("init", "--db", self.url,
                      program=["env", "-C", release, *PROGRAM])
            if release == "0.10.0":
                self.grant()
        self.call("init", "--db", self.url)


if __name__ == "__main__":
    rig.main()
