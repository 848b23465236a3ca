# SPDX-License-Identifier: MIT
"""Tests the first examples: the README's C program, and the plain SQL in
docs/getting-started.md. Each runs in its own folder and sends to mosquitto.

    test_readme.py PROGRAM CXX
"""
import os
import re
import shlex
import subprocess
import sys
import unittest

import pages
import rig
from forwarding import ForwardCase
from reader import BROKER_PORT

CODE, = pages.blocks(pages.read("README.md"), "c")


class Program(ForwardCase):
    def test_example_has_at_most_thirty_lines_of_code(self):
        lines = re.sub(r"(?s)/\*.*?\*/", "", CODE).splitlines()
        self.assertLessEqual(sum(bool(line.strip()) for line in lines), 30)

    def test_example_compiles_as_cxx23(self):
        subprocess.run(
            [CXX, "-std=c++23", "-Wall", "-Wextra", "-Werror", "-fsyntax-only",
             "-I", os.path.join(pages.ROOT, "include"), "-x", "c++", "-"],
            input=CODE, text=True, check=True)

    def test_example_delivers_its_message_before_it_exits(self):
        broker = self.start_broker("broker")
        client = self.client(broker)
        subprocess.run([PROGRAM, broker.uri()], cwd=self.folder, check=True)
        self.db = self.path("gateway.db")
        self.assertEqual(self.status()["delivered"], 1)
        self.assertEqual(self.sql("SELECT count(*) FROM door"), [(1,)])
        self.assertEqual(client.until("open"), ["open"])

    def test_sql_example_stores_both_rows_or_neither_and_delivers(self):
        broker = self.start_broker("broker")
        block = pages.only_block(
            "docs/getting-started.md", "## Send with plain SQL",
            "sh").replace(BROKER_PORT, str(broker.port))
        subscribe, block = block.split("&\n", 1)
        subscriber = rig.Process(self.folder, "subscriber", [
            "stdbuf", "-oL", *shlex.split(subscribe), "-d", "-h", "127.0.0.1"])
        self.addCleanup(subscriber.clean_up)
        subscriber.wait_out("Subscribed")
        path = os.path.dirname(PROGRAM) + ":" + os.environ["PATH"]
        self.db = self.path("gateway.db")
        for text, code, rows in ((block, 0, 1), (block, 0, 2),
                                 (block.replace("evt/", "#/"), 1, 2)):
            done = subprocess.run(["sh", "-ec", text], text=True, check=False,
                                  cwd=self.folder, capture_output=True,
                                  env={**os.environ, "PATH": path})
            self.assertEqual(done.returncode, code, done.stderr)
            self.assertEqual(self.sql("SELECT count(*) FROM door"), [(rows,)])
            status = self.status()
            self.assertEqual((status["put"], status["delivered"]),
                             (rows, rows))
        subscriber.wait_out(block.split("# prints: ")[1])

    def test_example_logs_to_standard_error(self):
        done = subprocess.run([PROGRAM, "ftp://127.0.0.1"], cwd=self.folder,
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, "^postbag: .*uri")


if __name__ == "__main__":
    PROGRAM, CXX = sys.argv[1:]
    unittest.main(argv=sys.argv[:1])
