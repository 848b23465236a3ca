# SPDX-License-Identifier: MIT
"""Functions, structs and enums are laid out as in the last release."""
import functools
import shutil
import tempfile
import unittest
from pathlib import Path

import abi
import breaks
import release

OPTIONS = "    POSTBAG_OPTION_MAP(POSTBAG_FIELD)\n"
LAST = "#undef clean_session\n"
APPENDED = ("postbag.h", LAST, LAST + "const char *later;")
FUNCTION = "POSTBAG_API const char *postbag_error_name(int code);\n"
COMPATIBLE = [
    APPENDED,
    ("postbag.h", FUNCTION, FUNCTION + "int postbag_later(void);\n"),
    ("postbag.h", "X(EBUSY,", 'X(ELATER, -199, "") X(EBUSY,'),
]
# The edits of each comparison, by what its report must name.
BREAKING = [{
    "earlier": [("postbag.h", OPTIONS, "const char *earlier;\n" + OPTIONS)],
    "postbag_fault": [("postbag.h", "text[200];", "text[200]; int later;")],
    "POSTBAG_EBUSY": [("postbag.h", "EBUSY, -201", "EBUSY, -299")],
    "postbag_error_name": [("postbag.h", FUNCTION, "")],
}, {
    "log_ctx": [APPENDED, ("postbag.h", "void *log_ctx;", "int log_ctx;")],
    "postbag_error_text": [
        ("postbag.h", "_text(int code", "_text(double code")],
    "cause": [("postbag.h", "int code; ", "int cause, code;"),
              ("postbag.h", "int cause;", "")],
}]


@functools.cache
def baseline():
    return abi.describe(release.RELEASED_INCLUDE, breaks.REMOVED)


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
        found = abi.breaks(baseline(), abi.describe(release.INCLUDE))
        self.assertFalse(found, "The ABI changed. Undo that: add a function"
                         " instead, or a field at the end of a struct that has"
                         f" struct_size.\n{found}")

    def test_changed_field_in_current_headers_fails(self):
        current = edited(release.INCLUDE,
                         [("postbag.h", "void *log_ctx;", "int log_ctx;")])
        self.assertIn("log_ctx", abi.breaks(baseline(), current))

    def breaks(self, edits):
        """What the comparison says of the released headers, so edited."""
        return abi.breaks(baseline(), edited(release.RELEASED_INCLUDE, edits))

    def test_abi_that_grows_passes(self):
        self.assertEqual(self.breaks(COMPATIBLE), "")

    def test_abi_that_breaks_is_named(self):
        for changes in BREAKING:
            report = self.breaks(sum(changes.values(), []))
            for name in changes:
                self.assertIn(name, report)


if __name__ == "__main__":
    unittest.main()
