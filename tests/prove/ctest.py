# SPDX-License-Identifier: MIT
"""Builds a preset, lists its tests, and runs some of them."""
import collections
import contextlib
import json
import os
import re
import signal
import subprocess
import tempfile
import threading
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# How many tests run at once. tests/support/presets.sh uses the same number.
SLOTS = 3 * len(os.sched_getaffinity(0))
# The time limit in the release gate for a test without a TIMEOUT property.
TIMEOUT_S = 1800
# These environment variables are not passed on from the caller, because they
# would change the tests' sizes and seeds.
CONTROLS = ("POSTBAG_FULL", "POSTBAG_PROVE", "POSTBAG_SEED",
            "POSTBAG_FIRST_SEED")
OUTPUT = re.compile(r"(\d+): (.*)", re.DOTALL)
START = re.compile(r" +Start +(\d+): (\S+)$")
END = re.compile(r" *\d+/\d+ Test +#(\d+): (\S+) [. ]*(.*?) +([\d.]+) sec$")

# `folder` holds the test's CMakeLists.txt.  `slots` is how many of ctest's
# parallel jobs the test takes.  `words` has its command line and its
# environment variables.
Test = collections.namedtuple("Test", "name folder labels slots words")
# `state` is "passed", "skipped", "failed", or "stopped" for a test that was
# killed before its end.
Result = collections.namedtuple("Result", "name state seconds output")


def build(preset):
    subprocess.run(
        ["bash", "-c", '. tests/support/presets.sh && build "$0"', preset],
        cwd=ROOT, check=True)


@contextlib.contextmanager
def in_idle_time(commands):
    """Runs shell commands one after another at the lowest priority, and yields
    their process.  Their output and their failures are ignored."""
    # `nice` alone is not enough. Linux first divides the CPU time between
    # sessions (autogroups), so the new session needs a low priority too.
    script = "\n".join(("echo 19 >/proc/self/autogroup",
                        ". tests/support/presets.sh", *commands))
    with subprocess.Popen(["nice", "-n", "19", "bash", "-c", script], cwd=ROOT,
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                          start_new_session=True) as process:
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGTERM)


def parse_test(entry, graph):
    properties = {item["name"]: item["value"]
                  for item in entry.get("properties", ())}
    node = graph["nodes"][entry["backtrace"]]
    while "parent" in node:
        node = graph["nodes"][node["parent"]]
    is_alone = "RUN_SERIAL" in properties or "RESOURCE_LOCK" in properties
    return Test(entry["name"],
                Path(graph["files"][node["file"]]).resolve().parent,
                properties.get("LABELS", []),
                SLOTS if is_alone else properties.get("PROCESSORS", 1),
                entry.get("command", []) + properties.get("ENVIRONMENT", []))


def list_tests(preset):
    return show_only("--preset", preset)


def list_tests_in(build):
    # In the build folder itself, ctest would overwrite the log of a ctest that
    # is running there.
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "CTestTestfile.cmake").write_text(
            f"subdirs([=[{build}]=])\n", "utf-8")
        return show_only("--test-dir", folder)


def show_only(*options):
    listed = json.loads(subprocess.check_output(
        ["ctest", *options, "--show-only=json-v1"], cwd=ROOT))
    return [parse_test(entry, listed["backtraceGraph"])
            for entry in listed["tests"]]


def parse_results(lines):
    """Yields each result of `ctest --verbose` as soon as its test ends."""
    outputs, running = collections.defaultdict(list), {}
    for line in lines:
        if match := OUTPUT.match(line):
            outputs[match[1]].append(match[2])
        elif match := START.match(line):
            running[match[1]] = match[2]
        elif match := END.match(line):
            number, name, verdict, seconds = match.groups()
            running.pop(number, None)
            state = {"Passed": "passed",
                     "***Skipped": "skipped"}.get(verdict, "failed")
            ending = [f"ctest: {verdict}\n"] if state == "failed" else []
            yield Result(name, state, float(seconds),
                         "".join(outputs.pop(number, []) + ending))
    for number, name in running.items():
        yield Result(name, "stopped", 0, "".join(outputs[number]))


def run(preset, names, environment, limit_s=None):
    """Runs the named tests with ctest, and yields a Result for each.  After
    `limit_s` seconds, it kills the tests that still run."""
    inherited = {name: value for name, value in os.environ.items()
                 if name not in CONTROLS}
    process = subprocess.Popen(
        ["ctest", "--preset", preset, "--verbose", "-j", str(SLOTS),
         "--timeout", str(TIMEOUT_S if limit_s is None else 2 * limit_s + 60),
         "-R", f"^({'|'.join(map(re.escape, names))})$"],
        cwd=ROOT, env={**inherited, **environment}, stdout=subprocess.PIPE,
        text=True, errors="replace", start_new_session=True)

    def end_all():
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)

    timer = threading.Timer(limit_s, end_all)
    if limit_s is not None:
        timer.start()
    with process:
        try:
            yield from parse_results(process.stdout)
        finally:
            timer.cancel()
            end_all()


def exit_on_signals():
    """Turns SIGINT, SIGTERM and SIGHUP into SystemExit, so that run() kills
    its tests on the way out.  The tests have their own session, so the
    terminal's signals do not reach them."""
    def leave(number, _):
        raise SystemExit(128 + number)
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, leave)


def show(result, log):
    """Prints one line for a test's result, plus the last 40 lines of output if
    the test failed.  Writes the whole output to the file `log`."""
    log.write_text(result.output, "utf-8")
    print(f"{result.state:<7} {result.seconds:6.0f} s  {log.stem}")
    if result.state == "failed":
        for line in result.output.splitlines()[-40:]:
            print(f"    {line}")
        print(f"    all output: {log}")
