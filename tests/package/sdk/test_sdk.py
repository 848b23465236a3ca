# SPDX-License-Identifier: MIT
"""Follows docs/guides/sdk.md with a stand-in, and runs the results under qemu.

    test_sdk.py old|recent       after `prepare` for that stand-in
"""
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pages
import rig

AGE = sys.argv.pop(1)
ROOT = Path(pages.ROOT)
SDK = ROOT / "build/sdk" / AGE
HOME = ROOT / f"build/sdk/{AGE}-home"
PREFIX = HOME / "postbag-sdk"
CPU, BOARD, BUILT = {
    "old": ("arm", "beaglebone/toolchain-armhf",
            ["openssl", "sqlite", "uuid", "zlib", "paho"]),
    "recent": ("aarch64", "raspberrypi/toolchain-arm64", ["paho"])}[AGE]
QEMU = f"qemu-{CPU}-static -L {SDK}/target"
GUIDE = "docs/guides/sdk.md"
LOAD, PREPARE, CONFIGURE, BUILD = (
    pages.only_block(GUIDE, "## Build the starter", "sh")
    .replace("/opt/vendor", str(SDK)).replace("/path/to/postbag", str(ROOT))
    .replace("\\\n", "").splitlines())
MAKEFILE = pages.only_block(GUIDE, "## With a Makefile", "make")
SCRIPT = PREPARE.split()[0]
BACKEND = f"{sys.executable} -B -m postbag_backend"
ENV = {"HOME": str(HOME),
       "PYTHONPATH": f"{ROOT}/port/backend:{ROOT}/port/python"}


