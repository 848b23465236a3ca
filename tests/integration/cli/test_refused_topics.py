# SPDX-License-Identifier: MIT
# ctest: prove
"""`status` and `check` say how many messages wait for which refused topic."""
import time
import unittest

from harness import RelayCase, wait_for

DENIED = "refused: not authorized (0x87)"
HANGS_UP = "refused: the broker hangs up on this topic"
SUSPECT = "suspect: the link died 3 times while it alone was in flight"
SCAN_ROWS = 20000


class RefusedTopics(RelayCase):
    def queue(self, topic, count, size=1, priority=0, dest="NULL"):
        self.sql("INSERT INTO outbox(topic, payload, priority, dest)"
                 " WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1"
                 f" FROM n WHERE i < {count}) SELECT '{topic}',"
                 f" zeroblob({size}), {priority}, {dest} FROM n")

    def hold(self, topic, error, state="retry", parked=True):
        """Puts a message on `topic` and marks it as held. Call this before any
        message is pending, because it moves the cursor past all of them."""
        self.put(topic, "x", "--key", topic.encode().hex()[:32])
        newest = "(SELECT max(seq) FROM outbox)"
        self.sql("INSERT INTO outbox_held(dest, seq, state, error, due_boot,"
                 " due_ms, id, topic, payload, key, priority, retain,"
                 f" created_ms) SELECT 'main', seq, '{state}',"
                 f" nullif('{error}', ''),"
                 f" iif({parked:d}, zeroblob(16), NULL),"
                 " 0, id, topic, payload, key, priority, retain, created_ms"
                 f" FROM outbox WHERE seq = {newest}",
                 f"UPDATE outbox_cursor SET acked = {newest},"
                 f" sent_hi = {newest}, settled_rows = {newest}"
                 " WHERE dest = 'main' AND lane = 0")

    def text(self):
        return self.ok("status", self.db, "--run-dir", self.run_dir)

    def check(self):
        return self.run_cli("check", self.db, "--run-dir", self.run_dir).out

    def counts(self):
        status = self.status()
        return (status["refused_waiting"], status["refused_at_least"],
                [(t["topic"], t["waiting"]) for t in status["refused_topics"]])

    def test_messages_on_a_refused_topic_are_counted_without_a_relay(self):
        self.hold("door", DENIED)
        self.hold("door", "", "behind", parked=False)
        self.hold("door", DENIED, "dead", parked=False)
        self.ok("dest", "add", self.db, "other")
        self.queue("door", 2990)
        self.queue("door", 8, priority=2)
        self.queue("door", 5, dest="'other'")
        self.queue("door/allowed", 7)
        self.sql("UPDATE outbox_cursor SET sent_hi = 50"
                 " WHERE dest = 'main' AND lane = 0")
        self.assertEqual(self.counts(), (3000, 0, [("door", 3000)]))
        self.assertIsNone(self.status()["next_probe_in_ms"])
        self.assertIn("\nREFUSED      3000 waiting on door: not authorized"
                      " (0x87)\n             message 1 blocks its key: if the"
                      " next probe fails although its topic is allowed, drop"
                      " it with postbag dead discard DB"
                      " --seq 1\nso far", self.text())
        finding = "wait for a retry: 3000, on door: not authorized (0x87)"
        self.assertIn(finding, self.check())
        self.assertIn(finding, self.run_cli("doctor", self.db).out)

    def test_nothing_is_shown_for_messages_that_were_not_refused(self):
        self.hold("requeued", DENIED, parked=False)
        self.queue("requeued", 3)
        self.assertEqual(self.counts(), (0, 0, []))
        self.assertNotIn("REFUSED", self.text())

    def test_suspect_and_later_messages_on_its_topic_count_as_refused(self):
        self.hold("door", SUSPECT)
        self.assertIn(f"1, on door: {SUSPECT}", self.check())
        self.hold("door", HANGS_UP)
        self.queue("door", 3)
        reason = HANGS_UP.removeprefix("refused: ")
        self.assertEqual(self.status()["refused_topics"],
                         [{"topic": "door", "waiting": 5, "reason": reason}])
        self.assertIn(f"5, on door: {reason}", self.check())

    def test_status_names_the_refused_topics_with_the_most_messages(self):
        sizes = {"a": 2, "b": 30, "c": 3, "d": 50, "e": 40}
        for topic in sizes:
            self.hold(topic, DENIED)
        for topic, size in sizes.items():
            self.queue(topic, size - 1)
        self.assertEqual(self.counts(),
                         (125, 0, [("d", 50), ("e", 40), ("b", 30)]))
        self.assertEqual(self.status()["refused_topic_count"], 5)
        self.assertRegex(self.text(), "REFUSED +50 waiting on d: .*\n"
                         " +40 waiting on e: .*\n +30 waiting on b: .*\n"
                         " +125 waiting on 5 topics in all\n")
        self.assertIn("125, most on d: ", self.check())

    def test_status_says_at_least_if_over_100_topics_are_refused(self):
        self.put_many(150)
        self.sql("INSERT INTO outbox_held(dest, seq, state, error, attempts,"
                 " id, topic, payload, priority, retain, created_ms) SELECT"
                 f" 'main', seq, 'retry', '{DENIED}', 1, id, topic, payload,"
                 " priority, retain, created_ms FROM outbox",
                 "UPDATE outbox_cursor SET acked = 150, sent_hi = 150,"
                 " settled_rows = 150 WHERE lane = 0")
        self.assertIn("at least 150 waiting on at least 100 topics",
                      self.text())

    def test_large_backlog_on_a_refused_topic_is_counted_only_in_part(self):
        self.hold("door", DENIED)
        self.queue("door", SCAN_ROWS)
        counted = SCAN_ROWS + 1
        self.assertEqual(self.counts(), (counted, 0, [("door", counted)]))
        self.queue("door", 500, priority=1)
        self.assertEqual(self.counts(), (counted, 1, [("door", counted)]))
        self.assertIn(f"at least {counted} waiting on door", self.text())
        self.assertIn(f"at least {counted}, on door", self.check())

    def test_count_of_waiting_messages_stops_early_if_they_are_large(self):
        self.hold("door", DENIED)
        self.queue("door", 100, size=60_000)
        waiting, at_least, _ = self.counts()
        self.assertEqual(at_least, 1)
        self.assertIn(waiting, range(50, 100))

    def test_refused_topic_and_its_reason_are_escaped_in_the_output(self):
        self.hold("door", "refused: \x1b[2J")
        topic = 'a|"%s\x1b\n' + "\u00e9" * 300
        self.sql(f"UPDATE outbox_held SET topic = '{topic}'")
        self.assertRegex(self.text(),
                         r'on a\|"%s\\x1b\\x0a\u00e9+.*: \\x1b\[2J\n')
        self.assertEqual(self.check().count("|"), 1)
        self.assertEqual(self.counts()[2][0][0][:100], topic[:100])

    def test_status_shows_the_time_until_the_next_probe(self):
        self.hold("door", DENIED)
        relay = self.relay(self.nowhere())
        wait_for(lambda: self.status()["next_probe_in_ms"] is not None,
                 "a probe")
        now_ms = int(time.clock_gettime(time.CLOCK_BOOTTIME) * 1000)
        self.rewrite_state(relay, probe_ms=now_ms + 630_000)
        self.assertIn(self.status()["next_probe_in_ms"],
                      range(600_000, 630_001))
        self.assertRegex(self.text(), "\nprobe +next in 10 m")
        self.rewrite_state(relay, probe_ms=1)
        self.assertEqual(self.status()["next_probe_in_ms"], 0)
        self.assertRegex(self.text(), "\nprobe +next in 0.0 s\n")
        self.rewrite_state(relay, probe_ms=0)
        self.assertIsNone(self.status()["next_probe_in_ms"])
        self.assertNotRegex(self.text(), "\nprobe")

    def test_topic_is_not_shown_as_refused_once_its_messages_are_gone(self):
        self.hold("old", DENIED)
        self.hold("door", DENIED)
        self.hold("large", "refused: packet too large (0x95)", "dead", False)
        self.ok("dead", "discard", self.db, "--topic", "old", "--yes")
        relay = self.relay(self.nowhere())
        wait_for(lambda: self.status()["link_attempts"], "the relay's state")
        self.rewrite_state(relay, refusal="old: not authorized (0x87)")
        self.assertRegex(self.text(), "REFUSED +1 waiting on door")
        self.assertNotRegex(self.text(), "REFUSED.*on old:")
        self.assertNotIn("on old:", self.check())
        self.ok("dead", "discard", self.db, "--topic", "door", "--yes")
        self.assertNotIn("REFUSED", self.text())


if __name__ == "__main__":
    unittest.main()
