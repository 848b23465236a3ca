# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_example_mainloop
# ctest: $<TARGET_FILE:postbag_example_mainloop>
"""boards/host/examples/mainloop.c, as it was built:

    test_mainloop.py PROGRAM
"""
import pathlib
import subprocess
import sys

import rig

PROGRAM = sys.argv.pop(1)


def our_threads(process):
    """By their names; the first thread has that of the program."""
    names = (path.read_text() for path in
             pathlib.Path(f"/proc/{process.pid}/task").glob("*/comm"))
    return [name for name in names if name.startswith("postbag-")]


class MainLoop(rig.Case):
    def start(self, uri, keys):
        loop = self.keep(rig.Process(
            self.folder, "loop", [PROGRAM, uri, self.db_path],
            stdin=subprocess.PIPE, bufsize=0))
        loop.popen.stdin.write(keys)
        return loop

    def end(self, loop):
        loop.popen.stdin.close()
        self.assertEqual(loop.popen.wait(rig.WAIT_S), 0, loop.err())

    def test_loop_sends_and_handles_without_a_thread_of_ours(self):
        self.end(self.start(rig.nowhere(), b"ab\n"))
        broker = self.broker()
        sub = self.subscriber(broker, topic="gw/gw1/evt/#")
        loop = self.start(broker.uri(), b"c")
        sub.wait_payload("c")
        broker.wait_err("Sending SUBACK to gw1-commands\n")
        for name in ("1", "1", "2"):
            self.publish(broker, "gw/gw1/cmd/reset", rig.event(name))
        rig.wait_for(lambda: len(sub.messages()) >= 5, "two resets")
        loop.popen.stdin.write(b"d")
        sub.wait_payload("d")
        self.assertEqual(our_threads(loop), [])
        self.end(loop)
        self.assertEqual(sub.payloads(), ["a", "b", "c", "", "", "d"])
        own = self.database()
        self.assertEqual(own.value("SELECT count FROM keys"), 1)
        self.assertEqual(own.counts()["delivered"], 6)

    def test_loop_goes_on_after_a_full_outbox(self):
        self.end(self.start(rig.nowhere(), b"a"))
        own = self.database()
        own.run("CREATE TRIGGER full BEFORE INSERT ON outbox"
                " WHEN NEW.payload = CAST('b' AS BLOB) BEGIN SELECT"
                " RAISE(ABORT, 'postbag: outbox is full: test'); END")
        own.connection.close()
        loop = self.start(rig.nowhere(), b"bc")
        self.end(loop)
        self.assertIn("cannot store: outbox is full", loop.err())
        self.assertEqual(self.database().value("SELECT count FROM keys"), 2)

    def test_control_thread_of_postbag_start_is_seen(self):
        broker = self.broker()
        sub = self.subscriber(broker)
        firmware = self.gateway(broker.uri(), "work=1")
        sub.wait_payload("1")
        self.assertIn("postbag-relay\n", our_threads(firmware))


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf")
    rig.main()
