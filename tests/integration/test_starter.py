# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_starter AND POSTBAG_INSTALL
#   AND POSTBAG_WITH_TLS AND NOT POSTBAG_SANITIZE
# ctest: Installed
# ctest: Readme prove NAME=package_starter PROCESSORS=3
# ctest: Armhf prove NAME=cross_starter RESOURCE_LOCK=armhf,cross PROCESSORS=3
"""Copies boards/starter out of the checkout and builds it with the commands of
its README. Then it runs the firmware against mosquitto and the back end."""
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import faultproxy
import pages
import rig
from reader import Reader

README = "boards/starter/README.md"
COPY, BUILD, TEST = pages.only_block(
    README, "## Copy, build and test", "sh").splitlines()
SERVICE = pages.read("boards/starter/firmware.service.in")
BACKEND = [sys.executable, "-m", "postbag_backend"]
PYTHONPATH = {"PYTHONPATH": f"{pages.ROOT}/port/backend:"
                            f"{pages.ROOT}/port/python"}
PAHO_TRACE = {"MQTT_C_CLIENT_TRACE": "ON",
              "MQTT_C_CLIENT_TRACE_LEVEL": "ERROR"}
REJECTED = 3


class Copy(rig.Case):
    @classmethod
    def setUpClass(cls):
        cls.work = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.reader = Reader(cls.work, rig.COMMAND, {
            # Use the system's pip, because installing another takes seconds.
            "-m venv": "-m venv --without-pip",
            "pip install": "pip install --no-index",
            "install.sh demo": "install.sh demo --no-install"})
        cls.addClassCleanup(cls.reader.close)
        cls.reader.run(COPY)


class Running(Copy):
    """A subclass builds the firmware, and sets `program` to its command."""

    def start(self, name, *command):
        return self.keep(rig.Process(self.folder, name, command, PYTHONPATH,
                                     cwd=self.folder))

    def call(self, *words, code=0):
        done = subprocess.run(
            [*BACKEND, *words], cwd=self.folder, text=True, check=False,
            env={**os.environ, **PYTHONPATH}, capture_output=True,
            timeout=rig.WAIT_S)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def move_valve(self, is_open, code=0):
        return self.call("send", "gw1", "valve", "--wait", "-m",
                         json.dumps({"open": is_open}), code=code)

    def arrived(self, subtopic):
        return [json.loads(payload) for payload, in self.server.rows(
            "SELECT payload FROM postbag_message WHERE topic = ?",
            f"gw/gw1/{subtopic}")]

    def wait_message(self, subtopic, **members):
        rig.wait_for(lambda: members in self.arrived(subtopic), str(members))

    def configure(self, uri, version):
        """Leaves only the configuration, as after a factory reset."""
        ini = Path(self.folder, "gateway.ini")
        subprocess.run(
            [rig.COMMAND, "setup", uri, "--offline", "--remote", "--name",
             "gw1", "--mqtt-version", version, "--db", self.db_path,
             "-c", ini], check=True, stdout=subprocess.DEVNULL)
        ini.write_text(pages.edited(
            ini.read_text("utf-8"), start_jitter_ms="1\nrun_dir = none"),
            "utf-8")
        for path in Path(self.folder).glob("gw.db*"):
            path.unlink()
        return ini

    def check_with_the_back_end(self, version):
        broker = self.broker()
        self.call("init")
        self.start("backend", *BACKEND, "run",
                   broker.uri("mqtt")).wait_err("subscribed")
        self.server = rig.Database(os.path.join(self.folder, "backend.db"))
        self.addCleanup(self.server.connection.close)
        ini = self.configure(broker.uri(), version)
        firmware = self.start("firmware", *self.program, ini)
        self.wait_message("data/reading", sensor="level", value=50)
        self.wait_message("data/reading", sensor="temperature", value=21.5)

        self.call("set", "gw1", "interval_s", "1")
        self.assertIn("must be true or false", self.move_valve(1, REJECTED))
        self.assertIn("accepted", self.move_valve(True))
        self.wait_message("evt/alarm", sensor="level", value=95,
                          alarm="raised")
        rig.wait_for(lambda: "interval_s 1 gateway 1" in " ".join(
            self.call("settings", "gw1").split()), "the setting is confirmed")
        self.wait_message("data/reading", sensor="level", value=95)
        # Postbag answers this request without the firmware's handler.
        self.assertIn("pending", self.call("inspect", "gw1", "--wait"))

        # The valve stays open through a crash, and the alarm is not repeated.
        firmware.kill()
        firmware = self.start("restarted", *self.program, ini)
        firmware.wait_err("subscribed")
        before = broker.err().count(" as gw1 (")
        firmware.signal(signal.SIGHUP)
        firmware.wait_text(broker.err, " as gw1 (", before + 1)
        self.move_valve(False)
        self.wait_message("evt/alarm", sensor="level", value=50,
                          alarm="cleared")
        self.assertEqual(firmware.end(), 0)
        self.assertEqual(len(self.arrived("evt/alarm")), 2)
        self.assertNotIn("cannot store", firmware.err())

    def test_readings_alarms_commands_and_settings_on_mqtt_5(self):
        self.check_with_the_back_end("5")

    def test_readings_alarms_commands_and_settings_on_mqtt_311(self):
        self.check_with_the_back_end("3.1.1")

    def test_first_run_without_a_broker_keeps_its_messages(self):
        ini = self.configure(rig.nowhere(), "5")
        firmware = self.start("firmware", *self.program, ini)
        firmware.wait_err("next try")
        own = self.database()
        count = "SELECT count(*) FROM outbox"
        rig.wait_for(lambda: own.value(count) == 3, "readings and a report")
        for number in signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2:
            firmware.signal(number)
        self.assertEqual(firmware.end(), 0)
        self.assertEqual(own.value(count), 3)
        self.assertEqual(own.value("PRAGMA page_size"), 1024)


