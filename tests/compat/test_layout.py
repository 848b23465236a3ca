# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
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
# On amd64, postbag_consumer_options has padding after this field.
PADDED = "uint32_t yield_to_narrower;"
LAST_OF_PORT = ("(*overwrite_file)(\n"
                "        void *ctx, const char *path, const void *buf,"
                " size_t len);\n")


class Layout(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.released = layout.released("gcc")

    def errors(self, include, cpus, edits=()):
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
            source = layout.source("gcc", folder, self.released)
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
        """Tests the check itself, on a copy of the released headers."""
        return self.errors(release.RELEASED_INCLUDE,
                           ("amd64", "armhf", "i386"), edits)

    def assert_refused(self, edit, field, cpus):
        errors = self.errors_after(edit)
        self.assertEqual(list(errors), cpus)
        for text in errors.values():
            self.assertIn(f"{field} lies within the released struct", text)
        return errors

    def test_current_structs_keep_the_released_layout_on_every_cpu(self):
        errors = self.errors(release.INCLUDE, CPUS)
        self.assertFalse(list(errors), "".join(errors.values()))

    def test_new_field_in_trailing_padding_fails_the_layout_check(self):
        self.assert_refused(
            ("inbox.h", PADDED, "uint32_t added; const char *more;\n"),
            "postbag_consumer_options.added", ["amd64"])

    def test_new_field_is_refused_if_it_lands_in_padding_on_arm(self):
        self.assert_refused(
            ("admin.h", "NULL lists all. */\n    const char *topic_prefix;",
             "void (*added)(void *ctx, int n);\n"),
            "postbag_row_filter.added", ["armhf"])

    def test_new_field_in_padding_between_fields_fails_the_check(self):
        errors = self.assert_refused(
            ("admin.h", "const char *dest;\n    int state;",
             "char added[2];\n"),
            "postbag_row_filter.added", ["amd64", "armhf", "i386"])
        self.assertNotIn("another offset", errors["amd64"])
        self.assertIn("after_seq has another offset", errors["i386"])

    def test_layout_check_accepts_fields_appended_to_a_struct(self):
        self.assertEqual(self.errors_after(
            ("inbox.h", PADDED, "uint32_t reserved_9, added;\n"),
            ("port.h", LAST_OF_PORT, "int (*added)(void *ctx);\n")), {})


if __name__ == "__main__":
    rig.need("clang")
    unittest.main()
