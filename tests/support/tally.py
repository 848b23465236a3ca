#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Summarises the stages of a test run.  Prints the number of tests, the
slowest tests, and each test that failed or was skipped.  The CPU times come
first: each test's from the folder BUILD/STAGE.cpu, and the whole run's from
TIMES.  Those files hold the output of the shell's `times`.

    tally.py [--run TIMES] BUILD/STAGE.xml ...

Reads ctest's JUnit files.  Fails if a file is missing or a test failed.  With
CI=true in the environment, a skip is a failure too, unless skips.py lists its
reason.  A case that is left to the release gate must be in a test that the
gate runs.  A test with a skipped case never counts as passed.
"""
import argparse
import collections
import os
import re
import sys
import textwrap
import types
import xml.etree.ElementTree as ElementTree
from pathlib import Path

sys.dont_write_bytecode = True
import skips  # noqa: E402

sys.path.append(os.path.join(os.path.dirname(__file__), "../prove"))
import sections  # noqa: E402


def reason(output):
    """Returns why a test was skipped, which is the last line of its output."""
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    return lines[-1].removeprefix("skipped: ") if lines else skips.NO_REASON


def skips_of(case):
    """Returns a list of (name, reason): for the CTest test if it was skipped,
    or else for each case that was skipped inside it."""
    name = case.get("name")
    output = case.findtext("system-out") or ""
    if case.get("status") in ("notrun", "disabled"):
        return [(name, reason(output))]
    return [(f"{name}: {test}", why) for test, why in skips.find(output)]


def refusal(case, why):
    """Returns why a skip fails the run, or None if it does not."""
    if (os.environ.get("CI") != "true"
            or skips.is_allowed(why, skips.ALLOWED_IN_GATE)):
        return None
    if not skips.is_allowed(why, skips.LEFT_TO_GATE):
        return "CI allows only the reasons in tests/support/skips.py"
    labels = case.find("properties/property[@name='cmake_labels']")
    test = types.SimpleNamespace(
        name=case.get("name"),
        labels=() if labels is None else labels.get("value").split(";"))
    if not sections.is_in_gate(test):
        return "the gate omits this test; give it the label gate"
    return None


def verdict(case):
    reasons = [why for _, why in skips_of(case)]
    if (case.get("status") == "fail"
            or any(refusal(case, why) for why in reasons)):
        return "failed"
    return "skipped" if reasons else "passed"


def told(case, lines=12):
    """Returns the last lines of a failed test's output, which show the
    failure."""
    output = (case.findtext("system-out") or "").splitlines()
    return [line for line in output if line.strip()][-lines:]


def slowest(cases, count=5):
    times = sorted(((float(case.get("time", 0)), case.get("name"))
                    for case in cases), reverse=True)
    return ", ".join(f"{name} {seconds:.0f} s"
                     for seconds, name in times[:count])


def cpu_seconds(path):
    """Adds up the output of `times`, whose decimal mark follows the locale."""
    return sum(60 * int(minutes) + float(f"{seconds}.{fraction}")
               for minutes, seconds, fraction
               in re.findall(r"(\d+)m(\d+)\D(\d+)s", path.read_text()))


def print_cpu_times(results, run):
    in_tests = 0
    for result in map(Path, results):
        times = sorted(((cpu_seconds(path), path.name) for path
                        in result.with_suffix(".cpu").glob("*")), reverse=True)
        total = sum(seconds for seconds, _ in times)
        in_tests += total
        if times:
            print(f"{result.stem}: {total:.0f} s of CPU time")
            print(textwrap.fill(
                " ".join(f"{name}={seconds:.1f}" for seconds, name in times),
                100, initial_indent="  ", subsequent_indent="  ",
                break_on_hyphens=False))
    if run:
        print(f"whole run: {cpu_seconds(run):.0f} s of CPU time, "
              f"of which these tests took {in_tests:.0f} s")


def tally(path):
    """Prints the summary of one JUnit file.  Returns each test's verdict."""
    stage = os.path.basename(path).removesuffix(".xml")
    try:
        cases = ElementTree.parse(path).getroot().findall("testcase")
    except (OSError, ElementTree.ParseError) as error:
        print(f"{stage}: no result: {error}")
        return ["failed"]
    failed = [case for case in cases if case.get("status") == "fail"]
    skipped = [(case, *skip) for case in cases for skip in skips_of(case)]
    print(f"{stage}: {len(cases)} tests, {len(failed)} failed, "
          f"{len(skipped)} skipped")
    print(f"  slowest: {slowest(cases)}")
    for case, name, why in skipped:
        print(f"  skipped {name}: {why}")
        if cause := refusal(case, why):
            print(f"    FAILED: {cause}")
    for case in failed:
        print(f"  failed {case.get('name')}:")
        print("".join(f"    {line}\n" for line in told(case)), end="")
    return list(map(verdict, cases))


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--run", type=Path)
    parser.add_argument("results", nargs="+")
    options = parser.parse_args()
    print_cpu_times(options.results, options.run)
    counts = collections.Counter(
        each for path in options.results for each in tally(path))
    line = f"{counts['passed']} passed, {counts['failed']} failed"
    if counts["skipped"]:
        line += f", {counts['skipped']} skipped in whole or in part"
    print(line)
    return 1 if counts["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
