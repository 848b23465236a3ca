# SPDX-License-Identifier: MIT
"""Tests what CMake does with missing dependencies, and with release 1.0."""
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class Configure(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def cmake(self, *words, code=0):
        done = subprocess.run(
            ["cmake", *words], cwd=self.folder, text=True, check=False,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, code, done.stdout)
        return " ".join(done.stdout.split())

    def test_error_about_each_dependency_names_the_script(self):
        for variable, value, text in (
                ("CMAKE_DISABLE_FIND_PACKAGE_SQLite3", "ON", "SQLite 3.37"),
                ("CMAKE_DISABLE_FIND_PACKAGE_OpenSSL", "ON", "OpenSSL 3"),
                ("POSTBAG_uuid_LIBRARY", "OFF", "uuid.h"),
                ("POSTBAG_paho_mqtt3as_LIBRARY", "OFF", "Paho MQTT C 1.3.12"),
                ("CMAKE_DISABLE_FIND_PACKAGE_Python3", "ON", "TESTS=OFF"),
                ("CMOCKA_LIBRARY", "OFF", "TESTS=OFF")):
            said = self.cmake("-S", ROOT, "-B", "build", "-U*DISABLE_FIND*",
                              "-U*_LIBRARY", f"-D{variable}={value}", code=1)
            self.assertRegex(said, f"{text}.*port/dist/sdk")

    def test_starter_without_postbag_names_the_remedy(self):
        said = self.cmake("-S", ROOT / "boards/starter", "-B", "build",
                          "-DCMAKE_DISABLE_FIND_PACKAGE_postbag=ON", code=1)
        self.assertRegex(said, "POSTBAG_SOURCE.*port/dist/sdk.*new build")

    def test_release_1_0_suits_firmware_for_earlier_releases(self):
        for name in "src", "port", "include":
            (self.folder / name).symlink_to(ROOT / name)
        (self.folder / "CMakeLists.txt").write_text(re.sub(
            r"postbag VERSION \S+", "postbag VERSION 1.0.0",
            (ROOT / "CMakeLists.txt").read_text()))
        self.cmake("-GNinja", "-B", "build", "-DBUILD_SHARED_LIBS=ON",
                   "-DPOSTBAG_TESTS=OFF", "-DPOSTBAG_BOARDS=OFF",
                   "-DPOSTBAG_TOOLS=OFF")
        with self.subTest("linked programs"):
            rules = (self.folder / "build/build.ninja").read_text()
            self.assertEqual(re.findall(r"SONAME = \w+(.*)", rules),
                             [".so.0"] * 3)
        # Nothing is built, so only the package's version file can be used.
        (self.folder / "build/postbagConfig.cmake").write_text("")
        for version, code in ("0.8", 0), ("1.0", 0), ("1.1", 1):
            (self.folder / "find.cmake").write_text(
                f"find_package(postbag {version} REQUIRED NO_DEFAULT_PATH"
                f' PATHS "{self.folder}/build")')
            self.cmake("-P", "find.cmake", code=code)

    def test_toolchain_file_of_a_board_keeps_a_working_cxx_compiler(self):
        """The PC's compiler is a mock of a cross gcc that has no g++."""
        shutil.copy(ROOT / "boards/toolchain.cmake", self.folder)
        (self.folder / "cpus").write_text("mock mock-linux mock-linux\n")
        compiler = self.folder / "mock-linux-gcc"
        compiler.write_text('#!/bin/sh\nexec cc "$@"\n')
        compiler.chmod(0o755)
        (self.folder / "CMakeLists.txt").write_text("project(firmware)\n")
        for name, variables, options in (
                ("multiarch", [], []),
                ("variable", ["CXX=c++"], ["-DCMAKE_SYSROOT=/"]),
                ("option", [], ["-DCMAKE_SYSROOT=/",
                                "-DCMAKE_CXX_COMPILER=c++"])):
            with self.subTest(name):
                self.cmake(
                    "-E", "env", f"PATH={self.folder}:{os.environ['PATH']}",
                    *variables, "cmake", "-B", name, "-DPOSTBAG_CPU=mock",
                    "-DCMAKE_TOOLCHAIN_FILE=toolchain.cmake", *options)


if __name__ == "__main__":
    unittest.main()
