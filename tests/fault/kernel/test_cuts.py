# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests power cuts on real file systems, while gateways commit messages,
handle commands and get receipts.

After each cut, the database must pass `postbag verify` and contain every
commit that was reported as successful.  At the end, each message must have
arrived, and each command must have had one effect.  Some cuts happen while the
relay sends a backlog that has filled the disk.

As a negative control, the same checks must find a loss with
synchronous=OFF."""
import collections

import gateways
import media
import proof
import rig

CUTS, DROPPING_CUTS = (
    (15, 10) if rig.PROVE else (5, 2) if rig.FULL else (2, 1))
MOST_CUTS = 60
FULL_DISK_AT = (4, 9, 14)
CONTROL_CUTS = 20


class Cuts(gateways.Case):
    def cut(self, group, is_online=True):
        """Cuts the power of these gateways.  Returns the names of those that
        lost unflushed writes."""
        for gateway in group:
            gateway.medium.arm(self.guest)
            if is_online:
                self.command(gateway)
        self.listen(self.random.random())
        self.wait("the cut", lambda: all(
            gateway.medium.is_cut(self.guest) for gateway in group))
        needs_reboot = group[0].medium.needs_reboot
        if needs_reboot:
            self.kill_guest()
        dropped = [g.name for g in group if g.medium.finish(self.guest)]
        if needs_reboot:
            self.boot()
        for gateway in group:
            gateway.medium.mount(self.guest)
        return dropped

    def restart(self, gateway, synchronous="FULL"):
        self.inspect(gateway)
        self.start(gateway, synchronous,
                   self.random.choice(gateway.medium.gaps_ms))

    def work(self, group, is_online=True):
        """Lets each gateway write until it has made a few commits."""
        targets = {g: g.committed + self.random.randint(3, 14) for g in group}
        sizes = (100, 1000, 4000) if is_online else (100,)
        for gateway in group:
            self.write(gateway, self.random.choice(sizes))
            if is_online:
                self.command(gateway)
        self.wait("commits",
                  lambda: all(g.committed >= n for g, n in targets.items()))

    def prove(self, *group):
        self.boot()
        for gateway in group:
            gateway.medium.format(self.guest)
            self.start(gateway)
        self.wait("subscriptions",
                  lambda: all(g.has_subscribed for g in group))
        cached = [gateway for gateway in group if gateway.medium.has_cache]
        cuts, dropped = 0, collections.Counter()
        while cuts < CUTS or any(dropped[g.name] < DROPPING_CUTS
                                 for g in cached):
            cuts += 1
            self.assertLessEqual(cuts, MOST_CUTS, dropped)
            self.work(group)
            if cuts in FULL_DISK_AT:
                self.fill(group, 30000)
            dropped.update(self.cut(group))
            for gateway in group:
                self.restart(gateway)
            print(f"cut {cuts}; dropped unflushed writes: {dict(dropped)}",
                  flush=True)
        for gateway in group:
            self.check_totals(gateway)
            proof.say(f"K_{gateway.name}", cuts, (rig.SEED, rig.SEED))

    def control(self, *gateways_to_cut):
        """The negative control: with synchronous=OFF, a power cut must lose a
        commit. Two precautions keep the commits off the disk:
        - The gateways stay offline. An online relay would sync each commit
          before sending its message.
        - The file systems are newly formatted. A full JFFS2 would flush the
          commits while it collects garbage."""
        group = list(gateways_to_cut)
        self.link.close_door()
        self.boot()
        for gateway in group:
            gateway.medium.format(self.guest)
            self.start(gateway, "OFF", max(gateway.medium.gaps_ms))
        for trial in range(1, CONTROL_CUTS + 1):
            self.work(group, is_online=False)
            self.cut(group, is_online=False)
            for gateway in list(group):
                try:
                    self.restart(gateway, "OFF")
                except gateways.Loss as loss:
                    print(f"with synchronous=OFF, {loss}")
                    proof.control(f"K_{gateway.name}", "sync_off", 1, trial)
                    group.remove(gateway)
            if not group:
                return
        self.fail(f"no loss with synchronous=OFF: {[g.name for g in group]}")

    def test_ext4_and_f2fs_lose_commits_with_synchronous_off(self):
        self.control(self.add(media.Ext4, "ext4"),
                     self.add(media.F2fs, "f2fs"))

    def test_ubifs_loses_commits_with_synchronous_off(self):
        self.control(self.add(media.Ubifs, "ubifs"))

    def test_jffs2_on_nand_loses_commits_with_synchronous_off(self):
        self.control(self.add(media.Jffs2OnNand, "jffs2_nand"))

    def test_power_cuts_lose_nothing_on_ext4_f2fs_and_nor_jffs2(self):
        self.prove(self.add(media.Ext4, "ext4"), self.add(media.F2fs, "f2fs"),
                   self.add(media.Jffs2OnNor, "jffs2_nor"))

    def test_power_cuts_lose_nothing_on_ubifs(self):
        self.prove(self.add(media.Ubifs, "ubifs"))

    def test_power_cuts_lose_nothing_on_nand_jffs2(self):
        self.prove(self.add(media.Jffs2OnNand, "jffs2_nand"))


if __name__ == "__main__":
    rig.main()
