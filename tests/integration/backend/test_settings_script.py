# SPDX-License-Identifier: MIT
"""Tests the example settings.sh with a real relay and worker."""
import contextlib
import json
import os
import sqlite3
import subprocess
from pathlib import Path

import backend
import fleet
import rig
import test_command

SCRIPT = str(backend.ROOT / "boards/host/examples/settings.sh")


class Script(test_command.Case):
    def setUp(self):
        super().setUp()
        self.call("init", "gw1.db", program=[rig.COMMAND])

    def held(self):
        with contextlib.closing(sqlite3.connect("gw1.db", timeout=30)) as db:
            return {name: json.loads(value) for name, value
                    in db.execute("SELECT * FROM setting")}

    def offer(self, document, code=0):
        done = subprocess.run([SCRIPT], input=document, text=True,
                              env=os.environ | {"POSTBAG_DB": "gw1.db"},
                              capture_output=True)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout

    def test_values_are_stored_refused_and_reset(self):
        label = "水 '); DROP TABLE setting; --\"\\ $(false)\n"
        for values, held, refused in (
                ({"interval_s": 5, "label": label},
                 {"interval_s": 5, "label": label}, []),
                ({"interval_s": "6", "label": None, "x'": 1, "y": None},
                 {"interval_s": 5}, ["interval_s", "x'"]),
                ({"interval_s": True, "label": "7"},
                 {"interval_s": 5, "label": "7"}, ["interval_s"]),
                ({"interval_s": None, "label": None}, {}, [])):
            reply = json.loads(self.offer(json.dumps({"values": values})))
            self.assertEqual((reply["values"], [*reply["refused"]]),
                             (held, refused))
            self.assertEqual(self.held(), held)
        for document in ("", "{", "[]", '{"values":1}',
                         '{"specversion":"1.0","data":"{"}'):
            self.assertEqual(self.offer(document, 65),
                             "not a settings document\n")

    def test_report_brings_the_values_of_the_server(self):
        self.assert_report_brings_the_values(5)

    def test_values_also_arrive_on_mqtt_311(self):
        self.assert_report_brings_the_values(4)

    def assert_report_brings_the_values(self, version):
        broker = self.keep(rig.DefaultBroker(self.folder))
        self.start("run", broker.uri())
        self.call("set", "*", "interval_s", "300")
        config = fleet.GATEWAY_CONFIG.format(
            name="gw1", port=broker.port, version=version, window=100,
            options="")
        Path("gw1.ini").write_text(
            config + "yield_to_narrower = 1\n[consumer settings]\n"
            f'filter = gw/gw1/cmd/settings\nexec = "{SCRIPT}"\n')
        self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", "--config", "gw1.ini"]))
        self.assertEqual(self.call("gw1.db", "gw1", program=[SCRIPT]), "")
        state, reply = self.rows(1, "SELECT state, reply FROM postbag_command"
                                 " WHERE state <> 'waiting'")[0]
        self.assertEqual(state, "answered")
        self.assertEqual(json.loads(reply),
                         {"values": {"interval_s": 300}, "refused": {}})
        self.assertEqual(self.held(), {"interval_s": 300})


if __name__ == "__main__":
    rig.need("sqlite3")
    rig.main()
