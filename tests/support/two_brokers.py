# SPDX-License-Identifier: MIT
"""A gateway whose destinations each have a broker, a relay and a subscriber to
the replies."""
import os
import pathlib
import subprocess
import sys

import rig

ROOT = pathlib.Path(__file__).parents[2]
PULLED = "[consumer a]\nfilter = gw/gw1/cmd/#\n"
PYTHON_CLIENT = """
import sys, postbag
def handle(command):
    if command.name == "bad":
        raise postbag.Reject("no")
    return "python"
inbox = postbag.Inbox(postbag.connect(sys.argv[1])).on("a", handle)
while inbox.step():
    pass
"""


class Case(rig.Case):
    dests = ("main", "customer")

    def setUp(self) -> None:
        super().setUp()
        self.ok("init")
        for dest in self.dests[1:]:
            self.ok("dest add", dest)
        self.db = self.database()
        self.brokers = {dest: self.broker(name=dest) for dest in self.dests}
        self.subs = {
            dest: self.subscriber(broker, name=f"{dest}-sub",
                                  topic="gw/gw1/res/#")
            for dest, broker in self.brokers.items()}
        self.relays: dict[str, rig.Process] = {}
        self.starts = self.ends = 0

    def ok(self, verb: str, *words: str, build: str | None = None) -> None:
        done = subprocess.run(
            [build or rig.COMMAND, *verb.split(), self.db_path, *words],
            text=True, capture_output=True, timeout=rig.WAIT_S, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def start(self, sections: str = PULLED, options: str = "",
              build: str | None = None) -> None:
        self.stop()
        self.starts += 1
        for dest, broker in self.brokers.items():
            path = pathlib.Path(self.folder, f"{dest}.ini")
            path.write_text(
                f"[postbag]\ndb = {self.db_path}\ndest = {dest}\n{options}\n"
                f"run_dir = {self.folder}/run\nack_delay_ms = 10\n"
                "reply_topics = gw/gw1/res/#\nreply_dead = yes\n"
                f"[mqtt]\nuri = {broker.uri()}\nclient_id = gw1\n{sections}",
                "utf-8")
            self.relays[dest] = self.keep(rig.Process(
                self.folder, f"relay-{dest}{self.starts}",
                [build or rig.COMMAND, "relay", "--config", str(path)]))
            self.relays[dest].wait_err("subscribed")

    def stop(self) -> None:
        while self.relays:
            self.assertEqual(self.relays.popitem()[1].end(), 0)

    def remove(self, dest: str) -> None:
        self.stop()
        self.ok("dest remove", dest, "--yes")
        del self.brokers[dest], self.subs[dest]

    def send(self, dest: str, id_: str, topic: str = "cmd/go",
             payload: str = "{}") -> None:
        """Sends a command as the back end does, and waits until it is
        stored."""
        seen = "SELECT total(seen) FROM inbox WHERE id = ?"
        before = self.db.value(seen, id_)
        self.publish_command(dest, id_, topic, payload)
        rig.wait_for(lambda: self.db.value(seen, id_) > before, id_)

    def publish_command(self, dest: str, id_: str, topic: str,
                        payload: str) -> None:
        self.publish(
            self.brokers[dest], f"gw/gw1/{topic}", payload,
            *rig.id_option(id_),
            "-D", "publish", "user-property", "source", "postbag-backend",
            "-D", "publish", "user-property", "specversion", "1.0",
            "-D", "publish", "user-property", "type", "command",
            "-D", "publish", "response-topic", "gw/gw1/res/x")

    def arrival(self, id_: str) -> str:
        return str(
            self.db.value("SELECT arrival FROM inbox WHERE id = ?", id_))

    def done(self, id_: str, build: str | None = None) -> None:
        self.ok("inbox done", self.arrival(id_), "-m", "ok",
                "--reply-topics", "gw/#", build=build)

    def run_python_client(self, root: pathlib.Path = ROOT) -> None:
        subprocess.run(
            [sys.executable, "-B", "-c", PYTHON_CLIENT, self.db_path],
            env={**os.environ, "PYTHONPATH": str(root / "port/python")},
            check=True, timeout=rig.WAIT_S)

    def answered(self, dest: str) -> list[str]:
        return sorted(id_ for message in self.subs[dest].messages()
                      if (id_ := message.property("causationid")))

    def assert_answered(self, **wanted: list[str]) -> None:
        """Asserts which commands were answered at each broker.  A last message
        for all brokers shows that no reply is still on its way."""
        for dest, ids in wanted.items():
            rig.wait_for(lambda d=dest, n=len(ids): len(self.answered(d)) >= n,
                         f"the replies to {ids} at {dest}")
        self.ends += 1
        self.db.put(f"end{self.ends}", "gw/gw1/res/end")
        for sub in self.subs.values():
            sub.wait_payload(f"end{self.ends}")
        self.assertEqual({dest: self.answered(dest) for dest in self.subs},
                         {dest: wanted.get(dest, []) for dest in self.subs})
