#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# ctest if: POSTBAG_DOXYGEN OR "$ENV{POSTBAG_FULL}" STREQUAL "1"
# ctest: TIMEOUT=300 SKIP_RETURN_CODE=77
"""The reference by Doxygen is made without a warning, has every function of
the headers and every option, and each has words.

Environment: DOXYGEN, the program; without it all is skipped."""
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
import xml.etree.ElementTree as ET

import options
import pages

DOXYGEN = os.environ.get("DOXYGEN") or "doxygen"
HEADERS = "include/postbag"
# what must not be there without a word; a field may have a name that says all
KINDS = ("function", "enum", "typedef")


def words(node):
    return "".join("".join(node.find(part).itertext()) for part in
                   ("briefdescription", "detaileddescription")).strip()


class Api(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.TemporaryDirectory(prefix="postbag-api-")
        self.addCleanup(self.folder.cleanup)

    def make(self, headers=HEADERS):
        """What it warns of; the pages lie in the folder then."""
        settings = pages.read("include/Doxyfile") + f"""
INPUT = {headers}
OUTPUT_DIRECTORY = {self.folder.name}
FILE_PATTERNS = *.h
"""
        done = subprocess.run([DOXYGEN, "-"], input=settings, text=True,
                              cwd=pages.ROOT, capture_output=True, check=False)
        warned = done.stdout + done.stderr
        self.assertEqual(done.returncode != 0, warned != "", warned)
        return warned

    def nodes(self):
        """(kind, name, node) of all that Doxygen found."""
        folder = os.path.join(self.folder.name, "xml")
        for name in os.listdir(folder):
            if not name.endswith(".xml"):
                continue
            root = ET.parse(os.path.join(folder, name)).getroot()
            for node in root.findall("compounddef"):
                yield node.get("kind"), node.findtext("compoundname"), node
            for node in root.iter("memberdef"):
                yield node.get("kind"), node.findtext("name"), node

    def fields(self, struct):
        node, = [node for kind, name, node in self.nodes()
                 if (kind, name) == ("struct", struct)]
        return {field.findtext("name"): words(field)
                for field in node.iter("memberdef")}

    def without_words(self):
        return sorted(name for kind, name, node in self.nodes()
                      if kind in (*KINDS, "struct") and not words(node))

    def spoilt(self, header, old, new):
        """The headers, in one of which something stands otherwise."""
        folder = os.path.join(self.folder.name, "spoilt")
        shutil.copytree(os.path.join(pages.ROOT, HEADERS), folder)
        path = os.path.join(folder, header)
        with open(path, encoding="utf-8") as file:
            text = file.read()
        self.assertEqual(text.count(old), 1, old)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text.replace(old, new))
        return folder

    def test_reference_is_whole_and_without_a_warning(self):
        self.assertEqual(self.make(), "")
        self.assertEqual(self.without_words(), [])
        there = {name for kind, name, _ in self.nodes() if kind == "function"}
        declared = set()
        for name in os.listdir(os.path.join(pages.ROOT, HEADERS)):
            declared |= set(re.findall(
                r"^POSTBAG_API [^;]*?\b(postbag_\w+)\(",
                pages.read(f"{HEADERS}/{name}"), re.MULTILINE))
        self.assertEqual(there, declared)
        for struct, (_, header, macro, _) in zip(
                ("postbag_config", "postbag_paho_config"), options.SECTIONS):
            fields = self.fields(struct)
            for _, name, _, _, high, _, _ in options.rows_of(header, macro):
                self.assertRegex(fields[name], rf"\.\. {high}\b")

    def test_parameter_that_there_is_not_is_a_warning(self):
        warned = self.make(self.spoilt(
            "inbox.h", "@param slow ", "@param swift "))
        self.assertIn("swift", warned)

    def test_function_without_a_comment_is_found(self):
        self.assertEqual(self.make(self.spoilt(
            "linux.h",
            "/** Return the port's table, which is static.  Any thread. */",
            "")), "")
        self.assertEqual(self.without_words(), ["postbag_linux_port"])


if __name__ == "__main__":
    if shutil.which(DOXYGEN) is None:
        print("skipped: not installed: doxygen (tests/support/install.sh full)")
        sys.exit(77)
    unittest.main(verbosity=2)
