# SPDX-License-Identifier: MIT
# ctest: Short TIMEOUT=900
# ctest: Long prove NAME=backend_mirror_random_long TIMEOUT=1800
"""Changes a program's tables at random while mirror.py sends them through a
real relay, broker and worker. All of these are killed, the outbox fills, and
the gateway is restored. Each round must end with the copies equal to their
sources."""
import os
import shutil
import signal
import sqlite3
import time
from pathlib import Path

import mirrors
import rig

# Each table has its definition without the columns that come and go.
TABLES = {"numbered": "(k INTEGER PRIMARY KEY, j, {})",
          "keyless": "(k, j, {})",
          "named": "(k, j, {}, UNIQUE (k, j))",
          "compound": "(k TEXT COLLATE NOCASE, j, {},"
                      " PRIMARY KEY (k, j DESC)) WITHOUT ROWID"}
WORDS = *TABLES, "--key", "named", "k", "j"
VALUES = None, 0, 1.0, 2**63 - 1, float("inf"), "", "水'\"", "\0", b"\xff"
MAX_ROWS = 100


class Mix(mirrors.Case):
    flags, worker_count = (), 1

    def setUp(self):
        super().setUp()
        shutil.copy(mirrors.mirror_handler.__file__, ".")
        self.columns = {table: ["c0"] for table in TABLES}
        self.offset_s = self.added = 0
        for table, definition in TABLES.items():
            self.program.execute(
                f"CREATE TABLE {table}{definition.format('c0')}")
            self.name_copy(table)
            self.replace(table, 400)
        self.mosquitto = self.keep(rig.DefaultBroker(self.folder))
        self.workers = [self.worker() for _ in range(self.worker_count)]
        self.relay = None
        self.kill_relay()

    def worker(self):
        return self.start("run", self.mosquitto.uri(), "--db", self.url,
                          "--handler", "mirror_handler:handle", *self.flags)

    def replace(self, table, count=30):
        pick = self.random
        marks = ", ?" * len(self.columns[table])
        self.program.executemany(
            f"REPLACE INTO {table} VALUES (?, ?{marks})",
            [(pick.randrange(600), pick.choice((1, "1", b"1")),
              *pick.choices(VALUES, k=len(self.columns[table])))
             for _ in range(count)])

    def some_rows(self):
        return f"k % 13 = {self.random.randrange(13)}"

    def update(self, table):
        column = self.random.choice(self.columns[table])
        self.program.execute(
            f"UPDATE {table} SET {column} = ? WHERE {self.some_rows()}",
            [self.random.choice(VALUES)])

    def delete(self, table):
        self.program.execute(f"DELETE FROM {table} WHERE {self.some_rows()}")

    def rebuild(self, table):
        self.random.shuffle(self.columns[table])
        columns = ", ".join(self.columns[table])
        self.program.executescript(
            f"BEGIN; CREATE TABLE new{TABLES[table].format(columns)};"
            f"INSERT INTO new SELECT k, j, {columns} FROM {table} ORDER BY j;"
            f"DROP TABLE {table}; ALTER TABLE new RENAME TO {table}; COMMIT")

    def add_column(self, table):
        self.added += 1
        self.columns[table].append(f"c{self.added}")
        self.program.execute(f"ALTER TABLE {table} ADD c{self.added} DEFAULT"
                             f" {self.random.choice(('NULL', 7))}")

    def drop_column(self, table):
        if len(self.columns[table]) < 2:
            self.add_column(table)
        self.program.execute(
            f"ALTER TABLE {table} DROP {self.columns[table].pop(0)}")

    def change(self):
        for change in (self.replace, self.update, self.delete,
                       self.random.choice((self.rebuild, self.add_column,
                                           self.drop_column))):
            change(self.random.choice([*TABLES]))

    def script(self, **options):
        sweep = f"--sweep={self.random.choice((0, 3600))}"
        return self.start_script(*WORDS, sweep, offset_s=self.offset_s,
                                 **options)

    def kill_script(self):
        self.finish(self.script(kill_at=self.random.randrange(1, 120)),
                    0, 1, 75, -signal.SIGKILL)

    def kill_relay(self):
        if self.relay:
            self.relay.kill()
        self.relay = self.start_relay(
            self.mosquitto.port, f"max_rows = {MAX_ROWS}", "ack_delay_ms = 50")

    def kill_broker(self):
        self.mosquitto.kill()
        self.mosquitto.restart()

    def kill_worker(self):
        self.workers.pop(self.random.randrange(len(self.workers))).kill()
        self.workers.append(self.worker())

    def fill_outbox(self):
        self.relay.kill()
        with self.assertRaisesRegex(sqlite3.IntegrityError, "outbox is full"):
            for _ in range(MAX_ROWS + 1):
                self.on_gateway("INSERT INTO outbox(topic, payload)"
                                " VALUES ('gw/gw1/filler', '')")
        self.replace("keyless")
        self.finish(self.script(), 75)
        self.kill_relay()

    def restore(self, names=None):
        """The script has sent changes since the backup. Afterwards, the clock
        may be unset or behind."""
        names = names or self.random.choice((["gw1.db"], [self.source]))
        for name in names:
            mirrors.copy_database(name, name + ".copy")
        columns = {table: [*each] for table, each in self.columns.items()}
        self.change()
        self.finish(self.script(), 0, 75)
        self.relay.kill()
        if self.source in names:
            self.program.close()
            os.replace(self.source + ".copy", self.source)
            self.open_program()
            self.columns = columns
        if "gw1.db" in names:
            for ending in "-wal", "-shm":
                Path("gw1.db" + ending).unlink(missing_ok=True)
            os.replace("gw1.db.copy", "gw1.db")
        self.offset_s = self.random.choice((0, -86400, 60 - time.time()))
        self.kill_relay()

    def restore_both(self):
        self.restore(["gw1.db", self.source])

    def restore_image(self):
        """Nothing on the gateway reveals this restore."""
        self.finish(self.script(), 0, 75)
        witness = Path("gw1.db-mirror").read_bytes()
        self.restore_both()
        Path("gw1.db-mirror").write_bytes(witness)

    def lose_files(self):
        self.relay.kill()
        for path in Path().glob("gw1.db*"):
            path.unlink()
        self.kill_relay()

    def converge(self):
        def has_sent_all():
            self.offset_s += 86400  # An idle table reports once a day.
            script = self.start_script(*WORDS, "--sweep=0",
                                       offset_s=self.offset_s)
            self.finish(script, 0, 75)
            return script.returncode == 0

        def is_equal():
            return (self.status() == dict.fromkeys(TABLES, (None, 0, True))
                    and all(self.in_copy(table) == self.in_source(table)
                            for table in TABLES))
        # The relay can wait for minutes before it repeats a lost message.
        rig.wait_for(lambda: has_sent_all() and is_equal(),
                     "the copies are equal", 800, interval=2)

    def mix(self, rounds, *more):
        for _ in range(rounds):
            faults = [self.kill_script, self.kill_relay, self.kill_broker,
                      self.kill_worker, self.fill_outbox, self.restore_both,
                      self.restore_image, *more]
            self.random.shuffle(faults)
            for fault in faults:
                self.change()
                script = self.script()
                self.change()  # while the script reads
                # It exits with 1 if a migration has overtaken it.
                self.finish(script, 0, 1, 75)
                fault()
            self.converge()
        self.assertEqual(
            self.server.execute("SELECT error FROM postbag_dead").fetchall(),
            [])


class Short(Mix):
    def test_copies_end_equal_to_their_sources(self):
        self.mix(1)


class Long(mirrors.OnPostgresql, Mix):
    flags, worker_count = ("--shared",), 3

    def test_copies_end_equal_to_their_sources_with_shared_workers(self):
        rounds = 20 if rig.PROVE else 5
        self.mix(rounds, self.restore, self.lose_files, self.kill_script)


if __name__ == "__main__":
    rig.main()
