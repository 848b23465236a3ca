# SPDX-License-Identifier: MIT
"""Divides the tests into named groups, called sections, for the release gate
(tests/run --prove) and the search with fresh seeds (tests/run --search)."""
import collections
import re

# A Build describes one build configuration in which tests run:
# - `preset`: a test preset of CMakePresets.json.
# - `build`: the configure preset of that test preset.
# - `size`: environment variables that set how much work the tests do in the
#   release gate.
# - `labels`: the CTest labels that add a test to the release gate.
Build = collections.namedtuple("Build", "preset build size labels")
PLAIN = Build("prove", "prove", {"POSTBAG_FULL": "1"}, {"prove", "gate"})
ASAN = Build("asan-all", "asan", {}, {"slow_asan"})
TSAN = Build("tsan-all", "tsan", {}, {"slow_tsan"})
LARGEST = {"POSTBAG_FULL": "1", "POSTBAG_PROVE": "1"}

# A section is a named group of tests. Its field `tests` is a pattern for the
# start of a test's name. A test belongs to the first matching section of its
# build.
#
# `tests/run --search` runs all tests of a section. The release gate runs the
# section's `share`, so that it does not repeat what CI has already done:
# - ALL: every test that does not have the label `search`.
# - LABELLED: those of them that have one of the `labels` of their Build.
# - NONE: no test.
#
# The share must have each test that does less in CI. omissions.py and
# tests/support/tally.py check that.
ALL, LABELLED, NONE = "all", "labelled", "none"
Section = collections.namedtuple(
    "Section", "name tests about build share is_searched",
    defaults=(PLAIN, ALL, True))

# Each inner tuple is a round: a group of sections that one ctest process runs
# together. Tests that mostly wait can then overlap with tests that compute.
#
# Tests that run compilers get a separate round, because compilers would take
# the CPU from the low-priority relays of other tests. Tests with real brokers
# also get a separate round, because they measure delays. The round that fails
# most often comes first.
ROUNDS = (
    (Section("simulation", "sim_", "simulated device lifetimes with faults"),
     Section("power_cuts", "crash_power_cut_",
             "power cuts on an in-memory disk"),
     Section("kills", "crash_(sigkill_|syscalls|fs_cut|kill|single_process)",
             "kills at random moments and at system calls; ext4 and xfs shut"
             " down"),
     Section("failures", "torture_|unit_test_no_statement|crash_damage",
             "calls and SQL statements fail in turn; damaged databases"),
     Section("stress", "stress_", "checkpoint races, with controls"),
     Section("processes", "integration_|consumers_",
             "firmware, brokers and consumers through network, disk and clock"
             " faults", share=LABELLED),
     Section("backend", "backend_",
             "the back end and its fleet, on paho-mqtt 1.6 and 2",
             share=LABELLED),
     Section("checker", "checker_",
             "random runs against strict models; flow through small disks"),
     Section("long", "(unit|port|process|test|cli|clients|crash|compat|fuzz"
             "|bench_growth|docs_follow)_",
             "the other tests, with forwarding, upgrade and rollback",
             share=LABELLED)),
    (Section("brokers", "brokers_",
             "one scenario on mosquitto, RabbitMQ, ejabberd and Aedes",
             is_searched=False),),
    (Section("asan", "", "tests under ASan and UBSan", ASAN, LABELLED),),
    (Section("tsan", "", "tests with threads under TSan", TSAN, LABELLED),),
    # This round needs an idle machine, so it follows those that wait for
    # BUILDS_AHEAD.
    (Section("machines", "machines_",
             "the quick tests on a fast and on a busy machine; the README's"
             " commands as an ordinary user, and on Debian 13",
             is_searched=False),),
    (Section("kernel", "kernel_",
             "power cuts and full disks on real file systems, in qemu"),
     Section("gateway", "gateway_",
             "a booted armhf gateway: its demo, and the unit under systemd",
             is_searched=False),
     Section("packages", "package_",
             "installing and linking; Debian packages on a clean system",
             is_searched=False),
     Section("cpus", "cross_", "other CPUs under qemu"),
     Section("musl", "musl_|lint_musl",
             "unit and contract tests on musl; the static command",
             is_searched=False),
     Section("mutants", "mutants|lint_mutants",
             "code with one guarantee broken must fail a test",
             is_searched=False),
     Section("tidy", "clang_analyzer|lint_.*selftest",
             "clang's static analyzer; tests of the linters and of the gate",
             is_searched=False),
     Section("site", "docs_site",
             "the manual as a site: its links, and its search in Chromium",
             is_searched=False),
     Section("budget", "bench_budget",
             "the benchmark's counted figures against their budget",
             is_searched=False),
     Section("fuzz", "fuzzers", "libFuzzer on each target", share=NONE),
     Section("paho", "paho_builds",
             "a high-performance Paho, one on the newest OpenSSL, and those in"
             " POSTBAG_PAHO_BUILDS")),
)
SECTIONS = {section.name: section for group in ROUNDS for section in group}

# Shell commands that build what later rounds need. A run of the whole gate
# starts them in the background, on the CPU time that the first rounds leave
# idle. The round or test that needs a build runs its command again, which then
# has little left to do.
BUILDS_AHEAD = ("build asan", "build tsan",
                "boards/qemu/compile amd64", "boards/qemu/compile armhf",
                "port/dist/static amd64", "port/dist/static mipsel")


def members(section, tests):
    """Returns those of `tests` that belong to `section`.  A test belongs to
    the first section whose pattern matches its name."""
    def owner(test):
        return next((other for other in SECTIONS.values()
                     if other.build == section.build
                     and re.match(other.tests, test.name)), None)
    return [test for test in tests if owner(test) == section]


def gate_share(section, tests):
    return [test for test in members(section, tests)
            if "search" not in test.labels
            and (section.share == ALL
                 or section.build.labels.intersection(test.labels))]


def is_in_gate(test):
    """Whether the gate runs a test with its long cases."""
    return any(gate_share(section, [test]) for section in SECTIONS.values()
               if section.build == PLAIN and section.share != NONE)


def describe():
    print("section     run by  contents")
    for section in SECTIONS.values():
        where = ("search" if section.share == NONE
                 else "both" if section.is_searched else "gate")
        print(f"{section.name:<11} {where:<7} {section.about}")
