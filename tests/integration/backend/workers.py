# SPDX-License-Identifier: MIT
"""A base class for tests that run back-end workers with PostgreSQL, and with
mosquitto at its default limits."""
import json
import os
import socket
from pathlib import Path
from unittest import mock

import backend
import psycopg
import rig
import samples
import services
import test_command
from mqttwire import packet, text, varint

HANDLERS = """
import os, time
def store(db, message):
    if message.payload.startswith(b"sleep"):
        open("sleeping", "w").close()
        time.sleep(float(message.payload[5:]))
    if message.payload == b"query":
        db.execute("SELECT pg_sleep(600)")
    db.execute("SELECT * FROM effect LIMIT 1")
    db.execute("INSERT INTO effect(id) VALUES (%s)", [message.id])
def look(db, message):
    db.execute("INSERT INTO effect"
               " SELECT count(*) FROM pg_prepared_statements")
def share(db, message):
    db.execute("UPDATE total SET n = n + 1 WHERE name = %s",
               [int(message.payload)])
    time.sleep(0.02)
    store(db, message)
"""
POOLER = """\
[databases]
postgres = host={folder} port=5432 user=app
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
server_round_robin = 1
server_lifetime = 1
server_login_retry = 1
"""


class Case(test_command.Case):
    def setUp(self):
        super().setUp()
        Path("app.py").write_text(HANDLERS)
        self.server = backend.empty_postgresql()
        self.url = self.server.url()
        self.mosquitto = self.keep(rig.DefaultBroker(self.folder))
        self.server.sql("CREATE TABLE effect(id text)")
        self.seq = 0

    def worker(self, *words, url=None, uri=None, shared=True, **options):
        """On PostgreSQL, the worker is shared unless `words` has --alone or
        `shared` is false."""
        url = url or self.url
        with mock.patch.dict(os.environ, POSTBAG_BACKEND_SHARED=str(
                int(shared and "://" in url))):
            return self.start("run", uri or self.mosquitto.uri(), "--db", url,
                              *words, **options)

    def pooler(self):
        """Starts pgbouncer in transaction mode, and returns its URL."""
        rig.need("pgbouncer")
        port = rig.free_port()
        Path("pooler.ini").write_text(
            POOLER.format(folder=self.server.log.parent, port=port))
        user = ["--user=nobody"] if os.geteuid() == 0 else []
        self.keep(rig.Process(self.folder, "pooler", [
            services.find("pgbouncer"), *user, "pooler.ini"
        ])).wait_err("process up")
        return f"postgresql://app@127.0.0.1:{port}/postgres"

    def value(self, sql):
        with psycopg.connect(self.url) as db:
            return db.execute(sql).fetchone()[0]

    def count(self, source):
        return self.value(f"SELECT count(*) FROM {source}")

    def wait_count(self, source, count):
        rig.wait_for(lambda: self.count(source) >= count,
                     f"{count} rows of {source}", interval=0.05)
        self.assertEqual(self.count(source), count)

    def feed(self, *payloads, subtopic="data/level"):
        """Publishes each payload as a message of the gateway named "a", with a
        new message id."""
        first, self.seq = self.seq + 1, self.seq + len(payloads)
        self.send(*(samples.message(seq, payload.encode(), subtopic=subtopic)
                    for seq, payload in enumerate(payloads, first)))

    def send(self, *publishes):
        packets = [packet(1, 0, text("MQTT") + b"\5\2\0\0\0" + text("feed"))]
        for number, each in enumerate(publishes, 1):
            user = b"".join(b"\x26" + text(name) + text(value)
                            for name, value in each.properties.items())
            packets.append(packet(
                3, 2 | each.retained,
                text(each.topic) + number.to_bytes(2, "big")
                + varint(len(user)) + user + each.payload))
        with socket.create_connection(("127.0.0.1", self.mosquitto.port)) \
                as link, link.makefile("rb") as replies:
            for each in packets:
                link.sendall(each)
                replies.read(replies.read(2)[1])

    def workers(self):
        return json.loads(
            self.call("status", "--workers", "-ojson", "--db", self.url))

    def wait_confirmed(self, count):
        def settled():
            status, = json.loads(self.call(
                "status", "a.db", "--run-dir=.", "-o", "json",
                program=[rig.COMMAND]))["destinations"]
            return (status["delivered"], status["unconfirmed"]) == (count, 0)
        rig.wait_for(settled, "all is confirmed", interval=0.1)
