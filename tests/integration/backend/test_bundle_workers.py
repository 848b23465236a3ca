# SPDX-License-Identifier: MIT
"""Real workers get bundles through mosquitto, and say in their answers what
all of them can do with bundles."""
import json
import sqlite3
import uuid
from contextlib import closing

import backend  # noqa: F401
import git_history
import rig
import workers
from receiver import Receiver
from samples import question
from test_bundles import bundled, keyed, row, single
from test_command import PROGRAM


class Workers(workers.Case):
    def setUp(self):
        super().setUp()
        self.answers = self.subscriber(self.mosquitto,
                                       topic="gw/a/receipts/answer")
        self.asked = 0

    def ask(self, *ranges):
        """Returns `have` and `bundles` of the first answer."""
        self.asked += 1
        nonce = str(self.asked)
        self.send(question(*ranges, nonce=nonce, bundles=1))

        def answer():
            given = (json.loads(each.payload)
                     for each in self.answers.messages())
            return next((each for each in given if each["nonce"] == nonce), {})
        rig.wait_for(answer, "an answer")
        return answer()["have"], answer().get("bundles", 0)

    def test_every_kind_of_worker_applies_a_bundle_once(self):
        self.worker(shared=False)
        self.worker("--observe", "--name=watch", url="observer.db")
        receiver = self.enterContext(Receiver())
        self.start("push", receiver.url, "--db", self.url, until="is active")
        self.assertEqual(self.ask(), ([], 2))
        self.worker("--consumer=other", "--handler=app:store")
        self.assertEqual(self.ask(), ([], 1))

        rows = keyed(1, 0), keyed(2, 1), row(3, "other", b"7")
        self.send(bundled(*rows), bundled(*rows))
        self.assertEqual(self.ask([1, 3]), ([[1, 3]], 1))
        self.assertEqual(self.count("postbag_message"), 3)
        self.assertEqual(self.count("effect"), 3)
        rig.wait_for(lambda: len(receiver.accepted) == 3, "three events")
        self.assertEqual(
            {(uuid.UUID(each["id"]).int, each["topic"])
             for each in receiver.accepted},
            {(each.seq, each.topic) for each in rows})
        with closing(sqlite3.connect("observer.db")) as db:
            rig.wait_for(lambda: db.execute(
                "SELECT count(*) FROM postbag_message").fetchone() == (3,),
                "the observer's rows")

    def test_consumer_on_0_13_0_stops_bundles_and_loses_nothing(self):
        git_history.extract("0.13.0", "old", "port/backend")
        self.worker("--consumer=new", "--handler=app:store", shared=False)
        old = self.worker(shared=False, program=("env", "-C", "old", *PROGRAM))
        self.send(bundled(row(1), row(2)))
        self.wait_count("postbag_dead", 1)
        self.assertEqual(self.ask([1, 2]), ([], 0))
        self.send(single(row(1)))
        self.wait_count("postbag_message", 1)

        old.end()
        self.worker(shared=False)
        self.call("dead", "retry", "--all", "--db", self.url)
        self.wait_count("postbag_message", 2)
        self.assertEqual(self.ask([1, 2]), ([[1, 2]], 2))
        self.assertEqual(self.count("effect"), 2)
        self.assertEqual(self.count("postbag_dead"), 0)


if __name__ == "__main__":
    rig.main()
