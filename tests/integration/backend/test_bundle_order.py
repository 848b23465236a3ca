# SPDX-License-Identifier: MIT
# ctest: Short
# ctest: BesideLastRelease prove NAME=backend_bundle_order_compared
"""With the file from `setup --metered`, no key is applied in worse order than
on release 0.13.0, even if the fleet has just got shared workers.

Shared workers keep a key in order only if they apply a packet within a round
trip. So that the machine's speed does not matter, a round trip here lasts
until they have applied 100 of the packet's messages, a full batch of 0.13.0.
"""
import collections
import configparser
import contextlib
import json
import os
from pathlib import Path

import backend
import faultproxy
import git_history
import mqttwire
import psycopg
import rig
import test_command
from test_command import PROGRAM
from test_key_order_random import read

TRIP_MESSAGES = 100
# A worker needs several transactions for a full bundle.
HANDLER = """
import json, time
def store(db, message):
    time.sleep(0.003)
    db.execute("INSERT INTO effect(key, n) VALUES (%s, %s)", [
        message.attributes["partitionkey"], json.loads(message.payload)["n"]])
"""
PUT = """INSERT INTO outbox(topic, key, payload)
    WITH RECURSIVE n(i) AS (VALUES (?1) UNION ALL
                            SELECT i + 1 FROM n WHERE i + 1 < ?2)
    SELECT printf('gw/a/%d/data', i % ?3), i % ?3 || '',
           json_object('lane', '', 'n', i) FROM n"""


class Link(faultproxy.Proxy):
    """Keeps each PUBACK of the broker until `release` lets it pass."""

    def __init__(self, port):
        self.awaited, self.held = {}, collections.deque()
        super().__init__(port)

    def from_client(self, link, first, body):
        if first >> 4 == mqttwire.CONNECT:
            link.version = body[6]
        if first >> 4 == mqttwire.PUBLISH:
            packet = read(link, first, body)
            self.count["bundles"] += packet.is_bundle
            self.awaited[link, packet.number] = {
                each.n for each in packet.messages[:TRIP_MESSAGES]}

    def from_broker(self, link, first, body):
        if first >> 4 == mqttwire.PUBACK:
            self.held.append((link, body, self.awaited.pop(
                (link, mqttwire.packet_id(first, body)))))
        return first >> 4 == mqttwire.PUBACK

    def release(self, applied):
        while self.held and self.held[0][2] <= applied:
            link, body, _ = self.held.popleft()
            link.down.put(mqttwire.packet(mqttwire.PUBACK, 0, body))


class Site:
    """A gateway, a broker and a back end, which has applied one message."""

    def __init__(self, case, name, command, program):
        self.case, self.name = case, name
        self.command, self.program = command, program
        self.url = backend.empty_postgresql().url()
        case.call("init", "--db", self.url, program=program)
        self.server = case.enterContext(
            psycopg.connect(self.url, autocommit=True))
        self.server.execute(
            "CREATE TABLE effect(place serial, key text, n int)")
        self.broker = case.keep(rig.DefaultBroker(case.folder, name))
        self.link = Link(self.broker.port)
        case.addCleanup(self.link.close)
        self.workers = [self.start_worker()]
        self.relay = self.start_relay()
        self.outbox = rig.Database(f"{name}.db")
        case.addCleanup(self.outbox.connection.close)
        self.count = 0
        self.deliver(1, keys=1)

    def start_worker(self, *words):
        return self.case.start("run", self.broker.uri(), "--db", self.url,
                               "--handler=app:store", *words,
                               program=self.program)

    def start_relay(self):
        path = f"{self.name}.ini"
        self.case.call("setup", self.link.uri(), "--offline", "--remote",
                       "--metered", "--name=a", f"--db={self.name}.db",
                       f"--config={path}", program=[self.command])
        config = configparser.ConfigParser(interpolation=None)
        config.read(path)
        config["postbag"].update(
            batch_wait_ms="100", receipt_s="1", ack_delay_ms="10", run_dir=".",
            start_jitter_ms="1", reconnect_base_ms="100")
        with open(path, "w", encoding="utf-8") as file:
            config.write(file)
        return self.case.keep(rig.Process(
            self.case.folder, f"{self.name}-relay",
            [self.command, "relay", "--config", path]))

    def get_shared_workers(self):
        """The gateway then connects again, with the single worker's answer.
        Of only two workers, one could get all questions and no bundle."""
        self.workers.pop().end()
        self.workers = [self.start_worker("--shared") for _ in range(3)]
        self.link.cut()
        rig.wait_for(
            lambda: self.relay.err().count("outbound link: connected") > 1,
            "a new connection")

    def applied(self):
        return self.server.execute(
            "SELECT key, n FROM effect ORDER BY place").fetchall()

    def deliver(self, count, keys):
        def missing():
            applied = {n for _, n in self.applied()}
            self.link.call(lambda: self.link.release(applied))
            return self.count - len(applied) or unconfirmed()

        def unconfirmed():
            status, = json.loads(self.case.call(
                "status", f"{self.name}.db", "--run-dir=.", "-ojson",
                program=[self.command]))["destinations"]
            return status["pending"] + status["unconfirmed"]

        self.outbox.run(PUT, self.count, self.count + count, keys)
        self.count += count
        rig.wait_long(lambda: not missing(), "all is confirmed", missing,
                      interval=0.05)
        self.case.assertEqual(self.link.errors, [])
        self.case.assertEqual(sorted(n for _, n in self.applied()),
                              list(range(self.count)))

    def late(self):
        """How many messages of each key were applied after a newer one."""
        newest, late = {}, collections.Counter()
        for key, n in self.applied():
            late[key] += n < newest.get(key, n)
            newest[key] = max(n, newest.get(key, n))
        return +late

    def close(self):
        for each in self.relay, *self.workers:
            each.end()
        self.server.close()


class Case(test_command.Case):
    def setUp(self):
        super().setUp()
        Path("app.py").write_text(HANDLER, "utf-8")

    def late_with_bundles(self, count, keys, is_shared=True):
        with contextlib.closing(Site(self, "new", rig.COMMAND,
                                     PROGRAM)) as site:
            late = self.late_at(site, count, keys, is_shared)
            self.assertGreater(site.link.count["bundles"], 2)
        return late

    def late_at(self, site, count, keys, is_shared):
        if is_shared:
            site.get_shared_workers()
        site.deliver(count, keys)
        return site.late()


class Short(Case):
    def test_new_shared_workers_apply_a_backlog_in_order(self):
        self.assertEqual(self.late_with_bundles(1100, keys=1), {})


class BesideLastRelease(Case):
    def compare(self, keys, is_shared=True, count=4000):
        last = git_history.LAST
        git_history.extract(last, "old", "port/backend")
        Path("old/app.py").write_text(HANDLER, "utf-8")
        command = os.environ.get("POSTBAG_RELEASE_COMMAND") or str(
            git_history.built(last, "postbag_cli") / "bin/postbag")
        with contextlib.closing(Site(
                self, "old", command, ("env", "-C", "old", *PROGRAM))) as site:
            before = self.late_at(site, count, keys, is_shared)
        late = self.late_with_bundles(count, keys, is_shared)
        print(f"late: {late.total()}, on {last}: {before.total()}", flush=True)
        self.assertEqual(late - before, {})

    def test_one_key_with_shared_workers(self):
        self.compare(keys=1)

    def test_fifty_keys_with_shared_workers(self):
        self.compare(keys=50)

    def test_three_keys_with_one_worker(self):
        self.compare(keys=3, is_shared=False)


if __name__ == "__main__":
    rig.main()
