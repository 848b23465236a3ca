# SPDX-License-Identifier: MIT
"""Access to a gateway's database: puts messages as a firmware does, runs
`postbag` commands as an operator does, and reads the tables."""
import contextlib
import json
import os
import sqlite3
import subprocess
import time
import uuid

import rig
from history import Backlog, Held, Loss, Message, State

SIZE = "length(CAST(topic AS BLOB)) + length(CAST(payload AS BLOB))"
INSERT = """INSERT INTO outbox(id, topic, payload, content_type, key, priority,
    ttl_ms, coalesce, retain, dest) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)"""
ABOVE_CURSOR = """outbox o JOIN outbox_cursor c
    ON c.lane = o.priority AND o.seq > c.acked"""


def connect(path):
    return sqlite3.connect(path, timeout=rig.WAIT_S, isolation_level=None)


@contextlib.contextmanager
def transaction(db, kind=""):
    db.execute(f"BEGIN {kind}")
    with db:
        yield


def read_state(db, dest):
    def rows(sql):
        return db.execute(sql, (dest,) * sql.count("?")).fetchall()

    def column(sql):
        return {value for value, in rows(sql)}

    state = State(at=time.time())
    with transaction(db):
        state.acked = dict(rows(
            "SELECT lane, acked FROM outbox_cursor WHERE dest = ?"))
        state.held = {seq: Held(*rest) for seq, *rest in rows(
            "SELECT seq, state, error FROM outbox_held WHERE dest = ?")}
        state.losses = [Loss(*row) for row in rows(
            "SELECT lo, hi, n, reason, exact, at_ms / 1e3 FROM outbox_lost"
            " WHERE dest = ?")]
        state.pending = column(
            f"SELECT seq FROM {ABOVE_CURSOR} WHERE c.dest = ?")
        state.settled_rows, = column(
            "SELECT count(*) FROM outbox WHERE seq NOT IN"
            f" (SELECT seq FROM {ABOVE_CURSOR})")
        state.stored = column("SELECT seq FROM outbox")
        state.read_by = time.time()
        state.paused, = column("SELECT paused FROM outbox_dest WHERE name = ?")
        state.max_bytes, = column(
            "SELECT value FROM outbox_meta WHERE key = 'max_bytes'")
        if rows("SELECT 1 FROM sqlite_master WHERE name = 'outbox_receipt'"):
            state.confirmed = dict(rows(
                "SELECT lane, confirmed FROM outbox_receipt WHERE dest = ?"))
            state.owed = column("SELECT seq FROM outbox_owed WHERE dest = ?")
    return state


