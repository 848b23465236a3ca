# SPDX-License-Identifier: MIT
"""The application on each gateway of the fleet, in plain SQL."""
import json
import sqlite3
import time
import uuid
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parents[1]
NEXT, _, DONE = (EXAMPLES / "commands.sql").read_text().split(";\n")[:3]
CREATE, KEEP = (EXAMPLES / "replies.sql").read_text().split(";\n")[:2]
BOOT = uuid.UUID(Path("/proc/sys/kernel/random/boot_id").read_text().strip())


class GatewayApp:
    def __init__(self, path: Path) -> None:
        self.name = path.stem
        self.db = sqlite3.connect(path, timeout=60)
        self.db.execute("CREATE TABLE effect(command TEXT)")

    def put(self, count: int) -> None:
        with self.db:
            self.db.executemany(
                "INSERT INTO outbox(topic, payload) VALUES (?, ?)",
                ((f"gw/{self.name}/data", f'{{"from":"{self.name}","n":{n}}}')
                 for n in range(count)))

    def handle_commands(self) -> None:
        """Records each command's id, and replies with it."""
        values: dict[str, object] = {
            "consumer": "commands", "boot": BOOT.bytes, "status": None,
            "mono_ms": int(time.clock_gettime(time.CLOCK_BOOTTIME) * 1000),
            "now_ms": int(time.time() * 1000)}
        while rows := self.db.execute(NEXT, values).fetchall():
            values |= {"arrival": rows[0][0], "answer": rows[0][2],
                       "reply": json.dumps({"id": str(uuid.uuid4())})}
            with self.db:
                self.db.execute("INSERT INTO effect VALUES (:answer)", values)
                self.db.execute(CREATE)
                self.db.execute(KEEP, values)
                if self.db.execute(DONE, values).rowcount == 0:
                    self.db.rollback()  # it is no longer due

    def effects(self) -> list[str]:
        return [command for command, in self.db.execute(
            "SELECT command FROM effect ORDER BY rowid")]
