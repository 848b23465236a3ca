# SPDX-License-Identifier: MIT
# ctest: Short
# ctest: Short NAME=backend_worker_paho2 VIA=with_paho2.py
# ctest: Long prove NAME=backend_worker_long
"""Tests postbag-backend's workers with other workers, with slow handlers, and
with brokers that set limits."""
import contextlib
import os
import random
import re
import shutil
import signal
import socket
import sqlite3
import sys
import time
from pathlib import Path

import backend  # noqa: F401
import git_history
import psycopg
import rig
import workers
from postbag_backend.mqtt.broker import CAN_DELAY_ACKS

STORE = "--handler=app:store"
RECEIPTS = "receipt_topic = gw/a/receipts\nreceipt_s = 1"
# A stop has only a few seconds. On a busy CPU, a statement for each message
# would use them up.
NOTES = """
def note(db, message):
    with open("noted", "ab") as file:
        file.write(message.payload)
"""
FORKS = """
import concurrent.futures, multiprocessing, os, time
from pathlib import Path
def pool(db, message):
    child = multiprocessing.Process(target=time.sleep, args=[20])
    child.start()
    child.terminate()  # before the child has begun
    child.join()
    with multiprocessing.Pool(2) as children:
        children.map(abs, [1, 2])
def work():
    Path("new").write_text(str(os.getpid()))
    Path("new").rename("child")
    time.sleep(20)
def executor(db, message):
    with concurrent.futures.ProcessPoolExecutor(1) as children:
        children.submit(work).result()
"""


class Short(workers.Case):
    def test_shared_subscription_worker_finishes_its_backlog_on_sigterm(self):
        # The backlog must be too large for one commit. With paho-mqtt 1.6,
        # which cannot delay PUBACKs, the worker commits each message alone, so
        # fewer messages suffice.
        count = 600 if CAN_DELAY_ACKS else 100
        Path("notes.py").write_text(NOTES)
        worker = self.worker("--handler=notes:note")
        worker.pause()
        self.feed(*"x" * count)
        worker.signal(signal.SIGTERM)
        worker.resume()
        self.assertEqual(worker.popen.wait(rig.WAIT_S), 0)
        self.assertEqual(self.count("postbag_id"), count, worker.err())
        self.assertEqual(Path("noted").read_text(), "x" * count)
        self.assertEqual([each["state"] for each in self.workers()],
                         ["absent"])

    def test_handler_can_terminate_its_forked_children(self):
        Path("forks.py").write_text(FORKS)
        worker = self.worker("--handler=forks:pool", "--handler-timeout=10")
        self.feed(*"xxx")
        self.wait_count("postbag_id", 3)
        self.assertEqual(self.count("postbag_postponed"), 0)
        self.assertEqual(self.count("postbag_dead"), 0)
        self.assertEqual(worker.end(), 0)

    def test_stop_that_ends_a_child_of_the_handler_postpones_its_message(self):
        Path("forks.py").write_text(FORKS)
        worker = self.worker("--handler=forks:executor")
        self.feed("x")
        rig.wait_for(Path("child").exists, "the child runs")
        worker.signal(signal.SIGTERM)  # systemd signals each process
        os.kill(int(Path("child").read_text()), signal.SIGTERM)
        self.assertEqual(worker.popen.wait(rig.WAIT_S), 0)
        self.assertEqual(self.count("postbag_dead"), 0)
        self.assertEqual(self.count("postbag_postponed"), 1)

    def test_two_back_ends_each_get_all_messages_and_warn_of_each_other(self):
        first = self.worker("--alone")
        second = self.worker(url="backend.db")
        self.relay("a", self.mosquitto.uri(), [b"x"] * 20, RECEIPTS)
        self.wait_count("postbag_message", 20)
        self.rows(20, "SELECT 1 FROM postbag_message")
        for each in first, second:
            each.wait_err("another back end")

    def test_workers_of_two_databases_each_get_every_message(self):
        self.server.sql("CREATE SCHEMA staging")
        self.addCleanup(self.server.sql, "SET client_min_messages = warning;"
                        "DROP SCHEMA staging CASCADE")
        self.worker()
        staging = self.worker(
            url=self.url + "&options=-csearch_path%3Dstaging")
        self.feed(*"x" * 20)
        self.wait_count("postbag_message", 20)
        self.wait_count("staging.postbag_message", 20)
        staging.end()

    def test_commands_in_flight_never_exceed_the_broker_receive_maximum(self):
        mock = self.fake_broker("recvmax=10", "hold=1")
        self.worker("--alone", uri=mock.uri())
        mock.tell("publish gw/a/data x")
        self.server.sql(
            "INSERT INTO postbag_command(gateway, name, key, expires_ms)"
            " SELECT 'a', n, n, date_part('epoch', now()) * 1000 + 99000"
            " FROM generate_series(1, 16) AS n")
        mock.wait_log("< PUBLISH", 10)
        mock.tell("set hold=")
        mock.wait_log("< PUBLISH", 16)
        self.assertEqual(
            max(map(int, re.findall(r"inflight=(\d+)", mock.log()))), 10)
        self.assertEqual(len(re.findall(r" 0x02=\d\d\b", mock.log())), 16)

    def test_send_subcommand_passes_key_version_and_headers_to_a_gateway(self):
        self.worker(url="backend.db")
        self.relay("a", self.mosquitto.uri(), []).wait_err("subscribed")
        send = "send", "a", "echo", "--id=1", "--header=correlationid=a=b"
        self.call(*send, "--key-version=7", "--wait")
        self.assertEqual(self.rows(1, "SELECT attributes->>'correlationid'"
                                   " FROM postbag_message"), [("a=b",)])
        self.assertEqual(self.call("a.db", "SELECT key_version FROM inbox",
                                   program=["sqlite3"]), "7\n")
        self.assertIn("different", self.call(*send, "--key-version=8", code=1))
        self.assertIn("reserved", self.call(*send, "--header=id=2", code=1))


