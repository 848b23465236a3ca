# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_example_gateway AND
#   POSTBAG_WITH_TLS AND NOT POSTBAG_SANITIZE
"""Builds the example code of the README, the headers and the C guide, and runs
it and the example programs. They must recover from errors, and must answer the
commands of postbag-backend."""
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pages
import rig
from example_cases import EXAMPLES, write_relay_ini

GUIDE = "docs/guides/c.md"
DRIVERS = Path(__file__).with_name("pasted")
BIN = Path(rig.COMMAND).parent
# A static link needs the order paho, linux, core.
LIBRARIES = sorted(os.environ["POSTBAG_LIBRARIES"].split(":"),
                   key=os.path.basename, reverse=True)
LINK = [*LIBRARIES, *(f"-Wl,-rpath,{Path(one).parent}" for one in LIBRARIES),
        "-lpaho-mqtt3as", "-lssl", "-lcrypto", "-lsqlite3", "-luuid", "-lz",
        "-pthread"]
BACKEND = [sys.executable, "-m", "postbag_backend"]
PYTHONPATH = {"PYTHONPATH": f"{pages.ROOT}/port/backend:"
                            f"{pages.ROOT}/port/python"}
ANSWERED, REJECTED = 0, 3


def header_functions():
    text = "".join(pages.read(f"include/postbag/{name}.h")
                   for name in ("postbag", "inbox"))
    blocks = re.findall(r"(?s)@code\n(.*?) \* @endcode", text)
    return re.sub(r"(?m)^ \* ?", "", "".join(
        block for block in blocks if "int main(" not in block))


def readme_with_handler() -> str:
    """Returns the README's program, changed as the C guide says under "Handle
    a command"."""
    code = pages.only_block("README.md", "## Example", "c")
    handler = pages.only_block(GUIDE, "## Handle a command", "c")
    for old, new in (("int main(", f"{handler}\nint main("),
                     ('"gw1", NULL)', '"gw1", &config)'),
                     ("return postbag_app_close",
                      "getchar();\n    return postbag_app_close")):
        assert code.count(old) == 1, old
        code = code.replace(old, new)
    return code


class Case(rig.Case):
    def build(self, code, driver, *compiler):
        Path(self.folder, "pasted.inc").write_text(code, "utf-8")
        subprocess.run(
            [*compiler, "-Wall", "-Wextra", "-Werror", "-I.", "-o", "program",
             f"-I{pages.ROOT}/include", DRIVERS / driver, *LINK],
            cwd=self.folder, check=True)
        # tests/lint/tidy cannot check a driver, because it lacks pasted.inc.
        if shutil.which("clang-tidy-22"):
            subprocess.run(
                ["clang-tidy-22", "--quiet", "--checks=-clang-analyzer-*",
                 DRIVERS / driver, "--", "-I.", f"-I{pages.ROOT}/include"],
                cwd=self.folder, check=True)
        return os.path.join(self.folder, "program")


