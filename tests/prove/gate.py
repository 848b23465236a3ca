#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""The release gate (tests/run --prove):  gate.py [SECTION | list | table]

Each test's result is kept in build/proof as soon as the test ends.  A test
that has passed runs again only when its inputs have changed (inputs.py).
"""
import collections
import json
import subprocess
import sys
import time

sys.dont_write_bytecode = True
import ctest  # noqa: E402
import inputs  # noqa: E402
import proof  # noqa: E402
import sections  # noqa: E402

sys.path.append(str(ctest.ROOT / "tests/support"))
import skips  # noqa: E402

RESULTS = ctest.ROOT / "build/proof"
SEEDS = ctest.ROOT / "tests/prove/seeds"
# A "partial" test has skipped cases for allowed reasons, and passed the rest.
ACCEPTED = ("passed", "partial")

# One run of a test in the release gate.  `name` is unique among the jobs.
# `seed` is None, or a seed from tests/prove/seeds with which the test once
# failed.
Job = collections.namedtuple("Job", "name section test seed fingerprint")


def found_seeds():
    """Returns [section, test, seed] for each line of tests/prove/seeds, which
    lists the seeds with which a test once failed."""
    return [line.split()[:3] for line in SEEDS.read_text("utf-8").splitlines()
            if line.strip() and not line.startswith("#")]


def environment(section, seed):
    """Returns the environment variables that set a test's size and seed.

    `seed` is None, or a seed with which the test once failed in `tests/run
    --search`.  That search uses the largest test size, so repeating the
    failure needs that size too.
    """
    if seed is None:
        return section.build.size
    return {**sections.LARGEST, "POSTBAG_SEED": seed}


def plan(section, tests, tree):
    chosen = [(test, None) for test in sections.gate_share(section, tests)]
    if not chosen:
        sys.exit(f"section {section.name} has no test in this build")
    members = {test.name: test for test in sections.members(section, tests)}
    for owner, name, seed in found_seeds():
        if name not in members and (owner == section.name
                                    or owner not in sections.SECTIONS):
            sys.exit(f"{SEEDS}: section {owner} has no test {name}")
        if owner == section.name:
            chosen.append((members[name], seed))
    return [Job("-".join(filter(None, (section.name, test.name, seed))),
                section, test, seed,
                tree.fingerprint(test, environment(section, seed)))
            for test, seed in chosen]


def load(job):
    """Returns a job's stored result, or None if its inputs have changed or it
    has not run."""
    try:
        record = json.loads((RESULTS / f"{job.name}.json").read_text("utf-8"))
    except (FileNotFoundError, json.JSONDecodeError):
        return None
    return record if record["fingerprint"] == job.fingerprint else None


def keep(job, result):
    lines = proof.said(result.output.splitlines())
    blind = proof.blind(proof.rows_of(lines))
    if blind:
        result = result._replace(state="failed",
                                 output="\n".join([result.output, *blind]))
    skipped = skips.find(result.output)
    if skipped and result.state == "passed":
        allowed = skips.ALLOWED_IN_GATE
        if "POSTBAG_FULL" not in environment(job.section, job.seed):
            allowed += (skips.LONG,)
        is_allowed = all(skips.is_allowed(why, allowed) for _, why in skipped)
        result = result._replace(state="partial" if is_allowed else "skipped")
    (RESULTS / f"{job.name}.json").write_text(json.dumps({
        "fingerprint": job.fingerprint, "state": result.state,
        "seconds": result.seconds, "lines": lines, "skipped": skipped}),
        "utf-8")
    ctest.show(result, RESULTS / f"{job.name}.log")


def state(job):
    return (load(job) or {}).get("state", "not run")


def run_round(jobs):
    """Runs the jobs that have not passed yet, and returns their number."""
    due = [job for job in jobs if state(job) not in ACCEPTED]
    for seed in dict.fromkeys(job.seed for job in due):
        batch = {job.test.name: job for job in due if job.seed == seed}
        section = next(iter(batch.values())).section
        for result in ctest.run(section.build.preset, batch,
                                environment(section, seed)):
            # ctest also runs the fixtures that a test needs.  A fixture is not
            # one of the jobs, so its result is not stored.
            if result.name in batch:
                keep(batch[result.name], result)
    return len(due)


def evidence(jobs):
    return proof.rows_of(line for job in jobs if state(job) in ACCEPTED
                         for line in load(job)["lines"])


def summarize(jobs, is_whole):
    """Prints a table of the results.  Returns the reasons why the release gate
    has not passed, or an empty list if it has."""
    seconds = {job.name: (load(job) or {}).get("seconds", 0) for job in jobs}
    for job in jobs:
        for case, why in (load(job) or {}).get("skipped", ()):
            print(f"{job.name} skipped {case}: {why}")
    print("\nsection      tests  passed  partial  seconds, summed")
    for name in dict.fromkeys(job.section.name for job in jobs):
        own = [job for job in jobs if job.section.name == name]
        passed = sum(state(job) == "passed" for job in own)
        partial = sum(state(job) == "partial" for job in own)
        print(f"{name:<12} {len(own):5} {passed:7} {partial:8}"
              f" {sum(seconds[job.name] for job in own):8.0f}")
    slowest = sorted(seconds, key=seconds.get, reverse=True)[:5]
    print("slowest: " + ", ".join(f"{name} {seconds[name]:.0f} s"
                                  for name in slowest))
    rows = evidence(jobs)
    problems = [f"{state(job)}: {job.name}, see {RESULTS / job.name}.log"
                for job in jobs if state(job) not in ACCEPTED]
    problems += proof.unknown(rows)
    return problems + proof.missing(rows) if is_whole else problems


def main(what="all"):
    if what == "list":
        return sections.describe()
    is_whole = what in ("all", "table")
    rounds = [[section for section in group if section.share != sections.NONE
               and (is_whole or section.name == what)]
              for group in sections.ROUNDS]
    if not any(rounds):
        sys.exit(f"the gate has no section '{what}'; --prove list shows which"
                 " belong to the gate and which to the search")
    begun = time.monotonic()
    RESULTS.mkdir(parents=True, exist_ok=True)
    tree = inputs.Tree(ctest.ROOT)
    jobs, ran = [], 0
    builds = sections.BUILDS_AHEAD if what == "all" else ()
    with ctest.in_idle_time(builds) as ahead:
        for group in filter(None, rounds):
            if group[0].build != sections.PLAIN:
                ahead.wait()  # Two builds must not write to one folder.
            ctest.build(group[0].build.build)
            tests = ctest.list_tests(group[0].build.preset)
            planned = [job for section in group
                       for job in plan(section, tests, tree)]
            jobs += planned
            if what != "table":
                ran += run_round(planned)
    if what == "table":
        proof.print_markdown(evidence(jobs))
    problems = summarize(jobs, is_whole)
    for problem in problems:
        print(problem)
    print(f"{'the gate' if is_whole else what}"
          f" {'has NOT passed' if problems else 'has passed'}: {ran} of"
          f" {len(jobs)} tests ran now, in"
          f" {(time.monotonic() - begun) / 60:.0f} minutes")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    ctest.exit_on_signals()
    try:
        sys.exit(main(*sys.argv[1:2]))
    except subprocess.CalledProcessError as error:
        sys.exit(str(error))
