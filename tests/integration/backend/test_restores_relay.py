# SPDX-License-Identifier: MIT
# ctest: Sqlite
# ctest: Failover NAME=backend_failover
# ctest: Verdicts prove NAME=backend_verdicts
# ctest: Postgresql prove NAME=backend_restores_relay_postgresql
"""Tests `recover` with mosquitto and real relays."""
import contextlib
import json
import shutil
import signal
import sqlite3
import subprocess
import time
from pathlib import Path

import backend
import pages
import rig
import services
import test_settings
from test_command import GATEWAY
from test_remote_relay import SECTION

OPTIONS = """receipt_topic = gw/{name}/receipts
receipt_s = 1
receipt_window = 16
ack_delay_ms = 50
health_interval_s = 5
keep_s = 7d"""
DROPPED = "SELECT sum(dropped) FROM outbox_cursor"
PUMP = """
[consumer pump]
filter = gw/{name}/cmd/pump
identity = id
reply_priority = 1
exec = tee -a pumped
"""
HANDLER = """
import sqlite3
def pump(db, message):
    if message.topic.endswith("/data"):
        mark = "?" if isinstance(db, sqlite3.Connection) else "%s"
        db.execute("INSERT INTO postbag_command(id, gateway, name, payload)"
                   f" VALUES ({mark}, {mark}, 'pump', {mark})"
                   " ON CONFLICT (id) DO NOTHING",
                   (f"{message.gateway}/{message.id}", message.gateway, b"x"))
"""
# `late` stands for `in_time` after the deadline of its commands has passed.
REFUNDS = """
import sqlite3
def in_time(db, message, expires_ms=None):
    def run(sql, *values):
        is_sqlite = isinstance(db, sqlite3.Connection)
        db.execute(sql if is_sqlite else sql.replace("?", "%s"), values)
    if "causationid" in message.attributes:
        run("INSERT INTO reply VALUES (?)", message.attributes["causationid"])
    else:
        run("INSERT INTO postbag_command(id, gateway, name, payload,"
            " expires_ms) VALUES (?, ?, 'pump', ?, ?)"
            " ON CONFLICT (id) DO NOTHING",
            message.payload.decode(), message.gateway, b"x", expires_ms)
def late(db, message):
    in_time(db, message, expires_ms=1)
"""


class Board:
    def __init__(self, test, name, command=rig.COMMAND, options=OPTIONS):
        self.test, self.name, self.command = test, name, command
        self.folder = Path(f"board{len(test.boards)}").resolve()
        self.folder.mkdir()
        self.readings = []
        test.boards.append(self)
        (self.folder / "ini").write_text(GATEWAY.format(
            name=name, uri=test.mosquitto.uri(),
            options=options.format(name=name),
            mqtt=(SECTION + PUMP).format(name=name)))
        self.call("init")
        self.start()

    def call(self, *words):
        return subprocess.check_output(
            [self.command, *words, "--config=ini"], cwd=self.folder)

    def start(self):
        self.relay = self.test.keep(rig.Process(self.folder, "relay", [
            self.command, "relay", "--config=ini"], cwd=self.folder))

    def sql(self, text, *values):
        with contextlib.closing(sqlite3.connect(
                self.folder / f"{self.name}.db",
                timeout=rig.WAIT_S)) as db, db:
            return [value for value, in db.execute(text, values)]

    def put(self, count):
        new = [f"{self.folder.name} {len(self.readings) + n}"
               for n in range(count)]
        self.readings += new
        self.sql("INSERT INTO outbox(topic, payload) SELECT ?, value FROM"
                 " json_each(?)", f"gw/{self.name}/data", json.dumps(new))

    def purge(self):
        """Returns whether the first 30 messages are deleted."""
        self.call("purge", "--yes")
        return not self.sql("SELECT seq FROM outbox WHERE seq <= 30")

    def is_confirmed(self):
        status, = json.loads(self.call("status", "-o", "json"))["destinations"]
        return status["pending"] + status["unconfirmed"] <= status["held"]


