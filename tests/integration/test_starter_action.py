# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_example_gateway AND
#   POSTBAG_WITH_TLS AND NOT POSTBAG_SANITIZE
# ctest: Starter Program
"""Tests the manual's action, and its program at most once beside a consumer
that rejects it. The broker and the back end are real; the lock is a mock."""
import itertools
import shutil
import sys
import time
from pathlib import Path

import pages
import rig
import test_starter_product as product
from test_pasted import BACKEND, LINK, PYTHONPATH

ACTION = pages.only_block("docs/commands.md", "## Actions", "c")
SECTION = pages.only_block(
    "docs/guides/programs.md", "## A program at most once", "ini")
DRIVER = "int is_blocked(void) { return 0; }\n"
# The starter's own handler does not know the action.
ADDED = (("main.c", "/* Postbag calls this before it starts its threads. */",
          ACTION + DRIVER),
         ("main.c", 'return err ? err : postbag_app_on(app, "commands"',
          "err = err ? err : add_unlock(app);\n"))
PROGRAM = """#!/bin/sh
[ ! -e refused ] || exit 65
echo on >>lock
[ ! -e killed ] || kill -9 $PPID $$
[ ! -e jammed ] || exit 1
echo off >>lock
"""
HISTORY = """
CREATE TABLE history(id, state);
CREATE TRIGGER history AFTER UPDATE OF state ON postbag_command
BEGIN INSERT INTO history VALUES (NEW.id, NEW.state); END"""
WHOLE = ["on", "off"]
Outcome = tuple[list[str], list[str]]


class Case(product.Case):
    def setUp(self) -> None:
        super().setUp()
        broker = self.broker()
        rig.init_backend(f"{self.folder}/backend.db", BACKEND[0])
        self.keep(rig.Process(
            self.folder, "backend", [*BACKEND, "run", broker.uri("mqtt")],
            PYTHONPATH, cwd=self.folder)).wait_err("subscribed")
        self.server = rig.Database(f"{self.folder}/backend.db")
        self.addCleanup(self.server.connection.close)
        self.server.connection.executescript(HISTORY)
        self.configure(broker.uri())

    def file(self, name: str) -> Path:
        return Path(self.folder, name)

    def launch(self, *command: object, **env: str) -> rig.Process:
        self.runs += 1
        return self.keep(rig.Process(self.folder, f"run{self.runs}", command,
                                     {**PYTHONPATH, **env}, cwd=self.folder))

    def send(self, name: str = "unlock", ttl_s: int = 3600) -> None:
        self.sent += 1
        self.file("lock").write_text("")
        self.server.run(
            "INSERT INTO postbag_command(gateway, name, id, expires_ms)"
            " VALUES ('gw1', ?, ?, ?)", name, str(self.sent),
            int(1000 * (time.time() + ttl_s)))

    def has_reply(self) -> bool:
        return bool(self.server.rows(
            "SELECT 1 FROM postbag_command WHERE id = ? AND reply NOT NULL",
            str(self.sent)))

    def outcome(self) -> Outcome:
        """Each state that the last command has had, and the lock's log."""
        rig.wait_for(self.has_reply, "a reply")
        states = self.server.rows("SELECT state FROM history WHERE id = ?",
                                  str(self.sent))
        return ([state for state, in states],
                self.file("lock").read_text().split())

    def assert_no_state_has_changed_again(self) -> None:
        self.assertEqual(self.server.value("SELECT count(*) FROM history"),
                         self.sent)


