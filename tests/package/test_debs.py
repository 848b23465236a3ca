#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""What port/dist/debs has built is hardened, and its bill of materials true.

    test_debs.py FOLDER
"""
import hashlib
import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent


def unpack(debs, folder):
    for deb in debs:
        subprocess.run(["dpkg-deb", "-x", deb, folder], check=True)


def sha256(path):
    return {"algorithm": "SHA256",
            "checksumValue": hashlib.sha256(path.read_bytes()).hexdigest()}


class Debs(unittest.TestCase):
    def setUp(self):
        path, = FOLDER.glob("*.spdx.json")
        self.bill = json.loads(path.read_text(encoding="utf-8"))
        self.elements = {element["SPDXID"]: element for element in
                         self.bill["packages"] + self.bill["files"]}

    def related(self, one, kind):
        return [self.elements[of["relatedSpdxElement"]]
                for of in self.bill["relationships"]
                if (of["spdxElementId"], of["relationshipType"]) == (one, kind)]

    def test_debs_are_hardened(self):
        with tempfile.TemporaryDirectory() as root:
            unpack((deb for deb in FOLDER.glob("*.deb")
                    if "-dbgsym_" not in deb.name), root)
            subprocess.run([HERE / "hardening", root], check=True)

    def test_bill_has_each_package(self):
        self.assertEqual(
            {package["packageFileName"]: package["checksums"][1]
             for package in self.related("SPDXRef-DOCUMENT", "DESCRIBES")},
            {deb.name: sha256(deb) for deb in FOLDER.glob("*.deb")})

    def test_bill_has_each_file(self):
        for package in self.related("SPDXRef-DOCUMENT", "DESCRIBES"):
            with tempfile.TemporaryDirectory() as root:
                unpack([FOLDER / package["packageFileName"]], root)
                self.assertEqual(
                    {Path(root, file["fileName"]): file["checksums"][1]
                     for file in self.related(package["SPDXID"], "CONTAINS")},
                    {path: sha256(path) for path in Path(root).rglob("*")
                     if path.is_file() and not path.is_symlink()})

    def test_bill_has_what_the_libraries_link(self):
        needed = self.related("SPDXRef-Package-libpostbag0", "DEPENDS_ON")
        self.assertEqual(
            {package["name"] for package in needed},
            {"libc6", "libpaho-mqtt1.3", "libsqlite3-0", "libssl3", "libuuid1",
             "zlib1g"})

    def test_bill_of_what_is_no_package_is_refused(self):
        done = subprocess.run([HERE / "../../port/dist/sbom.py", __file__],
                              capture_output=True, text=True, check=False)
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("cannot be read as a Debian package", done.stderr)


if __name__ == "__main__":
    FOLDER = Path(sys.argv[1])
    unittest.main(argv=sys.argv[:1])
