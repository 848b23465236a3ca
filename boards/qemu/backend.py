# SPDX-License-Identifier: MIT
"""The other end: mosquitto on the host's loopback, and a subscriber."""
import json
import os
import shutil
import socket
import subprocess
from collections import ChainMap
from pathlib import Path
from typing import Any, Self

from guest import wait_for


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def make_certificate(folder: Path, name: str, *options: str) -> None:
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
         "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
         "-addext", f"subjectAltName=DNS:{name}", "-days", "365",
         "-keyout", f"{name}.key", "-out", f"{name}.pem", *options],
        cwd=folder, check=True, capture_output=True)


def parse_message(line: str) -> dict[str, Any]:
    """Reads a line of `mosquitto_sub -F %j`.  Version 2.1 prints each user
    property as an object of its own, so these are merged."""
    message: dict[str, Any] = json.loads(line)
    properties = message.get("properties", {})
    if isinstance(user := properties.get("user-properties"), list):
        properties["user-properties"] = dict(ChainMap(*user))
    return message


class Backend:
    """Keeps its files in `folder`, with ca.pem, gw1.pem and gw1.key for the
    gateway.  tls_port needs that certificate; plain_port is open."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.processes: list[subprocess.Popen[bytes]] = []
        self.plain_port = free_port()
        self.tls_port = free_port()
        self.client = ["-h", "127.0.0.1", "-p", str(self.plain_port),
                       "-V", "5", "-q", "1"]

    def __enter__(self) -> Self:
        make_certificate(self.folder, "ca")
        for name in ("broker", "gw1"):
            make_certificate(self.folder, name, "-CA", "ca.pem",
                             "-CAkey", "ca.key")
        (self.folder / "broker.conf").write_text("\n".join([
            "user root",  # do not switch to a user who cannot read the key
            "allow_anonymous true", "max_queued_messages 0",
            "log_type error", "log_type notice", "log_type subscribe",
            f"listener {self.plain_port} 127.0.0.1",
            f"listener {self.tls_port} 127.0.0.1", "require_certificate true",
            "cafile ca.pem", "certfile broker.pem", "keyfile broker.key", ""]))
        try:
            self._start("broker.log", "mosquitto", "-c", "broker.conf")
            wait_for("mosquitto starts, see broker.log", self._is_up, 60)
            self._start("received.json", "mosquitto_sub", *self.client,
                        "-t", "gw/#", "-F", "%j")
            self.wait_for_subscription("gw/#")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for process in reversed(self.processes):
            process.kill()
            process.wait()

    def _start(self, log: str, name: str, *arguments: str) -> None:
        program = shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin")
        with open(self.folder / log, "wb") as file:
            self.processes.append(subprocess.Popen(
                [program or name, *arguments], cwd=self.folder, stdout=file,
                stderr=subprocess.STDOUT))

    def _is_up(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.plain_port)) == 0

    def wait_for_subscription(self, topic: str) -> None:
        wait_for(f"a subscription to {topic}", lambda:
                 f" {topic}\n" in (self.folder / "broker.log").read_text())

    def send_command(self, topic: str, name: str, payload: str,
                     reply_topic: str = "") -> None:
        """The reply has `name` as correlation data, and comes on TOPIC/res
        by default."""
        subprocess.run(
            ["mosquitto_pub", *self.client, "-t", topic, "-m", payload,
             "-D", "publish", "user-property", "id", name,
             "-D", "publish", "response-topic", reply_topic or f"{topic}/res",
             "-D", "publish", "correlation-data", name], check=True)

    def received(self, prefix: str) -> list[dict[str, Any]]:
        """The messages so far whose topic starts with `prefix`, in order."""
        lines = (self.folder / "received.json").read_text().split("\n")[:-1]
        return [message for message in map(parse_message, lines)
                if message["topic"].startswith(prefix)]

    def flush(self) -> None:
        """Wait until the subscriber has all that the broker has accepted."""
        before = len(self.received("gw/flush"))
        subprocess.run(["mosquitto_pub", *self.client, "-t", "gw/flush", "-n"],
                       check=True)
        wait_for("the subscriber catches up",
                 lambda: len(self.received("gw/flush")) > before)
