# SPDX-License-Identifier: MIT
"""A fast clock expires no valid command, and a backlog gets no wrong time
without a mark. The gateways are those of test_true_times.py."""
import json
import os
import signal
import sys
from datetime import UTC, datetime, timedelta

import rig
import test_true_times
from test_true_times import APP, OFFSETS_S, PROGRAM, PUTS, WAYS, Gateway
from test_wrong_clock import FAKETIME, SYNCHRONIZED


class Case(test_true_times.Case):
    def start_offline(self, gateway: Gateway,
                      command: str = rig.COMMAND) -> None:
        gateway.go_offline()
        gateway.relay = gateway.spawn(command, "relay", "--config", "gw.ini")
        gateway.relay.wait_err("no connection")

    def wait_for_doubt(self, gateway: Gateway) -> None:
        rig.wait_for(
            lambda: gateway.sql(
                "SELECT 1 FROM pragma_table_list('outbox_doubt')")
            and gateway.sql("SELECT 1 FROM outbox_doubt"), "the stored doubt")

    def synchronize(self, gateway: Gateway) -> None:
        gateway.offset_s = 0
        gateway.env |= {"MOCK_TIMEX": SYNCHRONIZED, "FAKETIME": "+0"}

    def deliver(self, gateway: Gateway) -> dict[str, str | None]:
        """Starts the relay, and returns the mark of each topic below the
        gateway's name. A time without the mark `unsynced` must be true."""
        gateway.go_online()
        gateway.start()
        marks = {}
        for topic, text in self.rows(
                len(gateway.true_times),
                "SELECT topic, attributes FROM postbag_message"):
            attributes = json.loads(text)
            mark = attributes.get("timequality")
            marks[topic.split("/", 2)[2]] = mark
            if mark != "unsynced":
                self.assertAlmostEqual(
                    datetime.fromisoformat(attributes["time"]).timestamp(),
                    gateway.true_times[topic], delta=2, msg=topic)
        return marks


class Backlog(Case):
    def setUp(self) -> None:
        super().setUp()
        self.board = Gateway(self, "a", OFFSETS_S["slow"])
        self.board.record_puts()
        self.start_offline(self.board)
        self.board.put_each("offline")
        self.wait_for_doubt(self.board)

    def test_each_way_gets_a_mark_after_a_power_cut(self) -> None:
        self.board.cut_power()
        self.synchronize(self.board)
        self.assertEqual(set(self.deliver(self.board).values()), {"unsynced"})

    def test_each_way_keeps_its_true_time_through_a_kill(self) -> None:
        self.board.relay.kill()
        self.assertEqual(self.deliver(self.board),
                         {f"offline/{way}": "server" for way in PUTS})


class FastClock(Case):
    def check(self, gateway: Gateway, consumers: int) -> None:
        """Both deadlines have passed by the gateway's clock."""
        for command, left_s in ("late", -6), ("valid", 600):
            end = datetime.now(UTC) + timedelta(seconds=left_s)
            self.publish(
                self.mosquitto, f"gw/{gateway.name}/cmd/app", json.dumps({
                    "specversion": "1.0", "source": "/test", "type": "t",
                    "id": command, "expirytime": end.isoformat()}),
                "-D", "publish", "content-type",
                "application/cloudevents+json")
        ends = sorted(["late expired", "valid done"] * consumers)
        rig.wait_for(lambda: len(gateway.sql(
            "SELECT 1 FROM inbox WHERE state <> 'due'")) == len(ends), "ends")
        self.assertEqual(gateway.sql(
            "SELECT id || ' ' || ifnull(substr(error, 1, 7), state)"
            " FROM inbox ORDER BY id"), ends)

    def test_program_and_python_run_the_valid_command(self) -> None:
        gateway = Gateway(self, "a", OFFSETS_S["fast"], more=PROGRAM)
        gateway.start()
        gateway.spawn(sys.executable, "-B", "-c", """import postbag, threading
inbox = postbag.Inbox(postbag.connect("gw.db"))
inbox.on("commands", lambda command: None).run(threading.Event())""")
        self.check(gateway, 2)

    def test_other_ways_run_the_valid_command(self) -> None:
        ways = {"node": ("node", WAYS / "app.js"),
                "script": (WAYS / "app.sh", "script"),
                "sql": (sys.executable, "-B", WAYS / "app.py", "sql")}
        for way, words in ways.items():
            with self.subTest(way):
                gateway = Gateway(self, way, OFFSETS_S["fast"],
                                  more="yield_to_narrower = true" + APP)
                (gateway.folder / "ran").mkdir()
                gateway.start()
                # The script has a child, which must end too.
                self.addCleanup(os.killpg, gateway.spawn(*words).pid,
                                signal.SIGKILL)
                self.check(gateway, 1)


def main() -> None:
    rig.need("mosquitto", "mosquitto_pub", "node")
    if not FAKETIME:
        print("skipped: not installed: faketime")
        sys.exit(77)
    rig.main()


if __name__ == "__main__":
    main()
