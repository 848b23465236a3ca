# SPDX-License-Identifier: MIT
"""abi.py lets pass what old programs survive, and nothing else."""
import shutil
import tempfile
import unittest
from pathlib import Path

import abi

OPTIONS = "    POSTBAG_OPTION_MAP(POSTBAG_FIELD)\n"
APPENDED = ("postbag.h", OPTIONS, OPTIONS + "const char *later;\n")
FUNCTION = "POSTBAG_API const char *postbag_error_name(int code);\n"
COMPATIBLE = {
    "option appended": [APPENDED],
    "function added": [("error.h", FUNCTION,
                        FUNCTION + "POSTBAG_API int postbag_later(void);\n")],
    "error added": [("error.h", "X(EBUSY,", 'X(ELATER, -199, "") X(EBUSY,')],
}
# By what the report must name.
BREAKING = {
    "earlier": [("postbag.h", OPTIONS, "const char *earlier;\n" + OPTIONS)],
    "log_ctx": [APPENDED, ("postbag.h", "void *log_ctx;", "int log_ctx;")],
    "postbag_fault": [("error.h", "text[200];", "text[200]; int later;")],
    "POSTBAG_EBUSY": [("error.h", "EBUSY, -201", "EBUSY, -299")],
    "postbag_error_name": [("error.h", FUNCTION, "")],
    "postbag_error_text": [("error.h", "_text(int code", "_text(double code")],
    "cause": [("error.h", "int code; ", "int cause, code;"),
              ("error.h", "int cause;", "")],
}


class Gate(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.today = abi.describe(abi.INCLUDE)

    def breaks(self, edits):
        with tempfile.TemporaryDirectory() as work:
            include = shutil.copytree(abi.INCLUDE, Path(work, "include"))
            for name, old, new in edits:
                path = include / "postbag" / name
                text = path.read_text(encoding="utf-8")
                self.assertIn(old, text)
                path.write_text(text.replace(old, new), encoding="utf-8")
            return abi.breaks(self.today, abi.describe(include))

    def test_abi_that_grows_passes(self):
        for what, edits in COMPATIBLE.items():
            with self.subTest(what):
                self.assertEqual(self.breaks(edits), "")

    def test_abi_that_breaks_is_named(self):
        for name, edits in BREAKING.items():
            with self.subTest(name):
                self.assertIn(name, self.breaks(edits))


if __name__ == "__main__":
    unittest.main()