class Errors(Case):
    def log_of(self, program):
        done = subprocess.run(
            [program, rig.nowhere()], cwd=self.folder, capture_output=True,
            text=True, timeout=rig.WAIT_S, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def test_c_examples_report_each_error_and_keep_working(self):
        code = pages.only_block("README.md", "## Example", "c")
        log = self.log_of(
            self.build(code + header_functions(), "errors.c", "cc"))
        self.assertRegex(log, "(?s)" + ".*".join(
            rf"cannot store: [^\n]*{cause}" for cause in
            ("topic", "has 2 columns", "locked", "outbox is full")))

    def test_cxx_example_rolls_back_and_survives_exceptions(self):
        code = pages.only_block(GUIDE, "## C++", "cpp")
        log = self.log_of(self.build(code, "guard.cpp", "c++", "-std=c++11"))
        self.assertIn("consumer valve: jammed", log)


class Configurations(rig.Case):
    def test_each_that_allows_replies_also_answers_failures(self):
        texts = {path: path.read_text("utf-8")
                 for folder in ("boards", "docs", "port/dist")
                 for path in Path(pages.ROOT, folder).rglob("*")
                 if path.suffix in (".ini", ".c", ".md", ".py", ".sh")
                 and path.parent.name != "tests"}
        replying = [path for path in texts if "reply_topics =" in texts[path]]
        self.assertTrue(replying)
        # The meter's server reads plain JSON over MQTT 3.1.1, where that
        # answer would be an empty message.  Its handler reports failures.
        # The same holds for the barrier.
        self.assertCountEqual([path.name for path in replying
                               if "reply_dead = 1" not in texts[path]],
                              ["meter.ini", "barrier.c",
                               "existing-firmware.md"])


class WithBackEnd(Case):
    def setUp(self):
        super().setUp()
        self.server = self.broker()
        rig.init_backend(f"{self.folder}/backend.db", sys.executable)
        self.start("backend", *BACKEND, "run",
                   f"mqtt://127.0.0.1:{self.server.port}")
        self.server.wait_err("Sending SUBACK")

    def start(self, name, *command, cwd=None):
        return self.keep(rig.Process(
            self.folder, name, command, PYTHONPATH, cwd=cwd or self.folder,
            stdin=subprocess.PIPE))

    def start_gateway(self, *command, cwd=None):
        gateway = self.start("gateway", *command, cwd=cwd)
        self.addCleanup(gateway.popen.stdin.close)
        gateway.wait_err("subscribed")
        return gateway

    def send(self, name, payload, *flags):
        done = subprocess.run(
            [*BACKEND, "send", "gw1", name, "-m", payload, "--wait", *flags],
            cwd=self.folder, env={**os.environ, **PYTHONPATH}, text=True,
            capture_output=True, timeout=rig.WAIT_S, check=False)
        self.said = done.stderr
        return done.returncode, done.stdout.strip()


class Readme(WithBackEnd):
    def test_program_with_a_handler_and_the_back_end_need_no_options(self):
        code = pages.read("boards/host/examples/door.c")
        door = self.start_gateway(self.build(code, "door.c", "cc"),
                                  self.server.uri())
        server = rig.Database(Path(self.folder, "backend.db"))
        self.addCleanup(server.connection.close)
        rig.wait_for(
            lambda: server.rows(
                "SELECT 1 FROM postbag_message WHERE gateway = 'gw1' AND topic"
                " = 'gw/gw1/evt/door' AND CAST(payload AS text) = 'open'"),
            "the message")
        for _ in range(2):
            self.assertEqual(self.send("open", '{"id":7}'),
                             (ANSWERED, "opened"))
            self.assertEqual(self.send("smash", "")[0], REJECTED)
            self.assertIn("unknown command", self.said)
        door.popen.stdin.close()
        self.assertEqual(door.popen.wait(rig.WAIT_S), 0)
        self.db_path = os.path.join(self.folder, "gateway.db")
        self.assertEqual(self.database().value("SELECT count(*) FROM door"), 3)


class Handlers(WithBackEnd):
    """The back end gets an answer to good and to bad commands."""

    def send_one_way(self, name, payload):
        self.publish(self.server, f"gw/gw1/cmd/{name}", payload,
                     "-D", "publish", "user-property", "id", "one-way")

    def wait_one_way_is_done(self):
        own = self.database()
        rig.wait_for(lambda: own.rows("SELECT 1 FROM inbox WHERE"
                                      " id = 'one-way' AND state = 'done'"),
                     "the command without a response topic is done")

    def test_c_guide_example_answers_commands_with_production_ini(self):
        ini = pages.edited(
            pages.read("port/dist/production.ini"), device="env:DEVICE",
            db=f"{self.db_path}\nrun_dir = none", uri=self.server.uri(),
            start_jitter_ms="1")
        Path(self.folder, "gateway.ini").write_text(
            re.sub(r"(?m)^\w+_file = .*", "", ini), "utf-8")
        code = readme_with_handler()
        text = pages.section(pages.read(GUIDE),
                             "### With a configuration file")
        for old, new in pages.table(text, "In place of")[1:]:
            code, count = re.subn(rf"\b{old.strip('`')}\([^()]*\)",
                                  new.strip("`"), code)
            self.assertEqual(count, 1, old)
        code = re.sub(r".*const char \*uri = .*\n", "", code)
        code = code.replace("int argc, char **argv", "void")
        self.start_gateway("env", "DEVICE=gw1", self.build(
            code.replace("/etc/postbag/", ""), "guide.c", "cc"))
        self.check_guide_handler()

    def test_first_handler_of_the_c_guide_works_in_the_readme_program(self):
        self.db_path = os.path.join(self.folder, "gateway.db")
        gateway = self.start_gateway(
            self.build(readme_with_handler(), "guide.c", "cc"),
            self.server.uri())
        self.check_guide_handler()
        gateway.popen.stdin.close()
        self.assertEqual(gateway.popen.wait(rig.WAIT_S), 0)

    def check_guide_handler(self):
        self.send_one_way("ping", "x")
        self.assertEqual(self.send("ping", "x"), (ANSWERED, "pong"))
        self.assertEqual(self.send("pang", "x")[0], REJECTED)
        self.wait_one_way_is_done()

    def start_example(self, name, mqtt_version="5"):
        ini = Path(self.folder, "gateway.ini")
        subprocess.run(
            [rig.COMMAND, "setup", self.server.uri(), *rig.offline(), "--name",
             "gw1", "--mqtt-version", mqtt_version, "--db", self.db_path,
             "-c", ini], check=True, capture_output=True)
        ini.write_text(pages.edited(
            ini.read_text("utf-8"), start_jitter_ms="1\nrun_dir = none"),
            "utf-8")
        return self.start_gateway(BIN / f"postbag_example_{name}", ini)

    def check_gateway(self, mqtt_version, *flags):
        self.start_example("gateway", mqtt_version)
        self.server.wait_err("gw/gw1/data/level")
        self.assertEqual(self.send("dose", '{"litres":2.5}', *flags),
                         (ANSWERED, "dosed"))
        self.assertEqual(self.send("dose", '{"litres":2.5,"data":1}', *flags),
                         (ANSWERED, "dosed"))
        for payload in '{"litres":300}', '{"litres":true}', "');--", "":
            self.assertEqual(self.send("dose", payload)[0], REJECTED)
            self.assertIn("litres must be 0.1 to 100", self.said)
        self.assertEqual(self.send("drain", "")[0], REJECTED)
        self.assertIn("unknown command", self.said)
        self.assertEqual(self.database().rows("SELECT * FROM dose"),
                         [(2.5,), (2.5,)])

    def test_gateway_example_says_why_it_rejects_a_command_on_mqtt_5(self):
        self.check_gateway("5")

    def test_gateway_example_says_why_it_rejects_a_command_on_mqtt_311(self):
        self.check_gateway("3.1.1", "--structured")

    def test_back_end_suggests_mqtt_311_if_the_broker_lacks_mqtt_5(self):
        mock = self.keep(rig.FakeBroker(self.folder, "v3only=1"))
        rig.init_backend(f"{self.folder}/second.db", sys.executable)
        worker = self.start("second", *BACKEND, "run", "--db", "second.db",
                            f"mqtt://127.0.0.1:{mock.port}")
        self.addCleanup(worker.popen.stdin.close)
        worker.wait_err("give --mqtt-version 3.1.1")

    def test_gateway_example_handles_a_command_that_wants_no_reply(self):
        self.start_example("gateway")
        self.send_one_way("dose", '{"litres":1}')
        self.wait_one_way_is_done()

    def test_settings_example_says_why_it_rejects_a_command(self):
        self.start_example("settings")
        self.assertEqual(self.send("drain", "{}")[0], REJECTED)
        self.assertIn("unknown command", self.said)
        for payload in "text", '{"values":[1]}':
            self.assertEqual(self.send("settings", payload)[0], REJECTED)
            self.assertIn("not a settings document", self.said)

    def check_slow_command(self, mqtt_version, *flags):
        self.start_example("slow_command", mqtt_version)
        for payload in '{"seconds":1,"data":1}', '\ufeff{"seconds":1}\r\n':
            self.assertEqual(self.send("leak_test", payload, *flags),
                             (ANSWERED, '{"lost_litres":2}'))
        self.assertEqual(self.send("leak_test", "text", *flags)[0], REJECTED)
        self.assertIn("seconds must be an integer from 1 to 60", self.said)

    def test_slow_example_reads_its_arguments_on_mqtt_5(self):
        self.check_slow_command("5")

    def test_slow_example_reads_its_arguments_on_mqtt_311(self):
        self.check_slow_command("3.1.1", "--structured")

    def test_slow_example_handles_a_command_that_wants_no_reply(self):
        self.start_example("slow_command")
        self.send_one_way("leak_test", '{"seconds":1}')
        own = self.database()
        rig.wait_for(lambda: own.rows("SELECT * FROM leak_test") == [(1, 2)],
                     "the result")

    def test_slow_example_reconnects_on_sighup(self):
        self.check_signals("slow_command")

    def check_signals(self, name):
        gateway = self.start_example(name)
        before = self.server.err().count(" as gw1 (")
        gateway.signal(signal.SIGHUP)
        gateway.wait_text(self.server.err, " as gw1 (", before + 1)
        gateway.signal(signal.SIGUSR2)
        gateway.signal(signal.SIGUSR1)
        self.assertEqual(gateway.end(), 0)

    def test_gateway_example_reconnects_on_sighup(self):
        self.check_signals("gateway")

    def test_settings_example_reconnects_on_sighup(self):
        self.check_signals("settings")

    def test_sensors_example_reconnects_on_sighup(self):
        self.check_signals("sensors")

    def test_main_loop_example_answers_a_command(self):
        self.start_gateway(BIN / "postbag_example_mainloop",
                           self.server.uri(), self.db_path)
        self.assertEqual(self.send("reset", "now"), (ANSWERED, ""))

    def test_example_relay_configuration_answers_and_rejects_commands(self):
        config = write_relay_ini(self.folder, self.server, self.db_path)
        self.start_gateway(rig.COMMAND, "relay", "--config", config,
                           cwd=EXAMPLES)
        self.send_one_way("note", "x")
        self.assertEqual(self.send("note", "it's"), (ANSWERED, "stored"))
        self.assertEqual(self.send("note", "")[0], REJECTED)
        self.wait_one_way_is_done()


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "sqlite3", "cc", "c++")
    rig.main()
