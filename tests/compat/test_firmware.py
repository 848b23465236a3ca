# SPDX-License-Identifier: MIT
"""Tests that each release's firmware, port and transport still run with the
current library."""
import os
import subprocess

import release
import rig

EXPECTED = {"0.1.0": """\
subscribed cmd/#
sent readings 21.5 text/plain -
handled cmd/echo c1 attempt 1
sent replies/1 ping - r1
accepted 1
delivered 2 pending 0 done 1
""", "0.2.0": """\
handled c1
sent replies/c1 ping - -
receipts 1 delivered 1 unconfirmed 1
forwards_blocked 1
receipts 1 delivered 1 unconfirmed 0
""", "0.3.0": """\
subscribed cmd/#
ran cmd/echo locked 1
kept_replies 1 repairs 0
sent readings 21.5 - -
sent replies/1 ping - -
replies_dropped 1
kept_replies 0 repairs 0
""", "0.4.0": """\
in_memory 20.5
auto_vacuum 2
subscribed cmd/#
in_handler 1
reply_priority 2
sent replies/1 ping - -
sent readings 21.5 - -
missing 0 recreated 1 lacks_room 0 oldest_due app
held_refused 0 forward_guesses 1
doors 0
""", "0.5.0": """\
device gw1 consumers 3
doors 1
reply ping
discarded 0
""", "0.6.0": """\
reply pong
reason unknown command
""", "0.7.0": """\
reply {"litres":2}
requeued 0
shared 20
answered 1 dead_requests 0
""", "0.8.0": """\
busy 1
payload kept
""", "0.9.0": """\
payload handed over
payload waited
""", "0.9.1": """\
queued fills the outbox
kept pong
""", "0.10.0": """\
never expires
expires within its ttl
live_dropped 1
"""}


class Firmware(release.Case):
    def test_old_firmware_runs_when_built_with_its_own_or_newer_headers(self):
        for at, version in enumerate(release.RELEASES):
            for headers in (*release.RELEASES[at:], "current"):
                with self.subTest(version, headers=headers):
                    self.new_path()
                    self.assertEqual(subprocess.check_output(
                        [release.firmware(version, headers), self.db_path],
                        env={**os.environ, "BROKER": rig.nowhere()},
                        text=True, timeout=rig.WAIT_S), EXPECTED[version])
                    self.verify()


if __name__ == "__main__":
    rig.main()
