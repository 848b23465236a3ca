# SPDX-License-Identifier: MIT
# ctest: slow_asan
"""Tests that firmware with a port and a transport of its own still runs,
whether it is compiled with the released headers or with today's."""
import subprocess

import release
import rig

EXPECTED = {"echo": """\
subscribed cmd/#
sent readings 21.5 text/plain -
handled cmd/echo c1 attempt 1
sent replies/1 ping - r1
accepted 1
delivered 2 pending 0 done 1
""", "kept_reply": """\
subscribed cmd/#
ran cmd/echo locked 1
kept_replies 1 repairs 0
sent readings 21.5 - -
sent replies/1 ping - -
replies_dropped 1
kept_replies 0 repairs 0
"""}


class Firmware(release.Case):
    def test_released_firmware_runs_with_either_headers(self):
        for name, expected in EXPECTED.items():
            for headers in "released", "current":
                with self.subTest(name, headers=headers):
                    self.new_path()
                    self.assertEqual(subprocess.check_output(
                        [release.firmware(name, headers), self.db_path],
                        text=True, timeout=rig.WAIT_S), expected)
                    self.verify()


if __name__ == "__main__":
    rig.main()
