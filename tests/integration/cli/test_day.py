# SPDX-License-Identifier: MIT
# ctest: Healthy Unhealthy
# ctest: WholeDay prove NAME=cli_day_whole TIMEOUT=3600 COST=1000
"""A healthy gateway reports no problem with any configuration file that
Postbag ships or that `postbag setup` writes. The program day.c runs each
gateway on a simulated clock."""
import configparser
import io
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from harness import CliTest

ROOT = pathlib.Path(__file__).parents[3]
PRODUCTION = ROOT / "port/dist/production.ini"
CELLULAR = ROOT / "port/dist/cellular.ini"
MINUTE, HOUR, IDLE = 60, 3600, 0
CONNECTING = r"POSTBAG CRITICAL: main: not (connected|subscribed)[^;|]* \|"


def with_receipts(file):
    return re.sub(r"(?m)^# (receipt\w+ =)", r"\1", file.read_text())


def merged(*texts):
    ini = configparser.ConfigParser(interpolation=None)
    for text in texts:
        ini.read_string(text)
    out = io.StringIO()
    ini.write(out)
    return out.getvalue()


RARE_QUESTIONS = merged(with_receipts(PRODUCTION),
                        "[postbag]\nreceipt_s = 10m")


class Run:
    """The parsed output of one simulated gateway. `checks` has the results of
    `postbag check`, `health` the health messages, and `topics` the published
    topics. Each is a list of (simulated second, value)."""

    def __init__(self, output):
        self.checks, self.health, self.topics = [], [], []
        for line in output.splitlines():
            if not line[0].isdigit():  # a remedy of the check before
                continue
            second, topic, text = line.split(" ", 2)
            if topic == "check":
                self.checks.append((int(second), text))
                continue
            self.topics.append((int(second), topic))
            if text:
                self.health.append((int(second), json.loads(text)))

    def sent(self, end):
        return [at for at, topic in self.topics if topic.endswith(end)]

    def findings(self, starts, connect_s):
        """Returns the problems that `postbag check` and the health messages
        reported. It ignores a missing connection during the first `connect_s`
        seconds after each time in `starts`."""
        def is_starting(at, text):
            return any(0 <= at - start < connect_s for start in starts) and \
                re.match(CONNECTING, text)
        return sorted(
            [(at, text) for at, text in self.checks
             if not text.startswith("POSTBAG OK")
             and not is_starting(at, text)] +
            [(at, str(report["problems"])) for at, report in self.health
             if "problems" in report])