class Case(test_settings.Case):
    def setUp(self):
        super().setUp()
        self.boards = []

    def send(self, count, *boards):
        for board in boards:
            board.put(count)
        for board in boards:
            rig.wait_for(board.is_confirmed, board.name, interval=0.1)

    def back_up(self):
        if self.place == self.url:
            self.call(self.url, "-Fc", "-fdump",
                      program=[services.find("pg_dump")])
        else:
            self.call(self.place, ".backup dump", program=["sqlite3"])

    def restore(self):
        self.db.close()
        if self.place == self.url:
            backend.empty_postgresql()
            self.call("-d", self.url, "-npublic", "dump",
                      program=[services.find("pg_restore")])
        else:
            self.call(self.place, ".restore dump", program=["sqlite3"])

    def losses(self):
        return {row["gateway"]: problem
                for row in json.loads(self.result("status", "-ojson").stdout)
                for problem in row["problems"]
                if problem in ("lost_confirmed", "may_lack")}

    def recover(self, flag, code):
        done = self.result("recover", flag)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout

    def assert_stored(self, lost=()):
        self.assertCountEqual(
            [text.decode() for text, in self.sql(
                "SELECT payload FROM postbag_message")],
            [each for board in self.boards for each in board.readings
             if each not in lost])


class Sqlite(Case):
    def test_six_kinds_of_boards_recover(self):
        worker = self.run_worker()
        ordinary, restarted, replaced, asleep = (
            Board(self, name)
            for name in ("ordinary", "restarted", "replaced", "asleep"))
        purged = Board(self, "purged")
        self.send(20, *self.boards)
        self.back_up()
        replaced.relay.end()
        self.send(30, ordinary, restarted, asleep, purged,
                  Board(self, "replaced"), new := Board(self, "new"))
        self.send(220, purged)  # A purge leaves the newest rows.
        rig.wait_for(purged.purge, "the purge", interval=0.1)
        self.send(10, purged)
        worker.end()
        for board in restarted, asleep, new, purged:
            board.relay.end()
        kept = purged.sql("SELECT payload || '' FROM outbox")
        self.restore()
        self.run_worker()
        restarted.start()
        purged.start()
        self.send(1, restarted)
        rig.wait_for(lambda: self.losses() == {"restarted": "lost_confirmed"},
                     "the loss is reported")
        self.assertEqual(self.sql("SELECT id FROM postbag_request"), [])

        self.assertIn("asleep is away", self.recover("--timeout=1", 6))
        asleep.start()
        new.start()
        self.wait_rows("postbag_presence WHERE online", 6)
        self.assertRegex(self.recover("--wait", 3), "purged: .*lost for good")
        self.assert_stored(lost=purged.readings[20:-len(kept)])
        self.assertEqual(self.losses(), {"purged": "lost_confirmed"})
        self.recover("--dismiss=purged", 0)
        self.assertIn("replaced was replaced", self.recover("--wait", 3))
        self.recover("--dismiss=replaced", 0)
        self.recover("--wait", 0)
        self.wait_rows("postbag_request WHERE name = 'resend'", 6)

    def test_question_of_doctor_does_not_look_like_an_earlier_board(self):
        board = Board(self, "a")
        board.relay.end()
        worker = self.run_worker()
        self.assertIn(b"the back end answers", subprocess.run(
            [rig.COMMAND, "doctor", "--end-to-end", "--config=ini"],
            cwd=board.folder, stdout=subprocess.PIPE, timeout=rig.WAIT_S,
            check=False).stdout)
        self.back_up()
        board.start()
        self.send(2, board)
        worker.end()
        self.restore()
        self.run_worker()
        self.recover("--wait", 0)
        self.assert_stored()

    def test_command_of_a_handler_runs_once_across_recover(self):
        Path("app.py").write_text(HANDLER)
        worker = self.run_worker("--handler=app:pump")
        board = Board(self, "a")
        answered = "postbag_command WHERE state = 'answered'"
        self.send(1, board)
        self.wait_rows(answered)
        self.back_up()
        self.send(2, board)
        self.wait_rows(answered, 3)
        self.send(0, board)
        worker.end()
        self.restore()
        self.wait_rows("postbag_command")
        for _ in range(2):
            worker = self.run_worker("--handler=app:pump")
            self.recover("--wait", 0)
            self.wait_rows(answered, 3)
            self.send(0, board)
            worker.end()
        self.assertEqual((board.folder / "pumped").read_text(), "xxx")
        self.wait_rows("postbag_request WHERE name = 'resend'")

    def test_stored_replies_show_which_expired_commands_have_run(self):
        """After a restore, a reply can arrive before the handler has inserted
        its command again. The manual therefore refunds by stored replies."""
        Path("app.py").write_text(REFUNDS)
        worker = self.run_worker("--handler=app:in_time")
        self.sql("CREATE TABLE reply(command text)")
        board = Board(self, "a")
        self.send(1, board)
        self.wait_rows("reply")
        self.back_up()
        self.send(2, board)
        self.wait_rows("reply", 3)
        self.send(0, board)
        worker.end()
        board.put(1)
        self.restore()
        self.run_worker("--handler=app:late")
        self.recover("--wait", 0)
        self.assertCountEqual(self.sql("SELECT command FROM reply"),
                              [(each,) for each in board.readings[:3]])
        self.wait_rows("postbag_command WHERE state <> 'waiting'", 4)
        self.assertEqual(self.sql(
            "SELECT id FROM postbag_command WHERE state = 'expired'"
            " AND id NOT IN (SELECT command FROM reply)"),
            [(board.readings[3],)])
        self.assertEqual((board.folder / "pumped").read_text(), "xxx")

    def test_unsent_messages_during_a_failover_are_no_loss(self):
        Path("acl").write_text("topic readwrite gw/#\n")
        self.mosquitto = self.broker(lines=("acl_file acl",))
        worker = self.run_worker()
        board = Board(self, "a")
        self.send(1, board)
        worker.end()
        board.relay.end()
        for words in ("refused", "gw/a/t --ttl=1ms", "gw/a/t --coalesce=t"):
            for _ in range(2):
                board.call("put", *words.split(), "-m", "x")
        self.sql("DELETE FROM postbag_seal")
        self.run_worker()
        board.start()

        def is_explained():
            self.send(1, board)
            self.assertEqual(self.sql("SELECT * FROM postbag_gap"), [])
            return self.sql("SELECT 1 FROM postbag_mark WHERE floor > 7"
                            ) and not self.losses()
        rig.wait_for(is_explained, "the gap is explained", interval=0.5)


