# SPDX-License-Identifier: MIT
"""The gateway that we recommend: the options that `postbag setup` writes, and
its database after `keep_s` has passed."""
import configparser
import contextlib
import functools
import getpass
import itertools
import pathlib
import random
import sqlite3
import tempfile
import time

from lab import BUILD, POSTBAG
from targets import run

UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400, "K": 1 << 10, "M": 1 << 20}
# A little more than the time between two purges with keep_s = 7d.
PURGE_S = 2400


def parse(text):
    config = configparser.ConfigParser(interpolation=None)
    config.read_string(text)
    return config


def setup(postbag, url, name, db, *flags):
    """Runs `postbag setup`, which creates `db`.  Returns its configuration."""
    with tempfile.TemporaryDirectory() as folder:
        ini = pathlib.Path(folder, "gateway.ini")
        run(postbag, "setup", url, "--offline", *(flags or ["--no-receipts"]),
            "--name", name, "--db", db, "--config", ini,
            "--owner", getpass.getuser())
        return parse(ini.read_text())


def write_config(path, config, **options):
    config["postbag"].update(options)
    with open(path, "w", encoding="utf-8") as file:
        config.write(file)


def amount(text):
    """Returns a time in seconds, or a size in bytes.  A time without a unit is
    taken as milliseconds."""
    return int(text) / 1000 if text.isdigit() \
        else int(text[:-1]) * UNITS[text[-1]]


@functools.cache
def storage_words():
    """Returns setup's size limits and page size as arguments of bench_work."""
    with tempfile.TemporaryDirectory(dir=BUILD) as folder:
        path = f"{folder}/db"
        options = setup(POSTBAG, "mqtt://127.0.0.1", "gw1", path)["postbag"]
        return {"page": int(run("sqlite3", path, "PRAGMA page_size")),
                "overflow": options["overflow"],
                **{key: amount(options[key])
                   for key in ("max_bytes", "inbox_max_bytes")}}


def reading_times(period_s, seed=1):
    """Yields the seconds from the start to each reading.  The pauses vary by a
    fifth, so that the readings do not keep in step with any timer."""
    dice = random.Random(seed)
    return itertools.accumulate(
        period_s * dice.uniform(0.8, 1.2) for _ in itertools.count())


def cursor_saves(times, delay_s):
    """Yields (seq, time) for each save of the cursor.  Readings share one if
    they come within `delay_s` of the first."""
    due = times[0] + delay_s
    for seq, following in enumerate(times[1:], 1):
        if following > due:
            yield seq, due
            due = following + delay_s
    yield len(times), times[-1]


def age(path, config, period_s, most=None, payload="randomblob(256)"):
    """Fills a new database as if an earlier boot had delivered readings until
    now.  One purge is due, and the other readings expire as fast as new ones
    come.  For a small disk, `most` limits them to the oldest.  `payload` is an
    SQL expression."""
    options = config["postbag"]
    span_s = amount(options["keep_s"]) + PURGE_S
    begun = time.time() - span_s
    times = list(itertools.takewhile(lambda at: at < span_s,
                                     reading_times(period_s, seed=2)))[:most]
    topic = f"gw/{config['mqtt']['client_id']}/evt/readings"

    def clocks(at):
        return int((begun + at) * 1000), int(at * 1000)

    with contextlib.closing(sqlite3.connect(path)) as db, db:
        db.executemany(
            "INSERT INTO outbox(topic, payload, boot, created_ms, mono_ms)"
            f" VALUES (?, {payload}, zeroblob(8), ?, ?)",
            ((topic, *clocks(at)) for at in times))
        db.execute("INSERT OR IGNORE INTO outbox_dest(name) VALUES ('main')")
        db.execute(
            "REPLACE INTO outbox_cursor(dest, lane, acked, sent_hi, delivered,"
            " settled_rows, settled_bytes) SELECT 'main', 0, n, n, n, n, bytes"
            " FROM (SELECT count(*) AS n,"
            "  sum(length(topic) + length(payload)) AS bytes FROM outbox)")
        if db.execute("PRAGMA table_info(outbox_receipt)").fetchall():
            db.execute("UPDATE outbox_receipt SET confirmed = ?"
                       " WHERE lane = 0", [len(times)])
        db.executemany(
            "INSERT INTO outbox_acks(dest, lane, upto, boot, at_ms, mono_ms)"
            " VALUES ('main', 0, ?, zeroblob(16), ?, ?)",
            ((seq, *clocks(at)) for seq, at in cursor_saves(
                times, amount(options["ack_delay_ms"]))))
