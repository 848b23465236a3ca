# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_example_gateway AND
#   POSTBAG_WITH_TLS AND NOT POSTBAG_SANITIZE
"""Follows the manual's advice on sending and stopping an action, on repeating
a command, and on live values without C."""
import contextlib
import os
import re
import sqlite3
import subprocess
import sys
from pathlib import Path

import pages
import rig
from test_pasted import ANSWERED, PYTHONPATH, WithBackEnd

COMMANDS = pages.read("docs/commands.md")
STOPPING = pages.section(COMMANDS, "### Stop an action")
STOP, = pages.blocks(STOPPING, "sh")
SENDING = pages.only_block("docs/commands.md", "### Send an action", "sh")
START = SENDING.splitlines()[0]
PYTHON = "docs/guides/python.md"


class Case(WithBackEnd):
    def start_relay(self, more):
        """Runs the relay with the Python guide's file, less its consumer."""
        ini = pages.edited(
            pages.only_block(PYTHON, "## Start the relay", "ini"),
            db=self.db_path, uri=self.server.uri()).partition("[consumer")[0]
        Path(self.folder, "relay.ini").write_text(ini + more, "utf-8")
        self.start_gateway(rig.COMMAND, "relay", "--config", "relay.ini")

    def take(self, name):
        """Starts a gateway that answers only the commands of this name."""
        self.start_relay("[consumer pump]\nexec = echo ok\n"
                         f"filter = gw/gw1/cmd/{name}\n")


class Stop(Case):
    def type(self, line):
        subprocess.run(
            ["sh", "-ec", line.replace(
                "postbag-backend", f"{sys.executable} -m postbag_backend")],
            cwd=self.folder, env={**os.environ, **PYTHONPATH},
            timeout=rig.WAIT_S, check=True)

    def sql(self, statement):
        with contextlib.closing(sqlite3.connect(
                Path(self.folder, "backend.db"), timeout=rig.WAIT_S,
                isolation_level=None)) as db:
            return db.execute(statement).fetchall()

    def wait_command(self, name, condition):
        rig.wait_for(
            lambda: self.sql("SELECT 1 FROM postbag_command"
                             f" WHERE name = '{name}' AND {condition}"),
            f"{name} has {condition}")

    def lose_start(self, lines=START):
        """Without its deadline, only a cancel ends the start in time."""
        self.type(lines.replace("--ttl 30s", "", 1))
        self.wait_command("water", "sends > 0")

    def test_twelve_locks_pass_an_unanswered_start(self):
        self.start_relay("".join(
            f"[consumer lock{n}]\nexec = echo ok\n"
            f"filter = gw/gw1/cmd/unlock/{n}\n" for n in range(1, 13)))
        self.lose_start(SENDING)
        for n in range(1, 13):
            self.wait_command(f"unlock/{n}", "state = 'answered'")
        self.wait_command("water", "state = 'waiting'")

    def test_stop_passes_a_lost_start_and_names_it(self):
        self.take("stop")
        self.lose_start()
        self.type(STOP)
        self.wait_command(
            "stop", "state = 'answered' AND (SELECT value FROM"
            " json_each(CAST(payload AS text))) = (SELECT id"
            " FROM postbag_command WHERE name = 'water' AND sends > 0)")
        self.wait_command("water", "state = 'waiting'")

    def test_unanswered_stop_holds_up_no_other_stop(self):
        self.take("water")
        self.type(STOP)
        self.type(STOP.replace("water-17", "water-18"))
        self.wait_command(
            "stop", "sends > 0 AND CAST(payload AS text) LIKE '%water-18%'")

    def test_same_key_waits_behind_a_lost_start_until_the_sql_cancels_it(self):
        self.take("stop")
        self.lose_start()
        self.type(re.sub(r"--key \S+", "--key water", STOP))
        self.assertEqual(self.send("stop", "", "--key", "other")[0], ANSWERED)
        self.wait_command("stop", "key = 'water' AND sends = 0")
        update, = (code for code in pages.quoted(pages.FENCE.sub("", STOPPING))
                   if code.startswith("UPDATE"))
        self.sql(update)
        self.wait_command("stop", "key = 'water' AND state = 'answered'")


class Repeat(Case):
    def test_same_id_is_a_repeat_only_with_the_source_of_the_back_end(self):
        self.assertIn("use the source `postbag-backend`",
                      pages.read("docs/guides/own-server.md"))
        self.take("dose")
        self.assertEqual(self.send("dose", "5", "--id", "42")[0], ANSWERED)
        for source in "postbag-backend", "other":
            self.publish(self.server, "gw/gw1/cmd/dose", "5",
                         "-D", "publish", "user-property", "id", "42",
                         "-D", "publish", "user-property", "source", source)
        own = self.database()
        done = "SELECT source FROM inbox WHERE state = 'done' ORDER BY arrival"
        rig.wait_for(lambda: ("other",) in own.rows(done), "the new command")
        self.assertEqual(own.rows(done), [("postbag-backend",), ("other",)])
        self.assertEqual(own.rows("SELECT count(*) FROM inbox"), [(2,)])


class Live(Case):
    def test_values_cross_from_a_local_broker_without_being_stored(self):
        local = self.broker(name="local")
        self.start_relay(
            "[consumer commands]\nfilter = gw/gw1/cmd/#\n" + pages.edited(
                pages.only_block("docs/guides/live.md",
                                 "## From Python, Node or SQL", "ini"),
                uri=local.uri()))
        dashboard = self.subscriber(self.server, topic="live/#")

        def arrives():
            self.publish(local, "live/gw1/flow", "7", "-q", "0")
            return dashboard.messages()
        rig.wait_for(arrives, "a value")
        self.assertEqual(self.database().rows("SELECT * FROM outbox"), [])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    rig.main()
