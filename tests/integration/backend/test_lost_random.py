# SPDX-License-Identifier: MIT
# ctest: Sqlite gate
# ctest: Outages prove NAME=backend_lost_random_outages
# ctest: Postgresql prove NAME=backend_lost_random_postgresql
"""Sends commands to real relays through random faults, and checks what the
server says about them against what has run:

- A withdrawn command never runs, before or after. Only a gateway that has
  since forgotten the withdrawal may run it.
- No command that has run ends as never sent.
- With only outages, kills and cancels, no command stays `unknown`.

A seed fixes the faults and their order, but not the timing of the processes.
"""
import collections
import time

import rig
import stalls
from postbag_backend.store.commands.doubts import WEEK_MS
from stalls import WITHDRAWN, Mode

ROUNDS = 40 if rig.PROVE else 12 if rig.FULL else 3
GATEWAYS = "abc"
UNSENT = ("never sent", "cancelled before it was sent")
EXPIRED = "SELECT id, detail FROM postbag_command WHERE state = 'expired'"
WITHDRAWN_ROWS = "SELECT id FROM inbox WHERE error = 'withdrawn'"


class Run(stalls.Case):
    """The lists name methods. A name can be repeated to raise its weight."""
    GATEWAY_FAULTS = ["kill", "restart"]
    SERVER_FAULTS = ["kill_worker", "restart_worker", "kill_broker"]

    def setUp(self):
        super().setUp()
        self.counts = collections.Counter()
        self.began = time.monotonic()
        self.commands = []
        self.withdrawn, self.forgotten = set(), set()
        self.misreported = set()  # those that may wrongly be "never sent"
        self.backups = collections.defaultdict(list)
        self.start_worker()
        for name in GATEWAYS:
            self.board(name)

    def note(self, event, *details):
        self.counts[event] += 1
        print(f"{time.monotonic() - self.began:.1f}", event, *details,
              flush=True)

    # ---- outages and kills ----

    def start_worker(self):
        self.running = self.run_worker()

    def kill(self, board):
        board.relay.kill()
        board.start()

    def restart(self, board):
        board.relay.end()
        board.start()

    def kill_worker(self):
        self.running.kill()
        self.start_worker()

    def restart_worker(self):
        self.running.end()
        self.start_worker()

    def kill_broker(self):
        """It loses all sessions, and the messages in them."""
        self.running.kill()
        self.mosquitto.kill()
        self.mosquitto.restart()
        self.start_worker()

    # ---- the rules ----

    def check(self):
        """What has run is read first, so that it precedes the states."""
        ran = set(self.ran())
        for board in self.boards:
            self.withdrawn.update(board.sql(WITHDRAWN_ROWS))
        self.withdrawn.update(
            command for command, verdict in self.verdicts().items()
            if verdict["command"] == "withdrawn")
        for command, detail in self.sql(EXPIRED):
            if WITHDRAWN in detail:
                self.withdrawn.add(command)
            if detail in UNSENT and command not in self.misreported:
                self.assertNotIn(command, ran, detail)
        self.assertEqual(self.withdrawn & ran - self.forgotten, set(),
                         "these commands were withdrawn, and have run")

    def has_asked(self):
        return not self.sql(
            "SELECT 1 FROM postbag_withdrawal WHERE id NOT IN (SELECT id FROM"
            " postbag_command WHERE state = 'waiting' AND expires_ms IS NULL)")

    def wait_none(self, source):
        try:
            self.wait(lambda: not self.sql(f"SELECT 1 FROM {source}"),
                      f"no row of {source}")
        except AssertionError as error:
            error.add_note(str(self.sql(f"SELECT * FROM {source}")))
            raise

    def wait_settled(self):
        self.wait_none("postbag_command WHERE state = 'waiting'")
        self.wait_none("postbag_withdrawal")
        self.wait_none("postbag_request WHERE state = 'waiting'")

    # ---- a round ----

    def cause_faults(self):
        for board in self.boards:
            # A gateway whose replies are lost has the most to forget.
            chance = 0.55 if board.link.mode is Mode.UNHEARD else 0.2
            while self.random.random() < chance:
                fault = self.random.choice(self.GATEWAY_FAULTS)
                self.note(fault, board.name)
                getattr(self, fault)(board)
        if self.random.random() < 0.3:
            self.note(fault := self.random.choice(self.SERVER_FAULTS))
            getattr(self, fault)()
        self.check()

    def change_links(self, *modes):
        for board in self.boards:
            mode = self.random.choice(modes)
            self.note(mode.name.lower(), board.name)
            has_will = self.random.random() < 0.05
            if self.random.random() < 0.9 and board.link.mode is Mode.STALLED:
                board.lose_session(has_will)
            board.link.change(mode, has_will)

    def queue_commands(self):
        new = []
        for board in self.boards:
            for _ in range(self.random.randint(1, 3)):
                new.append((board, f"order-{len(self.commands):04}"))
                self.commands.append(new[-1])
                self.note("command", new[-1][1], board.name)
                self.insert(*new[-1])
        return new

    def has_left(self, board, command):
        return (command in self.ran() or board.link.mode is Mode.STALLED
                and board.link.copies_of(command))

    def end_commands(self, commands):
        for board, command in commands:
            way = self.random.choice(
                ["deadline"] * 5 + ["cancel", "delete", "leave"])
            self.note(way, command)
            if way == "deadline":
                self.give_up(command)
            elif way != "leave":
                self.result("cancel", board.name, command,
                            *["--delete"] * (way == "delete"))

    def begin_round(self):
        """Returns the new commands, after they have left."""
        self.change_links(Mode.UP, *[Mode.STALLED] * 4, *[Mode.UNHEARD] * 3)
        new = self.queue_commands()
        self.wait(lambda: all(self.has_left(*each) for each in new),
                  "the commands have left")
        return new

    def settle(self):
        for board in self.boards:
            board.link.change(Mode.UP)
            # After many connections, a health report can take minutes.
            board.call("put", f"gw/{board.name}/data", "-m", "back")
        self.wait_settled()
        self.check()
        remembered = self.withdrawn - self.forgotten
        for board, command in self.commands:
            if command in remembered and self.random.random() < 0.5 and (
                    copies := board.link.copies_of(command)):
                self.note("late copy", command)
                board.repeat(copies[:1])
        self.probe(*self.boards)
        self.check()

    def play_round(self):
        new = self.begin_round()
        self.cause_faults()
        # These may meet a gateway that is away, or end before they are sent.
        new += self.queue_commands() if self.random.random() < 0.3 else []
        self.end_commands(new)
        # Otherwise a late reply mostly comes first, and spares the request.
        if self.random.random() < 0.8:
            rig.wait_for(self.has_asked, "the requests", interval=0.05)
        self.change_links(Mode.UP, Mode.UP, Mode.UNHEARD, Mode.STALLED)
        # The faults then hit the withdrawals at different stages.
        time.sleep(self.random.uniform(0, 0.8))
        self.cause_faults()
        self.settle()

    def play(self):
        """Goes on until some withdrawals have been tested."""
        while self.counts["round"] < ROUNDS or len(self.withdrawn) < ROUNDS:
            self.assertLess(self.counts["round"], 10 + 2 * ROUNDS,
                            "too few commands were withdrawn")
            self.note("round", self.counts["round"])
            self.play_round()
        self.counts.update(
            " ".join(("verdict", *verdict.values()))
            for verdict in self.verdicts().values())
        self.counts["withdrawn"] = len(self.withdrawn)
        self.counts["ran later"] = len(self.withdrawn & set(self.ran()))
        print("counts:", dict(sorted(self.counts.items())))


