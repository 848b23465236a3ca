# SPDX-License-Identifier: MIT
"""Tests that a product which began as a released starter builds against
today's installed Postbag, and runs on the database that it wrote."""
import json
import subprocess
from pathlib import Path

import release
import rig
import test_setup


def correct_unit_test(path):
    """Makes the edit that Upgrading asks for. Up to 0.9.0, one case expects
    that a command waits if its reply has no room."""
    path.write_text(path.read_text("utf-8").replace(
        "POSTBAG_RETRY);\n    assert_false(is_open(w))",
        "POSTBAG_DONE);\n    assert_true(is_open(w))"), "utf-8")


class Starter(test_setup.Case):
    version = "0.7.0"

    def build(self, archive):
        work = Path(self.folder, archive.parent.name)
        work.mkdir()
        subprocess.run(["tar", "-xf", archive], cwd=work, check=True)
        correct_unit_test(work / "boards/starter/tests/test_commands.c")
        for command in (
                ["cmake", "--install", release.BUILD.parents[1],
                 "--prefix", work],
                ["cmake", "-S", "boards/starter", "-B", "build",
                 "-DCMAKE_C_FLAGS=-Werror", f"-DCMAKE_PREFIX_PATH={work}"],
                ["cmake", "--build", "build"],
                ["ctest", "--test-dir", "build", "--no-tests=error",
                 "--output-on-failure"]):
            subprocess.run(command, cwd=work, check=True)
        return work / "build/bin/firmware"

    def check(self, program):
        self.copy(self.released("starter.db"))
        self.pass_for_original()
        broker = self.broker()
        sent = self.subscriber(broker, topic="gw/gw1/#")
        self.install("setup-remote.ini", ("uri = .*", f"uri = {broker.uri()}"),
                     ("start_jitter_ms = 5s", "start_jitter_ms = 1"))
        firmware = self.keep(rig.Process(self.folder, "firmware",
                                         [program, self.ini]))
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

    def test_released_starter_builds_and_continues_its_work(self):
        archive, = release.files("starter.tar.gz", self.version)
        self.check(self.build(archive))


class Starter080(Starter):
    version, suffix = "0.8.0", "-080"


class Starter090(Starter):
    version, suffix = "0.9.0", "-090"


class Starter091(Starter):
    version, suffix = "0.9.1", "-091"


class Starter0100(Starter):
    version, suffix = "0.10.0", "-0100"


if __name__ == "__main__":
    rig.need("cmake", "mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
