# SPDX-License-Identifier: MIT
"""An emulated SD card that several programs share; card.c is the emulation.

The profiles follow published benchmarks of microSD cards.  Their rates of
stalls are assumed, because no measured distribution of fsync is known.
"""
import collections
import ctypes
import mmap
import os

# Each stall is a pair: it hits one sync in so many, and lasts so many seconds.
Profile = collections.namedtuple("Profile", "sync_s bytes_per_s stalls",
                                 defaults=(0, ()))

ORDINARY = Profile(0.010, 10_000_000, ((200, 0.25),))
POOR = Profile(0.030, 4_000_000, ((100, 0.5), (500, 2.5)))
STEADY = POOR._replace(stalls=())
PROFILES = {"ordinary": ORDINARY, "poor": POOR, "steady": STEADY}

FILES = 8191


class _State(ctypes.Structure):
    _fields_ = [("sync_us", ctypes.c_int64), ("bytes_per_s", ctypes.c_int64),
                ("stall", ctypes.c_int64 * 2 * 2),
                *((name, ctypes.c_int64) for name in (
                    "seed", "next_stall_us", "calls", "syncs", "bytes",
                    "stalls", "busy_us", "free_us")),
                ("files", ctypes.c_int64 * 2 * FILES),
                ("syncs_really", ctypes.c_int64)]


def library_beside(command):
    """Returns the emulation's library in this `postbag` command's build."""
    build = os.path.dirname(os.path.dirname(os.path.abspath(command)))
    return os.path.join(build, "tests", "libtest_card.so")


class Card:
    """A program uses the card if it starts with `env`, or behind `prefix`.

    `state` counts `calls` of fsync, the `syncs` that had something to write,
    their `bytes`, the `stalls`, and the time `busy_us` for which the device
    was booked.  With `syncs_really`, each sync also reaches the file system.
    """

    def __init__(self, folder, library, profile, seed=1, syncs_really=False):
        if not os.path.exists(library):
            raise FileNotFoundError(f"{library} is not built")
        path = os.path.join(folder, "card")
        with open(path, "w+b") as file:
            file.truncate(ctypes.sizeof(_State))
            self.state = _State.from_buffer(mmap.mmap(file.fileno(), 0))
        self.state.seed = seed
        self.state.syncs_really = syncs_really
        self.env = {"LD_PRELOAD": str(library), "POSTBAG_CARD": path}
        self.prefix = ("env", *map("=".join, self.env.items()))
        self.use(profile)

    def use(self, profile):
        """Changes the profile, also for the programs that already run."""
        self.state.sync_us = round(profile.sync_s * 1e6)
        self.state.bytes_per_s = profile.bytes_per_s
        for stall, (one_in, seconds) in zip(self.state.stall,
                                            (*profile.stalls, (0, 0), (0, 0))):
            stall[:] = one_in, round(seconds * 1e6)

    def stall(self, seconds):
        """Makes the next sync take so much longer.  `state.stalls` rises when
        it begins."""
        self.state.next_stall_us = round(seconds * 1e6)
