# SPDX-License-Identifier: MIT
"""Tests Postbag as a part of a firmware's CMake project, which defines mock
targets for Paho and zlib.  The tests configure the project without building
it, and check its link line."""
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROJECT = f"""
cmake_minimum_required(VERSION 3.16)
project(firmware C)
foreach(name ${{OWN}} own_zlib)
  add_library(${{name}} STATIC empty.c)
endforeach()
add_library(ZLIB::ZLIB ALIAS own_zlib)
add_subdirectory("{ROOT}" postbag)
add_executable(firmware empty.c)
target_link_libraries(firmware PRIVATE postbag::paho postbag::linux)
get_target_property(options postbag::linux INTERFACE_LINK_OPTIONS)
message(STATUS "options: ${{options}}")
"""


class Subproject(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="postbag-subproject-")
        cls.addClassCleanup(folder.cleanup)
        cls.folder = Path(folder.name)
        (cls.folder / "CMakeLists.txt").write_text(PROJECT)
        (cls.folder / "empty.c").touch()

    def configure(self, own, tls):
        """Configures the firmware's project, with `own` as its Paho targets.
        Returns CMake's output and the firmware's link line."""
        build = self.folder / "build"
        said = subprocess.run(
            ["cmake", "-G", "Unix Makefiles", "-S", self.folder, "-B", build,
             f"-DOWN={own}", f"-DPOSTBAG_WITH_TLS={tls}"], text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        self.assertEqual(said.returncode, 0, said.stdout)
        return said.stdout, (
            build / "CMakeFiles/firmware.dir/link.txt").read_text()

    def test_paho_and_zlib_targets_of_the_parent_project_are_linked(self):
        for tls, name in (("ON", "3as"), ("OFF", "3a")):
            _, line = self.configure(
                "paho-mqtt3a-static;paho-mqtt3as-static", tls)
            self.assertEqual(
                {word for word in line.split() if "mqtt" in word},
                {f"libpaho-mqtt{name}-static.a"})
            self.assertIn("libown_zlib.a", line)
            self.assertNotIn("libz.", line)

    def test_cmake_reports_that_the_paho_target_lacks_tls(self):
        said, _ = self.configure("paho-mqtt3a", "ON")
        self.assertIn("PAHO_WITH_SSL", said)

    def test_linker_options_do_not_use_the_cmake_linker_prefix(self):
        """The link options must not use CMake's prefix "LINKER:", because
        Meson projects that import Postbag would not translate it."""
        said, line = self.configure("", "ON")
        self.assertNotIn("LINKER:", said)
        self.assertIn("-u,postbag__linux_deflate", line)


if __name__ == "__main__":
    unittest.main()
