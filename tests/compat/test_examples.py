# SPDX-License-Identifier: MIT
# ctest if: POSTBAG_WITH_TLS AND POSTBAG_WITH_ZLIB AND NOT POSTBAG_SANITIZE
# ctest: Compiled Python
# ctest if: NOT POSTBAG_SANITIZE
# ctest: Node NAME=compat_examples_node
"""Tests that the last release's examples work unchanged, with that release's
configurations. The tests change only paths, addresses and a delay."""
import json
import os
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import release
import rig
import test_receipts
import test_setup

sys.path.insert(1, str(release.HERE.parent / "integration/clients"))
import node_tools

NO_JITTER = "start_jitter_ms = 5s", "start_jitter_ms = 1"
VALVE = '{"valve":"inlet","open":true}'


class Case(test_setup.Case):
    suffix = "-0130"

    def setUp(self):
        super().setUp()
        shutil.unpack_archive(release.FROZEN / "examples.tar.gz", self.folder)
        self.examples = Path(self.folder, "boards/host/examples")
        self.mosquitto = self.broker()
        self.uri = self.mosquitto.uri()
        self.sent = self.subscriber(self.mosquitto)
        self.env = {"PATH": f"{Path(rig.COMMAND).parent}:{os.environ['PATH']}"}
        self.commands = 0

    def launch(self, *words, **popen):
        return self.keep(rig.Process(self.folder, Path(words[0]).name, words,
                                     self.env, cwd=self.folder, **popen))

    def finish(self, *words):
        program = self.launch(*words)
        self.assertEqual(program.popen.wait(rig.WAIT_S), 0, program.err())

    def file_of_setup(self):
        """Also starts the back end, whose receipts this file needs."""
        self.start_consumer(self.mosquitto)
        self.install("setup-remote.ini", ("uri = .*", f"uri = {self.uri}"),
                     NO_JITTER)
        return self.ini

    def own_file(self, name, uri):
        """Copies one of the examples' files, whose broker is `uri`."""
        text = (self.examples / name).read_text("utf-8")
        self.ini = Path(self.folder, Path(name).name)
        self.ini.write_text(text.replace(uri, self.uri).replace(*NO_JITTER),
                            "utf-8")
        return self.ini

    def start_relay(self, ini):
        self.launch(rig.COMMAND, "relay", "-c", ini).wait_err("subscribed")

    def start_example_relay(self):
        self.db_path = os.path.join(self.folder, "gateway.db")
        shutil.copy(self.examples / "commands.sh", self.folder)
        self.start_relay(self.own_file("relay.ini", "tcp://127.0.0.1:1883"))

    def arrived(self, topic, count=1):
        """Waits for `count` messages on a topic, and returns the last."""
        return rig.wait_for(lambda: [
            one.payload for one in self.sent.messages()
            if one.topic == topic][count - 1:], topic)[0]

    def ask(self, name, payload, *options):
        """Sends a command twice, and returns the reply that both get."""
        self.commands += 1
        topic = f"gw/gw1/res/{self.commands}"
        for count in 1, 2:
            self.publish(self.mosquitto, f"gw/gw1/cmd/{name}", payload, "-D",
                         "publish", "user-property", "id", str(self.commands),
                         "-D", "publish", "response-topic", topic, *options)
            self.assertEqual(self.arrived(topic, count), self.arrived(topic))
        return self.arrived(topic)

    def assert_sends_a_reading(self, *words):
        self.finish(*words, "kitchen", "21.5")
        self.assertEqual(json.loads(self.arrived("gw/gw1/evt/kitchen")),
                         {"sensor": "kitchen", "celsius": 21.5})

    def assert_moves_the_valve(self, *words, reply=VALVE):
        db = self.database()
        db.connection.executescript(
            (self.examples / "triggers.sql").read_text("utf-8"))
        db.run("INSERT INTO valve(name) VALUES ('inlet')")
        self.launch(*words)
        self.assertEqual(self.ask("valve", VALVE), reply)
        self.assertEqual(self.arrived("gw/gw1/evt/valve", 2), VALVE)

    def assert_holds_settings(self):
        self.assertEqual(self.arrived("gw/gw1/postbag/settings"),
                         '{"values":{}}')
        reply = json.loads(self.ask(
            "settings", '{"values":{"interval_s":5,"colour":"red"}}'))
        self.assertEqual(reply, {"values": {"interval_s": 5},
                                 "refused": {"colour": "unknown setting"}})


