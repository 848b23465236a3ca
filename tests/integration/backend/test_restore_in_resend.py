# SPDX-License-Identifier: MIT
"""Restores the server while a gateway resends, so that the first question
names only old numbers. It uses mosquitto, a real worker and a real relay."""
import json

import backend  # noqa: F401
import faultproxy
import rig
import stalls
from mqttwire import PUBACK, PUBLISH, Reader, packet
from postbag_backend.store.commands import dispatch

STUCK = "stuck reading"


class Sqlite(stalls.Case):
    def prolong_resend(self, board: stalls.Board) -> list[int]:
        """The link acknowledges and drops one reading. It also drops the
        health reports, as if none were due. Returns a growing list with the
        last number of each question."""
        asked: list[int] = []

        def from_client(link: faultproxy.Link, first: int,
                        body: bytes) -> bool:
            if first >> 4 != PUBLISH:
                return False
            topic = Reader(body).text()
            if topic.endswith("/ask"):
                question = json.loads(body[body.index(b'{"source"'):])
                asked.extend(last for _, last in question["ask"][-1:])
            elif STUCK.encode() in body or topic.endswith("/health"):
                link.down.put(packet(PUBACK, 0, body[2 + len(topic):][:2]))
                return True
            return False
        board.link.from_client = from_client
        return asked

    def open_door(self, ttl_ms: int) -> None:
        self.sql("INSERT INTO postbag_command(id, gateway, name, expires_ms)"
                 " VALUES ('x', 'a', 'open', {now} + ?)", ttl_ms)

    def test_command_that_has_run_does_not_expire(self) -> None:
        worker = self.run_worker()
        board = self.board()
        board.call("put", "gw/a/data", "-m", STUCK)
        stuck, = board.sql("SELECT max(seq) FROM outbox")

        def has_forgotten_the_number() -> bool:
            self.probe(board)
            self.wait(board.is_confirmed, "the probe's reply is confirmed")
            return not self.sql(
                "SELECT 1 FROM postbag_sequence WHERE low <= ?", stuck)
        self.wait(has_forgotten_the_number, "the floor has passed it")
        self.back_up()
        asked = self.prolong_resend(board)
        self.result("resend", "a", "--since=1h")
        board.relay.wait_err("as at a resend")
        self.open_door(60_000)
        self.wait_state("x", "answered")
        reply, = board.sql("SELECT max(seq) FROM outbox")
        self.wait(lambda: reply in asked and asked[-1] < reply,
                  "only old numbers are asked")
        worker.end()

        self.restore()
        self.run_worker()
        self.wait(lambda: self.sql("SELECT 1 FROM postbag_mark, postbag_alarm"
                                   " WHERE asked_ms >= noted_ms"),
                  "the first question")
        board.relay.kill()
        self.wait(lambda: self.sql("SELECT 1 FROM postbag_presence"
                                   " WHERE NOT online"), "the last will")
        self.open_door(500)
        self.wait(lambda: self.outcome("x")[0] != "waiting", "the deadline")
        dispatch.settle_doubts(self.db)
        self.assertIn("x", self.ran())
        self.assertEqual(self.outcome("x")[0], "unknown")


if __name__ == "__main__":
    rig.main()
