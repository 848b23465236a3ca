# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
# ctest: prove
"""A gateway with a wrong clock falls back to the last release for a boot, and
is then upgraded again."""
import sys

import release
import released
import rig

sys.path.insert(1, str(release.HERE.parent / "integration/backend"))
import test_doubted_times
from test_true_times import OFFSETS_S, PUTS, Gateway


class Fallback(test_doubted_times.Case):
    def test_backlog_of_both_releases_has_true_times_or_marks(self) -> None:
        old = released.command()
        gateway = Gateway(self, "a", OFFSETS_S["slow"])
        gateway.record_puts()
        self.start_offline(gateway)
        gateway.put_each("new")
        self.wait_for_doubt(gateway)
        self.assertEqual(gateway.relay.end(), 0)
        gateway.boot()
        self.start_offline(gateway, old)
        gateway.put_each("old")
        self.assertEqual(gateway.relay.end(), 0)
        for command in old, rig.COMMAND:
            gateway.run(command, "verify", "gw.db")
        gateway.boot()
        self.synchronize(gateway)
        self.assertEqual(self.deliver(gateway),
                         {f"{phase}/{way}": "unsynced"
                          for phase in ("new", "old") for way in PUTS})


if __name__ == "__main__":
    test_doubted_times.main()
