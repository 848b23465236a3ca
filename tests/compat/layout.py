# SPDX-License-Identifier: MIT
"""Write C that compiles only if the released structs keep their layout.

    layout.py COMPILER INCLUDE-FOLDER OUTPUT

A program built with released headers leaves a struct's padding undefined, yet
its struct_size includes that padding. So a new field must start at or after
the released sizeof. The output contains renamed copies of the released
declarations. The compiler computes both layouts, so the check works for every
CPU.
"""
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
# A field whose name has this prefix is unused, and only fills padding.
FILLER = "reserved_"


def includes(folder):
    return "".join(f"#include <postbag/{path.name}>\n"
                   for path in sorted(Path(folder).glob("postbag/*.h")))


def declarations(compiler, folder):
    """Returns the preprocessed text of Postbag's headers in `folder`, without
    the system headers that they include."""
    text = subprocess.check_output(
        [compiler, "-E", "-I.", "-"], input=includes(folder), text=True,
        cwd=folder)
    parts = re.split(r'^# \d+ "(.*)".*', text, flags=re.MULTILINE)
    return "".join(code for path, code in zip(parts[1::2], parts[2::2])
                   if re.fullmatch(r"(\./)?postbag/\w+\.h", path))


def released(compiler):
    """Returns the preprocessed public headers of the last release."""
    path, = HERE.glob("*/include.tar.gz")
    with tempfile.TemporaryDirectory() as work:
        shutil.unpack_archive(path, work)
        return declarations(compiler, Path(work, "include"))


def field_names(body):
    body = re.sub(r"\[.*?\]|__attribute__\s*\(\(.*?\)\)+", "", body)
    for declaration in body.split(";"):
        function = re.search(r"\(\*(\w+)\)", declaration)
        if function:
            yield function[1]
        else:
            yield from re.findall(r"(\w+)\s*(?:,|$)", declaration)


def structs(code):
    """Returns the field names of each Postbag struct in the C text `code`, by
    struct name."""
    found = {}
    for name, body in re.findall(r"\bstruct (postbag_\w+)\s*\{([^}]*)", code):
        if re.search("[{:]", body):
            sys.exit(f"struct {name}: cannot check a bit-field or nested type")
        found[name] = list(field_names(body))
    return found


def assertions(code, current):
    prefix = "released_"
    yield re.sub(r"\b(?=postbag_|POSTBAG_)", prefix, code)
    for name, old_fields in structs(code).items():
        types = f"struct {prefix}{name}, struct {name}"
        for field in old_fields:
            yield (f'KEPT({types}, {field}, "{name}.{field} has another '
                   'offset or size than in the release");')
        for field in current[name]:
            if field not in old_fields and not field.startswith(FILLER):
                yield (f'ADDED({types}, {field}, "{name}.{field} lies within '
                       'the released struct; see docs/contributing.md");')


def source(compiler, folder, released_code):
    current = structs(declarations(compiler, folder))
    lines = [includes(folder), """#include <stddef.h>
#define KEPT(old, new, field, text) _Static_assert( \\
    offsetof(new, field) == offsetof(old, field) && \\
    sizeof(((new *)0)->field) == sizeof(((old *)0)->field), text)
#define ADDED(old, new, field, text) \\
    _Static_assert(offsetof(new, field) >= sizeof(old), text)"""]
    lines += assertions(released_code, current)
    return "\n".join(lines) + "\n"


def main(compiler, folder, output):
    Path(output).write_text(source(compiler, folder, released(compiler)),
                            "utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
