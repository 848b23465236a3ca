# SPDX-License-Identifier: MIT
# ctest: slow_tsan TIMEOUT=1200 COST=100
"""Kills firmware with SIGKILL as often as the machine permits. One kind of
firmware commits and relays messages, and the other also handles commands.
killcheck.py lists the checks."""
import killfarm
import rig

KILLS = 6000 if rig.PROVE else 150 if rig.FULL else 25


class Sigkill(rig.Case):
    def test_guarantees_hold_when_firmware_is_killed_at_random(self):
        farm = killfarm.Farm(self, (killfarm.Firmware, killfarm.Handler))
        farm.run(KILLS)
        self.assertEqual(farm.finish(), {})
        self.assertGreater(farm.effects, 0)
        farm.tell("F14_sigkill")


if __name__ == "__main__":
    rig.need("mosquitto", "setpriv")
    rig.main()
