# SPDX-License-Identifier: MIT
# ctest: Sqlite gate TIMEOUT=3600
# ctest: Postgresql gate NAME=backend_states_random_postgresql TIMEOUT=3600
"""Checks the rule for refunds through random faults: a command that shows as
`expired` or `rejected` at any moment has not run, and does not run later.

Triggers record each state that a command gets, and the hardware logs each of
its moves. No command is exempt from the comparison. Instead, the faults stay
within the manual's limits. A comment that begins with "Limit" names a limit,
and its code avoids that case.

An episode begins with ordinary days, and goes on with restores and replaced
boards. A seed fixes the random numbers, but not the timing of the processes.
"""
import collections
import contextlib
import dataclasses
import json
import random
import shutil
import signal
import time
from pathlib import Path

import rig
import stalls
from sites import Site, Weather

EPISODES = 6 if rig.PROVE else 3 if rig.FULL else 1
ORDINARY_ROUNDS, TROUBLED_ROUNDS = (2, 5) if rig.FULL else (1, 2)
SPARE_ROUNDS = 3  # for an episode that has not yet seen enough
DENIALS = "expired", "rejected"
LEAST_VERDICTS = 0.9
SMALL_LIMIT = 2000
SMALL_OPTION = f"--max-command={SMALL_LIMIT}"
# A command that may be withdrawn delays a replacement for at most this long.
SOON_S = 3

# A payment names its command's id and deadline, so a resent one replays it.
HANDLER = """
import json, sqlite3
def sell(db, message):
    if message.topic.endswith("/pay"):
        marks = ", ".join(["?" if isinstance(db, sqlite3.Connection)
                           else "%s"] * 6)
        *row, payload = json.loads(message.payload)
        db.execute("INSERT INTO postbag_command(id, key, gateway, name,"
                   f" expires_ms, payload) VALUES ({marks})"
                   " ON CONFLICT (id) DO NOTHING", (*row, payload.encode()))
"""
SHOWN = ("CREATE TABLE shown(ms bigint, id text, state text, sends integer,"
         " detail text)")
RECORD = ("INSERT INTO shown"
          " VALUES ({now}, NEW.id, NEW.state, NEW.sends, NEW.detail);")


def now_ms():
    return int(time.time() * 1000)


@dataclasses.dataclass
class Command:
    id: str
    site: Site
    key: str
    name: str
    payload: str
    deadline_ms: int | None
    is_cancelled: bool = False
    is_forgotten: bool = False  # by the gateway's inbox
    was_unfinished: bool = False  # on the gateway, at a restore

    def row(self):
        return (self.id, self.key, self.site.name, self.name, self.deadline_ms)

    def is_overdue(self):
        return self.deadline_ms is not None and self.deadline_ms < now_ms()

    def is_live(self, in_s=0):
        return (self.deadline_ms or 0) >= now_ms() + 1000 * in_s

    def is_large(self):
        return len(self.payload) > SMALL_LIMIT

    def may_be_withdrawn(self):
        return self.is_cancelled or self.is_large()


@dataclasses.dataclass
class Backup:
    path: Path
    is_snapshot: bool


