# SPDX-License-Identifier: MIT
# ctest: search
"""Measures the bytes written to the storage device per message.

With the settings that the manual recommends, the figure must be at least a
tenth lower than with the defaults. See docs/benchmarks.md."""
import re

import gateways
import media
import rig

PAYLOAD = 256
RECOMMENDED = "ack_delay_ms=60000"
TRACING = "/sys/kernel/tracing"


class CountedUbifs(media.Medium):
    """UBIFS with a count of the bytes written. A kprobe reports the length of
    each write to the flash."""
    nandsim = f"{media.NANDSIM}256,256"

    def __init__(self, name, folder, dice, number):
        super().__init__(name, folder, dice)
        self.number, self.total = number, 0
        self.trace = f"{TRACING}/instances/{name}"

    def format(self, guest):
        guest.run(f"""
            if [ ! -e /dev/mtd0 ]; then
                {self.nandsim}; {media.UBIFS_MODULES}
                mount -t tracefs none {TRACING}
                echo 'p:w ubi_io_write ubi=%di len=%r8:s32' \\
                    >{TRACING}/kprobe_events
            fi
            /usr/sbin/ubiattach -m {self.number} -d {self.number}
            mkdir {self.trace} {self.path}; cd {self.trace}
            echo 1 >events/kprobes/w/enable
            /usr/sbin/ubimkvol /dev/ubi{self.number} -N data -m
            ubi=$(grep -o 'ubi=0x[0-9a-f]*' trace | tail -n 1 | cut -d= -f2)
            echo "ubi == $ubi" >events/kprobes/w/filter
            mount -t ubifs -o {self.options} ubi{self.number}:data {self.path}
            """)

    def written(self, guest):
        text = guest.run(f"cd {self.trace}; grep -o 'len=.*' trace; : >trace")
        self.total += sum(map(int, re.findall(r"\d+", text)))
        return self.total


class CountedDisk:
    def format(self, guest):
        self.mount(guest)

    def written(self, guest):
        return 512 * int(
            guest.run(f"cat /sys/block/{self.device}/stat").split()[6])


class CountedExt4(CountedDisk, media.Ext4):
    mib = 64


class CountedF2fs(CountedDisk, media.F2fs):
    mib = 128


class Wear(gateways.Case):
    discards_every = 0

    def launch(self, gateway, gap_ms):
        tuned = RECOMMENDED if gateway.name.endswith("tuned") else ""
        self.start(gateway, "FULL", gap_ms, f"start_jitter_ms=1 {tuned}")
        self.write(gateway, PAYLOAD)

    def reach(self, group, count):
        """Waits until each gateway has made `count` more commits. Returns
        {gateway: (total commits, total bytes written)}."""
        targets = {gateway: gateway.committed + count for gateway in group}
        marks = {}
        while len(marks) < len(group):
            total = sum(g.committed for g in group)
            self.wait("a commit", lambda total=total: total < sum(
                g.committed for g in group))
            for g in group:
                if g not in marks and g.committed >= targets[g]:
                    written = g.medium.written(self.guest)
                    self.listen()
                    marks[g] = g.committed, written
        return marks

    def measure(self, group, gap_ms, warm_up, count):
        for gateway in group:
            self.launch(gateway, gap_ms)
        before = self.reach(group, warm_up)
        after = self.reach(group, count)
        for gateway in group:
            self.drain(gateway)
            gateway.medium.kill_firmware(self.guest)
        return {g.name: (after[g][1] - before[g][1])
                // (after[g][0] - before[g][0]) for g in group}

    def test_recommended_settings_write_fewer_bytes_per_message(self):
        for number, suffix in enumerate(("", "_tuned")):
            for gateway in (self.add(CountedExt4, "ext4" + suffix),
                            self.add(CountedF2fs, "f2fs" + suffix),
                            self.add(CountedUbifs, "ubifs" + suffix,
                                     number=number)):
                gateway.medium.options = ("noatime,lazytime" if suffix
                                          else "relatime")
        self.boot()
        group = list(self.gateways.values())
        for gateway in group:
            gateway.medium.format(self.guest)
            page_size = 1024 if gateway.name.endswith("tuned") else 4096
            self.guest.run(f"postbag init {gateway.medium.path}/gw.db"
                           f" --page-size {page_size}")
        fast = {}
        for gateway in group:
            fast.update(self.measure([gateway], 0, warm_up=300, count=600))
        # Measure 72 messages, because fewer would give a noisy result. UBIFS
        # writes only two or three flash pages per message, so even a few
        # background writes would distort a short run.
        slow = self.measure(group, 10000, warm_up=4, count=72)
        print(f"\nback to back: {fast}\nevery 10 s: {slow}", flush=True)
        for name in "ext4", "f2fs", "ubifs":
            for figures in fast, slow:
                self.assertGreater(figures[f"{name}_tuned"], PAYLOAD)
                self.assertLess(figures[f"{name}_tuned"], 0.9 * figures[name])


if __name__ == "__main__":
    rig.main()
