# SPDX-License-Identifier: MIT
"""Functions, structs and enums are laid out as in each release."""
import functools
import shutil
import tempfile
import unittest
from pathlib import Path

import abi
import release

# The comparison itself is tested on the headers of this release.
EDITED = "0.1.0"
OPTIONS = "    POSTBAG_OPTION_MAP(POSTBAG_FIELD)\n"
APPENDED = ("postbag.h", OPTIONS, OPTIONS + "const char *later;\n")
FUNCTION = "POSTBAG_API const char *postbag_error_name(int code);\n"
COMPATIBLE = [
    APPENDED,
    ("error.h", FUNCTION, FUNCTION + "int postbag_later(void);\n"),
    ("error.h", "X(EBUSY,", 'X(ELATER, -199, "") X(EBUSY,'),
]
# The edits of each comparison, by what its report must name.
BREAKING = [{
    "earlier": [("postbag.h", OPTIONS, "const char *earlier;\n" + OPTIONS)],
    "postbag_fault": [("error.h", "text[200];", "text[200]; int later;")],
    "POSTBAG_EBUSY": [("error.h", "EBUSY, -201", "EBUSY, -299")],
    "postbag_error_name": [("error.h", FUNCTION, "")],
}, {
    "log_ctx": [APPENDED, ("postbag.h", "void *log_ctx;", "int log_ctx;")],
    "postbag_error_text": [("error.h", "_text(int code", "_text(double code")],
    "cause": [("error.h", "int code; ", "int cause, code;"),
              ("error.h", "int cause;", "")],
}]


@functools.cache
def baseline(version):
    return abi.describe(release.include(version))


def edited(headers, edits):
    """The ABI of the folder `headers` after these edits."""
    with tempfile.TemporaryDirectory() as work:
        include = shutil.copytree(headers, Path(work, "include"))
        for name, old, new in edits:
            path = include / "postbag" / name
            text = path.read_text(encoding="utf-8")
            assert old in text, old
            path.write_text(text.replace(old, new), encoding="utf-8")
        return abi.describe(include)


class Abi(unittest.TestCase):
    def test_current_headers_keep_the_released_abi(self):
        current = abi.describe(release.INCLUDE)
        for version in release.RELEASES:
            found = abi.breaks(baseline(version), current)
            if found:
                self.fail(f"The ABI of {version} changed. Undo that: add a "
                          "function instead, or a field at the end of a "
                          f"struct that has struct_size.\n{found}")

    def test_changed_field_in_current_headers_fails_for_each_release(self):
        current = edited(release.INCLUDE,
                         [("postbag.h", "void *log_ctx;", "int log_ctx;")])
        for version in release.RELEASES:
            with self.subTest(version):
                self.assertIn("log_ctx",
                              abi.breaks(baseline(version), current))

    def breaks(self, edits):
        """What the comparison says of the released headers, so edited."""
        return abi.breaks(baseline(EDITED),
                          edited(release.include(EDITED), edits))

    def test_abi_that_grows_passes(self):
        self.assertEqual(self.breaks(COMPATIBLE), "")

    def test_abi_that_breaks_is_named(self):
        for changes in BREAKING:
            report = self.breaks(sum(changes.values(), []))
            for name in changes:
                self.assertIn(name, report)


if __name__ == "__main__":
    unittest.main()