class Case(CliTest):
    def setUp(self):
        # Use a folder in RAM, for two reasons. Commits are fast there. And the
        # relay refreshes its state file periodically only if that file is in
        # RAM.
        self.folder = self.enterContext(
            tempfile.TemporaryDirectory(dir="/dev/shm"))
        for name in "ca.pem", "password", "gw1.pem", "gw1.key":
            self.write(name, "x", 0o600)
        self.write("commands.sh", "#!/bin/sh\n", 0o700)

    def files(self):
        for file in sorted({*ROOT.glob("port/dist/**/*.ini"),
                            *ROOT.glob("boards/*/app/**/*.ini")}):
            yield str(file.relative_to(ROOT)), file.read_text()
            if with_receipts(file) != file.read_text():
                yield f"{file.name} with receipts", with_receipts(file)
        for file in sorted(ROOT.glob("boards/*/board.conf")):
            yield file.parent.name, merged(with_receipts(PRODUCTION),
                                           file.read_text())
        for n, (name, *flags) in enumerate([
                *itertools.product(
                    ("gw1", "${device}"), ("--no-receipts", "--receipts"),
                    ("", "--metered")),
                ("gw1", "--remote", "--metered")]):
            file = pathlib.Path(self.path(f"setup{n}.ini"))
            result = self.run_cli(
                "setup", "tcp://127.0.0.1:1883", "--offline", "--name", name,
                "--db", self.path(f"setup{n}.db"), "--config", file,
                *filter(None, flags))
            self.assertEqual(result.returncode, 0, result.err)
            yield (" ".join(("setup", name, *filter(None, flags))),
                   file.read_text())

    def simulate(self, text, back_end, *numbers):
        text = re.sub(r"(?m)= (/etc/postbag|/data|/usr/lib/gateway)/",
                      f"= {self.folder}/", text)
        text = re.sub("= (machine-id|file:/etc/postbag/name)", "= env:DEVICE",
                      text)
        with tempfile.TemporaryDirectory(dir=self.folder) as own:
            db = re.search(r"(?m)^db = (.*)", text)[1]
            if db.startswith(self.folder) and os.path.exists(db):
                # Use the database that `postbag setup` created for this
                # configuration.
                shutil.copy(db, f"{own}/gw.db")
            text = text.replace(db, f"{own}/gw.db")
            done = subprocess.run(
                [os.environ["POSTBAG_DAY"], self.write("day.ini", text, 0o600),
                 own, back_end, *map(str, numbers)], capture_output=True,
                text=True, env={**os.environ, "DEVICE": "gw1"}, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        run = Run(done.stdout)
        run.log = re.sub(r".*is in RAM.*\n", "", done.stderr)
        return run

    def stays_ok(self, text, reading_s, check_s, *spans):
        run = self.simulate(text, "confirms", reading_s, check_s, *spans)
        starts = list(itertools.accumulate((0, *spans)))[::2]
        jitter = re.search(r"(?m)^start_jitter_ms = (\d+)(s?)$", text)
        jitter_s = jitter and int(jitter[1]) / (1 if jitter[2] else 1000)
        self.assertEqual(run.findings(starts, (jitter_s or 0) + 2)[:3], [])
        self.assertEqual(run.log, "")
        self.assertGreater(len(run.checks), spans[0] // check_s)
        self.assertEqual({topic[:7] for _, topic in run.topics} - {"gw/gw1/"},
                         set())
        if reading_s != IDLE:
            bulk = "/bundle" if "\nbundle_topic" in text else "/data/level"
            self.assertTrue(run.sent(bulk) and run.sent("/evt/alarm"))
            self.assertEqual(bool(run.sent("/res/backend")),
                             "\n[consumer" in text)
            self.assertEqual(bool(run.sent("/ask")),
                             "\nreceipt_topic = gw/" in text)
        self.assertEqual(bool(run.health), "\nhealth_topic" in text)
        return run


class WholeDay(Case):
    # Simulating a configuration file takes half a minute of CPU time. So only
    # these files are simulated, unless POSTBAG_PROVE=1 is set.
    IN_THE_GATE = ("port/dist/production.ini", "cellular.ini with receipts",
                   "setup gw1 --receipts",
                   "setup ${device} --no-receipts --metered")

    def test_gateway_stays_ok_for_a_day_with_many_few_or_no_readings(self):
        files = dict(self.files())
        names = (files if os.environ.get("POSTBAG_PROVE") == "1"
                 else self.IN_THE_GATE)
        for name, reading_s in itertools.product(names, (MINUTE, HOUR, IDLE)):
            text = files[name]
            with self.subTest(name, reading_s=reading_s):
                check_s = 59 if reading_s == MINUTE else 239
                run = self.stays_ok(text, reading_s, check_s, 24 * HOUR)
                # Health messages must come regularly, because the back end
                # considers a gateway absent after three missed ones.
                for (at, report), (later, _) in itertools.pairwise(run.health):
                    self.assertLess(later - at, 2 * report["interval_s"])


class Healthy(Case):
    def test_busy_gateway_stays_healthy_with_each_configuration_file(self):
        for name, text in self.files():
            with self.subTest(name):
                self.stays_ok(text, MINUTE, 97, 16 * MINUTE)

    def test_gateway_stays_ok_with_hourly_readings_or_none(self):
        for reading_s in HOUR, IDLE:
            self.stays_ok(with_receipts(CELLULAR), reading_s, 197, 80 * MINUTE)

    def test_gateway_stays_ok_after_a_restart_and_a_night_without_power(self):
        run = self.stays_ok(RARE_QUESTIONS, MINUTE, 97,
                            570, 0, 480, 8 * HOUR, 120)
        before = dict(run.checks)
        for start in 570, 1050 + 8 * HOUR:
            self.assertRegex(before[start], r" unconfirmed=[1-9]")

    def test_health_stays_ok_while_start_jitter_delays_one_of_two_links(self):
        text = merged(PRODUCTION.read_text(), "[postbag]\n"
                      "single_connection = 0\nstart_jitter_ms = 5m")
        run = self.simulate(text, "confirms", IDLE, 30, *[310, 0] * 3, 310)
        self.assertTrue(run.health)
        self.assertEqual([report for _, report in run.health
                          if "problems" in report], [])


class Unhealthy(Case):
    def assert_reported(self, run, by):
        """Asserts that the gateway starts to report unconfirmed messages
        between 300 and `by` seconds after its first request for a receipt.
        From then on, every `postbag check` must report them."""
        asked = run.sent("/ask")[0]
        for at, text in run.checks:
            if not asked + 300 <= at < asked + by:
                self.assertEqual("unconfirmed messages" in text,
                                 at > asked + 300, (at, text))
        first = min(at for at, report in run.health
                    if "unconfirmed" in report.get("problems", {}))
        self.assertIn(first - asked, range(300, by))

    def test_back_end_that_is_absent_or_confirms_nothing_is_reported(self):
        for file, back_end in itertools.product((PRODUCTION, CELLULAR),
                                                ("absent", "denies")):
            with self.subTest(file.name, back_end=back_end):
                run = self.simulate(with_receipts(file), back_end, MINUTE, 59,
                                    20 * MINUTE)
                self.assert_reported(run, by=310)

    def test_absent_back_end_is_reported_despite_frequent_restarts(self):
        run = self.simulate(RARE_QUESTIONS, "absent", MINUTE, 100,
                            *[120, 0] * 8, 120)
        self.assertIn("unconfirmed messages", run.checks[-1][1])
        self.assertEqual(run.health[-1][1]["problems"],
                         {"unconfirmed": "WARNING"})


if __name__ == "__main__":
    unittest.main()