class Starter(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.starter = cls.build(product.STARTER, ADDED,
                                (f"{rig.HERE}/cut_probe.c", *LINK))

    def setUp(self) -> None:
        super().setUp()
        self.db.connection.close()
        shutil.copy(self.db_path, f"{self.db_path}.synced")

    def boot(self, cut_at: object = None) -> rig.Process:
        self.file("armed").unlink(missing_ok=True)
        firmware = self.launch(self.starter, self.ini, CUT_AT=str(cut_at))
        firmware.wait_err("subscribed")
        self.file("armed").touch()
        return firmware

    def cut(self, firmware: rig.Process) -> None:
        firmware.kill()
        for path in (self.db_path + end for end in ("", "-wal", "-shm")):
            Path(path).unlink(missing_ok=True)
            if Path(f"{path}.synced").exists():
                shutil.copy(f"{path}.synced", path)

    def cut_at(self, step: object) -> tuple[bool, Outcome]:
        """Also returns whether the cut came before the server had a reply."""
        firmware = self.boot(step)
        self.send()
        rig.wait_for(lambda: firmware.popen.poll() or self.has_reply(),
                     "a cut or a reply")
        is_early = not self.has_reply()
        self.cut(firmware)
        firmware = self.boot()
        states, pulses = self.outcome()
        # A late repeat of the action would show in the next command's log.
        self.send()
        self.assertEqual(self.outcome(), (["answered"], WHOLE))
        self.cut(firmware)
        return is_early, (states, pulses)

    def test_power_cut_during_the_action(self) -> None:
        for step, pulses in ("before", []), ("on", ["on"]), ("off", WHOLE):
            self.assertEqual(self.cut_at(step), (True, (["unknown"], pulses)))
        self.assert_no_state_has_changed_again()

    def test_power_cut_around_each_sync(self) -> None:
        """Another thread's sync can fall into the action."""
        for step in itertools.count(1):
            is_early, (states, pulses) = self.cut_at(step)
            self.assertIn(pulses, ([], ["on"], WHOLE), step)
            if (states, pulses) != (["answered"], WHOLE):
                self.assertEqual(states, ["unknown"], step)
            if not is_early:
                break
        self.assertGreater(step, 2, "the first cuts come before the reply")
        self.assert_no_state_has_changed_again()

    def test_jam_is_unknown_and_another_name_is_rejected(self) -> None:
        self.boot()
        self.file("jammed").touch()
        self.send()
        self.assertEqual(self.outcome(), (["unknown"], ["on"]))
        self.send("smash")
        self.assertEqual(self.outcome(), (["rejected"], []))


class Program(Case):
    @classmethod
    def setUpClass(cls) -> None:
        """No firmware is needed."""

    def relay(self) -> rig.Process:
        relay = self.launch(rig.COMMAND, "relay", "--config", self.ini)
        relay.wait_err("subscribed")
        return relay

    def test_each_ending_beside_a_python_handler(self) -> None:
        self.file("unlock").write_text(PROGRAM)
        self.file("unlock").chmod(0o755)
        with self.ini.open("a") as ini:
            ini.write(pages.edited(
                SECTION, exec=f"env -C {self.folder} ./unlock"))
        relay = self.relay()
        self.assertNotIn("warning", relay.err())
        self.launch(sys.executable,
                    f"{pages.ROOT}/boards/host/examples/dosing.py", self.ini,
                    PATH=str(Path(rig.COMMAND).parent))
        for mishap, state, pulses in (
                ("none", "answered", WHOLE), ("refused", "rejected", []),
                ("jammed", "unknown", ["on"]), ("killed", "unknown", ["on"])):
            self.file(mishap).touch()
            self.send()
            if mishap == "killed":
                relay.popen.wait(rig.WAIT_S)
                self.relay()
            self.assertEqual(self.outcome(), ([state], pulses), mishap)
            self.file(mishap).unlink()
        # Its reply follows all of the handler's earlier rejections.
        self.send("smash")
        self.assertEqual(self.outcome(), (["rejected"], []))
        self.assert_no_state_has_changed_again()
        self.assertEqual(self.server.value(
            "SELECT count(*) FROM postbag_message"
            " WHERE attributes LIKE '%unknown command: unlock%'"), 0)


if __name__ == "__main__":
    rig.need("mosquitto", "cc")
    rig.main()
