#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Summarises the stages of a test run.  Prints the number of tests, the
slowest tests, and each test that failed or was skipped.

    tally.py BUILD/STAGE.xml ...

Reads ctest's JUnit files.  Fails if a file is missing or a test failed.  With
CI=true in the environment, a skip is a failure too, unless skips.py lists its
reason.  A case that is left to the release gate must be in a test that the
gate runs.  A test with a skipped case never counts as passed.
"""
import collections
import os
import sys
import types
import xml.etree.ElementTree as ElementTree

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
    counts = collections.Counter(
        each for path in sys.argv[1:] for each in tally(path))
    line = f"{counts['passed']} passed, {counts['failed']} failed"
    if counts["skipped"]:
        line += f", {counts['skipped']} skipped in whole or in part"
    print(line)
    return 1 if counts["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
