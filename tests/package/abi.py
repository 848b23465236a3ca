#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Does a program that was built for the baseline run with today's libraries?

    abi.py            compare include/ with abi.xml; exit 1 with what breaks it
    abi.py --renew    make today's the baseline

abidiff looks at a probe that has a variable for each public function, struct
and enum.  The libraries themselves would show it less: error codes, for one,
travel as int.  That they export just these functions, symbols.py sees to.
"""
import re
import subprocess
import sys
import tempfile
import xml.etree.ElementTree as ElementTree
from pathlib import Path

sys.dont_write_bytecode = True
HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lint"))
from csource import Source  # noqa: E402

INCLUDE = HERE.parent.parent / "include"
BASELINE = HERE / "abi.xml"
TYPE = re.compile(r"^(struct|enum) (postbag_\w+) \{", re.MULTILINE)
ABIDIFF_FAILED = 3  # bits of its exit code; the others tell of changes


def probe(include):
    lines = []
    for path in sorted(include.glob("postbag/*.h")):
        text = path.read_text(encoding="utf-8")
        lines.append(f"#include <postbag/{path.name}>")
        lines += [f"__typeof__({function.name}) *function_{function.name};"
                  for function in Source(str(path), text).functions()]
        lines += [f"{kind} {name} *{kind}_{name};"
                  for kind, name in TYPE.findall(text)]
    return "\n".join(lines) + "\n"


def describe(include):
    """The ABI of the headers in a folder, as XML."""
    with tempfile.TemporaryDirectory() as work:
        Path(work, "probe.c").write_text(probe(include), encoding="utf-8")
        # Always gcc: another compiler has other words for the same types.
        subprocess.run(["gcc", "-g", "-shared", "-nostdlib", f"-I{include}",
                        "-o", "probe.so", "probe.c"], cwd=work, check=True)
        return subprocess.check_output(
            ["abidw", "--no-architecture", "--no-corpus-path", "--no-show-locs",
             "--no-comp-dir-path", "--type-id-style", "hash", "probe.so"],
            cwd=work, text=True)


def members(struct):
    return [of.get("name") for of in struct.findall("data-member/var-decl")]


def without_appended(old, new):
    """Cut each struct that has a struct_size back to the members it had.  A
    suppression would hide all else that has changed in that struct, too."""
    before = {struct.get("name"): struct
              for struct in ElementTree.fromstring(old).iter("class-decl")
              if members(struct)[:1] == ["struct_size"]}
    tree = ElementTree.fromstring(new)
    for struct in tree.iter("class-decl"):
        was = before.get(struct.get("name"))
        if was is not None and members(struct)[:len(was)] == members(was):
            del struct[len(was):]
            struct.set("size-in-bits", was.get("size-in-bits"))
    return ElementTree.tostring(tree, encoding="unicode")


def breaks(old, new):
    """abidiff's words for what breaks an old program; "": nothing does."""
    with tempfile.TemporaryDirectory() as work:
        Path(work, "old").write_text(old, encoding="utf-8")
        Path(work, "new").write_text(without_appended(old, new),
                                     encoding="utf-8")
        done = subprocess.run(
            ["abidiff", "--no-default-suppression", "--no-added-syms", "old",
             "new"], cwd=work, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode < 0 or done.returncode & ABIDIFF_FAILED:
        done.check_returncode()
    return done.stdout if done.returncode != 0 else ""


def main(arguments):
    if arguments not in ([], ["--renew"]):
        return __doc__
    if sys.maxsize < 2**32:
        print("skipped: the baseline is that of CPUs of 64 bits")
        return 77
    today = describe(INCLUDE)
    if arguments:
        BASELINE.write_text(today, encoding="utf-8")
        return 0
    found = breaks(BASELINE.read_text(encoding="utf-8"), today)
    if found:
        return f"{found}If that is meant: tests/package/abi.py --renew"
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
