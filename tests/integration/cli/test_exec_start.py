# SPDX-License-Identifier: MIT
"""Tests what happens to a command whose `exec` program cannot start."""
import errno
import os
import re
import shutil
import signal
import subprocess
import sys
import unittest

from consumer_case import ENGINE, ConsumerCase, section
from harness import OK, wait_for

MANY_ATTEMPTS = "max_attempts = 100000"
CRLF = "Windows line endings (CRLF)"


class CannotStart(ConsumerCase):
    def program(self, name, content, mode=0o755):
        with open(self.path(name), "wb") as file:
            file.write(content)
        os.chmod(self.path(name), mode)
        return self.path(name)

    def binary(self):
        with open(shutil.which("true"), "rb") as file:
            return file.read()

    def broken_programs(self):
        """Maps each value of `exec` to the cause that must be reported."""
        binary = self.binary()
        loader = re.search(rb"/lib[\w/-]*/ld[\w.-]+", binary)[0]
        absent = b"/no" + loader[3:]
        plain = self.program("plain", b"#!/bin/sh\n", 0o644)
        os.symlink("loop", self.path("loop"))
        contents = {
            b"#!/bin/sh\r\ntrue\r\n": CRLF,
            b"#!/bin/sh -e\r\ntrue\r\n": CRLF,
            b"#!/usr/bin/env sh\r\ntrue\r\n": CRLF,
            b"#!/no/python\n": "its interpreter /no/python is not installed",
            b"#! /usr/bin/env absent\n": "interpreter absent is not installed",
            b"#!/usr/bin/env -S absent -u\n": "absent is not installed",
            b"#!/usr/bin/env sh -e\n": "sh -e is not installed",
            f"#!{plain}\n".encode(): "plain: it is not executable",
            b"\xef\xbb\xbf#!/usr/bin/python3\nprint()\n": "byte order mark",
            binary.replace(loader, absent): f"its loader {absent.decode()}",
            # No processor has this number in e_machine.
            binary[:18] + b"\x77\x77" + binary[20:]: "another processor",
            b"\x1f\x8b\x08\0\0\0": "neither a script nor a program",
        }
        cases = {self.program(f"p{i}", content): cause
                 for i, (content, cause) in enumerate(contents.items())}
        return {**cases, plain: "not executable (chmod +x)",
                f"env A=b {plain}": "not executable (chmod +x)",
                f"env PATH={self.folder} p0": CRLF,
                self.folder: "it is not a regular file",
                self.path("loop"): os.strerror(errno.ELOOP)}

    def test_command_fails_at_once_and_its_sender_learns_why(self):
        cases = self.broken_programs()
        self.start("reply_dead = 1\n", *(
            section(i, program) for i, program in enumerate(cases)))
        for i, (program, cause) in enumerate(cases.items()):
            with self.subTest(program=program, cause=cause):
                self.send(str(i), "1")
                reply = self.wait_for_replies(i + 1)[i].properties
                self.assertIn(
                    "status:failed reason:the program cannot start: ", reply)
                self.assertIn(cause, reply)
                self.wait_for_log(f"consumer {i}, command {i + 1}: cannot run")
                self.assertRegex(self.running.log_text(),
                                 f"consumer {i}, .*{re.escape(cause)}")
        self.wait_for_inbox("state, attempts", *len(cases) * [("dead", 1)])
        self.assertNotIn("No such file", self.running.log_text())

    def test_check_names_the_cause(self):
        self.init()
        for program, cause in self.broken_programs().items():
            with self.subTest(program=program, cause=cause):
                result = self.run_cli("relay", "--check", "--config",
                                      self.config(1, more=section(0, program)))
                self.assertEqual(result.returncode, OK, result.err)
                self.assertIn(cause, result.err)

    def test_missing_library_fails_at_once(self):
        program = self.program(
            "p", self.binary().replace(b"libc.so.6\0", b"libX.so.6\0"))
        if b"libX" not in subprocess.run(
                program, capture_output=True, check=False).stderr:
            self.skipTest("`true` does not use glibc")
        caller = self.script("caller", program)
        self.start("reply_dead = 1\n", section("a", program),
                   section("b", caller))
        self.send("a", "1")
        self.assertIn("cannot start: its library libX.so.6 cannot be loaded",
                      self.wait_for_replies(1)[0].properties)
        self.send("b", "2")
        self.assertNotIn("cannot start",
                         self.wait_for_replies(2)[1].properties)
        self.wait_for_inbox("state, attempts", ("dead", 1), ("dead", 2))

    def test_unusual_programs_that_can_start_still_run(self):
        inner = self.program("inner", b"#!/bin/sh\necho ran\n")
        contents = [
            b"echo ran\n", b"#!\necho ran\n",
            b"\xef\xbb\xbf#!/bin/sh\necho ran\n",
            b"#!/usr/bin/env sh \necho ran\n",
            b"#!/usr/bin/env -S A=b sh -e\necho ran\n",
            b"#!/bin/sh\necho ran; exit\n\0\r\n", f"#!{inner}".encode(),
            f"#!/usr/bin/env -S {sys.executable}\r\nprint('ran')\r\n".encode()]
        if shutil.which("perl"):
            contents.append(f"#!{shutil.which('perl')} -w\r\n"
                            'print "ran\\n";\r\n'.encode())
        programs = [self.program(f"p{i}", content)
                    for i, content in enumerate(contents)]
        programs += [f"env PATH={self.folder} inner", f"env -u A {inner}"]
        self.start(*(section(i, each) for i, each in enumerate(programs)))
        for i in range(len(programs)):
            self.send(str(i), "1")
        self.wait_for_inbox("state", *len(programs) * [("done",)])
        self.assertEqual(
            {r.payload for r in self.wait_for_replies(len(programs))},
            {b"ran\n"})
        self.assertNotIn("exec:", self.running.log_text())

    def wait_for_retries(self, count):
        wait_for(lambda: self.sql("SELECT count(*) FROM inbox WHERE state ="
                                  " 'due' AND attempts > 2") == [(count,)],
                 "retries")

    def test_missing_program_is_retried_until_it_appears(self):
        self.start(section("a", self.path("late"), MANY_ATTEMPTS),
                   section("b", "env A=b " + self.path("late"), MANY_ATTEMPTS))
        self.send("a", "1")
        self.send("b", "2")
        self.wait_for_retries(2)
        os.rename(self.script("new", "true"), self.path("late"))
        self.wait_for_inbox("state", ("done",), ("done",))

    def test_part_that_an_update_has_removed_is_waited_for(self):
        binary = self.binary()
        loader = re.search(rb"/lib[\w/-]*/ld[\w.-]+", binary)[0]
        contents = (f"#!{self.path('shell')}\n".encode(),
                    b"#!/usr/bin/env shell\n", binary)
        programs = [self.program(f"p{i}", content)
                    for i, content in enumerate(contents)]
        programs[1] = f"env PATH={self.folder} p1"
        sections = [section(i, each, MANY_ATTEMPTS)
                    for i, each in enumerate(programs)]
        os.symlink("/bin/sh", self.path("shell"))
        self.start(*sections)
        os.remove(self.path("shell"))
        self.program("p2", binary.replace(loader, b"/no" + loader[3:]))
        # The relay must remember its first check after a reload.
        self.config(self.mosquitto.port, more=ENGINE + "".join(sections)
                    + section("new"))
        self.running.process.send_signal(signal.SIGHUP)
        self.wait_for_log("shell is not installed")
        for i in range(len(programs)):
            self.send(str(i), "1")
        self.wait_for_retries(len(programs))
        os.symlink("/bin/sh", self.path("shell"))
        os.rename(self.program("whole", binary), self.path("p2"))
        self.wait_for_inbox("state", *len(programs) * [("done",)])

    def test_library_is_waited_for_if_the_program_has_run(self):
        self.start(section("a", self.program("p", self.binary()),
                           MANY_ATTEMPTS))
        self.send("a", "1")
        self.wait_for_inbox("state", ("done",))
        self.program("p", self.binary().replace(b"libc.so.6", b"libX.so.6"))
        if subprocess.run(self.path("p"), capture_output=True,
                          check=False).returncode == 0:
            self.skipTest("`true` does not use glibc")
        self.send("a", "2")
        self.wait_for_retries(1)
        os.rename(self.program("whole", self.binary()), self.path("p"))
        self.wait_for_inbox("state", ("done",), ("done",))

    def test_program_is_retried_while_it_is_being_written(self):
        for name, mode in ("a", 0o755), ("b", 0o644):
            self.program(name, b"#!/bin/s", mode)
        with open(self.path("a"), "ab") as a, open(self.path("b"), "ab") as b:
            self.start(*(section(name, self.path(name), MANY_ATTEMPTS)
                         for name in "ab"))
            self.send("a", "1")
            self.send("b", "2")
            self.wait_for_retries(2)
            for file in a, b:
                file.write(b"h\n")
                file.flush()
                os.chmod(file.fileno(), 0o755)
        self.wait_for_inbox("state", ("done",), ("done",))

    def test_sender_learns_that_the_program_stayed_missing(self):
        self.start("reply_dead = 1\n", section("a", "/no/file"))
        self.send("a", "1")
        self.assertIn("status:failed reason:the program cannot start: No such",
                      self.wait_for_replies(1)[0].properties)

    def test_command_that_expires_without_a_start_has_not_begun(self):
        self.start("reply_dead = 1\n", section("a", "/no/file", MANY_ATTEMPTS))
        self.send("a", "1", b"", "-D", "publish", "message-expiry-interval",
                  "2")
        reply = self.wait_for_replies(1)[0].properties
        self.assertIn("status:expired", reply)
        self.assertNotIn("begun", reply)

    def test_failed_starts_do_not_hide_an_earlier_run(self):
        self.start("reply_dead = 1\n",
                   section("a", self.script("a", "rm a; exit 1"),
                           "max_attempts = 4"),
                   section("b", self.script("b", "chmod -x b; exit 1")))
        for count, name in enumerate("ab", 1):
            self.send(name, name)
            self.assertIn("its work had begun; the program cannot start",
                          self.wait_for_replies(count)[-1].properties)


if __name__ == "__main__":
    unittest.main()
