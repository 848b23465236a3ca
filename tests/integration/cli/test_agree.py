# SPDX-License-Identifier: MIT
"""Commands that destroy something ask whoever sits at the terminal."""
import os
import pty
import subprocess
import unittest

from harness import CliTest, DEADLINE_S, ERROR, OK, POSTBAG, USAGE
from test_commands import KILL, SETTLE

QUESTION = b"Continue? [y/N] "


class Agree(CliTest):
    def setUp(self):
        super().setUp()
        self.init()
        self.sql(*["INSERT INTO outbox(topic, payload) VALUES ('t', 'x')"] * 600)
        self.sql(SETTLE.format(400), KILL.format(1),
                 "INSERT INTO inbox(consumer, source, id, content_hash, state,"
                 " topic, payload, received_ms) VALUES"
                 " ('c', '', '1', zeroblob(32), 'dead', 't', 'x', 1)")
        self.ok("dest", "add", self.db, "cloud")
        self.sql("UPDATE outbox_cursor SET acked = 400, sent_hi = 400"
                 " WHERE dest = 'cloud'")

    def destroyers(self):
        """Each with what it takes away, counted."""
        return {
            ("dest", "remove", self.db, "cloud"):
                "SELECT count(*) FROM outbox_dest",
            ("dead", "discard", self.db, "--seq", "1"):
                "SELECT count(*) FROM outbox_held",
            ("inbox", "discard", self.db, "--all"):
                "SELECT count(*) FROM inbox WHERE error IS NULL"
                " OR error NOT LIKE '%discarded%'",
            ("purge", self.db): "SELECT count(*) FROM outbox",
        }

    def answered(self, answer, *args):
        """At a terminal; exit code and what was on the screen."""
        ours, theirs = pty.openpty()
        with os.fdopen(ours, "r+b", 0) as screen:
            with subprocess.Popen([POSTBAG, *args], stdin=theirs,
                                  stdout=subprocess.DEVNULL,
                                  stderr=theirs) as process:
                os.close(theirs)
                text = b""
                while QUESTION not in text:
                    text += screen.read(4096)
                screen.write(answer)
                code = process.wait(DEADLINE_S)
        return code, text

    def count(self, query):
        return self.sql(query)[0][0]

    def test_agree_yes_does_it(self):
        for args, query in self.destroyers().items():
            before = self.count(query)
            code, text = self.answered(
                b"yes\n" if args[0] == "purge" else b"y\n", *args)
            self.assertEqual(code, OK, args)
            self.assertRegex(text, rb"^postbag [a-z ]+: this d[a-z' ]+\.  Co")
            self.assertLess(self.count(query), before, args)

    def test_agree_anything_else_does_nothing(self):
        for args, query in self.destroyers().items():
            before = self.count(query)
            for answer in (b"\n", b"n\n", b"x\n", b"yesterday\n", b"\x04"):
                code, _ = self.answered(answer, *args)
                self.assertEqual(code, ERROR, (args, answer))
                self.assertEqual(self.count(query), before, args)

    def test_agree_without_a_terminal_is_refused(self):
        """What cannot be read is no question, a pipe's answer no agreement."""
        for args, query in self.destroyers().items():
            before = self.count(query)
            self.refused(USAGE, ": add --yes", *args, stdin=b"y\n")
            for lacks in ("stdin", "stderr"):
                ours, theirs = pty.openpty()
                os.write(ours, b"y\n")
                result = subprocess.run(
                    [POSTBAG, *args], check=False, timeout=DEADLINE_S,
                    stdout=subprocess.DEVNULL,
                    **{"stdin": theirs, "stderr": theirs,
                       lacks: subprocess.DEVNULL})
                os.close(theirs)
                os.close(ours)
                self.assertEqual(result.returncode, USAGE, args)
            self.assertEqual(self.count(query), before, args)

    def test_agree_vacuum_warns_after_a_repair(self):
        repair = "INSERT INTO outbox_meta VALUES ('damage_found', 1)"
        repairs = "SELECT count(*) FROM outbox_meta WHERE key = 'damage_found'"
        self.assertEqual(self.run_cli("vacuum", self.db).err, "")
        self.sql(repair)
        code, text = self.answered(b"n\n", "vacuum", self.db)
        self.assertEqual((code, self.count(repairs)), (ERROR, 1))
        self.assertRegex(text, rb"warning: .* copy the file")
        code, _ = self.answered(b"y\n", "vacuum", self.db)
        self.assertEqual((code, self.count(repairs)), (OK, 0))
        for flags in ([], ["--yes"]):
            self.sql(repair)
            result = self.run_cli("vacuum", self.db, *flags)
            self.assertEqual((result.returncode, self.count(repairs)), (OK, 0))
            self.assertRegex(result.err, "warning: .* copy the file")


if __name__ == "__main__":
    unittest.main()
