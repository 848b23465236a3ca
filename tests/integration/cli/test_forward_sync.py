# SPDX-License-Identifier: MIT
"""Checks group commit by the order of the relay's system calls."""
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

# begin and end are line numbers in the trace.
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
        """Returns the relay's system calls while `send` runs. Messages flow in
        only one direction, so all PUBACKs belong to it."""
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
        """Returns the number of syncs that made messages durable."""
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

    def test_a_burst_on_the_way_out_shares_syncs_before_its_pubacks(self):
        self.burst("out")

    def test_a_burst_on_the_way_in_shares_syncs_before_its_pubacks(self):
        self.burst("in")

    def test_a_lone_message_waits_for_no_timer(self):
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
            # The first poll is no delay: it ends when the message arrives.
            delayed += len(waits) > 1
        # The lease check, which runs every 2 s, can add a poll to a few.
        self.assertLess(delayed, LONE / 2)


if __name__ == "__main__":
    need("mosquitto", "strace")
    if subprocess.run(["strace", "-o", os.devnull, "true"],
                      check=False).returncode != 0:
        print("skipped: not permitted: strace")
        sys.exit(77)
    unittest.main()
