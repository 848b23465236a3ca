# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND POSTBAG_INSTALL AND NOT POSTBAG_SANITIZE
# ctest: gate
"""Tests the guide "Add it to your C firmware".  Its program is built with its
Makefile against an installed Postbag, and runs against mosquitto."""
import contextlib
import json
import os
import re
import shutil
import sqlite3
import subprocess
import tempfile
import time
from pathlib import Path

import pages
import rig
from faultproxy import Faults, Proxy
from reader import Reader

PAGE = "docs/guides/existing-firmware.md"
GUIDE = pages.read(PAGE)
EXAMPLE = Path(pages.ROOT, "boards/host/examples/meter")
DAEMON = Path(__file__).with_name("pasted") / "daemon.c"
KILLS = 20 if rig.FULL else 3
OLD_READINGS, OLD_CREDIT = [(1, 10), (2, 20)], 7
REFUSAL = "addWh must be an integer from 1 to 100000"


class Message:
    FORMAT = "%t %p"

    def __init__(self, line):
        self.topic, _, self.payload = line.partition(" ")


class Meter(rig.Case):
    @classmethod
    def setUpClass(cls):
        work = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        subprocess.run(["cmake", "--install", Path(rig.COMMAND).parents[1],
                        "--prefix", work / "prefix"],
                       check=True, stdout=subprocess.DEVNULL)
        package, = work.rglob("postbag.pc")
        cls.env = {"PKG_CONFIG_PATH": str(package.parent),
                   "LD_LIBRARY_PATH": str(package.parents[1]),
                   "CFLAGS": "-O2 -Wall -Wextra -Werror"}
        # This copy stores 20 readings a second, so that kills meet some.
        source = shutil.copytree(EXAMPLE, work / "fast") / "meter.c"
        code, count = re.subn(r"TICK_MS = \d+, TICKS_PER_READING = \d+",
                              "TICK_MS = 50, TICKS_PER_READING = 1",
                              source.read_text("utf-8"))
        assert count == 1
        source.write_text(code, "utf-8")
        subprocess.run(["make", "-s"], cwd=source.parent, check=True,
                       env={**os.environ, **cls.env})
        cls.program = source.with_suffix("")

    def setUp(self):
        super().setUp()
        self.db_path = os.path.join(self.folder, "meter.db")
        self.starts = 0

    def prepare(self, **options):
        """Leaves the database of the firmware's earlier version, and starts
        the broker and the server."""
        with contextlib.closing(sqlite3.connect(self.db_path)) as db, db:
            db.execute("CREATE TABLE reading(n INTEGER PRIMARY KEY, wh)")
            db.executemany("INSERT INTO reading VALUES (?, ?)", OLD_READINGS)
            db.executescript(
                f"CREATE TABLE account AS SELECT {OLD_CREDIT} AS credit_wh;"
                "CREATE TABLE effect(wh);"
                "CREATE TRIGGER audit AFTER UPDATE ON account BEGIN INSERT"
                " INTO effect VALUES (new.credit_wh - old.credit_wh); END")
            self.assertEqual(db.execute("PRAGMA journal_mode").fetchall(),
                             [("delete",)])
        self.mosquitto = self.keep(rig.DefaultBroker(self.folder))
        self.server = self.subscriber(self.mosquitto, topic="acme/#",
                                      version="mqttv311", kind=Message)
        Path(self.folder, "serial-number").write_text("M42\n", "utf-8")
        more = "".join(f"\n{key} = {value}" for key, value in options.items())
        Path(self.folder, "meter.ini").write_text(pages.edited(
            (EXAMPLE / "meter.ini").read_text("utf-8"),
            uri=self.mosquitto.uri(),
            start_jitter_ms=f"1\nrun_dir = none{more}"), "utf-8")

    def start(self):
        self.starts += 1
        meter = self.keep(rig.Process(
            self.folder, f"meter{self.starts}", [self.program], self.env,
            cwd=self.folder))
        meter.wait_err("subscribed")
        return meter

    def send(self, *payloads):
        subprocess.run(
            self.mosquitto.client("mosquitto_pub", "-V", "mqttv311", "-t",
                                  "acme/M42/down", "-l"),
            input="".join(f"{payload}\n" for payload in payloads), text=True,
            check=True, timeout=rig.WAIT_S)

    def received(self, subtopic):
        return [message.payload for message in self.server.messages()
                if message.topic == f"acme/M42/{subtopic}"]

    def objects(self, subtopic):
        return [json.loads(payload) for payload in self.received(subtopic)]

    def wait_replies(self, ids):
        rig.wait_for(lambda: set(ids) <= {
            reply["reqId"] for reply in self.objects("ack")}, "the replies")

    def wait_delivered(self):
        """Waits for the messages that exist now.  It then closes its
        connection, so that the next start must recover the WAL."""
        db = self.database()
        put = db.counts()["put"]
        rig.wait_for(lambda: db.counts()["settled"] >= put, "delivery")
        db.connection.close()

    def credit(self):
        return self.database().value("SELECT credit_wh FROM account")

    def test_commands_of_the_guide_work(self):
        reader = Reader(self.folder, rig.COMMAND, env=self.env)
        self.addCleanup(reader.close)
        copy, run, command = pages.blocks(
            pages.section(GUIDE, "## Try the example"), "sh")
        reader.start_broker()
        reader.commands(copy)
        # The reader replaces the guide's port with a free one.
        reader.save("meter.ini", reader.changed(
            Path(self.folder, "meter.ini").read_text("utf-8")))
        reader.commands(run + command)
        check, = re.findall("`(postbag relay --check.*?)`", GUIDE)
        code, said = reader.type(check)
        self.assertEqual(code, 0, said)
        self.assertNotIn("warning", said)

    def test_upgraded_meter_loses_nothing_through_kills(self):
        self.prepare()
        commands = {}
        for life in range(KILLS):
            meter = self.start()
            # Without this wait, two kills could meet the same command, which
            # would then be dead.
            self.wait_replies(commands)
            # So could five kills meet the same message, which would then wait.
            self.wait_delivered()
            new = {f"r{wh}": wh for wh in range(life * 10 + 1, life * 10 + 11)}
            commands |= new
            payloads = [json.dumps({"reqId": name, "addWh": wh})
                        for name, wh in new.items()]
            self.send(*payloads)
            time.sleep(self.random.random() ** 3 / 10)
            meter.kill()
            self.send(*self.random.sample(payloads, 3))
        meter = self.start()
        self.wait_replies(commands)
        self.assertEqual(meter.end(), 0)
        db = self.database()
        rows = db.rows("SELECT n, wh FROM reading ORDER BY n")
        self.assertEqual(rows[:2], OLD_READINGS)
        self.assertGreater(len(rows), 2 + KILLS)

        meter = self.start()
        rig.wait_for(lambda: set(rows[2:]) <= {
            (reading["n"], reading["wh"])
            for reading in self.objects("reading")}, "every reading")
        self.assertEqual(meter.end(), 0)
        readings = self.objects("reading")
        by_id = {reading["id"]: reading["n"] for reading in readings}
        self.assertEqual(sorted(by_id.values()),
                         sorted({reading["n"] for reading in readings}))
        self.assertLessEqual({(n,) for n in by_id.values()},
                             set(db.rows("SELECT n FROM reading")))
        self.assertCountEqual(db.rows("SELECT wh FROM effect"),
                              [(wh,) for wh in commands.values()])
        self.assertEqual(self.credit(), OLD_CREDIT + sum(commands.values()))
        self.assertEqual({reply["result"] for reply in self.objects("ack")},
                         {"ok"})
        # mosquitto logs MQTT 3.1.1 as p2, and a persistent session as c0.
        self.assertEqual(set(re.findall(r" as (\S*M42\S* \(p\d, c\d)",
                                        self.mosquitto.err())),
                         {"M42 (p2, c0"})
        print(f"{KILLS} kills: {len(by_id)} readings, {len(readings)}"
              f" arrivals, {len(commands)} commands")

    def test_commands_end_as_the_table_of_the_guide_says(self):
        self.prepare()
        self.start()
        odd = "a\"b'\\ü"
        wrong = ["-1", "100001", "1.5", '"5"', "null", "[5]"]
        self.send('{"reqId":"a","addWh":1}', '{"reqId":17,"addWh":2}',
                  json.dumps({"reqId": odd, "addWh": 4}), '{"reqId":"none"}',
                  *(f'{{"reqId":"w{n}","addWh":{wh}}}'
                    for n, wh in enumerate(wrong)))
        replies = [{"reqId": name, "result": "ok"} for name in ("a", 17, odd)]
        replies += [{"reqId": name, "result": REFUSAL} for name
                    in ("none", *(f"w{n}" for n in range(len(wrong))))]
        self.wait_replies(reply["reqId"] for reply in replies)
        dead = ['{"addWh":1,"reqId":"a"}', '{"reqId":"a","addWh":8}',
                '{"addWh":16}', '{"reqId":"b","addWh":32', "ON"]
        self.send(*dead, '{"reqId":"a","addWh":1}', '{"reqId":"none"}',
                  '{"reqId":"last","addWh":64}')
        self.wait_replies(["last"])
        self.assertCountEqual(self.objects("ack"), [
            *replies, replies[0], replies[3],
            {"reqId": "last", "result": "ok"}])
        self.assertEqual(self.credit(), OLD_CREDIT + 1 + 2 + 4 + 64)
        self.assertEqual(self.database().rows(
            "SELECT CAST(payload AS TEXT) FROM inbox WHERE state = 'dead'"
            " ORDER BY arrival"), [(payload,) for payload in dead])

    def test_command_whose_sql_keeps_failing_is_dead_without_a_reply(self):
        self.prepare(retry_base_ms=10, retry_cap_ms=10)
        self.start()
        db = self.database()
        db.run("CREATE TRIGGER broken AFTER UPDATE ON account"
               " WHEN new.credit_wh > 100 BEGIN SELECT raise(FAIL, 'no'); END")
        self.send('{"reqId":"a","addWh":500}')
        self.assertEqual(rig.wait_for(lambda: db.rows(
            "SELECT attempts FROM inbox WHERE state = 'dead'"), "dead"),
            [(12,)])
        self.send('{"reqId":"b","addWh":1}')
        self.wait_replies(["b"])
        self.assertEqual(len(self.objects("ack")), 1)
        self.assertEqual(self.credit(), OLD_CREDIT + 1)

    def test_live_values_arrive_with_qos_0_and_are_not_stored(self):
        self.prepare(keep_s="1d")
        self.start()
        rig.wait_for(lambda: self.received("power").count('{"w":230}') >= 3,
                     "live values")
        self.assertEqual(set(re.findall(
            r"from M42 \(d0, (q\d).*'acme/M42/power'", self.mosquitto.err())),
            {"q0"})
        self.assertCountEqual(
            self.database().rows("SELECT DISTINCT topic FROM outbox"),
            [("acme/M42/reading",), ("acme/M42/status",)])

    def test_status_follows_the_connection(self):
        def wait_status(*states):
            rig.wait_for(lambda: self.received("status") == list(states),
                         str(states))
        self.prepare()
        meter = self.start()
        wait_status("online")
        self.wait_delivered()
        # Another client with the meter's id ends the meter's connection.
        subprocess.run(self.mosquitto.client(
            "mosquitto_pub", "-i", "M42", "-c", "-t", "other", "-n"),
            check=True, timeout=rig.WAIT_S)
        rig.wait_for(lambda: self.received("status").count("online") >= 2,
                     "online again")
        self.assertEqual(meter.end(), 0)
        self.server = self.subscriber(self.mosquitto, name="late",
                                      topic="acme/+/status", kind=Message)
        wait_status("offline")

    def build_daemon(self, source=DAEMON, uri=None):
        code = pages.only_block(PAGE, "### Options in C", "c")
        code = code.replace("/var/lib/acme/mqtt.db", self.db_path).replace(
            "tcp://127.0.0.1:1883", uri or self.mosquitto.uri())
        Path(self.folder, "daemon.c").write_text(
            code + source.read_text("utf-8"), "utf-8")
        subprocess.run(["make", "-s", "-f", EXAMPLE / "Makefile", "daemon"],
                       cwd=self.folder, check=True,
                       env={**os.environ, **self.env})
        self.program = Path(self.folder, "daemon")

    def test_daemon_with_options_in_c_acts_like_a_plain_client(self):
        def send(*payloads):
            for payload in payloads:
                subprocess.run(self.mosquitto.client(
                    "mosquitto_pub", "-V", "mqttv311", "-t",
                    "acme/M42/heat/set", "-m", payload),
                    check=True, timeout=rig.WAIT_S)

        def wait_status(*states):
            rig.wait_for(lambda: self.received("status") == list(states),
                         str(states))
        self.prepare()
        self.build_daemon()
        daemon = self.start()
        wait_status("online")
        commands = ["ON", "ON", '{"id":7,"t":20}', '{"id":7,"t":21}']
        send(*commands)
        daemon.wait_out("21")
        self.assertEqual(daemon.end(), 0)
        self.assertEqual(daemon.out().splitlines(), commands)
        wait_status("online", "offline")
        send("old")
        daemon = self.start()
        send("new")
        daemon.wait_out("new")
        self.assertEqual(daemon.out(), "new\n")
        wait_status("online", "offline", "online")
        self.assertEqual(set(re.findall(
            r"from M42 \(d0, (q\d, r\d)", self.mosquitto.err())), {"q0, r1"})

    def test_retained_states_are_right_without_a_retry(self):
        def wait_states(connects):
            """A new subscriber shows what the broker retains."""
            expected = {f"acme/M42/state/{i}": str(connects)
                        for i in range(300)}

            def states(subscriber):
                return {message.topic: message.payload
                        for message in subscriber.messages()
                        if "/state/" in message.topic}
            rig.wait_for(lambda: states(self.server) == expected, "the states")
            late = self.subscriber(self.mosquitto, name=f"late{connects}",
                                   topic="acme/#", kind=Message)
            rig.wait_for(lambda: states(late) == expected, "retained states")
        self.prepare()
        proxy = Proxy(self.mosquitto.port, Faults(delay_ms=100))
        self.addCleanup(proxy.close)
        self.build_daemon(DAEMON.with_name("states.c"), proxy.uri())
        daemon = self.start()
        wait_states(1)
        for connects in (2, 3, 4):
            proxy.cut()
            daemon.wait_out(f"published {connects}\n")
            if connects == 2:
                wait_states(2)
        daemon.wait_err("live values pause")
        wait_states(4)
        failures = daemon.err().count("next try in")
        proxy.close_door()
        proxy.cut()
        daemon.wait_err("next try in", failures + 3)
        proxy.open_door()
        wait_states(5)

    def test_relay_sends_the_outbox_after_a_fallback(self):
        self.prepare()
        self.assertEqual(self.start().end(), 0)
        self.database().put("left", topic="acme/M42/left")
        config = Path(self.folder, "meter.ini")
        config.write_text(
            config.read_text("utf-8").partition("[consumer")[0], "utf-8")
        subprocess.run([rig.COMMAND, "relay", "--once", "--config", config],
                       cwd=self.folder, check=True, timeout=rig.WAIT_S)
        rig.wait_for(lambda: self.received("left") == ["left"], "the message")


if __name__ == "__main__":
    rig.need("make", "pkg-config", "sqlite3", "mosquitto_sub", rig.MOSQUITTO)
    rig.main()