class Episode(stalls.Case):
    """The lists name methods. A name can be repeated to raise its weight."""
    FAULTS = ["kill_relay", "kill_dosing", "cut_power", "lose_session",
              "kill_worker", "restart_workers", "pause_worker", "kill_broker",
              "delete_rows", *["kill_relay", "kill_dosing"], *["replay"] * 2]
    TRIGGERS = []
    WORKERS = 1

    def setUp(self):
        super().setUp()
        self.random = random.Random(f"{rig.SEED} {self.id()}")
        self.began_ms = now_ms()
        self.counts = collections.Counter()
        self.commands = {}
        self.shown = set()
        self.options = []
        self.backups = []
        self.board_backup = None
        self.needs_recover = False
        # These sites have lost replies for good, so they get fewer verdicts.
        self.excused = set()
        Path("app.py").write_text(HANDLER)
        for statement in SHOWN, *self.TRIGGERS:
            self.sql(statement)
        self.start_workers(has_small_limit=False)
        self.boards = [Site(self, "a"), Site(self, "b"), Site(self, "c", 4)]
        # Only this site is ever replaced, dismissed or pruned.
        self.unlucky = self.random.choice(self.boards)
        for site in self.boards:
            site.start_dosing()
        for site in self.boards:
            site.wait_table()
            site.start()
            # From a message, the server learns the gateway's version of MQTT.
            site.put("data", "hello")
        for site in self.boards:
            self.wait_mark(site)
        self.wait_idle()

    def note(self, event, *details):
        self.counts[event] += 1
        print(f"{(now_ms() - self.began_ms) / 1000:.2f}", event, *details,
              flush=True)

    def chance(self, share):
        return self.random.random() < share

    def some_site(self, event):
        site = self.random.choice(self.boards)
        self.note(event, site.name)
        return site

    # ---- the oracle ----

    def ran(self):
        return {each for site in self.boards for each in site.ran()}

    def read_shown(self):
        self.shown.update(map(tuple, self.sql("SELECT * FROM shown")))

    def ever(self, *states):
        return {command for _, command, state, *_ in self.shown
                if state in states and command in self.commands}

    def history(self, command):
        lines = [f"{command}:"]
        for ms, each, *rest in sorted(self.shown, key=lambda row: row[0]):
            if each == command:
                lines.append(f"  {(ms - self.began_ms) / 1000:.2f} {rest}")
        return "\n".join(lines)

    def judge(self):
        self.read_shown()
        denied = self.ever(*DENIALS)
        wrong = sorted(denied & self.ran())
        print("counts:", dict(sorted(self.counts.items())), self.evidence())
        if wrong:
            self.fail("\n".join([
                f"{len(wrong)} of the {len(denied)} commands that showed as"
                " expired or rejected have run", *map(self.history, wrong)]))

    # ---- the guards against an empty pass ----

    def evidence(self):
        self.read_shown()
        expired = {(command, sends > 0) for _, command, state, sends, _
                   in self.shown if state == "expired"}
        return {"ran": len(self.ran() & self.commands.keys()),
                "rejected": len(self.ever("rejected")),
                "expired unsent": sum(not sent for _, sent in expired),
                "expired after a send": sum(sent for _, sent in expired),
                "inserted again": self.counts["inserted again"]}

    def has_enough_evidence(self):
        evidence = self.evidence()
        return evidence["ran"] >= 15 and min(evidence.values()) >= 3

    def without_verdict(self, commands):
        """A command whose hardware has moved may stay `unknown`, since a kill
        or a failure can have followed. So may one that was denied, deleted and
        inserted again, since it has had its verdict."""
        self.read_shown()
        decided = self.ran() | self.ever(*DENIALS)
        return [command for command, state in self.sql(
                    "SELECT id, state FROM postbag_command")
                if command in commands
                and (state == "waiting" or command not in decided)]

    def wait_verdicts(self, commands):
        """Of the commands that have not run, nearly all must be denied."""
        def has_verdicts():
            idle = len(commands - self.ran())
            return len(self.without_verdict(commands)) <= max(
                2, (1 - LEAST_VERDICTS) * idle)
        try:
            self.wait(has_verdicts, "nearly all commands have a verdict")
        except AssertionError as error:
            for command in self.without_verdict(commands):
                error.add_note(self.history(command))
            raise

    # ---- the application ----

    def new_command(self, site, ttl_s):
        name = f"{site.name}{len(self.commands):03}"
        how = self.random.choice(
            ["open"] * 4 + ["dose"] * 4 + ["slow", "locked", "locked", "jam",
                                           "crash", "large", "no_litres"])
        if how == "large":
            ttl_s = SOON_S
        payload = (site.new_dose(name) if how == "dose"
                   else "{}" if how == "no_litres"
                   else f"{how} {'x' * SMALL_LIMIT * (how == 'large')}")
        self.note("command", name, how, ttl_s)
        self.commands[name] = Command(
            name, site, "queue" if self.chance(0.25) else name,
            "dose" if payload.startswith("{") else "door", payload,
            ttl_s and now_ms() + int(ttl_s * 1000))
        return self.commands[name]

    def queue(self, command):
        return self.sql(
            "INSERT INTO postbag_command(id, key, gateway, name, expires_ms,"
            " payload) VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (id) DO NOTHING"
            " RETURNING 1", *command.row(), command.payload.encode())

    def sell(self, count):
        for _ in range(count):
            command = self.new_command(
                self.random.choice(self.boards),
                self.random.choice([0.3, 1, 2, 2, 3, 3, 5, 8, 20, None]))
            if self.chance(0.4) and command.deadline_ms:
                self.some_site("paid at").put(
                    "pay", json.dumps([*command.row(), command.payload]))
            else:
                self.queue(command)
            time.sleep(self.random.uniform(0, 0.1))

    def lose_commands(self):
        """They leave the server, and do not arrive before their deadline."""
        site = self.some_site("lose_commands")
        site.change_weather(Weather.STALLED)
        for _ in range(4):
            self.queue(self.new_command(site, 1))
        time.sleep(1)
        if self.chance(0.7):
            site.lose_session()

    def cancel_some(self):
        for command in list(self.commands.values())[-12:]:
            way = self.random.choice(
                ["sql"] * 10 + ["verb", "delete"] + ["none"] * 48)
            if way == "none" or command.is_overdue() or (
                    command.site is self.unlucky and command.is_live(SOON_S)):
                continue
            self.note(f"cancel by {way}", command.id)
            command.is_cancelled = True
            if way == "sql":
                self.give_up(command.id)
            else:
                self.result("cancel", command.site.name, command.id,
                            *["--delete"] * (way == "delete"))

    def may_replay(self, command):
        # Limit: an id returns after the inbox has forgotten it.
        if command.is_forgotten:
            return False
        # Limit: a cancelled command without a deadline is revived.
        if command.deadline_ms is None and command.is_cancelled:
            return False
        # Limit: a command is still running when the doubt ends.
        return command.is_overdue() or not command.was_unfinished

    def replay(self):
        """Limit: an id is inserted again with a later deadline."""
        for command in self.commands.values():
            if (self.chance(0.5) and self.may_replay(command)
                    and self.queue(command)):
                self.note("inserted again", command.id)

    def delete_rows(self):
        for command in self.commands.values():
            if self.chance(0.3) and self.sql(
                    "DELETE FROM postbag_command WHERE id = ?"
                    " AND state <> 'waiting' RETURNING 1", command.id):
                self.note("deleted", command.id)

    # ---- faults of ordinary days ----

    def change_weather(self, *choices):
        for site in self.boards:
            site.change_weather(self.random.choice(choices))
            self.note(site.weather.name.lower(), site.name)

    def kill_relay(self):
        site = self.some_site("kill_relay")
        # An orderly stop would wait for a link that loses messages.
        if self.chance(0.5) and site.weather is Weather.CLEAR:
            site.relay.end()
        site.relay.kill()
        site.start()

    def kill_dosing(self):
        site = self.some_site("kill_dosing")
        site.dosing.kill()
        site.start_dosing()

    def cut_power(self):
        site = self.some_site("cut_power")
        site.relay.kill()
        site.dosing.kill()
        time.sleep(self.random.uniform(0, 1))
        site.start()
        site.start_dosing()

    def lose_session(self):
        for site in self.boards:
            if site.link.mode is stalls.Mode.STALLED:
                self.note("lose_session", site.name)
                site.lose_session()

    def start_worker(self):
        return self.worker(*["--alone"] * (self.WORKERS == 1), *self.options,
                           url=self.place)

    def start_workers(self, has_small_limit):
        """A worker with --keep-commands prunes them when it starts."""
        # Limit: a command that was too large returns under a higher limit.
        has_small_limit |= SMALL_OPTION in self.options and any(
            each.is_large() and each.is_live()
            for each in self.commands.values())
        self.options = ["--handler=app:sell"]
        if has_small_limit:
            self.options.append(SMALL_OPTION)
        if self.chance(0.4):
            self.options.append("--keep-commands=1s")
        self.note("start_workers", *self.options[1:])
        self.running = [self.start_worker() for _ in range(self.WORKERS)]

    def stop_workers(self):
        self.note("stop_workers")
        for worker in self.running:
            self.random.choice([worker.kill, worker.end])()

    def restart_workers(self):
        self.stop_workers()
        self.start_workers(self.chance(0.5))

    def kill_worker(self):
        self.note("kill_worker")
        self.running.pop(0).kill()
        self.running.append(self.start_worker())

    def pause_worker(self):
        """The other workers then overtake it."""
        self.note("pause_worker")
        self.running[0].pause()
        time.sleep(self.random.uniform(0.3, 1.2))
        self.running[0].resume()

    def kill_broker(self):
        """It loses all sessions, and the messages in them."""
        self.note("kill_broker")
        self.stop_workers()
        self.mosquitto.kill()
        self.mosquitto.restart()
        self.start_workers(self.chance(0.5))

    def cause_faults(self, count):
        for _ in range(count):
            getattr(self, self.random.choice(self.FAULTS))()

    # ---- restores and replacements ----

    def take_backup(self):
        path = Path(f"backup{self.counts['backup']}")
        self.note("backup", path)
        self.backups.append(self.save(path))

    def unfinished(self):
        return self.commands.keys() - {
            command for site in self.boards for command in site.sql(
                "SELECT id FROM inbox WHERE state IN ('done', 'dead')")}

    def restore_server(self):
        backup = self.random.choice(self.backups[-2:])
        self.stop_workers()
        self.read_shown()
        self.note("restore", backup.path, *["snapshot"] * backup.is_snapshot)
        self.load(backup)
        self.needs_recover = True
        # Limit: a worker runs on a snapshot before `recover`.
        if backup.is_snapshot or self.chance(0.2):
            self.recover_for("1ms")
        # Limit: a restore revives a cancelled command without a deadline.
        self.give_up(*(each.id for each in self.commands.values()
                       if each.is_cancelled and each.deadline_ms is None))
        if self.chance(0.4):
            self.replay()
        for command in self.unfinished():
            self.commands[command].was_unfinished = True
        self.start_workers(self.chance(0.5))
        if self.chance(0.5):
            self.recover_for("1ms")
        if self.unlucky.weather is Weather.AWAY and self.chance(0.5):
            self.dismiss()

    def recover_for(self, timeout):
        self.note("recover")
        done = self.result("recover", f"--timeout={timeout}")
        self.assertIn(done.returncode, (0, 3, 6), done.stderr)

    def dismiss(self):
        self.note("dismiss", self.unlucky.name)
        self.excused.add(self.unlucky)
        self.result("recover", "--dismiss", self.unlucky.name)

    def replace_board(self):
        """The site gets a blank board, or the board's own backup."""
        site = self.unlucky
        self.excused.add(site)
        site.relay.kill()
        site.dosing.kill()
        # Limit: a withdrawn id returns after the inbox has forgotten it.
        self.wait(lambda: not any(
            each.site is site and each.may_be_withdrawn() and each.is_live()
            for each in self.commands.values()), "the deadlines have passed")
        if self.board_backup:
            self.note("restore_board", site.name)
            site.restore_file(self.board_backup)
        else:
            self.note("replace_board", site.name)
            site.replace()
        site.start_dosing()
        # Limit: the broker repeats a command to a blank board.
        site.link.copies.clear()
        if self.chance(0.5):
            site.lose_session()

    def prune_inbox(self):
        """Deletes the oldest done commands, as a relay does after a week."""
        site = self.unlucky
        self.wait_idle()
        self.note("prune_inbox", site.name)
        # Limit: an old backup brings back an id that the inbox has forgotten.
        self.backups.clear()
        # A real week would have ended the doubt, and its need of those ids.
        if self.counts["restore"]:
            self.excused.add(site)
        for command in site.sql("SELECT id FROM inbox ORDER BY arrival")[:-3]:
            if known := self.commands.get(command):
                if known.is_live():
                    break
                known.is_forgotten = True
            site.sql("DELETE FROM inbox WHERE id = ? AND state = 'done'",
                     command)
        # The health reports of that week would have brought a new mark.
        site.relay.end()
        site.start()
        site.put("data", "pruned")
        self.wait_idle()
        self.wait_mark(site)

    # ---- a round ----

    def announce_sites(self):
        """A message right after a last will does not bring a site online, and
        after many connections its health report can take minutes."""
        for name, in self.sql("SELECT gateway FROM postbag_status"
                              " WHERE NOT online"):
            site, = (each for each in self.boards if each.name == name)
            site.put("data", "back")

    def probe_sites(self):
        """Waits until both consumers have handled what was sent before."""
        probes = []
        for site in self.boards:
            for name in "door", "dose":
                self.probes += 1
                probes.append(f"probe{self.probes}")
                self.insert(site, probes[-1], name, b"locked")

        def are_answered():
            self.announce_sites()
            return not self.sql(
                "SELECT 1 FROM postbag_command WHERE state = 'waiting'"
                " AND id {among}", json.dumps(probes))
        self.wait(are_answered, "the probes are answered")

    def repeat_commands(self):
        for command in self.commands.values():
            copies = command.site.link.copies_of(command.id)
            if self.chance(0.4) and copies and self.may_replay(command):
                self.note("late copy", command.id)
                command.site.repeat(copies[:1])

    def settle(self, commands):
        self.change_weather(Weather.CLEAR)
        if self.needs_recover:
            self.needs_recover = False
            self.recover_for("1ms")
        self.probe_sites()
        self.wait_verdicts({each for each in commands
                            if self.commands[each].site not in self.excused})
        self.repeat_commands()
        self.probe_sites()

    def trade(self, between):
        """Calls `between` with the number of each batch of commands."""
        for batch in range(3):
            between(batch)
            if batch == 0:
                self.lose_commands()
            self.change_weather(*Weather, *[Weather.CLEAR] * (7 - 2 * batch))
            self.sell(7)
            self.cancel_some()
            if batch:
                self.cause_faults(1)
        self.change_weather(*Weather, Weather.AWAY)
        self.some_site("stalled").change_weather(Weather.STALLED)
        self.sell(6)
        self.cancel_some()

    def muddle(self):
        self.replay()
        self.sell(4)
        self.cancel_some()
        self.cause_faults(1)
        self.lose_session()
        # The short deadlines pass, and the faults then meet the withdrawals.
        time.sleep(self.random.uniform(0.5, 1.5))
        self.change_weather(*Weather, *[Weather.CLEAR] * 3)
        self.replay()
        self.cause_faults(1)

    def play_ordinary_round(self):
        self.note("ordinary round")
        before = set(self.commands)
        self.trade(lambda batch: None)
        self.muddle()
        self.settle(self.commands.keys() - before)

    def play_troubled_round(self, has_replacement):
        self.note("troubled round")
        before = set(self.commands)
        troubles = [self.restore_server]
        troubles += [self.replace_board] * has_replacement
        server_batch = self.random.randrange(3)
        board_batch = self.random.choice([1, 2, None, None])
        self.board_backup = None

        def take_backups(batch):
            if batch == server_batch:
                self.take_backup()
            if batch == board_batch:
                self.note("board backup", self.unlucky.name)
                self.board_backup = self.unlucky.back_up(
                    f"board{self.counts['board backup']}")
        self.trade(take_backups)
        for trouble in self.random.sample(troubles, len(troubles)):
            trouble()
        self.muddle()
        self.settle(self.commands.keys() - before)

    def wait_idle(self):
        for site in self.boards:
            self.wait(lambda: not site.sql("SELECT 1 FROM dose")
                      and site.is_confirmed(), f"{site.name} is idle")

    def play(self):
        for _ in range(ORDINARY_ROUNDS):
            self.play_ordinary_round()
        # Limit: a replaced board is unknown to the backup, as a second one is.
        replacement = self.random.randrange(TROUBLED_ROUNDS)
        for number in range(TROUBLED_ROUNDS + SPARE_ROUNDS):
            if number >= TROUBLED_ROUNDS and self.has_enough_evidence():
                break
            if self.chance(0.3):
                self.prune_inbox()
            self.play_troubled_round(has_replacement=number == replacement)
        self.wait_idle()
        self.assertTrue(self.has_enough_evidence(), self.evidence())

    def check_episode(self):
        try:
            self.play()
        finally:
            self.judge()