class Compiled(Case):
    """The examples in C, with today's headers, and those in shell."""

    def program(self, name):
        source, = self.examples.rglob(f"{name}.c")
        # A static link needs the order paho, linux, core.
        libraries = os.environ["POSTBAG_LIBRARIES"].split(":")[::-1]
        subprocess.run(
            ["cc", "-Wall", "-Wextra", "-Werror", f"-I{release.INCLUDE}",
             source, "-o", source.with_suffix(""), *libraries,
             *(f"-Wl,-rpath,{Path(one).parent}" for one in libraries),
             "-lpaho-mqtt3as", "-lssl", "-lcrypto", "-lsqlite3", "-luuid",
             "-lz", "-pthread"], check=True)
        return source.with_suffix("")

    def start_firmware(self, name, *words, **popen):
        firmware = self.launch(self.program(name), *words, **popen)
        self.mosquitto.wait_err("Sending SUBACK to gw1")
        return firmware

    def ask_on_311(self, payload):
        """As `ask`, for the examples that have a server of their own."""
        for count in 1, 2:
            self.publish(self.mosquitto, "acme/gw1/down", payload)
            self.assertEqual(self.arrived("acme/gw1/ack", count),
                             '{"reqId":"r1","result":"ok"}')

    def test_door(self):
        self.finish(self.program("door"), self.uri)
        self.assertEqual(self.arrived("gw/gw1/evt/door"), "open")

    def test_quickstart(self):
        firmware = self.launch(self.program("quickstart"), self.uri,
                               self.db_path, stdin=subprocess.PIPE)
        self.assertEqual(self.arrived("gw/gw1/evt/door"), "open")
        firmware.popen.stdin.close()
        self.assertEqual(firmware.popen.wait(rig.WAIT_S), 0)

    def test_gateway(self):
        firmware = self.start_firmware("gateway", self.file_of_setup())
        self.assertEqual(self.arrived("gw/gw1/evt/full"), "100")
        self.assertEqual(self.ask("dose", '{"litres":5}'), "dosed")
        self.end(firmware)
        self.assertEqual(self.database().rows("SELECT * FROM dose"), [(5,)])

    def test_sensors(self):
        firmware = self.launch(self.program("sensors"), self.file_of_setup())
        self.assertTrue(
            json.loads(self.arrived("gw/gw1/data/readings"))["readings"])
        self.assertEqual(firmware.end(), 0)

    def test_settings(self):
        firmware = self.start_firmware("settings", self.file_of_setup())
        self.assert_holds_settings()
        self.end(firmware)

    def test_slow_command(self):
        firmware = self.start_firmware("slow_command", self.file_of_setup())
        self.assertEqual(self.ask("leak_test", '{"seconds":1}'),
                         '{"lost_litres":2}')
        self.assertEqual(self.ask("ping", ""), "pong")
        self.end(firmware)
        self.assertEqual(firmware.err().count("measuring"), 1)

    def test_meter(self):
        self.db_path = os.path.join(self.folder, "meter.db")
        Path(self.folder, "serial-number").write_text("gw1\n", "utf-8")
        self.own_file("meter/meter.ini", "tcp://127.0.0.1:18830")
        firmware = self.start_firmware("meter")
        self.assertEqual(json.loads(self.arrived("acme/gw1/reading"))["wh"],
                         1234)
        self.assertEqual(self.arrived("acme/gw1/power"), '{"w":230}')
        self.ask_on_311('{"reqId":"r1","addWh":500}')
        self.assertEqual(firmware.end(), 0)
        self.assertEqual(self.database().value("SELECT * FROM account"), 500)

    def test_barrier(self):
        self.db_path = os.path.join(self.folder, "barrier.db")
        firmware = self.start_firmware("barrier", self.uri, "gw1")
        self.ask_on_311('{"reqId":"r1","pulseMs":5}')
        self.assertEqual((firmware.end(), firmware.out()), (0, "pulse 5\n"))

    def test_mainloop(self):
        self.single_process = True
        firmware = self.start_firmware("mainloop", self.uri, self.db_path,
                                       stdin=subprocess.PIPE, bufsize=0)
        firmware.popen.stdin.write(b"k")
        self.assertEqual(self.arrived("gw/gw1/evt/key"), "k")
        self.assertEqual(self.ask("reset", ""), "")
        firmware.popen.stdin.close()
        self.assertEqual(firmware.popen.wait(rig.WAIT_S), 0)
        self.assertEqual(self.database().value("SELECT count FROM keys"), 0)

    def test_plain_sql_in_c(self):
        self.start_example_relay()
        self.assert_sends_a_reading(self.program("readings"), self.db_path)
        self.assert_moves_the_valve(
            self.program("commands"), self.db_path,
            self.examples / "commands.sql", self.examples / "replies.sql",
            reply='{"done":true}')

    def test_shell(self):
        self.start_example_relay()
        self.assert_sends_a_reading(self.examples / "readings.sh", self.ini)
        self.assertEqual(self.ask("note", "filter replaced"), "stored")


