#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Measures how many bytes of Postbag a program links on armhf.

Run this script to print only these figures. `tests/bench/run --only counted`
prints them among others. They are for information, and have no limit.
"""
import pathlib
import re
import sys
import tempfile

sys.dont_write_bytecode = True
HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent / "support"), str(HERE.parent / "package/cross")]
from lab import KIB, Row  # noqa: E402
from targets import NAMED, ROOT, run  # noqa: E402

PROGRAMS = (("sender", "boards/host/examples/quickstart.c"),
            ("writer", "tests/package/writer.c"))
NEEDED = ("-Wl,-u,postbag__linux_deflate", "-lz", "-lpaho-mqtt3as", "-lssl",
          "-lcrypto", "-lsqlite3", "-luuid", "-pthread")
SECTION = r"(?m)^ \.(?:text|rodata)\S*\s+(0x\w+) +(0x\w+) (.+)"


def our_bytes(link_map):
    """Returns the size of Postbag's code and constants in a linker map.

    The map can overstate a section's size, because the linker may have merged
    the section's strings into another section. So each section is counted only
    up to the start of the next one.
    """
    placed = link_map.split("Linker script and memory map")[1]
    sections = [(int(at, 16), int(size, 16), file)
                for at, size, file in re.findall(SECTION, placed)]
    ends = [at for at, _, _ in sections[1:]] + [sys.maxsize]
    return sum(min(size, end - at) for (at, size, file), end
               in zip(sections, ends) if re.search(r"libpostbag\w*\.a", file))


def linked_kib(target, source, *flags):
    with tempfile.TemporaryDirectory() as folder:
        run(target.tool("gcc"), "-Os", "-Iinclude", source, *flags,
            f"--sysroot={ROOT}/build/sysroot/{target.name}",
            "-o", f"{folder}/program",
            f"-Wl,-Map={folder}/map", *reversed(target.libraries()), *NEEDED)
        return our_bytes(pathlib.Path(folder, "map").read_text()) / KIB


def rows(target):
    for name, source in PROGRAMS:
        yield Row(f"linked into a {name}, armhf, KiB",
                  linked_kib(target, source, "-Wl,--gc-sections"),
                  is_report=True)
        yield Row(f"linked into a {name} without --gc-sections, KiB",
                  linked_kib(target, source), is_report=True)


def main():
    target, = NAMED["armhf"]
    target.build()
    for row in rows(target):
        print(f"{row.name}: {row.value:.3f}")


if __name__ == "__main__":
    main()
