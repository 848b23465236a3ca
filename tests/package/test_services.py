# SPDX-License-Identifier: MIT
"""systemd takes the unit, and finds it closed.

    test_services.py UNIT POSTBAG
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

# of 100; systemd calls up to 20 "safe"
MOST_EXPOSED = 20


class Systemd(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.mkdtemp(prefix="postbag-unit-")
        self.addCleanup(shutil.rmtree, self.folder)
        with open(UNIT, encoding="utf-8") as file:
            self.text = file.read()
        self.unit = self.install(self.text)

    def install(self, text):
        """As the instance gw, with the command as it was built."""
        path = os.path.join(self.folder, "postbag-relay@gw.service")
        with open(path, "w", encoding="utf-8") as file:
            file.write("".join(
                re.sub(r"^(Exec\w+)=/\S*postbag ", rf"\1={POSTBAG} ", line)
                for line in text.splitlines(keepends=True)))
        return path

    def analyze(self, *words):
        return subprocess.run(["systemd-analyze", *words], check=False,
                              capture_output=True, text=True, timeout=60)

    def exposure(self, *more):
        """Without ProtectClock=, which forbids reading the clock's state."""
        policy = os.path.join(self.folder, "policy.json")
        with open(policy, "w", encoding="utf-8") as file:
            file.write('{"ProtectClock": {"weight": 0}}')
        return self.analyze("security", "--offline=true",
                            f"--security-policy={policy}",
                            f"--threshold={MOST_EXPOSED}", self.unit, *more)

    def test_systemd_understands_each_line(self):
        done = self.analyze("verify", "--man=no", self.unit)
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_systemd_names_a_line_that_it_does_not_understand(self):
        self.install(self.text + "[Service]\nProtectAll=yes\n")
        self.assertIn("ProtectAll", self.analyze(
            "verify", "--man=no", self.unit).stderr)

    def test_unit_is_closed(self):
        done = self.exposure()
        self.assertEqual(done.returncode, 0, done.stdout)

    def system_calls(self, names):
        """With systemd's groups expanded."""
        calls = set()
        for name in names:
            if not name.startswith("@"):
                calls.add(name)
                continue
            lines = self.analyze("syscall-filter", name).stdout.splitlines()
            calls |= self.system_calls(
                line.strip() for line in lines[1:] if "#" not in line)
        return calls

    def allowed_calls(self):
        allowed = set()
        for line in self.text.splitlines():
            key, _, value = line.partition("=")
            if key == "SystemCallFilter":
                calls = self.system_calls(value.lstrip("~").split())
                allowed = (allowed - calls if value.startswith("~")
                           else allowed | calls)
        return allowed

    def test_unit_allows_the_fchown_that_sqlite_calls_as_root(self):
        self.assertIn("fchown", self.allowed_calls())

    def test_unit_allows_what_busybox_calls(self):
        self.assertLessEqual({"setuid", "setuid32", "setgid", "chown32"},
                             self.allowed_calls())

    def test_unit_allows_reading_the_state_of_the_clock(self):
        self.assertLessEqual({"adjtimex", "clock_adjtime", "clock_adjtime64"},
                             self.allowed_calls())
        self.assertNotIn("clock_settime", self.allowed_calls())
        self.assertNotRegex(self.text, r"(?m)^ProtectClock=")

    def test_unit_without_its_walls_is_noticed(self):
        self.install(self.text.replace("CapabilityBoundingSet=\n", ""))
        self.assertNotEqual(self.exposure().returncode, 0)

    def test_unit_starts_the_installed_command(self):
        start = [line for line in self.text.splitlines()
                 if line.startswith("ExecStart=")]
        self.assertEqual(len(start), 1)
        self.assertRegex(start[0], r"^ExecStart=/.*/postbag relay --config "
                                   r"/etc/postbag/%i\.ini$")


if __name__ == "__main__":
    if not shutil.which("systemd-analyze"):
        print("SKIP: systemd-analyze is missing")
        sys.exit(77)
    UNIT, POSTBAG = sys.argv[1:3]
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
