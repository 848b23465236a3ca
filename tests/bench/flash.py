# SPDX-License-Identifier: MIT
"""Measures how the relay affects the firmware and its flash: contention for
the write lock, commit latency, written bytes and syncs.  Each figure is
compared with a baseline."""
import concurrent.futures
import contextlib
import sqlite3

from lab import Row

# The log counts as purged when fewer rows than this remain.  A running relay
# purges only whole batches of rows, so some rows always remain.
PURGED = 640
# The size of the backlog, in rows, when a writer keeps committing while the
# relay purges.  The log then shrinks by only one row per commit, so a larger
# backlog would make the measurement take longer.
PACED_BACKLOG = 4000
SLOW_FLASH = {"flash": 1, "pause_us": 5000}
FIXED_SQLITE = 3051003


def together(*trials):
    """Runs measurements in parallel.  Use it for those that mostly sleep."""
    with concurrent.futures.ThreadPoolExecutor(len(trials)) as pool:
        return list(pool.map(lambda trial: trial(), trials))


def until_purged(trial, **words):
    """Measures a writer that commits until the relay has purged a backlog of
    PACED_BACKLOG rows.  Fails if the writer reaches its limit of commits
    first, because the figures would then include time without a writer."""
    most = 2 * PACED_BACKLOG
    figures = trial(PACED_BACKLOG, commits=most, purged=PURGED, **words)
    if figures.commits >= most:
        raise RuntimeError(f"a backlog of {PACED_BACKLOG} rows was not purged"
                           f" within {most} commits")
    return figures


def starvation(lab):
    commits = lab.size(20000, 10000)
    near, far = (lab.fresh(commits=commits, processes=n) for n in (0, 1))
    yield Row("delivered / committed, another process never pauses",
              far.acks / far.commits,
              f"{far.commits * 1e9 / far.ns:.0f} commits/s; a thread of the"
              f" relay's process: {near.acks / near.commits:.3f}", least=0.95)


def latency_rows(when, alone, beside):
    p99, quiet = beside.commit_p99_ns / 1e6, alone.commit_p99_ns / 1e6
    yield Row(f"slow flash: commit p99 {when} / no relay", p99 / quiet,
              f"{p99:.1f} / {quiet:.1f} ms; {beside.commits} commits,"
              f" {beside.acks} PUBACKs in {beside.ns / 1e9:.0f} s", most=3)
    yield Row(f"slow flash: longest commit {when}, ms",
              beside.commit_max_ns / 1e6,
              f"no relay: {alone.commit_max_ns / 1e6:.0f} ms", most=40)


def slow_flash(lab):
    """Compares commit latency on slow flash with and without a relay.  The
    databases are in memory, so the emulated flash is the only source of
    delay."""
    def trial(backlog, **words):
        with lab.empty("/dev/shm") as folder:
            lab.fill(folder, backlog)
            return lab.work(folder, **SLOW_FLASH, **words)

    alone, purged = together(
        lambda: trial(PACED_BACKLOG, relay=0, commits=2000),
        lambda: until_purged(trial))
    yield from latency_rows("until the log is purged", alone, purged)
    yield from latency_rows("while a backlog is sent", alone,
                            trial(100000, commits=800))


def written_bytes():
    with open("/proc/thread-self/io", encoding="ascii") as file:
        return int(dict(line.split(": ") for line in file)["wchar"])


def plain_delete(lab, rows):
    """Returns the baseline for a purge: the bytes written per row when plain
    SQL deletes 256 rows at a time, with no trigger and no cursor."""
    with lab.backlog(rows) as folder, contextlib.closing(
            sqlite3.connect(f"{folder}/db", isolation_level=None)) as db:
        db.executescript("DROP TRIGGER outbox_newest;"
                         "PRAGMA synchronous = OFF;"
                         "PRAGMA secure_delete = FAST;"
                         "PRAGMA temp_store = MEMORY;"
                         "PRAGMA wal_autocheckpoint = 250")
        before = written_bytes()
        for done in range(0, rows, 256):
            db.execute(f"DELETE FROM outbox WHERE seq <= {done + 256}")
        db.execute("PRAGMA wal_checkpoint")
        return (written_bytes() - before) / rows


def purge_bytes(lab):
    rows = 20000
    floor = plain_delete(lab, rows)
    alone = lab.drain(rows, purged=256).bytes / rows
    yield Row("bytes to settle and purge / a plain DELETE", alone / floor,
              f"{alone:.0f} / {floor:.0f} B", most=1.15)
    both = until_purged(lab.drain, pause_us=5000)
    with lab.backlog(PACED_BACKLOG) as folder:
        puts = lab.work(folder, system="stepped", offline=1,
                        commits=both.commits)
    beside = (both.bytes - puts.bytes) / (both.acks - PURGED)
    yield Row("the same beside a writer", beside / floor,
              f"{beside:.0f} B, without the {puts.bytes // puts.commits} B of"
              " each commit")


def syncs(lab):
    def per_commit(**words):
        figures = lab.fresh(commits=1500, acks=1500, **SLOW_FLASH, **words)
        return figures.syncs / figures.commits

    fixed, installed = together(
        lambda: per_commit(sqlite_version=FIXED_SQLITE), per_commit)
    yield Row("syncs per commit, SQLite without the WAL-reset bug", fixed,
              "the installed one, reporting 3.51.3; under its own version:"
              f" {installed:.3f}", most=1.05)


def rows(lab):
    for part in (syncs, slow_flash, purge_bytes, starvation):
        yield from part(lab)