class Device:
    def __init__(self, folder, name, command):
        self.name = name
        self.disk = os.path.join(folder, name)
        self.path = os.path.join(self.disk, "gw.db")
        self.run_dir = os.path.join(folder, name + ".run")
        # `command` starts postbag.  `seen_path` is the database's path as that
        # process sees it, which can differ from `path` in a mount namespace.
        self.command, self.seen_path = [command], self.path
        self.db = None
        # Maps each seq to its Message.  Each relay's Trail (its recorded
        # history) shares this dictionary.
        self.messages = {}
        # The Messages that the relay itself has put, such as replies.  They
        # stay in this list even if restoring a backup erases their rows.
        self.stored_by_relay = []
        # Finds a Message by its id, or by its payload if that is unique.
        self.by_name = {}
        self.relays = []
        self.backup = None
        # When the checker itself has had the write lock, as (began, ended).
        self.locked = []
        os.mkdir(self.disk)
        os.mkdir(self.run_dir)

    def open(self):
        self.db = connect(self.path)

    def cli(self, verb, *words, stdin=b""):
        return subprocess.run(
            [*self.command, *verb.split(), self.seen_path, *map(str, words)],
            input=stdin, capture_output=True, timeout=2 * rig.WAIT_S)

    def known_options(self):
        """The Markdown table of the options that this build has."""
        return subprocess.check_output([*self.command, "relay", "--options"],
                                       text=True)

    def report(self, verb, *words):
        """The JSON output of `status` or `check`, or None if there is none."""
        done = self.cli(verb, "--run-dir", self.run_dir, "-o", "json", *words)
        return json.loads(done.stdout) if done.stdout else None

    def rows(self, verb, dest):
        """The JSON rows of a command such as `ls`, or [] if it fails."""
        done = self.cli(verb, "--dest", dest, "-o", "json", "--limit", 100000)
        return json.loads(done.stdout) if done.returncode == 0 else []

    def limits(self):
        return dict(self.db.execute(
            "SELECT key, value FROM outbox_meta"
            " WHERE key IN ('max_rows', 'max_bytes', 'overflow')"))

    def backlog(self):
        rows = self.db.execute(f"SELECT count(*), sum({SIZE})"
                               f" FROM {ABOVE_CURSOR} GROUP BY c.dest")
        return Backlog(*map(max, zip((0, 0), *rows)))

    def note_overflow(self):
        """If overflow is drop_oldest, marks all messages put so far as
        possibly dropped.  Call this after each put."""
        limits = self.limits()
        if limits["overflow"] == "drop_oldest":
            has_limit = bool(limits["max_rows"] or limits["max_bytes"])
            for message in self.messages.values():
                message.may_overflow |= has_limit
                message.may_yield = True

    def _add(self, message, seq):
        message.seq, message.put_by = seq, time.time()
        self.messages[seq] = message
        self.by_name[message.id] = self.by_name[message.payload] = message

    def scan(self, expected=()):
        """Adds the outbox's new rows to `messages`.  `expected` lists, in
        order, the messages that the checker has just put with `postbag put`.
        Any other new row is taken to be a message that the relay itself has
        put, such as a reply."""
        newest = len(self.messages)
        rows = {seq: row for seq, *row in self.db.execute(
            "SELECT seq, id, topic, CAST(payload AS BLOB), priority, dest,"
            " created_ms / 1e3 FROM outbox WHERE seq > ?", (newest,))}
        stored = {str(uuid.UUID(bytes=row[0])) for row in rows.values()}
        expected = list(reversed(expected))
        for seq in range(newest + 1, max(rows, default=0) + 1):
            if seq in rows:
                id_, topic, payload, lane, dest, at = rows[seq]
                message = Message(topic, payload, lane=lane, dest=dest,
                                  id=str(uuid.UUID(bytes=id_)), put_at=at)
                is_ours = expected and expected[-1].id == message.id
            else:
                message = Message(put_at=time.time())
                is_ours = expected and expected[-1].id not in stored
            if is_ours:
                message = expected.pop()
            else:
                self.stored_by_relay.append(message)
            self._add(message, seq)
        if rows:
            self.note_overflow()

    def put_by_sql(self, messages):
        """Inserts the messages in one transaction.  Returns:

        - the size limits;
        - the backlog before the transaction, and the backlog after it;
        - the accepted messages;
        - the first refused message and the backlog at that moment, as a pair,
          or None if all messages were accepted.
        """
        accepted, refusal = {}, None
        with transaction(self.db, "IMMEDIATE"):
            began = time.time()
            self.scan()
            limits, before = self.limits(), self.backlog()
            for m in messages:
                m.put_at = time.time()
                try:
                    accepted[self.db.execute(INSERT, (
                        uuid.UUID(m.id).bytes, m.topic,
                        m.payload.decode() if m.is_text else m.payload,
                        m.content_type, m.key, m.lane, m.ttl_ms, m.coalesce,
                        m.retain, m.dest)).lastrowid] = m
                except sqlite3.IntegrityError as error:
                    if "outbox is full" not in str(error):
                        raise
                    refusal = refusal or (m, self.backlog())
            after = self.backlog()
        self.locked.append((began, time.time()))
        for seq, message in accepted.items():
            self._add(message, seq)
        self.note_overflow()
        return limits, before, after, list(accepted.values()), refusal

    def put_by_cli(self, messages):
        """Puts the messages with `postbag put`.  Returns its error text, which
        is empty if it accepted all of them."""
        self.scan()
        first = messages[0]
        flags = {"--key": first.key, "--priority": first.lane,
                 "--content-type": first.content_type, "--ttl": first.ttl_ms,
                 "--coalesce": first.coalesce, "--dest": first.dest}
        words = [word for pair in flags.items() if pair[1] for word in pair]
        words += ["--retain"] * first.retain + ["--lines"] * bool(messages[1:])
        began = time.time()
        done = self.cli("put", first.topic, "-", *words, stdin=b"\n".join(
            message.payload for message in messages))
        ids = done.stdout.decode().split()
        for message, id_ in zip(messages, ids):
            message.id, message.put_at = id_, began
        self.scan(messages[:len(ids)])
        return done.stderr.decode().strip() if done.returncode else ""
