# SPDX-License-Identifier: MIT
"""What can be built for, and how its programs are run."""
import collections
import glob
import os
import subprocess

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "../../.."))
JOBS = str(os.cpu_count())
Cpu = collections.namedtuple("Cpu", "name compiler libraries qemu release")
with open(f"{ROOT}/boards/cpus", encoding="ascii") as _file:
    CPUS = {line.split()[0]: Cpu(*line.split())
            for line in _file if not line.startswith("#")}
BOARDS = sorted(os.path.basename(os.path.dirname(path))
                for path in glob.glob(f"{ROOT}/boards/*/board.cmake"))
AMALGAMATION = f"{ROOT}/build/sysroot/amalgamation/sqlite3.c"


def run(*command, **options):
    """What it printed.  It must succeed; if not, all that it said is told."""
    done = subprocess.run(command, capture_output=True, check=False,
                          **{"text": True, "cwd": ROOT, **options})
    if done.returncode != 0:
        raise AssertionError(f"{command[0]}: exit {done.returncode}\n"
                             f"{done.stdout}{done.stderr}")
    return done.stdout


class Target:
    """One build.  cpu: None for this machine's own."""

    def __init__(self, name, cpu=None, board=None, options=()):
        self.name, self.cpu, self.board = name, CPUS.get(cpu), board
        self.folder = f"{ROOT}/build/cross/{name.replace(' ', '-')}"
        self.options = list(options)
        self.emulator = []
        if cpu:
            sysroot = f"{ROOT}/build/sysroot/{cpu}"
            self.emulator = [f"qemu-{self.cpu.qemu}-static", "-L", sysroot]
            toolchain = f"{board}/toolchain-{cpu}" if board else "toolchain"
            self.options += [
                f"--toolchain={ROOT}/boards/{toolchain}.cmake",
                f"-DPOSTBAG_CPU={cpu}", f"-DCMAKE_SYSROOT={sysroot}",
                f"-DCMAKE_CROSSCOMPILING_EMULATOR={';'.join(self.emulator)}"]

    def configure(self, folder, tests, *options):
        run("cmake", "-S", ROOT, "-B", folder, *options, *self.options,
            "-DPOSTBAG_WERROR=ON", "-DPOSTBAG_BOARDS=OFF", "-DPOSTBAG_TESTS=ON",
            f"-DPOSTBAG_TEST_FOLDERS={tests}")

    def build(self, tests="package/cross"):
        """As it is shipped: as its board says, else for size."""
        if self.cpu:
            run("tests/package/cross/sysroot", self.cpu.name)
        if self.name == "amalgamation":
            run("tests/package/cross/amalgamation")
        self.configure(self.folder, tests,
                       f"-Cboards/{self.board}/board.cmake" if self.board
                       else "-DCMAKE_BUILD_TYPE=MinSizeRel")
        run("cmake", "--build", self.folder, "-j", JOBS)

    def program(self, name):
        return [*self.emulator, f"{self.folder}/bin/{name}"]

    def libraries(self):
        return [f"{self.folder}/{name}.a" for name in (
            "src/libpostbag", "port/linux/libpostbag_linux",
            "port/paho/libpostbag_paho")]

    def tool(self, name):
        return f"{self.cpu.compiler}-{name}" if self.cpu else name


def _of_board(board):
    cpus = [cpu for cpu in CPUS
            if os.path.exists(f"{ROOT}/boards/{board}/toolchain-{cpu}.cmake")]
    return [Target(f"{board} {cpu}", cpu, board) for cpu in cpus] \
        or [Target(board, board=board)]


NAMED = {
    **{cpu: [Target(cpu, cpu)] for cpu in CPUS},
    **{board: _of_board(board) for board in BOARDS},
    "static": [Target("static", options=["-DPOSTBAG_STATIC=ON"])],
    "amalgamation": [Target("amalgamation", options=[
        f"-DPOSTBAG_SQLITE_SOURCE={AMALGAMATION}"])],
}
NAMED["all"] = [target for cpu in CPUS for target in NAMED[cpu]]
NAMED["boards"] = [target for board in BOARDS for target in NAMED[board]]