class Postgresql(Sqlite):
    def setUp(self):
        super().setUp()
        self.use(self.url)


class Verdicts(Case):
    def await_report(self, board):
        """Waits until a recovery would begin after the earlier messages."""
        now_ms = int(time.time() * 1000)

        def has_advanced():
            self.send(1, board)
            return self.sql("SELECT 1 FROM postbag_mark WHERE gateway ="
                            f" '{board.name}' AND report_ms > {now_ms}")
        rig.wait_for(has_advanced, "a health report", interval=0.5)

    def test_only_purged_messages_are_lost_for_good(self):
        worker = self.run_worker()
        options = OPTIONS.replace("keep_s = 7d", "keep_rows = 100")
        options = options.replace("window = 16", "window = 100")
        first, later, whole = (Board(self, name, options=options)
                               for name in ("first", "later", "whole"))
        self.send(300, later, whole)
        for board in self.boards:
            board.call("put", f"gw/{board.name}/alarm", "--priority=3", "-mx")
        for board in self.boards:
            self.await_report(board)
        self.back_up()
        for flag in "--ttl=2s", *["--coalesce=level"] * 3:
            whole.call("put", "gw/whole/level", flag, "-mx")
            self.send(1, whole)
        self.send(600, first, later)
        for board in first, later:
            rig.wait_for(lambda: not board.sql(
                "SELECT seq FROM outbox WHERE payload = ?",
                board.readings[-600]), "the purge", interval=0.1)
        worker.end()
        self.restore()
        self.run_worker()
        self.send(1, whole)
        rig.wait_for(lambda: self.losses().get("whole") == "lost_confirmed",
                     "the loss is reported")
        self.recover("--wait", 3)
        self.assertCountEqual(self.losses(), ["first", "later"])
        self.wait_rows("postbag_message WHERE topic = 'gw/whole/data'",
                       len(whole.readings))

    def skip_values(self, board):
        """While the broker stalls, newer values replace reserved ones. They
        form more ranges than one save can list, so most are summed up."""
        insert = ("INSERT INTO outbox(topic, payload, coalesce)"
                  f" SELECT 'gw/{board.name}/level', 'x', value"
                  " FROM json_each(?)")
        names = [f"level{n}" for n in range(40)]
        self.mosquitto.signal(signal.SIGSTOP)
        board.sql(insert, json.dumps(
            [None] * 200 + [each for name in names for each in (None, name)]))
        rig.wait_for(lambda: board.sql(
            "SELECT 1 FROM outbox_cursor"
            " WHERE sent_hi >= (SELECT max(seq) FROM outbox)"), "reserved")
        board.sql(insert, json.dumps(names))
        self.mosquitto.signal(signal.SIGCONT)
        rig.wait_for(lambda: board.sql(DROPPED) == [40], "the drops")

    def test_drops_counted_twice_hide_a_loss_but_not_from_recover(self):
        """Each board loses 3 readings to a restore, and has skipped 40 values.
        A restart before their receipts counts those values again."""
        worker = self.run_worker()
        options = pages.edited(OPTIONS + "\nwindow = 200\nack_batch = 1000",
                               receipt_window=1000, ack_delay_ms=2000)
        steady, restarted = (Board(self, name, options=options)
                             for name in ("steady", "restarted"))
        self.send(3, *self.boards)
        worker.end()
        for board in self.boards:
            self.skip_values(board)
        restarted.relay.end()
        worker = self.run_worker()
        self.wait_rows("postbag_message WHERE topic LIKE '%/level'", 2 * 280)
        self.await_report(steady)
        self.back_up()
        restarted.start()
        self.send(3, *self.boards)
        self.assertEqual(steady.sql(DROPPED), [40])
        self.assertGreaterEqual(restarted.sql(DROPPED)[0], 40 + 3)
        worker.end()
        self.restore()
        self.run_worker()

        def is_judged():
            self.send(1, *self.boards)
            return list(self.losses()) == ["steady"] and self.sql(
                "SELECT 1 FROM postbag_mark WHERE gateway = 'restarted'"
                " AND unsent > 40")
        rig.wait_for(is_judged, "the verdicts", interval=0.5)
        readings = "postbag_message WHERE topic = 'gw/restarted/data'"
        self.wait_rows(readings, len(restarted.readings) - 3)
        self.recover("--wait", 0)
        self.wait_rows(readings, len(restarted.readings))


