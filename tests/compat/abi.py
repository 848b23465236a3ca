# SPDX-License-Identifier: MIT
"""Compare the ABI of two sets of public headers.

abidiff looks at a probe that has a variable for each public function, struct
and enum.  The libraries themselves would show it less: error codes, for one,
travel as int.
"""
import subprocess
import tempfile
import xml.etree.ElementTree as ElementTree
from pathlib import Path

import headers

ABIDIFF_FAILED = 3  # bits of its exit code; the others tell of changes


def probe(include, left_out):
    found = headers.Declarations(include, *headers.paths(include))
    return "\n".join([
        *found.includes,
        *(f"__typeof__({name}) *function_{name};" for name in found.functions
          if name not in left_out),
        *(f"{kind} {name} *{kind}_{name};" for kind, name in found.types), ""])


def describe(include, left_out=()):
    """The ABI of the headers in a folder, as XML, without the functions
    `left_out`."""
    with tempfile.TemporaryDirectory() as work:
        Path(work, "probe.c").write_text(probe(include, left_out), "utf-8")
        # Always gcc: another compiler has other words for the same types.
        subprocess.run(["gcc", "-g", "-shared", "-nostdlib", f"-I{include}",
                        "-o", "probe.so", "probe.c"], cwd=work, check=True)
        return subprocess.check_output(
            ["abidw", "--no-architecture", "--no-corpus-path",
             "--no-show-locs", "--no-comp-dir-path", "--type-id-style", "hash",
             "probe.so"], cwd=work, text=True)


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