class Outages(Run):
    def test_no_command_stays_unknown(self):
        self.play()

    def settle(self):
        super().settle()
        self.wait_none("postbag_command WHERE state = 'unknown'")
        ran = self.ran()
        for command, state in self.sql(
                "SELECT id, state FROM postbag_command"):
            self.assertEqual(command in ran, state != "expired", command)


class Forgetful(Run):
    """Both sides can also lose data."""
    GATEWAY_FAULTS = [*Run.GATEWAY_FAULTS, "migrate", "replace", "prune",
                      *["prune", "restore_in_place", "restore_file"] * 2]
    SERVER_FAULTS = [*Run.SERVER_FAULTS, *["restore_server"] * 3]

    def setUp(self):
        super().setUp()
        self.back_up()
        for board in self.boards:
            self.back_up_gateway(board)

    def back_up_gateway(self, board):
        self.note("back_up_gateway", board.name)
        self.backups[board].append(
            board.back_up(f"backup{self.counts['back_up_gateway']}"))

    def begin_round(self):
        for board in self.boards:
            # A start brings the server a newer mark at once.
            if self.random.random() < 0.8:
                self.restart(board)
        self.probe(*self.boards)
        for board in self.boards:
            if self.random.random() < 0.7:
                self.back_up_gateway(board)
            if self.random.random() < 0.15:
                self.note("migrate", board.name)
                self.migrate(board)
                self.restart(board)
                self.probe(board)
        return super().begin_round()

    def queue_commands(self):
        """A backup can have the commands before or after their sends."""
        moment = self.random.choice(["before", "after", None])
        if moment == "before":
            self.running.end()
        new = super().queue_commands()
        if moment:
            self.note(f"back_up_server {moment}")
            self.back_up()
        if moment == "before":
            self.start_worker()
        return new

    def settle(self):
        super().settle()
        if self.counts["round"] % 3 == 0:
            self.note("a week passes")
            self.age_alarm()

    def age_alarm(self):
        """For a week after a server's restore, a gateway that was replaced
        meanwhile gets no withdrawals. Soon that would be all gateways."""
        with self.db.transaction():
            for table, column in (
                    ("break", "noted"), ("alarm", "noted"), ("doubt", "since"),
                    ("doubt", "cleared"), ("doubt", "lost")):
                self.db.run(
                    f"UPDATE postbag_{table} SET {column}_ms = {column}_ms - ?"
                    f" WHERE {column}_ms > 0", WEEK_MS)

    def restore_server(self):
        self.check()
        self.random.choice([self.running.kill, self.running.end])()
        self.restore()
        if self.random.random() < 0.5:
            self.sql("UPDATE postbag_command SET expires_ms = 0"
                     " WHERE state = 'waiting'")
        self.start_worker()

    def migrate(self, board):
        board.sql(f"CREATE TABLE table{self.counts['migrate']}(a)")

    def prune(self, board):
        """Deletes the oldest done commands, as the relay's retention does.
        That would keep the newest thousand, and this keeps only a few."""
        self.lose_data(board, lambda: board.sql(
            "DELETE FROM inbox WHERE state = 'done'"
            " AND arrival <= (SELECT max(arrival) FROM inbox) - ?",
            self.random.choice([1, 1, 2, 5])))

    def lose_data(self, board, change):
        """Notes the withdrawals that `change` makes the gateway forget. The
        link stalls meanwhile, so that no new request arrives."""
        mode = board.link.mode
        board.link.change(Mode.STALLED)
        before, ran = set(board.sql(WITHDRAWN_ROWS)), set(self.ran())
        change()
        self.withdrawn |= before
        self.forgotten |= before - ran - set(board.sql(WITHDRAWN_ROWS))
        board.link.change(mode)

    def pick_backup(self, board):
        return self.random.choice(
            [self.backups[board][-1], self.random.choice(self.backups[board])])

    def restore_in_place(self, board):
        backup = self.pick_backup(board)
        if is_killed := self.random.random() < 0.5:
            board.relay.kill()
        self.lose_data(board, lambda: board.restore_in_place(backup))
        if is_killed:
            board.start()

    def restore_file(self, board):
        backup = self.pick_backup(board)
        self.lose_data(board, lambda: board.restore_file(backup))

    def replace(self, board):
        self.lose_data(board, board.replace)


class Sqlite(Forgetful):
    def test_no_command_is_wrongly_expired(self):
        self.play()


class Postgresql(Forgetful):
    def use(self, _place):
        super().use(self.url)

    def test_no_command_is_wrongly_expired(self):
        self.play()


if __name__ == "__main__":
    rig.main()
