# SPDX-License-Identifier: MIT
"""boards/host/examples/trace.sh: one trace, on the wire and in the log."""
import os
import subprocess

import pages
import rig

VALID = "^00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-01$"


class Trace(rig.Case):
    def test_trace_goes_from_a_put_to_the_reply_of_a_command(self):
        broker = self.broker()
        firmware = self.gateway(broker.uri(), "commands=gw/gw1/cmd/#",
                                "reply_topics=gw/gw1/res/#", "log_attempts=1")
        firmware.wait_err("inbound link: subscribed")
        config = os.path.join(self.folder, "gateway.ini")
        with open(config, "w", encoding="utf-8") as file:
            file.write(f"[postbag]\ndb = {self.db_path}\n"
                       "[mqtt]\nclient_id = gw1\n")
        path = os.path.dirname(rig.COMMAND) + ":" + os.environ["PATH"]
        said = subprocess.check_output(
            [os.path.join(pages.ROOT, "boards/host/examples/trace.sh"),
             config, str(broker.port)], text=True,
            env={**os.environ, "PATH": path})
        put, event, command, reply = said.split()[1::2]
        self.assertEqual((event, reply), (put, command))
        self.assertEqual(reply.split("-")[1], put.split("-")[1])
        for parent in (put, reply):
            self.assertRegex(parent, VALID)
            firmware.wait_err(f" traceparent={parent}")


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_rr")
    rig.main()
