# SPDX-License-Identifier: MIT
"""Tests the option yield_to_narrower, also across changes of the consumers."""
import unittest

from consumer_case import ENGINE, ConsumerCase, section
from harness import wait_for

WIDE = "[consumer commands]\nfilter = cmd/#\n"
YIELDING = WIDE + "yield_to_narrower = 1\n"
ANSWERING = YIELDING + "exec = echo -n wide\n"
VALVE = section("valve", "echo -n valve")


class Narrower(ConsumerCase):
    def restart(self, *sections: str) -> None:
        """Starts the relay anew, and waits until it has stored a probe."""
        self.running.end()
        self.running = self.relay(self.mosquitto.port,
                                  more=ENGINE + "".join(sections))
        self.probe()

    def probe(self) -> None:
        query = "SELECT count(*) FROM inbox WHERE topic = 'cmd/probe'"
        before = self.sql(query)
        self.send("probe", f"probe{before}", reply_to=None)
        wait_for(lambda: self.sql(query) != before, "the probe")

    def copies(self, identity: str = "1") -> list[tuple[str, str]]:
        return list(self.sql("SELECT consumer, state FROM inbox"
                             f" WHERE id = '{identity}' ORDER BY consumer"))

    def answers(self, count: int) -> list[bytes]:
        return [reply.payload for reply in self.wait_for_replies(count)]

    def test_only_a_strictly_narrower_filter_takes_a_command(self) -> None:
        filters = {"narrow": "cmd/a/+", "shared": "$share/g/cmd/b",
                   "overlapping": "+/c", "equal": "$share/g/cmd/#"}
        self.start(YIELDING, *(f"[consumer {name}]\nfilter = {text}\n"
                               for name, text in filters.items()))
        cases = {"a/x": "equal narrow", "a": "commands equal",
                 "b": "equal shared", "c": "commands equal overlapping"}
        for topic in cases:
            self.send(topic, topic)
        self.probe()
        for topic, names in cases.items():
            self.assertEqual([name for name, _ in self.copies(topic)],
                             names.split())

    def test_file_without_the_option_stores_both_copies(self) -> None:
        self.start(WIDE, VALVE)
        self.send("valve", "1")
        self.wait_for_inbox("consumer", ("commands",), ("valve",))

    def test_new_consumer_does_not_run_a_finished_command(self) -> None:
        self.start(ANSWERING)
        self.send("valve", "1")
        self.answers(1)
        self.restart(ANSWERING, VALVE)
        self.send("valve", "1")
        self.assertEqual(self.answers(2)[-1], b"wide")
        self.probe()
        self.assertEqual(self.copies(), [("commands", "done")])

    def test_new_consumer_takes_over_an_unhandled_command(self) -> None:
        self.start(YIELDING)
        self.send("valve", "1")
        self.probe()
        self.restart(YIELDING, VALVE)
        for count in 1, 2:
            self.send("valve", "1")
            self.assertEqual(set(self.answers(count)), {b"valve"})
        self.probe()
        self.assertEqual(self.copies(),
                         [("commands", "done"), ("valve", "done")])

    def test_command_of_a_removed_consumer_does_not_run_again(self) -> None:
        self.start(ANSWERING, VALVE)
        self.send("valve", "1")
        self.answers(1)
        for other in VALVE.replace("cmd/valve", "cmd/other"), "":
            self.restart(ANSWERING, other)
            count = len(self.answers(1))
            self.send("valve", "1")
            self.assertEqual(self.answers(count + 1)[-1], b"valve")
            self.probe()
            self.assertEqual(self.copies(), [("valve", "done")])

    def check_retained(self, before: str, after: str) -> None:
        self.start(section("probe"))
        self.send("valve", "1", b"x", "-r")
        self.restart(ANSWERING, before)
        self.answers(1)
        self.running.end()
        self.sql("DELETE FROM inbox WHERE id = '1'")
        retained = "to gw-commands (d0, q1, r1"
        count = self.mosquitto.err().count(retained)
        # A new filter makes the broker send the retained command again.
        self.restart(ANSWERING.replace("cmd/#", "+/#"), after)
        self.mosquitto.wait_err(retained, count + 1)
        self.probe()
        self.assertEqual(self.copies(), [])

    def test_retained_command_is_known_to_a_new_consumer(self) -> None:
        self.check_retained("", VALVE)

    def test_retained_command_is_known_after_a_removal(self) -> None:
        self.check_retained(VALVE, "")


if __name__ == "__main__":
    unittest.main()
