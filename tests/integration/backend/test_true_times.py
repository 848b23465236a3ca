# SPDX-License-Identifier: MIT
"""Gateways with wrong clocks get the time from the real back end. Their
programs run under libfaketime, with a mock of adjtimex and the simulated power
supply of firmware/power.c."""
import json
import os
import signal
import sqlite3
import subprocess
import sys
import time
import uuid
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import backend
import faultproxy
import machines
import mqttwire
import rig
import test_command
from test_wrong_clock import FAKETIME, UNSYNCHRONIZED

OFFSETS_S = {"unset": 1000 - int(time.time()), "slow": -3 * 3600,
             "fast": 2 * 3600}
# ntpd shows this until it has reached a server, and BusyBox's always does.
LIKE_BUSYBOX = "0x41 16000000"
CONFIG = """\
[postbag]
db = gw.db
run_dir = .
source = /gateways/{name}
receipt_topic = gw/{name}/receipts
reply_topics = gw/{name}/res/#
reconnect_base_ms = 50
reconnect_cap_ms = 100
[mqtt]
uri = {uri}
client_id = {name}
[consumer commands]
filter = gw/{name}/cmd/#
identity = id
"""
PROGRAM = """
[consumer program]
filter = gw/{name}/cmd/#
identity = id
exec = true
"""
APP = """
[consumer app]
filter = gw/{name}/cmd/app
identity = id
"""
WAYS = backend.ROOT / "tests/integration/ways"
# With libfaketime, Python's own sleep fails.
SLEEP = """import select, time
time.sleep = lambda seconds: select.select([], [], [], seconds)"""
PUTS = {
    "c": [rig.COMMAND, "put", "gw.db", "-m", ""],
    "python": [sys.executable, "-B", "-c", """import postbag, sys
db = postbag.connect("gw.db")
with postbag.transaction(db): postbag.put(db, sys.argv[1], "")"""],
    "node": ["node", "-e", """
const db = new (require("node:sqlite").DatabaseSync)("gw.db", {timeout: 9000});
db.exec("BEGIN IMMEDIATE");
require("postbag").put(db, process.argv[1], "");
db.exec("COMMIT");"""],
    "sql": [sys.executable, "-B", "-c", """import sqlite3, sys
with sqlite3.connect("gw.db", timeout=9) as db:
    db.execute("INSERT INTO outbox(topic, payload) VALUES (?, '')",
               sys.argv[1:])"""]}


class Link(faultproxy.Proxy):
    """Keeps back the relay's questions while `holds` is set."""

    def __init__(self, port: int) -> None:
        self.holds = False
        self.held: list[tuple[faultproxy.Link, bytes]] = []
        super().__init__(port)

    def from_client(self, link: faultproxy.Link, first: int,
                    body: bytes) -> bool:
        if not self.holds or first != mqttwire.PUBLISH << 4:
            return False
        self.held.append((link, mqttwire.packet(mqttwire.PUBLISH, 0, body)))
        return True

    def release(self) -> None:
        self.holds = False
        for link, packet in self.held:
            link.up.to.write(packet)


