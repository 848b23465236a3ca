#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Measure an aged `setup --remote` gateway's flash wear on f2fs and UBIFS.

The cases run side by side in one qemu guest, whose kernel has its default
writeback.  The run takes about 50 minutes.
"""
import argparse
import itertools
import pathlib
import shlex
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path += [str(pathlib.Path(__file__).resolve().parents[2] / folder)
             for folder in ("tests/support", "tests/package/cross",
                            "tests/fault/kernel", "boards/qemu")]
import media  # noqa: E402
import recommended  # noqa: E402
import rig  # noqa: E402
import wear  # noqa: E402
from guest import Guest  # noqa: E402
from lab import Lab  # noqa: E402
from targets import ROOT, run  # noqa: E402
from test_wear import CountedF2fs, CountedUbifs  # noqa: E402

SECONDS = recommended.PURGE_S
# The disks are small, so they get only the oldest of a week's readings.
KEPT = 1500


class Ubifs(CountedUbifs):
    """One of 8 partitions of 32 MiB."""
    nandsim = media.NANDSIM.replace("0xa1", "0xaa") + ",".join(["256"] * 8)
    numbers = itertools.count()

    def __init__(self, name, folder, dice):
        super().__init__(name, folder, dice, next(self.numbers))


MEDIA = {"f2fs": CountedF2fs, "UBIFS": Ubifs}


class Gateway:
    """One case.  Its files reach the guest through the folder `overlay`."""
    numbers = itertools.count(10)

    def __init__(self, lab, build, settings, period_s, file_system):
        self.settings, self.period_s = settings, period_s
        self.name = name = f"g{next(self.numbers)}"
        self.medium = MEDIA[file_system](name, lab.folder, None)
        self.medium.options = "noatime"
        lab.callback(self.medium.close)
        self.path = self.medium.path
        self.home = home = pathlib.Path(lab.folder, "overlay", name)
        home.mkdir(parents=True)
        (home / "firmware").hardlink_to(build.firmware)
        config = settings.prepare(build.postbag, "mqtt://broker", name,
                                  home / "db")
        recommended.write_config(
            home / "ini", config, db=f"{self.path}/db", run_dir="/run",
            max_bytes="6M", inbox_max_bytes="1M", start_jitter_ms="1")
        if settings.is_aged:
            recommended.age(home / "db", config, period_s, KEPT)
        settings.extend_wal(home / "db")

    def program(self):
        return self.settings.program(f"/{self.name}/firmware",
                                     f"{self.path}/db", f"/{self.name}/ini")

    def start(self, guest):
        guest.run(f"mkfifo {self.path}.in; {shlex.join(self.program())}"
                  f" <>{self.path}.in >{self.path}.out 2>&1 &")
        if self.settings.alone:
            guest.run(f"until grep -q subscribed {self.path}.out;"
                      " do sleep 2; done")

    def reading(self):
        return f'echo "{wear.READING}" >{self.path}.in'

    def totals(self, guest):
        return (int(guest.run(f"grep -c ^committed {self.path}.out")),
                self.medium.written(guest))

    def is_finished(self, guest):
        """Whether a second purge has run, and all messages are confirmed."""
        purged = 1.5 * SECONDS / self.period_s
        return not self.settings.is_aged or guest.run(
            f"sqlite3 -cmd '.timeout 60000' {self.path}/db 'SELECT min(seq) >"
            f" {purged} AND max(seq) ="
            " confirmed FROM outbox, outbox_receipt WHERE lane = 0'") == "1"


def boot(lab, gateways):
    folder = pathlib.Path(lab.folder)
    # The guest needs none of the programs that boards/qemu/compile puts here.
    pathlib.Path(ROOT, "build/qemu/amd64/stage").mkdir(parents=True,
                                                       exist_ok=True)
    run("boards/qemu/make-image", "-p", "mtd-utils", "-o", folder / "overlay",
        *(f"-m{name}" for name in ("f2fs", "crc32_generic", "nandsim", "ubi",
                                   "ubifs", "zstd", "lzo", "deflate")),
        "amd64", folder / "image")
    (folder / "unused.img").write_bytes(bytes(4096))
    guest = lab.enter_context(Guest(
        "amd64", folder / "image", disk=folder / "unused.img", data="none",
        systemd=False, console=folder / "console.log",
        ports={1883: wear.start_server(lab).port},
        extra=["-m", "1024", *(word for gateway in gateways
                               for word in gateway.medium.power_on())]))
    # With equal addresses, qemu translates a program only once.
    guest.run("echo 0 >/proc/sys/kernel/randomize_va_space")
    for gateway in gateways:
        gateway.medium.format(guest)
        guest.run(f"cp /{gateway.name}/db* {gateway.path}")
    guest.run(f"date -s @{time.time():.0f}; sync")
    for gateway in gateways:
        gateway.start(guest)
    return guest


def take_readings(guest, gateways, seconds):
    """Returns each gateway's totals of readings and device bytes.  The
    gateways take turns, because the guest has one slow CPU."""
    begun = time.monotonic()
    for at, number in sorted(
            (at + gateway.period_s * (number / len(gateways) - 0.8), number)
            for number, gateway in enumerate(gateways)
            for at in itertools.islice(
                recommended.reading_times(gateway.period_s),
                seconds // gateway.period_s)):
        time.sleep(max(begun + at - time.monotonic(), 0))
        guest.run(gateways[number].reading())
    time.sleep(wear.WRITEBACK_S + 10)
    return [gateway.totals(guest) for gateway in gateways]


def measure(lab, gateways):
    """Prints the figure of each gateway, after the cells that are its key."""
    group = list(gateways.values())
    guest = boot(lab, group)
    before = take_readings(guest, group, max(wear.PERIODS_S))
    after = take_readings(guest, group, SECONDS)
    for cells, first, last in zip(gateways, before, after):
        size = (last[1] - first[1]) / (last[0] - first[0])
        print(*cells, f"{size / 1000:.1f} kB", sep=" | ", flush=True)
    rig.wait_for(lambda: all(gateway.is_finished(guest) for gateway in group),
                 "all is purged and confirmed", wear.PATIENCE_S, interval=10)


def cases(lab, builds):
    kinds = [("this", wear.ALONE), *((name, wear.AGED) for name in builds)]
    return {(medium, f"every {period_s} s", settings.name, f"{name} build"):
            Gateway(lab, builds[name], settings, period_s, medium)
            for medium, period_s, (name, settings)
            in itertools.product(MEDIA, wear.PERIODS_S, kinds)}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--old-build", metavar="FOLDER",
                        help="measure this CMake build, too")
    given = parser.parse_args()
    subprocess.run([f"{ROOT}/tests/support/install.sh", "demo", "bench",
                    "prove"], check=True)
    with Lab(False, given.old_build) as lab:
        measure(lab, cases(lab, wear.builds_of(lab)))


if __name__ == "__main__":
    main()
