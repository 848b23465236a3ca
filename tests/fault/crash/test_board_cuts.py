# SPDX-License-Identifier: MIT
# ctest: prove NAME=crash_fs_cut_board
"""Tests boards/power-cuts with a mock board.

The board's card is ext4 in an image file on a second file system, whose page
cache acts as the card's write cache. A cut shuts that second file system down.
With the mount option nobarrier, no flush reaches the card.
"""
import contextlib
import os
import shlex
import signal
import subprocess
import sys
import tempfile
import time
import unittest
import uuid
from pathlib import Path

import rig
import test_fs_cut
from test_fs_cut import MIB, run

SCRIPT = Path(__file__).resolve().parents[3] / "boards/power-cuts"
BOOT_ID = "/proc/sys/kernel/random/boot_id"
ASKS = "Cut the power now"
SWITCH = ("--switch", f"echo {shlex.quote(ASKS)}; read done")


class BoardCuts(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="postbag-")
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        self.cache = test_fs_cut.Volume(folder.name, "ext4-large")
        self.addCleanup(self.cache.remove)
        self.image = self.cache.at + "/card"
        run("mkfs.ext4", "-q", self.image, "64M")
        self.data = self.folder / "the board's data"
        self.data.mkdir()
        self.trial = self.data / "trial"
        self.options = "loop"
        self.boot()
        self.addCleanup(run, "umount", "--lazy", self.data)
        run("sync", "-f", self.image)
        run("mount", "--bind", self.folder / "boot", BOOT_ID)
        self.addCleanup(run, "umount", BOOT_ID)
        # The writer gets a process group, which a cut can end.
        self.login = ["setsid", "sh", "-c", f"cd {self.folder};"
                      ' case $0 in yes*) echo $$ >writer;; esac; eval "$0"']

    def boot(self):
        run("mount", "-o", self.options, self.image, self.data)
        (self.folder / "boot").write_text(f"{uuid.uuid4()}\n")

    def end_writer(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(int((self.folder / "writer").read_text()),
                      signal.SIGKILL)

    def cut(self):
        (self.folder / "boot").write_text("")
        self.end_writer()
        self.cache.cut()
        for place in self.data, self.cache.at:
            rig.wait_for(lambda place=place: subprocess.call(
                ["umount", place], stderr=subprocess.DEVNULL) == 0, "umount")
        self.cache.mount()
        self.boot()

    def expect(self, code, text, *words, on_request=None):
        with subprocess.Popen(
                [SCRIPT, "--postbag", rig.COMMAND, *words, self.trial,
                 *self.login], text=True, stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as script:
            output = ""
            for line in script.stdout:
                output += line
                if line.startswith(ASKS):
                    (on_request or self.cut)()
                    print(file=script.stdin, flush=True)
        sys.stdout.write(output)
        self.assertEqual(script.returncode, code)
        self.assertRegex(output, text)

    def leave_free(self, size):
        disk = os.statvfs(self.data)
        run("fallocate", "-l", str(disk.f_bavail * disk.f_frsize - size),
            self.data / "other")

    def test_card_that_honours_flushes_passes_20_cuts(self):
        self.expect(0, r"cut 20 of 20: .*\nPASSED.* 13\.9 %", *SWITCH, "20")
        self.assertEqual(os.listdir(self.data), ["lost+found"])

    def test_cuts_by_hand_pass_with_the_storage_flags(self):
        self.expect(0, rf"(?s)Testing (/dev/loop\d+), mounted on {self.data}\."
                    r".*PASSED.* data on \1\.",
                    "--single-process", "--sector-padding", "2")

    def test_card_that_ignores_flushes_fails(self):
        self.ignore_flushes()
        self.expect(1, "FAILED: .*(lost|verify)", "20")

    def ignore_flushes(self):
        """Ends the flushes. The new database still reaches the card before the
        writes begin, as it would with time."""
        self.options = "loop,nobarrier"
        run("mount", "-o", "remount,nobarrier", self.data)
        self.login[-1] = (f"case $0 in yes*) sync -f {self.image};; esac; "
                          + self.login[-1])

    def test_lost_connection_is_not_a_cut(self):
        self.expect(2, "no cut during the writes", "1",
                    on_request=self.end_writer)

    def test_switch_that_cuts_an_idle_card_is_not_counted(self):
        def cut_late():
            self.end_writer()
            time.sleep(5)  # The script asks the board every second.
            self.cut()
        self.expect(2, "no cut during the writes", *SWITCH, "1",
                    on_request=cut_late)

    def assert_writer_was_stopped(self):
        """A writer that is left alone ends with 0 when it has no more rows."""
        result = self.folder / "result"
        rig.wait_for(lambda: result.exists() and result.read_text(),
                     "the writer's end")
        self.assertEqual(int(result.read_text()), 128 + signal.SIGKILL)

    def record_writers_end(self):
        """As on a real board, the writer's shell outlives the login."""
        self.addCleanup(self.end_writer)
        self.login[-1] = self.login[-1].replace(
            ">writer;;",
            '>writer; (eval "${0%;*}"; echo $? >result); exit;;')

    def test_failed_switch_ends_the_writer(self):
        self.record_writers_end()
        self.expect(2, "--switch has failed", "--switch", "false", "1")
        self.assert_writer_was_stopped()

    def test_switch_that_hangs_ends_the_writer_at_the_timeout(self):
        self.record_writers_end()
        self.expect(2, "not booted again", "--timeout", "5",
                    "--switch", "read never", "1")
        self.assert_writer_was_stopped()

    def test_login_that_is_refused_after_a_cut_shows_its_error(self):
        key = self.folder / "new-key"

        def change_key():
            key.touch()
            self.end_writer()
        self.login[-1] = (f"if [ -e {key} ]; then echo Host key verification"
                          " failed. >&2; exit 255; fi; " + self.login[-1])
        self.expect(2, "not booted again.*Host key verification failed",
                    "--timeout", "5", "1", on_request=change_key)

    def test_missing_postbag_names_the_option(self):
        self.expect(2, "not found.*--postbag", "--postbag", "absent", "1")

    def test_late_option_is_explained(self):
        self.login[:0] = ["--switch", "true"]
        self.expect(2, "options come first", "1")

    def test_quoted_login_is_explained(self):
        self.login = ["sh -c"]
        self.expect(2, "no command 'sh -c'.*without quotes", "1")

    def test_login_that_fails_with_1_does_not_blame_the_card(self):
        self.login[-1] = ("case $0 in *verify*) exit 1;; esac; "
                          + self.login[-1])
        self.expect(2, "no verdict: .* verify", "1")

    def test_writes_leave_a_third_of_the_free_space(self):
        self.ignore_flushes()
        self.leave_free(21 * MIB)
        self.expect(2, "no cut during the writes", "--sector-padding",
                    "--switch", "true", "1")
        self.assertLess(sum(file.stat().st_size
                            for file in self.trial.iterdir()), 14 * MIB)

    def test_existing_folder_and_full_disk_are_refused(self):
        self.trial.mkdir()
        (self.trial / "trial.db").write_text("mine")
        self.expect(2, "exists", "1")
        self.leave_free(10 * MIB)
        self.expect(2, "needs 20 MiB", "1")
        self.assertEqual((self.trial / "trial.db").read_text(), "mine")


if __name__ == "__main__":
    rig.need("mkfs.ext4", "mount")
    test_fs_cut.need_shutdown()
    test_fs_cut.KINDS["ext4-large"] = (128 * MIB, ["mkfs.ext4", "-q"])
    rig.main()