class Gateway:
    def __init__(self, test: "Case", name: str, offset_s: int,
                 timex: str = UNSYNCHRONIZED, more: str = "") -> None:
        self.test, self.name, self.offset_s = test, name, offset_s
        self.folder = Path(test.folder, name)
        (self.folder / "disk").mkdir(parents=True)
        self.link = Link(test.mosquitto.port)
        test.addCleanup(self.link.close)
        (self.folder / "gw.ini").write_text(
            (CONFIG + more).format(name=name, uri=self.link.uri()))
        (self.folder / "sitecustomize.py").write_text(SLEEP)
        self.env = {
            "LD_PRELOAD": f"{os.environ['POSTBAG_MOCK_ADJTIMEX']}"
                          f" {machines.BUILT}/libtest_power.so {FAKETIME[0]}",
            "MOCK_TIMEX": timex, "FAKETIME": f"{offset_s:+}",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_DISABLE_SHM": "1",
            "PYTHONPATH": f"{self.folder}:{backend.ROOT}/port/python",
            "NODE_PATH": str(backend.ROOT / "port/node"),
            "PATH": f"{Path(rig.COMMAND).parent}:{os.environ['PATH']}",
            "MOCK_HARDWARE": name}
        self.boot()
        self.run(rig.COMMAND, "init", "gw.db")
        self.true_times: dict[str, float] = {}

    def boot(self) -> None:
        (self.folder / "disk/boot").write_text(f"{uuid.uuid4()}\n")

    def run(self, *words: str) -> None:
        done = subprocess.run(words, cwd=self.folder, check=False, text=True,
                              env=os.environ | self.env, capture_output=True)
        self.test.assertEqual(done.returncode, 0, done.stderr)

    def spawn(self, *words: object) -> rig.Process:
        return self.test.keep(rig.Process(
            self.test.folder, f"{self.name}-{uuid.uuid4()}", words, self.env,
            cwd=self.folder, start_new_session=True))

    def start(self) -> None:
        self.relay = self.spawn(rig.COMMAND, "relay", "--config", "gw.ini")
        self.relay.wait_err("inbound link: subscribed")

    def sql(self, statement: str, *values: object) -> list:
        return machines.read(self.folder / "gw.db", statement, *values)

    def put_each(self, phase: str) -> None:
        for way, words in PUTS.items():
            topic = f"gw/{self.name}/{phase}/{way}"
            self.run(*words, topic)
            put_ms, = self.sql("SELECT created_ms FROM puts WHERE topic = ?",
                               topic)
            self.true_times[topic] = put_ms / 1000 - self.offset_s

    def record_puts(self) -> None:
        """A row that is sent at once may be gone before it can be read."""
        with closing(sqlite3.connect(self.folder / "gw.db")) as db:
            db.executescript("""CREATE TABLE puts(topic, created_ms);
                CREATE TRIGGER record AFTER INSERT ON outbox BEGIN
                INSERT INTO puts VALUES (NEW.topic, NEW.created_ms); END""")

    def go_offline(self) -> None:
        self.link.to_port = rig.refusing_port()
        self.link.cut()

    def go_online(self) -> None:
        self.link.to_port = self.test.mosquitto.port

    def cut_power(self) -> None:
        """Each file loses what was written since its last sync."""
        self.relay.kill()
        for name in "gw.db", "gw.db-wal":
            (self.folder / name).write_bytes(
                (self.folder / "disk" / name).read_bytes())
        (self.folder / "gw.db-shm").unlink()
        self.boot()


class Case(test_command.Case):
    def setUp(self) -> None:
        super().setUp()
        self.mosquitto = self.broker()
        self.start("run", self.mosquitto.uri(), "--db=backend.db")


class Messages(Case):
    def check(self, gateway: Gateway, count: int) -> None:
        for topic, text in self.rows(count, f"""SELECT topic, attributes
                FROM postbag_message WHERE gateway = '{gateway.name}'"""):
            attributes = json.loads(text)
            if "/cut/sql" in topic:
                self.assertIn(attributes.get("timequality"),
                              ("unset", "unsynced"))
                continue
            self.assertEqual(attributes.get("timequality"), "server", topic)
            self.assertAlmostEqual(
                datetime.fromisoformat(attributes["time"]).timestamp(),
                gateway.true_times[topic], delta=2, msg=topic)

    def test_each_way_to_put_gets_the_true_time(self) -> None:
        for name, offset_s in OFFSETS_S.items():
            with self.subTest(name):
                gateway = Gateway(self, name, offset_s)
                gateway.record_puts()
                gateway.go_offline()
                gateway.relay = gateway.spawn(rig.COMMAND, "relay", "--config",
                                              "gw.ini")
                gateway.relay.wait_err("no connection")
                gateway.put_each("backlog")
                gateway.go_online()
                self.check(gateway, 4)
                gateway.put_each("live")
                self.check(gateway, 8)
                gateway.go_offline()
                gateway.put_each("cut")
                gateway.cut_power()
                gateway.go_online()
                gateway.start()
                self.check(gateway, 12)
                gateway.relay.end()


