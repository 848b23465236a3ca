# SPDX-License-Identifier: MIT
"""A gateway with the consumer `app`, and a sender of commands for it.

The programs app.* handle these commands, each in its own way.  Each run adds a
byte to the file ran/ID.  The command's name then decides what happens:

    reply     It replies "ok".
    reject    It rejects the command, with the reason "expired card".
    fail-N    The first N runs fail, and the next one replies.
    crash-N   The first N runs kill their process, and the next one replies.
"""
import base64
import contextlib
import json
import os
import signal
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

import mqtt5
import rig
from mqttwire import PUBLISH, packet, text, varint

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
APP = os.environ["POSTBAG_WAYS_APP"]
ENV = {"PATH": f"{Path(rig.COMMAND).parent}:{os.environ['PATH']}",
       "PYTHONPATH": str(ROOT / "port/python"),
       "NODE_PATH": str(ROOT / "port/node")}
BEGUN = "its work had begun"
EXIT_NOT_FOUND = 3


class Command(NamedTuple):
    id: str
    name: str = "reply"
    attributes: tuple[tuple[str, str], ...] = ()
    message_expiry_s: int = 0
    wants_reply: bool = True


class Bench(contextlib.ExitStack):
    """With MQTT 3.1.1, the commands and replies are structured events."""

    def __init__(self, folder: Path, broker: rig.Broker,
                 mqtt_version: int = 5) -> None:
        super().__init__()
        (folder / "ran").mkdir(parents=True, exist_ok=True)
        self.folder, self.broker, self.name = folder, broker, folder.name
        self.mqtt_version = mqtt_version
        self.fences = 0
        self.seen: set[str] = set()
        self.replies: dict[str, list[str]] = {}
        self.postbag("init", "gw.db")
        self.db = rig.Database(str(folder / "gw.db"))
        self.callback(self.db.connection.close)
        self.sender = mqtt5.Client(broker.port, f"sender-{self.name}",
                                   f"res/{self.name}/+", self._take)
        self.callback(self.sender.close)

    def postbag(self, *words: str, code: int | None = 0) -> str:
        done = subprocess.run([rig.COMMAND, *words], cwd=self.folder,
                              text=True, capture_output=True, check=False,
                              timeout=rig.WAIT_S)
        assert code in (None, done.returncode), (words, done)
        return done.stdout

    def start(self, *words: str) -> rig.Process:
        process = rig.Process(str(self.folder), "app", words, ENV,
                              cwd=self.folder, start_new_session=True)
        self.callback(self._kill_group, process)
        return process

    @staticmethod
    def _kill_group(process: rig.Process) -> None:
        if process.is_running():
            os.killpg(process.pid, signal.SIGKILL)
            process.popen.wait()

    def configure(self, *lines: str, reply_dead: str = "yes") -> None:
        """`lines` follow those of the section [consumer app]."""
        (self.folder / "relay.ini").write_text("\n".join([
            "[postbag]", f"db = {self.folder}/gw.db", "run_dir = none",
            "reply_topics = res/#", f"reply_dead = {reply_dead}",
            "retry_base_ms = 10", "retry_cap_ms = 10",
            "[mqtt]", f"uri = {self.broker.uri()}", f"client_id = {self.name}",
            f"mqtt_version = {self.mqtt_version}",
            "[consumer app]", f"filter = cmd/{self.name}/+", *lines, ""]))

    def relay(self) -> rig.Process:
        """Starts a relay, and waits until it has subscribed."""
        subscribed = f"Sending SUBACK to {self.name}-commands\n"
        earlier = self.broker.err().count(subscribed)
        relay = self.start(rig.COMMAND, "relay", "--config", "relay.ini")
        self.broker.wait_err(subscribed, earlier + 1)
        return relay

    def poll_in_vain(self) -> None:
        self.postbag("inbox", "next", "gw.db", "app", code=EXIT_NOT_FOUND)

    def send(self, commands: Iterable[Command]) -> None:
        """Returns once the commands have a row, which repeats have already."""
        ids = set()
        for command in commands:
            ids.add(command.id)
            self._publish(command)
        rig.wait_for(lambda: ids <= self.states().keys(), "all are stored")

    def _publish(self, command: Command) -> None:
        attributes = [("id", command.id), *command.attributes]
        response_topic = f"res/{self.name}/{command.id}"
        properties = payload = b""
        if self.mqtt_version == 5:
            properties = b"".join(b"\x26" + text(name) + text(value)
                                  for name, value in attributes)
            if command.wants_reply:
                properties += b"\x08" + text(response_topic)
        else:
            attributes += [("specversion", "1.0"), ("source", "cloud")]
            if command.wants_reply:
                attributes.append(("responsetopic", response_topic))
            payload = ("{%s}" % ",".join(
                f'"{name}":{json.dumps(value)}' for name, value in attributes)
            ).encode()
        if command.message_expiry_s:
            properties += b"\x02" + command.message_expiry_s.to_bytes(4, "big")
        self.sender.packet_id += 1
        self.sender.socket.sendall(packet(
            PUBLISH, 2, text(f"cmd/{self.name}/{command.name}")
            + self.sender.packet_id.to_bytes(2, "big")
            + varint(len(properties)) + properties + payload))

    def _take(self, message: mqtt5.Message) -> None:
        """Notes a reply as its payload, or as its status and reason.  A copy
        that the relay sends again after a crash has the same sequence."""
        fields = {**message.properties, "data": message.payload}
        if self.mqtt_version != 5:
            fields = json.loads(message.payload)
        if fields["sequence"] in self.seen:
            return
        self.seen.add(fields["sequence"])
        reply = fields.get("status") or fields.get("data") or base64.b64decode(
            fields["data_base64"]).decode()
        if reason := fields.get("reason"):
            reply += ": " + (BEGUN if reason.startswith(BEGUN) else reason)
        self.replies.setdefault(
            message.topic.rpartition("/")[2], []).append(reply)

    def states(self) -> dict[str, str]:
        return dict(self.db.rows("SELECT id, state FROM inbox"))

    def runs(self, id_: str) -> int:
        log = self.folder / "ran" / id_
        return log.stat().st_size if log.exists() else 0

    def has_sent_all(self) -> bool:
        if (self.db.rows("PRAGMA table_info(inbox_reply)")
                and self.db.rows("SELECT 1 FROM inbox_reply")):
            return False
        counts = self.db.counts()
        return counts["settled"] == counts["put"]

    def collect(self) -> dict[str, list[str]]:
        """Returns the replies since the last call, by their command's id."""
        rig.wait_for(self.has_sent_all, "all replies are sent")
        self.sender.barrier()
        replies, self.replies = self.replies, {}
        return replies

    def repeat(self, commands: Iterable[Command]) -> dict[str, list[str]]:
        """Sends the commands again, and returns the replies to that.  A new
        command behind them shows when the relay has seen them."""
        self.fences += 1
        fence = Command(f"fence{self.fences}", wants_reply=False)
        self.send([*commands, fence])
        return self.collect()
