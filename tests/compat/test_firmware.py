# SPDX-License-Identifier: MIT
"""Firmware, port and transport of the release run with today's library."""
import os
import subprocess

import release
import rig

EXPECTED = """\
subscribed cmd/#
sent readings 21.5 text/plain -
handled cmd/echo c1 attempt 1
sent replies/1 ping - r1
accepted 1
delivered 2 pending 0 done 1
"""


class Firmware(release.Case):
    def check(self, program):
        self.assertEqual(subprocess.check_output(
            [program, self.db_path], text=True, timeout=rig.WAIT_S), EXPECTED)

    def test_compiled_with_the_released_headers(self):
        self.check(release.RELEASED_FIRMWARE)

    def test_compiled_with_the_current_headers(self):
        self.check(os.environ["POSTBAG_FIRMWARE_CURRENT"])


if __name__ == "__main__":
    rig.main()
