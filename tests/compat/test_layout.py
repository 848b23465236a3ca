# SPDX-License-Identifier: MIT
"""Compiles the struct layout assertions of layout.py for each CPU in
boards/cpus."""
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import layout
import release
import rig

CPUS = dict(line.split()[:2] for line in (
    release.HERE.parents[1] / "boards/cpus").read_text("utf-8").splitlines()
    if not line.startswith("#")) | {"amd64": "x86_64-linux-gnu"}
# To test the layout check itself, some tests add fields to a copy of the
# headers of this release.
EDITED = "0.3.0"
OPTIONS = "    POSTBAG_OPTION_MAP(POSTBAG_FIELD)\n"


class Layout(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.releases = layout.released("gcc")

    def errors(self, include, releases, cpus, edits=()):
        """Compiles the layout assertions for each CPU, after applying `edits`
        to a copy of the headers. Returns the compiler's errors by CPU, for the
        CPUs that fail."""
        with tempfile.TemporaryDirectory() as work:
            folder = shutil.copytree(include, Path(work, "include"))
            for name, after, added in edits:
                path = folder / "postbag" / name
                text = path.read_text("utf-8")
                self.assertEqual(text.count(after), 1, after)
                path.write_text(text.replace(after, after + added), "utf-8")
            source = layout.source("gcc", folder, releases)
            # A stub replaces <sys/uio.h>. It is the only included header that
            # would need a C library for each target CPU.
            (folder / "sys").mkdir()
            (folder / "sys/uio.h").write_text(
                "typedef long ssize_t; struct iovec;\n", "utf-8")
            results = {cpu: subprocess.run(
                ["clang", f"--target={CPUS[cpu]}", "-ffreestanding",
                 "-fsyntax-only", "-fno-caret-diagnostics", f"-I{folder}",
                 "-xc", "-"], input=source, text=True, capture_output=True,
                check=False) for cpu in cpus}
        return {cpu: done.stderr for cpu, done in results.items()
                if done.returncode}

    def errors_after(self, *edits):
        return self.errors(release.include(EDITED),
                           {EDITED: self.releases[EDITED]},
                           ("amd64", "armhf", "i386"), edits)

    def assert_refused(self, edit, field, cpus):
        errors = self.errors_after(edit)
        self.assertEqual(list(errors), cpus)
        for text in errors.values():
            self.assertIn(f"{field} lies within the struct of {EDITED}", text)
        return errors

    def test_current_structs_keep_the_released_layout_on_every_cpu(self):
        errors = self.errors(release.INCLUDE, self.releases, CPUS)
        self.assertFalse(list(errors), "".join(errors.values()))

    def test_new_field_in_trailing_padding_fails_the_layout_check(self):
        self.assert_refused(
            ("postbag.h", OPTIONS, "uint32_t added; const char *more;\n"),
            "postbag_config.added", ["amd64"])

    def test_new_field_is_refused_if_it_lands_in_padding_on_arm(self):
        self.assert_refused(
            ("admin.h", "const char *topic_prefix; /**< NULL: all */\n",
             "void (*added)(void *ctx, int n);\n"),
            "postbag_row_filter.added", ["armhf"])

    def test_new_field_in_padding_between_fields_fails_the_check(self):
        errors = self.assert_refused(
            ("admin.h", "int state;                /**< enum postbag_row_state"
             " */\n", "char added[2];\n"),
            "postbag_row_filter.added", ["amd64", "armhf", "i386"])
        self.assertNotIn("another offset", errors["amd64"])
        self.assertIn("after_seq has another offset", errors["i386"])

    def test_layout_check_accepts_fields_appended_to_a_struct(self):
        self.assertEqual(self.errors_after(
            ("postbag.h", OPTIONS, "uint32_t reserved_1, added;\n"),
            ("port.h", "int (*is_clock_unsynced)(void *ctx);\n",
             "int (*added)(void *ctx);\n")), {})


if __name__ == "__main__":
    rig.need("clang")
    unittest.main()
