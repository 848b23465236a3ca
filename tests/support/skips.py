# SPDX-License-Identifier: MIT
"""Finds the skipped cases in a test program's output, and lists the reasons
that CI and the release gate allow. A missing tool is never such a reason."""
import re

# Each pattern must match a whole reason.
ALLOWED_IN_GATE = (
    # The case belongs to another run.
    "runs with the other SQLite driver",
    "a sanitizer does not allow LD_PRELOAD",
    "nothing is preloaded below a sanitizer",
    # The machine forbids something.
    "not permitted: .+",
    "needs (a mount namespace|namespaces)( and /etc/(fstab|machine-id))?",
    "needs root to change the user",
    "this namespace has no other users",
    # No package would provide what the machine lacks.
    "this machine has no (id|::1)",
    "no IPv6",
    "the system call numbers are unknown",
    "the baseline is that of 64-bit CPUs",
    "the build folder is in RAM",
    "the temporary folder has a file system of its own",
    # One case of clients_card must act within a pause of the client.
    "the machine is too busy",
)
LONG = "runs with POSTBAG_FULL=1"
# CI also allows these, but only in a test that the gate runs.  It may have a
# shallow clone.
LEFT_TO_GATE = (LONG, ".+ is not in the git history")
NO_REASON = "no reason given"


def is_allowed(reason, patterns):
    return any(re.fullmatch(pattern, reason) for pattern in patterns)


def of_unittest(output):
    """Only a verbose run names its skips, but every run counts them."""
    found, name = [], "a case"
    for line in output.splitlines():
        if match := re.match(r" *(\w+) \(\w+[\w.]*\)", line):
            name = match[1]
        if match := re.search(r"""skipped (['"])(.*)\1$""", line):
            found.append((name, match[2]))
    count = sum(map(int, re.findall(
        r"(?m)^(?:OK|FAILED|NO TESTS RAN) \(.*skipped=(\d+)", output)))
    unnamed = "a case", f"{NO_REASON}; run unittest with verbosity=2"
    return found + [unnamed] * (count - len(found))


def of_cmocka(output):
    """The reason is the last line that the case has printed."""
    found, before = {}, ""
    for line in output.splitlines():
        if match := re.fullmatch(r"\[  SKIPPED \] (\w+)", line):
            found.setdefault(match[1], before or NO_REASON)
        before = "" if line.startswith("[") else line
    return list(found.items())


def of_node(output):
    """Node prints TAP up to version 22, and its own format after that."""
    found = re.findall(r"(?m)^ *ok \d+ - (.*) # SKIP ?(.*)$", output)
    found += re.findall(r"(?m)^ *\ufe63 (.*) \(.*ms\) # (.*)$", output)
    return [(name, reason or NO_REASON) for name, reason in found]


def of_script(output):
    return [("a part", reason) for reason
            in re.findall(r"(?m)(?:^|\.\.\. )skipped: (.*)$", output)]


def find(output):
    """Returns (name, reason) for each skipped case."""
    return [*of_unittest(output), *of_cmocka(output), *of_node(output),
            *of_script(output)]