class Scripts:
    """The examples for a client, on the copy that they came with.
    test_clients.py also runs released programs on today's clients."""

    def setUp(self):
        super().setUp()
        client = Path(self.folder, "client")
        shutil.unpack_archive(release.FROZEN / "client/libraries.tar.gz",
                              client)
        self.env.update(PYTHONPATH=str(client),
                        NODE_PATH=f"{client}:{node_tools.MODULES}")

    def script(self, name):
        return self.interpreter, self.examples / (name + self.ending), self.ini

    def test_readings_and_commands(self):
        self.start_example_relay()
        self.assert_sends_a_reading(*self.script("readings"))
        self.assert_moves_the_valve(*self.script("commands"))

    def test_settings(self):
        self.start_relay(self.file_of_setup())
        self.launch(*self.script("settings"))
        self.assert_holds_settings()

    def test_dosing(self):
        self.start_relay(self.file_of_setup())
        program = self.launch(*self.script("dosing"))
        self.assertEqual(self.ask("dose", '{"litres":5}', "-D", "publish",
                                  "message-expiry-interval", "600"), "")
        self.assertEqual(program.out(), "pumping 5\n")


class Python(Scripts, Case):
    interpreter, ending = sys.executable, ".py"

    def test_new_rows(self):
        self.start_example_relay()
        with closing(sqlite3.connect(Path(self.folder, "other.db"))) as db:
            db.executescript("CREATE TABLE reading(at, sensor, celsius);"
                             "INSERT INTO reading VALUES (1, 'hall', 19)")
        self.finish(*self.script("new_rows"), "other.db")
        message, = rig.wait_for(lambda: [
            one for one in self.sent.messages() if "/evt/" in one.topic], "it")
        self.assertEqual(json.loads(message.payload)["celsius"], 19)


class Node(Scripts, Case):
    interpreter, ending = "node", ".js"

    @classmethod
    def setUpClass(cls):
        node_tools.install()


if __name__ == "__main__":
    rig.need("cc", "sqlite3", "mosquitto", "mosquitto_sub", "mosquitto_pub",
             "stdbuf")
    test_receipts.PYTHON = test_receipts.python_with_paho()
    rig.main()