class Commands(Case):
    """The commands arrive before the first answer, and one is 6 s late."""

    def check(self, gateway: Gateway, name: str, consumers: int = 1) -> None:
        user_property = "-D", "publish", "user-property"
        for command, left_s in ("0.ok.late", -6), ("0.ok.valid", 600):
            end = datetime.now(UTC) + timedelta(seconds=left_s)
            self.publish(self.mosquitto, f"gw/{gateway.name}/cmd/{name}", "",
                         *user_property, "id", command,
                         *user_property, "expirytime", end.isoformat())
        rig.wait_for(lambda: len(gateway.sql(
            "SELECT 1 FROM inbox WHERE id <> 'undated'")) == 2 * consumers,
            "their arrival")
        gateway.link.call(gateway.link.release)
        rig.wait_for(lambda: not gateway.sql(
            "SELECT 1 FROM inbox WHERE state IN ('due', 'claimed')"), "ends")
        self.assertEqual(gateway.sql(
            "SELECT id || ' ' || ifnull(substr(error, 1, 7), state)"
            " FROM inbox WHERE id <> 'undated' ORDER BY id"),
            sorted(["0.ok.late expired", "0.ok.valid done"] * consumers))
        # The answer has ended the wait.
        self.assertLess(max(gateway.sql(
            "SELECT processed_ms - received_ms FROM inbox")), 29000)

    def test_no_action_runs_late_after_a_start(self) -> None:
        for language in machines.LANGUAGES:
            with self.subTest(language):
                gateway = Gateway(self, language, OFFSETS_S["unset"])
                gateway.link.holds = True
                if language != "c":
                    gateway.start()
                program = gateway.spawn(*machines.program(language, "pumps"),
                                        "gw.ini")
                if language == "c":
                    program.wait_err("inbound link: subscribed")
                rig.wait_for(lambda g=gateway: g.sql(
                    "SELECT 1 FROM pragma_table_list('inbox_action')")
                    and g.sql("SELECT 1 FROM inbox_action"), "its actions")
                self.check(gateway, "dose")
                self.assertEqual((gateway.folder / "hardware").read_text(),
                                 "begin 0.ok.valid\nend 0.ok.valid\n")

    def test_no_program_or_puller_runs_late_under_a_lonely_ntpd(self) -> None:
        gateway = Gateway(self, "ntpd", -120, LIKE_BUSYBOX, PROGRAM)
        gateway.link.holds = True
        gateway.start()
        gateway.spawn(sys.executable, "-B", "-c", """import postbag, threading
inbox = postbag.Inbox(postbag.connect("gw.db"))
inbox.on("commands", lambda command: None).run(threading.Event())""")
        self.check(gateway, "echo", 2)

    def test_no_other_way_runs_a_command_late_after_a_start(self) -> None:
        ways = {"node": ("node", WAYS / "app.js"),
                "script": (WAYS / "app.sh", "script"),
                "sql": (sys.executable, "-B", WAYS / "app.py", "sql")}
        for way, words in ways.items():
            with self.subTest(way):
                gateway = Gateway(self, way, OFFSETS_S["slow"],
                                  more="yield_to_narrower = true" + APP)
                (gateway.folder / "ran").mkdir()
                gateway.link.holds = True
                gateway.start()
                # The script has a child, which must end too.
                self.addCleanup(os.killpg, gateway.spawn(*words).pid,
                                signal.SIGKILL)
                self.publish(self.mosquitto, f"gw/{way}/cmd/app", "", "-D",
                             "publish", "user-property", "id", "undated")
                rig.wait_for((gateway.folder / "ran/undated").exists, way)
                self.check(gateway, "app")
                self.assertEqual(sorted(os.listdir(gateway.folder / "ran")),
                                 ["0.ok.valid", "undated"])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "node")
    if not FAKETIME:
        print("skipped: not installed: faketime")
        sys.exit(77)
    rig.main()
