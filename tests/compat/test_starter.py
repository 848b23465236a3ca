# SPDX-License-Identifier: MIT
# ctest if: POSTBAG_INSTALL AND NOT POSTBAG_SANITIZE
"""Tests that a product which began as the last release's starter builds
against today's installed Postbag, and runs on each starter's database."""
import json
import shutil
import subprocess
import tempfile
from pathlib import Path

import release
import rig
import test_setup


class Starter(test_setup.Case):
    @classmethod
    def build_with(cls, postbag_build):
        work = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        shutil.unpack_archive(release.FROZEN / "starter.tar.gz", work)
        for command in (
                ["cmake", "--install", postbag_build, "--prefix", work],
                ["cmake", "-S", "boards/starter", "-B", "build",
                 "-DCMAKE_C_FLAGS=-Werror", f"-DCMAKE_PREFIX_PATH={work}"],
                ["cmake", "--build", "build"]):
            subprocess.run(command, cwd=work, check=True)
        cls.build = work / "build"

    @classmethod
    def setUpClass(cls):
        cls.build_with(release.BUILD.parents[1])

    def check(self):
        self.copy(self.released("starter.db"))
        self.pass_for_original()
        broker = self.broker(name=f"broker{self.suffix}")
        sent = self.subscriber(broker, name=f"sent{self.suffix}",
                               topic="gw/gw1/#")
        self.install("setup-remote.ini", ("uri = .*", f"uri = {broker.uri()}"),
                     ("start_jitter_ms = 5s", "start_jitter_ms = 1"))
        firmware = self.keep(rig.Process(
            self.folder, f"firmware{self.suffix}",
            [self.build / "bin/firmware", self.ini]))
        firmware.wait_err("subscribed")
        self.publish(broker, "gw/gw1/cmd/valve", '{"open":false}',
                     "-D", "publish", "user-property", "id", "close",
                     "-D", "publish", "response-topic", "gw/gw1/res/close")

        def arrived(subtopic):
            return [one.payload for one in sent.messages()
                    if one.topic == f"gw/gw1/{subtopic}"]

        self.assertIn("accepted",
                      rig.wait_for(lambda: arrived("res/close"), "a reply")[0])
        alarm, = rig.wait_for(lambda: arrived("evt/alarm"), "the alarm's end")
        self.assertEqual(json.loads(alarm)["alarm"], "cleared")
        self.end(firmware)

    def test_unit_tests_of_the_released_starter_pass(self):
        subprocess.run(["ctest", "--test-dir", self.build, "--no-tests=error",
                        "--output-on-failure"], check=True)

    def test_released_starter_continues_the_work_of_each_starter(self):
        for path in release.files("starter*.db"):
            self.suffix = path.stem.removeprefix("starter")
            with self.subTest(path.name):
                self.check()


if __name__ == "__main__":
    rig.need("cmake", "mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
