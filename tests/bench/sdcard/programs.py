# SPDX-License-Identifier: MIT
"""The programs that are measured, from any build of Postbag."""
import os
import pathlib
import re
import sys

from targets import ROOT, run

HERE = pathlib.Path(__file__).resolve().parent
LIBRARIES = ("port/paho/libpostbag_paho.a", "port/linux/libpostbag_linux.a",
             "src/libpostbag.a")
SYSTEM = ("sqlite3", "paho-mqtt3as", "ssl", "crypto", "uuid", "z", "dl", "m")


class Programs:
    """The command and the clients are those of `build`.  The C programs come
    from this checkout, and are linked with that build's static libraries."""

    def __init__(self, build, folder):
        self.build, self.folder = os.path.abspath(build), folder
        self.source = re.search(
            r"(?m)^CMAKE_HOME_DIRECTORY:INTERNAL=(.*)",
            pathlib.Path(build, "CMakeCache.txt").read_text())[1]
        self.postbag = f"{self.build}/bin/postbag"
        self.card = self.compile(f"{ROOT}/tests/support/card.c", "-shared",
                                 "-fPIC", "-ldl")
        self.firmware = self.link(HERE / "firmware.c")
        self.example = self.link(f"{ROOT}/boards/host/examples/sensors.c")

    def compile(self, source, *flags):
        program = f"{self.folder}/{pathlib.Path(source).stem}"
        run("cc", "-O2", "-pthread", "-o", program, source, *flags)
        return program

    def link(self, source):
        return self.compile(source, f"-I{self.source}/include",
                            *(f"{self.build}/{name}" for name in LIBRARIES),
                            *(f"-l{name}" for name in SYSTEM))

    def install_node_driver(self):
        """Installs better-sqlite3, unless NODE_PATH is set."""
        if "NODE_PATH" not in os.environ:
            home = f"{ROOT}/build/bench"
            run(sys.executable, "-B",
                "tests/integration/clients/node_tools.py",
                env={**os.environ, "POSTBAG_BUILD": home})
            os.environ["NODE_PATH"] = f"{home}/node_tools/node_modules"
