# SPDX-License-Identifier: MIT
# ctest: prove
"""Fills JFFS2 and UBIFS during a network outage, and checks that the gateway
recovers without a restart. Postbag's size limits keep their defaults.

The outage is repeated, to check that the space becomes usable again. In each
later outage, the gateway must store at least half as many messages as in the
first.
"""
import gateways
import media
import proof
import rig

OUTAGES = 3
PAYLOAD = 4000


class Full(gateways.Case):
    def outages(self, kind, name):
        gateway = self.add(kind, name)
        self.boot()
        gateway.medium.format(self.guest)
        self.start(gateway)
        self.wait("the subscription", lambda: gateway.has_subscribed)
        held = []
        for _ in range(OUTAGES):
            before = gateway.committed
            self.fill([gateway], PAYLOAD)
            full = gateway.committed
            held.append(full - before)
            print(f"{name}: full after {held[-1]} messages", flush=True)
            self.command(gateway)
            self.wait("puts are accepted again",
                      lambda: gateway.committed >= full + 20)
            self.drain(gateway)
        self.assertGreater(min(held), max(held[0] / 2, 100))
        self.check_totals(gateway)
        proof.say("K_full", OUTAGES, (rig.SEED, rig.SEED))

    def test_full_jffs2_recovers_without_a_restart(self):
        self.outages(media.Jffs2OnNor, "jffs2")

    def test_full_ubifs_recovers_without_a_restart(self):
        self.outages(media.Ubifs, "ubifs")


if __name__ == "__main__":
    rig.main()
