#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Searches for rare failures:  search.py [MINUTES] [SECTION]

`tests/run --search` starts this program. It runs tests at their largest size
with fresh seeds, until the time is up.

Tests run in batches. For each batch, it picks the section (a group of tests in
sections.py) that has had the least running time. From that section, it picks
the tests that ran longest ago. The times are stored in build/search, so the
next search continues where this one stopped.

A seed that fails is added to the file `seeds`, and a fuzzer's failing input is
added to its corpus. The release gate then repeats both.
"""
import json
import random
import re
import shutil
import subprocess
import sys
import time

sys.dont_write_bytecode = True
import ctest  # noqa: E402
import gate  # noqa: E402
import sections  # noqa: E402

WORK = ctest.ROOT / "build/search"
FUZZ_FINDS = ctest.ROOT / "build/fuzz/broken"
CORPUS = ctest.ROOT / "tests/fuzz/corpus"
DEFAULT_MINUTES = 60
# The first search begins with these groups of tests, because the release gate
# covers them least.
FIRST = ("fuzz", "checker", "cpus", "simulation")
# Finds a failure in the output of a test that the time limit has killed. Some
# tests continue after a failure, so a killed test may already have failed.
FAILURE = re.compile(r"\[  FAILED  \]|^seed \d+: FAILED|^repeat with "
                     r"|: broken \(exit", re.MULTILINE)


def failing_seeds(output):
    """Returns the failing seeds in a test's output.  The tests in
    tests/checker print a "repeat:" line for each one.  For other tests, this
    takes the last seed printed before cmocka's first failure, or else the last
    seed in the output."""
    if seeds := re.findall(r"repeat: POSTBAG_SEED=(\d+)", output):
        return seeds
    before = re.split(r"\[  (?:FAILED |ERROR  ) \]", output)[0]
    for text in before, output:
        if seeds := re.findall(r"POSTBAG_SEED=(\d+)", text):
            return seeds[-1:]
    return []


def add_to_gate(section, result):
    if section.name == "fuzz":
        for path in sorted(FUZZ_FINDS.glob("*-*")):
            target, name = path.name.split("-", 1)
            (CORPUS / target).mkdir(exist_ok=True)
            shutil.move(path, CORPUS / target / name)
            print(f"    added to the corpus: {CORPUS / target / name}")
    elif seeds := failing_seeds(result.output):
        for seed in seeds:
            line = [section.name, result.name, seed]
            if line not in gate.found_seeds():
                with open(gate.SEEDS, "a", encoding="utf-8") as file:
                    print(*line, file=file)
            print(f"    added to {gate.SEEDS}:", *line)
    else:
        print("    it names no seed, so the gate does not repeat it")


def next_batch(section, members, started):
    """Returns the names of the tests to run next: those that ran longest ago,
    and as many as can run at once."""
    batch, free = [], ctest.SLOTS
    for test in sorted(members, key=lambda test: started.get(
            f"{section.name}-{test.name}", 0)):
        if batch and test.slots > free:
            break
        batch.append(test.name)
        free -= test.slots
    return batch


def run_batch(section, batch, limit_s):
    seed = str(random.SystemRandom().randrange(1, 1 << 31))
    print(f"{section.name}, POSTBAG_FIRST_SEED={seed}:", *batch)
    ended = []
    for result in ctest.run(section.build.preset, batch,
                            {**sections.LARGEST, "POSTBAG_FIRST_SEED": seed},
                            limit_s):
        if result.state == "stopped" and FAILURE.search(result.output):
            result = result._replace(state="failed")
        ctest.show(result, WORK / f"{section.name}-{result.name}-{seed}.log")
        if result.state == "failed":
            add_to_gate(section, result)
        ended.append(result)
    return ended


def load_history():
    try:
        return json.loads((WORK / "history.json").read_text("utf-8"))
    except (FileNotFoundError, json.JSONDecodeError):
        return {"seconds": {}, "started": {}}


def search(chosen, limit_s):
    """Runs batches of tests from the `chosen` sections for `limit_s` seconds,
    and returns the result of each test run."""
    WORK.mkdir(parents=True, exist_ok=True)
    history = load_history()
    seconds, started = history["seconds"], history["started"]
    deadline = time.monotonic() + limit_s
    tests, results = {}, []
    while chosen and time.monotonic() < deadline:
        section = min(chosen, key=lambda one: (seconds.get(one.name, 0),
                                               one.name not in FIRST))
        preset = section.build.preset
        if preset not in tests:
            ctest.build(section.build.build)
            tests[preset] = ctest.list_tests(preset)
            continue  # the build may have used up the time
        members = sections.members(section, tests[preset])
        batch = next_batch(section, members, started)
        begun = time.monotonic()
        ended = run_batch(section, batch, deadline - begun)
        if [result.state for result in ended] == ["skipped"] * len(members):
            # This section cannot run on this machine, as all its tests were
            # skipped.
            chosen.remove(section)
        results += ended
        seconds[section.name] = (seconds.get(section.name, 0)
                                 + time.monotonic() - begun)
        for name in batch:
            started[f"{section.name}-{name}"] = time.time()
        (WORK / "history.json").write_text(json.dumps(history), "utf-8")
    return results


def main(*words):
    minutes, chosen = DEFAULT_MINUTES, []
    searched = {name: section for name, section in sections.SECTIONS.items()
                if section.is_searched}
    for word in words:
        if re.fullmatch(r"\d+(\.\d+)?", word):
            minutes = float(word)
        elif word in searched:
            chosen.append(searched[word])
        else:
            sys.exit(f"'{word}' is neither a number of minutes nor one of:"
                     f" {' '.join(searched)}")
    results = search(chosen or list(searched.values()), 60 * minutes)
    states = [result.state for result in results]
    print(f"the search has ended: {states.count('passed')} passed,"
          f" {states.count('skipped')} skipped,"
          f" {states.count('stopped')} stopped at the time limit,"
          f" {states.count('failed')} failed",
          *(result.name for result in results if result.state == "failed"))
    return 1 if "failed" in states else 0


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    ctest.exit_on_signals()
    try:
        sys.exit(main(*sys.argv[1:]))
    except subprocess.CalledProcessError as error:
        sys.exit(str(error))