class Long(workers.Case):
    def test_consumers_and_an_observer_each_get_every_message(self):
        started = [self.worker(STORE, "--consumer=a"),
                   self.worker(STORE, "--consumer=b", "--alone")]
        self.worker("--observe", url="backend.db")
        self.relay("a", self.mosquitto.uri(), [b"x"] * 300, RECEIPTS)
        for count in 200, 400, 600:
            rig.wait_for(lambda: self.count("effect") >= count,
                         f"{count} effects", interval=0.5)
        self.wait_confirmed(300)
        self.assertEqual(self.count("effect"), 600)
        self.rows(300, "SELECT 1 FROM postbag_message")
        for each in started:
            self.assertEqual(each.end(), 0)
            self.assertNotIn("another back end", each.err())

    def test_message_is_postponed_if_its_database_session_times_out(self):
        self.worker(STORE, "--alone", url=self.url + "&options="
                    "-cidle_in_transaction_session_timeout%3D500")
        self.feed("sleep 0.8", *"x" * 49)
        self.wait_count("effect", 49)
        self.assertEqual(self.count("postbag_dead"), 0)
        self.assertEqual(self.count("postbag_postponed"), 1)

    def test_a_handler_that_hangs_is_interrupted(self):
        self.worker(STORE, "--alone", "--handler-timeout=0.5")
        self.feed("sleep 600", "query", "x")
        self.wait_count("effect", 1)
        self.assertEqual(self.count("postbag_postponed"), 2)

    def test_worker_keeps_pinging_the_broker_during_a_slow_handler(self):
        mock = self.fake_broker("keepalive=1")
        worker = self.worker(STORE, "--alone", uri=mock.uri())
        mock.tell("publish gw/a/data sleep600")
        rig.wait_for(Path("sleeping").exists, "the handler runs")
        mock.wait_log("PINGREQ", mock.log().count("PINGREQ") + 3)
        worker.signal(signal.SIGTERM)
        self.assertEqual(worker.popen.wait(15), 0)
        self.assertNotIn("< PUBACK", mock.log())

    def test_second_sigterm_ends_a_stopping_worker_at_once(self):
        worker = self.worker(STORE, "--alone")
        self.feed("sleep 600")
        rig.wait_for(Path("sleeping").exists, "the handler runs")
        rig.wait_for(
            lambda: worker.signal(signal.SIGTERM) or not worker.is_running(),
            "it ends before the deadline of a stop", 5, interval=0.5)
        self.assertEqual(worker.popen.wait(), 0)

    def test_each_message_is_applied_once_although_handlers_deadlock(self):
        """Makes the handlers of several workers deadlock. Each worker handles
        many messages in one transaction, and such a transaction lasts longer
        than PostgreSQL's deadlock_timeout. So the workers would abort each
        other for ever if they simply repeated the whole transaction."""
        self.server.sql("CREATE TABLE total AS SELECT 0 AS n, name"
                        " FROM generate_series(0, 999) AS name")
        self.call("init", "--db", self.url)
        # Create the gateway's row now. Otherwise the first worker would insert
        # it, and the other workers would wait for that row instead of
        # deadlocking.
        self.server.sql("INSERT INTO postbag_gateway(name) VALUES ('a')")
        started = [self.worker("--handler=app:share") for _ in range(3)]
        for each in started:
            each.pause()
        names = random.Random(1).choices(range(1000), k=900)
        self.feed(*map(str, names))
        for each in started:
            each.resume()
        for count in 1, 300, 600:
            rig.wait_for(lambda: self.count("effect") >= count,
                         f"{count} effects", interval=0.2)
        self.wait_count("effect", 900)
        self.assertEqual(
            self.value("SELECT array_agg(n ORDER BY name) FROM total"),
            [names.count(name) for name in range(1000)])
        self.assertEqual(self.count("postbag_dead"), 0)

    def test_worker_sends_a_command_before_it_finishes_a_slow_backlog(self):
        worker = self.worker(STORE, "--alone")
        worker.pause()
        self.feed(*["sleep 0.25"] * 480)
        worker.resume()
        rig.wait_for(Path("sleeping").exists, "the handler runs")
        self.call("send", "a", "echo", "--db", self.url)
        self.mosquitto.wait_err("'gw/a/cmd/echo'")
        self.assertLess(self.count("effect"), 100)

    def test_locked_table_stalls_the_worker_but_makes_no_message_dead(self):
        self.worker(STORE, "--alone")
        self.feed(*"x" * 20)
        self.wait_count("effect", 20)
        with psycopg.connect(self.url) as migration:
            migration.execute("ALTER TABLE effect ADD more text")
            self.feed(*"x" * 20)
            rig.wait_for(lambda: "lock timeout" in str(self.workers()),
                         "the stall is listed")
        self.wait_count("effect", 40)
        rig.wait_for(lambda: self.workers()[0]["state"] == "running",
                     "the stall has ended")
        self.assertEqual(self.count("postbag_dead"), 0)

    def test_workers_store_every_message_through_pgbouncer(self):
        url = self.pooler()
        for _ in range(3):
            self.worker(STORE, url=url)
        log = len(self.server.output())
        for turn in range(1, 11):
            self.feed(*"x" * 50)
            self.wait_count("effect", 50 * turn)
        self.assertNotIn("ERROR", self.server.output()[log:])

    def test_worker_uses_no_prepared_statements_through_pgbouncer(self):
        worker = self.worker("--handler=app:look", "--alone",
                             url=self.pooler())
        worker.pause()
        self.feed(*"x" * 50)
        worker.resume()
        self.wait_count("effect", 50)
        self.assertEqual(self.count("effect WHERE id <> '0'"), 0)

    def test_the_worker_falls_back_to_a_second_broker_on_websockets(self):
        port = rig.free_port()
        self.mosquitto = self.keep(rig.DefaultBroker(self.folder, "ws", (
            f"listener {port} 127.0.0.1", "protocol websockets",
            "socket_domain ipv4")))
        self.worker("--alone",
                    uri=f"{rig.nowhere()},ws://127.0.0.1:{port}/mqtt")
        self.feed("x", "x" * 50000)
        self.wait_count("postbag_message", 2)

    def test_worker_receives_messages_over_websockets_with_tls(self):
        self.call(program=["sh", f"{rig.HERE}/certificates.sh"])
        port = rig.free_port()
        self.mosquitto = self.keep(rig.DefaultBroker(self.folder, "wss", (
            f"listener {port} 127.0.0.1", "protocol websockets",
            "socket_domain ipv4", "certfile server.pem",
            "keyfile server.key")))
        self.worker("--alone", "--ca-file=ca.pem",
                    uri=f"wss://localhost:{port}/mqtt")
        self.feed("x", "x" * 50000)
        self.wait_count("postbag_message", 2)

    def test_broker_does_not_send_a_packet_larger_than_max_packet(self):
        self.worker("--alone", "--max-packet=100000")
        self.feed("x" * 200000, "x")
        self.wait_count("postbag_message WHERE payload = 'x'", 1)
        self.assertEqual(self.count("postbag_message"), 1)

    def test_worker_logs_that_the_broker_lacks_shared_subscriptions(self):
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        server.settimeout(rig.WAIT_S)
        worker = self.worker(
            uri=f"mqtt://127.0.0.1:{server.getsockname()[1]}", until="")
        link = self.enterContext(server.accept()[0])
        # This CONNACK says that shared subscriptions are not available.
        link.sendall(b"\x20\5\0\0\2\x2a\0")
        worker.wait_err("no shared subscriptions")

    def test_the_log_names_the_database_without_its_password(self):
        log = self.worker(url=self.url + "&password=4711-secret").err()
        self.assertIn("dbname=postgres", log)
        self.assertNotIn("4711-secret", log)

    def test_two_workers_with_one_client_id_log_a_warning(self):
        first = self.worker("--alone")
        self.worker("--alone")
        first.wait_err("another worker may have the client id")

    def test_a_broker_that_dies_again_is_not_taken_for_another_worker(self):
        worker = self.worker("--alone")
        self.mosquitto.kill()
        worker.wait_err("Connection refused")
        self.mosquitto.restart()
        worker.wait_err("subscribed", 2)
        self.mosquitto.kill()
        worker.wait_err("Connection refused", 2)
        self.assertNotIn("another worker", worker.err())

    def test_status_reports_confirmed_messages_lost_by_a_restore(self):
        def put(count):
            with contextlib.closing(sqlite3.connect("a.db")) as db, db:
                db.executemany("INSERT INTO outbox(topic, payload)"
                               " VALUES ('gw/a/data', ?)", [[b"x"]] * count)

        worker = self.worker(url="backend.db")
        self.relay("a", self.mosquitto.uri(), [b"x"] * 5,
                   RECEIPTS + "\nhealth_interval_s = 5")
        self.wait_confirmed(5)
        self.call("backend.db", ".backup old.db", program=["sqlite3"])
        put(5)
        self.wait_confirmed(10)
        self.assertNotIn("lost_confirmed", self.call("status"))
        worker.end()
        self.call("backend.db", ".restore old.db", program=["sqlite3"])
        self.worker(url="backend.db")

        def is_reported():
            put(1)
            # The back end detects the loss from the relay's `floor`, the seq
            # up to which the relay needs no more receipts. Let the relay
            # become idle, so that it saves its `floor`.
            time.sleep(1.5)
            return "lost_confirmed" in self.call("status")
        rig.wait_for(is_reported, "the loss is reported")

    def test_upgrade_and_fallback_apply_each_message_once(self):
        def start_next():
            if len(running) == 1:
                running.append(self.worker(STORE))
            else:
                self.released_worker()

        running = [self.released_worker()]
        self.replace_during_traffic(running, start_next)

    def released_worker(self):
        git_history.extract(git_history.LAST, "old", "port/backend")
        shutil.copy("app.py", "old")
        if self.starts == 0:
            rig.init_backend(self.url, sys.executable, "old")
        self.starts += 1
        worker = self.keep(rig.Process(self.folder, f"old{self.starts}", [
            sys.executable, "-m", "postbag_backend", "run", STORE, "--shared",
            "--db", self.url, self.mosquitto.uri()], cwd="old"))
        worker.wait_err("subscribed")
        return worker

    def replace_during_traffic(self, running, start_next):
        """Replaces the workers in `running` one by one while a relay sends.
        Each is ended after it has worked beside its successor, which
        start_next() starts."""
        self.relay("a", self.mosquitto.uri(), [b"sleep 0.01"] * 600,
                   RECEIPTS + "\nreceipt_window = 20")
        for each in running:
            start_next()
            before = self.count("effect")
            rig.wait_for(lambda: self.count("effect") >= min(before + 50, 600),
                         "both releases work")
            self.assertEqual(each.end(), 0)
        for count in range(200, 600, 100):
            rig.wait_for(lambda count=count: self.count("effect") >= count,
                         "the last worker makes progress", interval=0.1)
        self.wait_confirmed(600)
        self.assertEqual(self.value(
            "SELECT ARRAY[count(*), count(DISTINCT id)] FROM effect"),
            [600, 600])
        self.assertEqual(self.count("postbag_gap WHERE lost"), 0)


if __name__ == "__main__":
    rig.main()