class Installed(Running):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.prefix = f"{cls.work}/prefix"
        subprocess.run(["cmake", "--install", Path(rig.COMMAND).parents[1],
                        "--prefix", cls.prefix],
                       check=True, stdout=subprocess.DEVNULL)
        cls.reader.run(BUILD.replace("-B build", (
            "-B build -DCMAKE_C_FLAGS=-Werror"
            f" -DCMAKE_INSTALL_PREFIX={cls.prefix}"
            f" -DCMAKE_PREFIX_PATH={cls.prefix}")))
        cls.program = [f"{cls.work}/firmware/build/bin/firmware"]

    def test_unit_tests_pass(self):
        self.reader.run(f"{TEST} --no-tests=error")

    def test_resets_without_tls_cause_no_double_free_in_paho(self):
        proxy = faultproxy.Proxy(
            self.broker().port,
            faultproxy.Faults(end="rst", end_after=(4000, 12000)), rig.SEED,
            framed=False)
        self.addCleanup(proxy.close)
        ini = Path(self.folder, "gateway.ini")
        ini.write_text("\n".join((
            "[postbag]", f"db = {self.db_path}", "single_connection = yes",
            "reconnect_base_ms = 10", "reconnect_cap_ms = 10", "window = 256",
            "run_dir = none", "[mqtt]", f"uri = {proxy.uri('tcp')}",
            "client_id = gw1", "[consumer commands]", "filter = cmd/#",
            "identity = id")), "utf-8")
        firmware = self.keep(rig.Process(
            self.folder, "firmware", [*self.program, ini], PAHO_TRACE))
        firmware.wait_err("subscribed")
        self.database().put_many(0, 3000, 200)
        rig.wait_long(lambda: proxy.count["rst"] >= 20, "the resets",
                      lambda: proxy.count["rst"])
        self.assertEqual(firmware.end(), 0)
        self.assertIn("Trace Output", firmware.out())
        self.assertEqual(firmware.out().count("Failed to remove heap item"), 0)

    def test_systemd_accepts_the_installed_service(self):
        if not shutil.which("systemd-analyze"):
            self.skipTest("not installed: systemd-analyze")
        self.reader.run("cmake --install build")
        code, said = self.reader.type(
            f"systemd-analyze verify {self.prefix}/lib/systemd/system/"
            "firmware.service")
        self.assertEqual(code, 0, said)
        self.assertNotIn("firmware.service", said)
        for line in ("Type=notify", "TimeoutStartSec=infinity",
                     "WatchdogSec=5min"):
            self.assertIn(line, SERVICE.splitlines())


class Armhf(Running):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.reader.commands(pages.only_block(README, "## Cross-compile", "sh"))
        cls.program = [
            "qemu-arm-static", "-L", f"{pages.ROOT}/build/sysroot/armhf",
            f"{cls.work}/firmware/build-armhf/bin/firmware"]


class Readme(Copy):
    def test_trial_works_with_a_path_to_the_source(self):
        text = pages.read(README)
        configure, = (code for code in pages.quoted(pages.FENCE.sub("", text))
                      if "POSTBAG_SOURCE" in code)
        for command in configure, BUILD, TEST, "PATH=$PWD/build/bin:$PATH":
            self.reader.run(command)
        self.reader.run("test -x build/bin/postbag")
        self.reader.start_broker()
        self.reader.follow(
            pages.section(text, "## Run it against the back end"))
        self.reader.commands(pages.only_block(
            README, "## An action", "sh"))
        self.reader.run(f"{BUILD} && {TEST}")
        self.reader.run("! grep -q 'litres must' build/bin/firmware")


if __name__ == "__main__":
    rig.need("mosquitto", "cmake", "sqlite3")
    if "Armhf" in sys.argv:
        rig.need("arm-linux-gnueabihf-gcc", "qemu-arm-static")
    rig.main()
