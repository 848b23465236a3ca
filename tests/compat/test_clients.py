# SPDX-License-Identifier: MIT
# ctest if: NOT POSTBAG_SANITIZE
"""Tests that programs written for the last release's Python or Node client
still work.

Each program runs twice: with the released client library, and with today's. It
works on a copy of the released database replies.db, which today's relay has
drained first.  The program checks the results of its own calls.

The relay then sends the program's messages.  They must match those that the
released relay sent, which are listed in the JSON file of the same name.
"""
import json
import os
import shutil
import subprocess
import sys

import release
import rig

sys.path.insert(1, str(release.HERE.parent / "integration/clients"))
import node_tools

PORT = release.HERE.parents[1] / "port"
PROPERTIES = ("type", "partitionkey", "keyversion", "unit", "status")
OPTIONS = {"reply_topics": "res/#", "reply_dead": 1,
           "sections": "[consumer valve]\nfilter = cmd/valve"}


class Clients(release.Case):
    def drain(self, broker):
        relay = self.relay(broker.uri(), **OPTIONS)
        db = self.database()
        rig.wait_for(lambda: not db.rows("SELECT 1 FROM inbox_reply"),
                     "the replies are queued")
        db.wait_drained()
        self.assertEqual(relay.end(), 0, relay.err())

    def sent(self, interpreter, program, client):
        self.copy("replies.db")
        broker = self.broker(name=f"broker{self.databases}")
        self.drain(broker)
        subprocess.run(
            [interpreter, program, self.db_path],
            env={**os.environ, "PYTHONPATH": str(client),
                 "NODE_PATH": f"{client}:{node_tools.MODULES}"},
            check=True, timeout=rig.WAIT_S)
        listener = self.subscriber(broker, name=f"listener{self.databases}")
        self.drain(broker)
        self.publish(broker, "end", "end")
        listener.wait_payload("end")
        return [[one.topic, one.payload, one.content_type, one.correlation,
                 *map(one.property, PROPERTIES)]
                for one in listener.messages()[:-1]]

    def check(self, interpreter, pattern, current):
        old = os.path.join(self.folder, "old")
        shutil.unpack_archive(release.FROZEN / "client/libraries.tar.gz", old)
        for program in release.files(f"client/{pattern}"):
            expected = json.loads(program.with_suffix(".json").read_bytes())
            for client in (old, current):
                with self.subTest(program=program, client=client):
                    self.assertCountEqual(
                        self.sent(interpreter, program, client), expected)

    def test_released_python_program_works_with_old_and_new_client(self):
        self.check(sys.executable, "*.py", PORT / "python")

    def test_released_node_program_works_with_old_and_new_client(self):
        self.check("node", "*.js", PORT / "node")


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    node_tools.install()
    rig.main()
