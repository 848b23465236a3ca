# SPDX-License-Identifier: MIT
# ctest: gate
"""The relay acknowledges a forwarded message only after its commit is synced,
and several messages share one sync. The tests check this with strace."""
import collections
import os
import re
import subprocess
import sys
import unittest

from forwarding import TwoWayCase
from harness import POSTBAG, need, rig

CALL = re.compile(r"(\d+) +(?:<\.\.\. (\w+) resumed>|(\w+)\()(.*)")
NAME = re.compile(rb"<\d{4}>")
BURST, LONE = 200, 6

# One system call that strace recorded. `begin` and `end` are the lines of the
# trace on which the call started and returned.
Call = collections.namedtuple(
    "Call", "thread name data is_wal begin end result")


def unescape(text):
    return bytes.fromhex(text.replace("\\x", ""))


def read_calls(trace):
    unfinished = {}
    for end, line in enumerate(trace.splitlines()):
        found = CALL.match(line)
        if not found:
            continue
        thread, resumed, name, rest = found.groups()
        begin, text = unfinished.pop(thread) if resumed else (end, "")
        text += rest
        if rest.endswith("<unfinished ...>"):
            unfinished[thread] = (begin, text)
            continue
        path = re.match(r"\d+<([\\\w]*)>", text)
        yield Call(thread, resumed or name,
                   unescape("".join(re.findall(r'"([\\\w]*)"', text))),
                   path and unescape(path[1]).endswith(b"-wal"), begin, end,
                   text.rpartition(" = ")[2].split(" ")[0])


def name_of(number):
    return b"<%04d>" % number


class Sync(TwoWayCase):
    PACE = ""

    def trace(self, way, send):
        """Runs a relay under strace while `send` publishes, and returns its
        system calls. The relay forwards only in the direction `way`, so each
        PUBACK that it sends is for a message from `send`."""
        self.begin()
        source, target = ((self.site, self.cloud) if way == "out"
                          else (self.cloud, self.site))
        relay = rig.Process(self.folder, "relay", [
            "strace", "-D", "-f", "-y", "-xx", "-s", "8192", "-o",
            self.path("trace"), "-e", "inject=fdatasync:delay_enter=30000",
            "-e", "trace=pwrite64,fdatasync,sendto,writev,recvfrom,poll,ppoll",
            POSTBAG, "relay", "--config", self.configure(f"t {way}")],
            # LeakSanitizer does not work under strace.
            env={"ASAN_OPTIONS": "detect_leaks=0"})
        self.addCleanup(relay.clean_up)
        relay.wait_err("subscribed to")
        send(source, target)
        self.assertEqual(relay.end(), 0, relay.err())

        def text():
            with open(self.path("trace"), encoding="ascii") as file:
                return file.read()
        rig.wait_for(lambda: re.search(rf"(?m)^{relay.pid} +\+\+\+", text()),
                     "the end of the trace")
        return list(read_calls(text()))

    def first_writes(self, calls):
        writes = {}
        for call in calls:
            if call.name == "pwrite64" and call.is_wal:
                for name in NAME.findall(call.data):
                    writes.setdefault(name, call)
        return writes

    def assert_synced_first(self, calls, count):
        """Asserts that the relay sent `count` PUBACKs, each after the sync
        that put its message on disk. Returns the number of these syncs."""
        writes = self.first_writes(calls)
        pubacks = [call for call in calls if call.name in ("sendto", "writev")
                   and call.data.startswith(b"\x40\2")
                   for _ in range(int(call.result) // 4)]
        self.assertEqual(len(pubacks), count)
        syncs = set()
        for number, puback in enumerate(pubacks):
            write = writes[name_of(number)]
            sync = next(call for call in calls if call.name == "fdatasync"
                        and call.is_wal and call.thread == write.thread
                        and call.begin > write.end)
            self.assertEqual(sync.result, "0")
            self.assertLess(sync.end, puback.begin, f"message {number}")
            syncs.add(sync.end)
        return len(syncs)

    def burst(self, way):
        def send(source, target):
            source.burst("t", map(name_of, range(BURST)))
            target.until(name_of(BURST - 1).decode())

        syncs = self.assert_synced_first(self.trace(way, send), BURST)
        print(f"\nway {way}: {syncs} syncs for {BURST} messages")
        self.assertLess(syncs, BURST / 2)

    def test_outgoing_messages_are_synced_in_groups_before_their_pubacks(self):
        self.burst("out")

    def test_incoming_messages_are_synced_in_groups_before_their_pubacks(self):
        self.burst("in")

    def test_single_message_is_committed_without_waiting_for_more(self):
        def send(source, target):
            for number in range(LONE):
                source.send("t", name_of(number))
                target.until(name_of(number).decode())
                source.pump(.05)

        calls = self.trace("out", send)
        self.assertEqual(self.assert_synced_first(calls, LONE), LONE)
        delayed = 0
        for name, write in self.first_writes(calls).items():
            read = next(call for call in calls
                        if call.name == "recvfrom" and name in call.data)
            waits = [call for call in calls if call.name.endswith("poll")
                     and call.thread == write.thread
                     and read.end < call.end < write.begin]
            # Count the poll() calls between reading the message and writing it
            # to the database. One is normal: it ends when the message arrives.
            # A second one means that the relay delayed the commit.
            delayed += len(waits) > 1
        # A few messages may seem delayed, because the relay's lease check adds
        # a poll every 2 s.
        self.assertLess(delayed, LONE / 2)


if __name__ == "__main__":
    need("mosquitto", "strace")
    if subprocess.run(["strace", "-o", os.devnull, "true"],
                      check=False).returncode != 0:
        print("skipped: not permitted: strace")
        sys.exit(77)
    unittest.main()
