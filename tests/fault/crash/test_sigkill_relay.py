# SPDX-License-Identifier: MIT
# ctest: prove TIMEOUT=1200 COST=100
"""Kills a relay process, a sqlite3 shell that puts messages, or both, with
SIGKILL and as often as the machine permits. killcheck.py lists the checks. The
negative controls here break a guarantee on purpose, to show that the checks
detect it."""
import sqlite3

import killfarm
import proof
import rig

KILLS = 6000 if rig.PROVE else 150 if rig.FULL else 25
# A negative control must be detected within this many kills.
MOST = 300


class TornWriter(killfarm.Relay):
    """A faulty writer that commits its state and its message separately."""

    TRANSACTION = killfarm.TORN

    def choose(self):
        return ["shell"]


class EarlyWord(killfarm.Relay):
    """A faulty writer that reports each commit before making it."""

    TRANSACTION = killfarm.EARLY

    def choose(self):
        return ["shell"]


class Forged(killfarm.Relay):
    """Falsifies the cursor after each kill, with the subclass's `SQL`."""

    SQL = None

    def kill(self):
        super().kill()
        self.clean_up()
        db = sqlite3.connect(self.path, timeout=30)
        with db:
            db.execute(self.SQL)
        db.close()
        self.look(just_killed=True)


class EarlyMark(Forged):
    """Imitates a relay that records delivery before the PUBACK. The cursor
    moves past all messages, although the broker is unreachable."""

    SQL = ("UPDATE outbox_cursor SET acked = (SELECT max(seq) FROM outbox),"
           " sent_hi = (SELECT max(seq) FROM outbox) WHERE lane = 0")

    def words(self):
        return [word if not word.startswith("uri=") else
                f"uri={rig.nowhere()}"
                for word in super().words()]

    def draw(self):
        super().draw()
        self.gate = ("told", *self.gate[1:])


class NoMark(Forged):
    """Imitates a relay that forgets its PUBACKs, by resetting the cursor."""

    SQL = "UPDATE outbox_cursor SET acked = 0, sent_hi = 0 WHERE lane = 0"

    def __init__(self, farm, number):
        super().__init__(farm, number)
        self.keeps = True


class Sigkill(rig.Case):
    def test_guarantees_hold_when_relay_and_writer_are_killed(self):
        farm = killfarm.Farm(self, (killfarm.Relay, killfarm.Command))
        farm.run(KILLS)
        self.assertEqual(farm.finish(), {})
        self.assertGreater(farm.messages, 0)
        farm.tell("F14_sigkill")

    def notice(self, kind, name, what):
        farm = killfarm.Farm(self, (kind,), 2)

        def hits():
            """Counts the kills after which the rule `what` was violated."""
            return len({(site.number, kill) for site in farm.sites.values()
                        for complaint, kill, _ in site.complaints
                        if complaint == what})
        farm.run(MOST, hits)
        proof.control("F14_sigkill", name, hits(), farm.kills)
        self.assertGreater(hits(), 0)

    def test_check_detects_state_and_message_committed_separately(self):
        self.notice(TornWriter, "two_transactions", "torn")

    def test_check_detects_a_commit_that_is_reported_too_early(self):
        self.notice(EarlyWord, "early_word", "told")

    def test_check_detects_a_delivery_recorded_before_the_puback(self):
        self.notice(EarlyMark, "early_mark", "lost")

    def test_check_detects_a_cursor_that_moves_backwards(self):
        self.notice(NoMark, "no_mark", "again")


if __name__ == "__main__":
    rig.need("mosquitto", "setpriv", "sqlite3", "stdbuf")
    rig.main()
