#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Summarises the stages of a test run.  Prints the number of tests, the
slowest tests, and each test that failed or was skipped.

    tally.py BUILD/STAGE.xml ...

Reads ctest's JUnit files.  Fails if a file is missing or a test failed.  With
CI=true in the environment, a skipped test is a failure too, because CI can
install every tool.  The exceptions are tests that need something that the
machine does not permit (namespaces, mounts) or that Debian 12 lacks.
"""
import os
import re
import sys
import xml.etree.ElementTree as ElementTree

# If the reason for a skipped test begins like this, no installation would
# help.  So CI does not count that skip as a failure.
FORBIDDEN = ("not permitted: ", "not in Debian 12: ")


def reason(output):
    """Returns why a test was skipped, which is the last line of its output."""
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    return lines[-1].removeprefix("skipped: ") if lines else "no reason given"


def skips(case):
    """Returns a list of (name, reason): for the CTest test if it was skipped,
    or else for each cmocka case that was skipped inside it."""
    name = case.get("name")
    output = case.findtext("system-out") or ""
    if case.get("status") in ("notrun", "disabled"):
        return [(name, reason(output))]
    inner = re.findall(r"^\[  SKIPPED \] (\w+)$", output, re.MULTILINE)
    return [(f"{name}: {test}", "skipped by the test itself")
            for test in sorted(set(inner))]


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


def tally(path):
    """Prints the summary of one JUnit file.  Returns the numbers of tests that
    ran, that failed, and that were skipped for lack of an installable tool."""
    stage = os.path.basename(path).removesuffix(".xml")
    try:
        cases = ElementTree.parse(path).getroot().findall("testcase")
    except (OSError, ElementTree.ParseError) as error:
        print(f"{stage}: no result: {error}")
        return 1, 1, 0
    failed = [case for case in cases if case.get("status") == "fail"]
    skipped = [skip for case in cases for skip in skips(case)]
    print(f"{stage}: {len(cases)} tests, {len(failed)} failed, "
          f"{len(skipped)} skipped")
    print(f"  slowest: {slowest(cases)}")
    for name, why in skipped:
        print(f"  skipped {name}: {why}")
    for case in failed:
        print(f"  failed {case.get('name')}:")
        print("".join(f"    {line}\n" for line in told(case)), end="")
    lacking = [why for _, why in skipped if not why.startswith(FORBIDDEN)]
    ran = [case for case in cases if case.get("status") in ("run", "fail")]
    return len(ran), len(failed), len(lacking)


def main():
    ran, failed, skipped = map(sum, zip(*map(tally, sys.argv[1:])))
    if skipped and os.environ.get("CI") == "true":
        print("CI=true: a test that is skipped for want of a tool is a failure")
        ran, failed = ran + skipped, failed + skipped
    print(f"{ran - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