class Failover(Case):
    def new_server(self):
        return services.Postgresql(self.enterContext(contextlib.ExitStack()),
                                   "--fsync=off")

    def copy_to_standby(self, primary, standby):
        """It gets no later changes, like a standby that lags."""
        data = standby.log.parent / "data"
        shutil.rmtree(data)
        subprocess.run(
            [services.find("pg_basebackup"), "-d", primary.url(), "-D", data,
             "--checkpoint=fast", "--no-sync"],
            check=True, cwd=data.parent, **standby.options)
        (data / "standby.signal").touch()
        standby.ready = "ready to accept read"
        standby.start()

    def test_standby_is_promoted_under_a_running_worker(self):
        primary, standby = self.new_server(), self.new_server()
        standby.stop()
        self.use(f"{primary.url()},{standby.log.parent}")
        worker = self.run_worker()
        lost, whole = Board(self, "lost"), Board(self, "whole")
        self.send(5, lost, whole)
        primary.stop_signal = signal.SIGINT  # an orderly stop
        self.db.close()
        primary.stop()
        primary.start()
        self.send(5, lost, whole)
        self.assertEqual(self.sql("TABLE postbag_break"), [])

        self.copy_to_standby(primary, standby)
        for words in ("status", "metrics", "messages lost", "commands",
                      "requests", "settings", "dead list"):
            self.call(*words.split(), "--db", standby.url())
        self.send(30, lost)
        self.db.close()
        primary.stop()
        worker.wait_err("read-only transaction")
        standby.sql("SELECT pg_promote()")
        self.send(1, lost, whole)
        self.assertEqual(list(self.losses()), ["lost"])
        self.recover("--wait", 0)
        self.assert_stored()
        self.assertEqual(len(self.sql("TABLE postbag_break")), 1)
        self.assertNotIn("cannot write", worker.err())


if __name__ == "__main__":
    rig.main()