class Case(rig.Case):
    def shell(self, *lines, code=0):
        done = subprocess.run(
            ["bash", "-ec", "\n".join((LOAD, *lines))], cwd=self.folder,
            env={**os.environ, **ENV}, text=True, check=False, timeout=1800,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def write(self, name, text):
        Path(self.folder, name).write_text(text, "utf-8")


class Starter(Case):
    def start(self, name, line):
        return self.keep(rig.Process(self.folder, name, line.split(), ENV,
                                     cwd=self.folder))

    def assert_works_over_tls(self, program):
        self.shell("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=gw1"
                   " -addext subjectAltName=IP:127.0.0.1 -keyout key -out pem")
        port = rig.free_port()
        broker = self.broker(lines=(
            f"listener {port} 127.0.0.1", f"certfile {self.folder}/pem",
            f"keyfile {self.folder}/key", f"cafile {self.folder}/pem",
            "require_certificate true"))
        rig.init_backend(f"{self.folder}/backend.db", sys.executable)
        self.start("backend", f"{BACKEND} run {broker.uri('mqtt')}"
                   ).wait_err("subscribed")
        self.shell(
            f"{QEMU} {PREFIX}/bin/postbag setup mqtts://127.0.0.1:{port}"
            " --remote --name gw1 --db gateway.db -c gateway.ini"
            " --ca-file pem --cert-file pem --key-file key",
            "sed -i '/^db =/a run_dir = none' gateway.ini")
        firmware = self.start("firmware", f"{QEMU} {program} gateway.ini")
        firmware.wait_err("subscribed")
        server = rig.Database(f"{self.folder}/backend.db")
        self.addCleanup(server.connection.close)
        rig.wait_for(lambda: server.rows(
            "SELECT 1 FROM postbag_message WHERE topic = ?",
            "gw/gw1/data/reading"), "a reading")
        self.assertIn("accepted", self.shell(
            BACKEND + """ send gw1 valve -m '{"open":true}' --wait"""))
        self.assertEqual(firmware.end(), 0)

    def test_cmake(self):
        self.shell(CONFIGURE, BUILD)
        self.assert_works_over_tls("build-device/bin/firmware")

    def test_make(self):
        self.write("Makefile", MAKEFILE)
        self.shell(f"cp -r {ROOT}/boards/starter/src .", "make")
        self.assert_works_over_tls("./firmware")


class Cxx(Case):
    def assert_delivers(self, *build):
        shutil.copytree(Path(__file__).with_name("firmware"), self.folder,
                        dirs_exist_ok=True)
        self.assertIn("delivered\n", self.shell(
            "$CC $CFLAGS -shared -fPIC vendor.c -o libvendor.so -lcrypto"
            " -lsqlite3", *build, f"{QEMU} ./firmware {self.broker().uri()}"))

    def test_cmake_beside_a_vendors_library(self):
        self.assert_delivers(
            "unset CC CXX",
            f"cmake . -DCMAKE_TOOLCHAIN_FILE={PREFIX}/toolchain.cmake",
            "cmake --build .")

    def test_make_beside_a_vendors_library(self):
        self.write("Makefile", MAKEFILE.replace("$(CC)", "$(CXX)").replace(
            "src/*.c", "main.cpp").replace(
            "$^", "$^ ./libvendor.so -lsqlite3 -lcrypto"))
        self.assert_delivers("make")

    def test_toolchain_file_of_a_board(self):
        """The stand-in's compilers get the names of Debian's."""
        self.write("CMakeLists.txt", "cmake_minimum_required(VERSION 3.16)\n"
                   "project(firmware)\nadd_executable(firmware main.cpp)\n")
        self.write("main.cpp", "#include <cstdlib>\n#include <iostream>\n"
                   'int main() { std::cout << "it runs"; }\n')
        for tool in (SDK / "host/bin").iterdir():
            Path(self.folder, tool.name.replace("-vendor", "")
                 ).symlink_to(tool)
        # As in /usr/bin, the PC's compiler is beside them.
        Path(self.folder, "c++").symlink_to(shutil.which("c++"))
        self.assertIn("it runs", self.shell(
            "unset CC CXX; PATH=$PWD:$PATH",
            f"cmake . -DCMAKE_TOOLCHAIN_FILE={ROOT}/boards/{BOARD}.cmake"
            f" -DCMAKE_SYSROOT={SDK}/target",
            "cmake --build .", f"{QEMU} ./firmware"))


class Script(Case):
    def test_only_missing_libraries_are_built(self):
        self.assertCountEqual(os.listdir(PREFIX / "licenses"),
                              [*BUILT, "postbag"])

    def test_second_run_reuses_the_libraries(self):
        sources = [f" --source {name}={SDK.parent}/unpacked/{name}"
                   for name in BUILT if AGE == "old"]
        said = self.shell(PREPARE + "".join(sources))
        self.assertEqual(re.findall("building (.*)", said), ["postbag"])

    def test_all_sources_are_listed_where_apt_knows_no_debian(self):
        self.write("apt-get", "#!/bin/sh\n# A mock of Ubuntu's.\n")
        said = self.shell("chmod +x apt-get; PATH=$PWD:$PATH",
                          f"{SCRIPT} new --source zlib=.", code=1)
        self.assertEqual(re.findall(r"--source (\w+)=FOLDER .*https:", said),
                         [name for name in BUILT if name != "zlib"])
        self.assertNotIn("building", said)

    def test_mistakes_are_explained(self):
        self.write("main.c", "")
        for line, code, text in (
                ("{}", 2, "usage"), ("{} a b", 2, "usage"),
                ("{} new --source musl=.", 2, "usage"),
                ("{} new --source paho=main.c", 1, "not a folder"),
                ("unset CC; {} new", 1, "environment script"),
                ("CC=gcc {} new", 1, "no cross gcc"),
                ("CC=absent-gcc {} new", 1, "cannot run CC"),
                ("LDFLAGS=-labsent {} new", 1, "cannot build a program"),
                ("{} $SDKTARGETSYSROOT/opt", 1, "inside the SDK"),
                ("{} .", 1, "holds other files"),
                ("{} 'my sdk'", 1, "without spaces")):
            self.assertIn(text, self.shell(line.format(SCRIPT), code=code))


if __name__ == "__main__":
    rig.main()
