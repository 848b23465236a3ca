# SPDX-License-Identifier: MIT
# ctest: gate
"""Tests a client library with the real relay and mosquitto.  The argument,
Python or Node, selects the client."""
import json
import os
import sqlite3
import time

import languages
import mqtt5
import pages
import rig
from node_tools import HERE, MODULES
from reader import Reader

GUIDE = pages.read("docs/guides/python.md")


class WithRelay:
    def setUp(self):
        super().setUp()
        self.server = self.broker()
        self.replies = self.subscriber(self.server, topic="res/#")
        self.sender = mqtt5.Client(self.server.port, "sender", topic="x/+")
        self.addCleanup(self.sender.close)

    def app(self, **options):
        self.db.run("CREATE TABLE effect(id)")
        return self.start(HERE / f"app{self.SUFFIX}", self.db_path,
                          json.dumps(options))

    def send(self, ids, topic="cmd/valve", **fields):
        for id in ids:
            self.sender.publish(topic, json.dumps({"id": id, **fields}),
                                "res/valve", id)
        self.sender.barrier()

    def assert_one_reply_each(self, ids):
        """Asserts one reply per command. Duplicates of a reply that have the
        same message id count as one."""
        def replies():
            return {(m.property("causationid"), m.id)
                    for m in self.replies.messages()}
        rig.wait_long(lambda: len(replies()) >= len(ids), "all replies",
                      replies, interval=0.05)
        self.assertCountEqual([id for id, _ in replies()], ids)

    def test_full_outbox_repeats_no_command_and_loses_no_reply(self):
        self.postbag("pause", self.db_path)
        self.relay(self.server, "max_rows = 100")
        with self.assertRaisesRegex(sqlite3.Error, "outbox is full"):
            for _ in range(101):
                self.db.put("filler")
        app = self.app()
        ids = [f"c{n}" for n in range(1000 if rig.FULL else 150)]
        self.send(ids)
        self.wait_done(len(ids))
        self.assertEqual(self.replies.messages(), [])
        self.postbag("resume", self.db_path)
        self.assert_one_reply_each(ids)
        self.assertEqual(app.out(), "".join(f"{id} 1\n" for id in ids))
        self.assertEqual(self.db.rows("SELECT id FROM effect"),
                         [(id,) for id in ids])

    def test_duplicate_commands_and_dead_commands_both_get_a_reply(self):
        relay = self.relay(self.server, "reply_dead = 1")
        self.app()

        def ask(id, payload, topic="res/valve"):
            self.publish(self.server, "cmd/valve", payload,
                         "-D", "publish", "user-property", "id", id,
                         "-D", "publish", "response-topic", topic,
                         "-D", "publish", "correlation-data", id)

        ask("c0", "ok", "elsewhere")
        relay.wait_err("reply_topics")
        for count, (id, payload) in enumerate(
                [("c1", "headers"), ("c1", "headers"), ("c2", "reject")], 1):
            ask(id, payload)
            rig.wait_for(lambda: len(self.replies.messages()) == count, id)
        first, again, dead = self.replies.messages()
        self.assertEqual(first.id, again.id)
        for reply in first, again:
            self.assertEqual(
                (reply.payload, reply.content_type, reply.correlation,
                 reply.property("status")), ("no", "text/plain", "c1", "404"))
        self.assertEqual((dead.correlation, dead.property("status")),
                         ("c2", "rejected"))
        self.assertEqual(dead.payload, "")
        self.assertIn(" reason:no such valve ", dead.properties)
        self.assertEqual(self.count("effect"), 2)
        finding = 'check="inbox"'
        self.assertNotIn(finding, self.postbag("metrics", self.db_path))
        ask("c3", "reject", "elsewhere")
        rig.wait_for(lambda: finding in self.postbag("metrics", self.db_path),
                     "a rejection without an answer is a problem")

    def test_bug_in_a_handler_is_a_problem_but_a_silent_rejection_is_not(self):
        self.relay(self.server, "reply_dead = 1")
        self.app()
        for count, payload in enumerate(("reject silently", "bad reply"), 1):
            self.publish(self.server, "cmd/valve", payload,
                         "-D", "publish", "user-property", "id", payload,
                         "-D", "publish", "response-topic", "res/valve")
            rig.wait_for(lambda: len(self.replies.messages()) == count,
                         payload)
            self.assertEqual(
                'check="inbox"' in self.postbag("metrics", self.db_path),
                payload == "bad reply")
        # A handler's changes are rolled back, so its work has never begun.
        self.assertEqual(
            [(reply.property("status"), "reason" in reply.properties)
             for reply in self.replies.messages()],
            [("rejected", False), ("failed", False)])

    def test_client_reports_a_consumer_name_unknown_to_the_relay(self):
        self.relay(self.server)
        self.app(consumer="vlave").wait_err(
            "unknown consumer vlave; the relay has: valve")

    def test_every_step_of_the_clients_guide_works(self):
        """The guide's `npm install` of better-sqlite3 is replaced, so that the
        test uses the copy that is already installed."""
        folder = os.path.join(self.folder, "guide")
        os.mkdir(folder)
        reader = Reader(folder, rig.COMMAND, {
            "npm install better-sqlite3": "echo {} >package.json",
        }, {"npm_config_offline": "true", "npm_config_audit": "false",
            "npm_config_legacy_peer_deps": "true",
            "npm_config_cache": f"{folder}/cache", "NODE_PATH": str(MODULES)})
        self.addCleanup(reader.close)
        reader.start_broker()
        steps = {
            ".py": ("Add the client", "Start the relay", "Send a message"),
            ".js": ("Start the relay", "The same in Node")}[self.SUFFIX]
        for heading in *steps, "Send it a command":
            reader.follow(pages.section(GUIDE, f"## {heading}"))

    def test_program_in_the_guide_applies_each_command_once_if_killed(self):
        program, _ = pages.blocks(GUIDE, self.SUFFIX[1:])
        self.assertLessEqual(program.count("\n"), 20)
        path = os.path.join(self.folder, "program" + self.SUFFIX)
        with open(path, "w", encoding="utf-8") as file:
            file.write(program)
        self.relay(self.server, "[consumer commands]", "filter = cmd/dose")
        self.server.wait_err("Sending SUBACK to gw1-commands\n", 2)
        events = self.subscriber(self.server, name="events", topic="gw/#")
        ids = []
        for kill in range(50 if rig.FULL else 5):
            done = self.count("inbox WHERE state = 'done'")
            ids += [f"c{kill}-{n}" for n in range(10)]
            self.send(ids[-10:], "cmd/dose", litres=1)
            app = self.start(path)
            rig.wait_for(
                lambda: self.count("inbox WHERE state = 'done'") > done,
                "a command is done", interval=0.001)
            time.sleep(self.random.uniform(0, 0.02))
            app.kill()
        self.start(path)
        self.wait_done(len(ids))
        self.assert_one_reply_each(ids)
        self.assertCountEqual(self.db.rows("SELECT command FROM dose"),
                              [(id,) for id in ids])
        rig.wait_for(lambda: len(set(events.ids())) == self.count("start"),
                     "one message for each start")


class Python(WithRelay, languages.Python, languages.Case):
    pass


class Node(WithRelay, languages.Node, languages.Case):
    pass


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "mosquitto_sub", "mosquitto_rr",
             "sqlite3", "stdbuf")
    rig.main()
