# SPDX-License-Identifier: MIT
"""A relay with [consumer] sections, and mosquitto to send it commands."""
import subprocess

from harness import DEADLINE_S, RelayCase, wait_for
import rig

ENGINE = """[postbag]
reply_topics = res/#
retry_base_ms = 10
retry_cap_ms = 20
max_attempts = 2
"""


class Reply(rig.Message):
    """A received reply, with its payload as bytes."""

    def __init__(self, line):
        head, _, payload = line.rpartition("\t")
        super().__init__(head + "\t")
        self.payload = bytes.fromhex(payload)


def section(name, program=None, more=""):
    text = f"[consumer {name}]\nfilter = cmd/{name}/#\n{more}\n"
    return text if program is None else f"{text}exec = {program}\n"


def versioned(version):
    """Returns the options with which mosquitto_pub sends a command that has
    the key "k" and this key version."""
    return ("-D", "publish", "user-property", "partitionkey", "k",
            "-D", "publish", "user-property", "keyversion", version)


class ConsumerCase(RelayCase):
    def keep(self, process):
        self.addCleanup(process.end)
        return process

    def start(self, *sections, client="gw", sessions=("gw-commands",)):
        """Starts a broker, a subscriber for the replies, and a relay with
        these configuration sections. Returns when the relay has subscribed to
        the consumers' topics."""
        self.mosquitto = self.keep(rig.Broker(self.folder))
        self.replies = self.keep(rig.Subscriber(
            self.folder, self.mosquitto, topic="res/#", kind=Reply))
        self.running = self.relay(self.mosquitto.port, client,
                                  more=ENGINE + "".join(sections))
        for session in sessions:
            self.mosquitto.wait_err(f"Sending SUBACK to {session}\n")
        self.running.wait_err("inbound link: subscribed", len(sessions))

    def send(self, name, identity, payload=b"", *more, reply_to="res/1"):
        more += ("-D", "publish", "user-property", "id", identity)
        if reply_to is not None:
            more += ("-D", "publish", "response-topic", reply_to)
        subprocess.run(
            ["mosquitto_pub", "-V", "5", "-h", "127.0.0.1", "-p",
             str(self.mosquitto.port), "-q", "1", "-t", "cmd/" + name,
             "-s" if payload else "-n", *more],
            input=payload, check=True, timeout=DEADLINE_S)

    def wait_for_replies(self, count):
        wait_for(lambda: len(self.replies.messages()) >= count, "replies")
        return self.replies.messages()

    def wait_for_inbox(self, columns, *rows):
        def read():
            return self.sql(f"SELECT {columns} FROM inbox ORDER BY arrival")
        try:
            wait_for(lambda: read() == list(rows), "the inbox")
        except AssertionError:
            self.assertEqual(read(), list(rows), self.running.log_text())

    def wait_for_log(self, text):
        wait_for(lambda: text in self.running.log_text(), text)

    def script(self, name, text):
        """Writes a shell script that runs in the test's folder."""
        return self.write(name, f"#!/bin/sh\ncd {self.folder}\n{text}\n",
                          0o755)

    def read(self, name):
        try:
            with open(self.path(name), "rb") as file:
                return file.read()
        except FileNotFoundError:
            return b""