class Sqlite(Episode):
    TRIGGERS = [f"CREATE TRIGGER shown_{event} AFTER {event} {columns}"
                f" ON postbag_command BEGIN {RECORD} END" for event, columns
                in (("INSERT", ""), ("UPDATE", "OF state, detail"))]

    def save(self, path):
        self.call("-cmd", ".timeout 30000", self.place,
                  f"VACUUM INTO '{path}'", program=["sqlite3"])
        return Backup(path, is_snapshot=False)

    def load(self, backup):
        self.db.close()
        for suffix in "-wal", "-shm":
            Path(self.place + suffix).unlink(missing_ok=True)
        shutil.copy(backup.path, self.place)


class Postgresql(Episode):
    TRIGGERS = [
        "CREATE FUNCTION record_shown() RETURNS trigger LANGUAGE plpgsql"
        f" SET search_path = public AS $$ BEGIN {RECORD} RETURN NULL; END $$",
        "CREATE TRIGGER shown AFTER INSERT OR UPDATE OF state, detail"
        " ON postbag_command FOR EACH ROW EXECUTE FUNCTION record_shown()"]
    WORKERS = 2

    def use(self, _place):
        super().use(self.url)

    @contextlib.contextmanager
    def stopped_server(self):
        """An orderly stop leaves no sign of a restore. Yields the folder."""
        self.db.close()
        self.server.process.send_signal(signal.SIGINT)
        self.server.process.wait()
        yield self.server.log.parent / "data"
        self.server.start()

    def save(self, path):
        if is_snapshot := self.chance(0.3):
            with self.stopped_server() as data:
                self.call("-a", data, path, program=["cp"])
        else:
            self.back_up()
            Path("dump").rename(path)
        return Backup(path, is_snapshot)

    def load(self, backup):
        if backup.is_snapshot:
            with self.stopped_server() as data:
                shutil.rmtree(data)
                self.call("-a", backup.path, data, program=["cp"])
        else:
            shutil.copy(backup.path, "dump")
            self.restore()


# Each episode is a test of its own, with a new server and new gateways.
for case in Sqlite, Postgresql:
    for episode in range(EPISODES):
        setattr(case, f"test_episode_{episode}", Episode.check_episode)

if __name__ == "__main__":
    rig.main()
