# SPDX-License-Identifier: MIT
"""What ./demo does to the gateway:  story.py FOLDER, which holds its image."""
import json
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import verdict
from backend import Backend
from guest import Failure, Guest, wait_for

DB = "/data/gateway.db"
COMMAND_TOPIC = "gw/gw1/cmd/note"
# The sample firmware's topics are those of boards/host/app/names.h.
READINGS = "gw/host/"


def make_data_partition(folder: Path) -> None:
    """As the factory would: the device's key, owned by the user firmware."""
    (folder / "data").mkdir(mode=0o700)
    for name in ("ca.pem", "gw1.pem", "gw1.key"):
        shutil.copy(folder / name, folder / "data")
    subprocess.run(
        ["fakeroot", "sh", "-ec", "chown -R 900:900 data; mke2fs -q -t ext4"
         " -b 4096 -E root_owner=900:900 -d data data.img 64M"],
        cwd=folder, check=True, stdout=subprocess.DEVNULL)


def sql(guest: Guest, statement: str) -> list[str]:
    return guest.run(
        f"su -s /bin/sh firmware -c 'sqlite3 -cmd \".timeout 60000\" {DB}'"
        f" <<'END'\n{statement};\nEND").splitlines()


def status(guest: Guest) -> Any:
    return json.loads(guest.run(f"postbag status {DB} -o json"))


class Story:
    def __init__(self, folder: Path, backend: Backend) -> None:
        self.folder = folder
        self.backend = backend
        self.commands: list[str] = []
        self.begun = time.monotonic()

    def play(self) -> bool:
        with self.boot() as guest:
            self.wait_for_commits(guest, 1)
            sql(guest, "UPDATE setting SET value = 200")  # ms between readings
            self.set_clock(guest)
            self.wait_for_messages(20)
            self.backend.wait_for_subscription(COMMAND_TOPIC)
            self.send_commands()
            self.pull_cable(guest)
            self.say("the cable is back")
            guest.set_link(True)
            self.wait_for_messages(20)
            self.pull_cable(guest)
            self.say("the power fails while the gateway is offline")
        self.send_commands()
        with self.boot() as guest:
            self.wait_for_commits(guest, 20)
            self.set_clock(guest)
            self.wait_for_messages(5)
            self.say("the power fails while it sends its backlog")
        self.send_commands()
        with self.boot() as guest:
            self.wait_for_commits(guest, 5)
            self.set_clock(guest)
            self.finish(guest)
            return self.judge(guest)

    def boot(self) -> Guest:
        self.say("power on")
        return Guest("armhf", self.folder, disk=self.folder / "data.img",
                     console=self.folder / "console.log",
                     ports={8883: self.backend.tls_port})

    def set_clock(self, guest: Guest) -> None:
        """In place of NTP.  Until then, no certificate is valid yet."""
        self.say(f"its clock says {guest.run('date +%F')}; it is set now,"
                 " so that TLS can connect")
        guest.run(f"date -s @{time.time():.0f}")

    def pull_cable(self, guest: Guest) -> None:
        self.say("the network cable is pulled")
        guest.set_link(False)
        self.send_commands()
        self.wait_for_commits(guest, 40)

    def send_commands(self) -> None:
        for _ in range(2):
            name = f"command-{len(self.commands)}"
            self.commands.append(name)
            for _ in range(2):
                self.backend.send_command(COMMAND_TOPIC, name, name)

    def finish(self, guest: Guest) -> None:
        self.say("the firmware stops, and the relay sends the rest")
        guest.run("systemctl stop firmware")

        def is_idle() -> bool:
            now = status(guest)
            ended = now["inbox"]["done"] + now["inbox"]["dead"]
            return bool(ended >= len(self.commands)
                        and now["destinations"][0]["pending"] == 0)
        wait_for("all commands are done and all messages sent", is_idle)
        self.backend.flush()

    def judge(self, guest: Guest) -> bool:
        return verdict.show(verdict.Facts(
            reported=self.commits(),
            ledger=sql(guest, "SELECT lower(hex(id)) FROM ledger"),
            readings=int(sql(guest, "SELECT sum(version) FROM sensor")[0]),
            alarms=int(sql(guest, "SELECT sum(alarms) FROM sensor")[0]),
            received=self.backend.received(READINGS),
            commands=self.commands,
            notes=sql(guest, "SELECT text FROM note"),
            replies=self.backend.received(f"{COMMAND_TOPIC}/res"),
            is_sound=guest.attempt(f"postbag verify {DB}")[0] == 0))

    def commits(self) -> int:
        return verdict.count_commits(self.folder / "console.log")

    def wait_for_commits(self, guest: Guest, more: int) -> None:
        goal = self.commits() + more
        guest.run("systemctl start firmware postbag-relay@gateway")
        wait_for("the firmware commits", lambda: self.commits() >= goal)

    def wait_for_messages(self, more: int) -> None:
        goal = len(self.backend.received(READINGS)) + more
        wait_for("messages arrive",
                 lambda: len(self.backend.received(READINGS)) >= goal)

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.begun:4.0f} s"
              f"  committed {self.commits():4}"
              f"  received {len(self.backend.received(READINGS)):4}"
              f"  -- {text}", flush=True)


def main(folder: Path) -> int:
    # As an exception, so that qemu and the broker are ended.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    (folder / "console.log").touch()
    try:
        with Backend(folder) as backend:
            make_data_partition(folder)
            return 0 if Story(folder, backend).play() else 1
    except Failure as failure:
        print(f"FAILED: {failure}\nThe logs are in {folder}.")
        return 1


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve()))
