# SPDX-License-Identifier: MIT
"""Each board of a device is complete, and its files name what exists.

    test_boards.py UNIT POSTBAG
"""
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
BOARDS = sorted(path.parent for path in ROOT.glob("boards/*/board.cmake"))
DEVICES = [board for board in BOARDS if board.name != "host"]
# qemu has an image builder of its own.
HARDWARE = [board for board in DEVICES if board.name != "qemu"]


def settings(path):
    return [line for line in path.read_text().splitlines()
            if not line.startswith("#")]


def dist(pattern):
    return "".join(path.read_text()
                   for path in (ROOT / "port/dist").glob(pattern))


def complaints(drop_in):
    """Of systemd, about our unit with this beside it."""
    with tempfile.TemporaryDirectory() as folder:
        unit = pathlib.Path(folder, "postbag-relay@gw.service")
        unit.write_text(re.sub(r"(?m)^(Exec\w+)=/\S+", rf"\1={POSTBAG}",
                               pathlib.Path(UNIT).read_text()))
        more = unit.with_name("postbag-relay@.service.d")
        more.mkdir()
        (more / "board.conf").write_text(drop_in)
        return subprocess.run(["systemd-analyze", "verify", "--man=no", unit],
                              capture_output=True, text=True, check=True).stderr


class Boards(unittest.TestCase):
    def test_each_board_says_what_was_run_and_what_not(self):
        self.assertGreaterEqual(len(BOARDS), 5)
        page = (ROOT / "boards/README.md").read_text()
        self.assertRegex(page, "None of these .* tested on real hardware")
        for board in BOARDS:
            self.assertIn(f"| [{board.name}]({board.name}", page)
        self.assertIn("Tested under qemu only",
                      (ROOT / "boards/qemu/README.md").read_text())

    def test_systemd_takes_the_drop_in_of_each_board(self):
        self.assertIn("Wrong", complaints("[Service]\nWrong=1\n"))
        for board in DEVICES:
            self.assertEqual(
                complaints((board / "service.conf").read_text()), "")

    def test_buildroot_fragments_set_symbols_that_exist(self):
        for board in HARDWARE:
            for line in settings(board / "image/buildroot.config"):
                self.assertRegex(line, r"^BR2_\w+=y$")
                if "POSTBAG" in line:
                    self.assertIn(f"config {line[:-2]}\n",
                                  dist("buildroot/**/Config.in"))

    def test_yocto_fragments_install_packages_that_exist(self):
        for board in HARDWARE:
            for line in settings(board / "image/yocto.conf"):
                self.assertRegex(line, r'^[\w:]+ \??= "[^"]*"$')
                for part in re.findall(r"postbag(-\w+)", line):
                    self.assertIn(f"FILES:${{PN}}{part} ",
                                  dist("yocto/**/*.bb"))


if __name__ == "__main__":
    if not shutil.which("systemd-analyze"):
        print("SKIP: systemd-analyze is missing")
        sys.exit(77)
    UNIT, POSTBAG = sys.argv[1:3]
    unittest.main(argv=sys.argv[:1] + sys.argv[3:])
