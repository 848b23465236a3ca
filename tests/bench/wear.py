# SPDX-License-Identifier: MIT
"""Measures the bytes written to the device for one message every 10 s, on ext4
with a journal.

The benchmark really waits between messages, because ext4 commits its journal
on a timer. Each case has its own loop device, and all cases run in parallel.
"""
import concurrent.futures
import contextlib
import ctypes
import functools
import pathlib
import re
import sqlite3
import sys
import tempfile
import time

import rig
from flash import together
from lab import POSTBAG, WARM, Broker, Row
from targets import ROOT, run

PAUSE_S = 10
# Linux's default writeback interval. The benchmark forces a writeback at this
# interval, because the host may be configured with a longer one.
WRITEBACK_S = 30
PER_WRITEBACK = WRITEBACK_S // PAUSE_S


def write_back(path):
    """Writes back dirty pages as the kernel's flusher does. It avoids fsync
    and syncfs, because they would write more: they commit the journal, and
    write the time stamps that lazytime defers."""
    wait_write_wait, whole = 7, ctypes.c_int64(0)
    libc = ctypes.CDLL(None, use_errno=True)
    with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
        if libc.sync_file_range(file.fileno(), whole, whole, wait_write_wait):
            raise OSError(ctypes.get_errno(), "cannot write back", str(path))


def written(folder, stat):
    """Returns the total bytes written to the device so far. To include pending
    writes, this first writes back the files in `folder`. It also writes back
    the block device's page cache, which holds the file system's metadata."""
    stat = pathlib.Path(stat).resolve()
    for path in pathlib.Path(folder).iterdir():
        if path.is_file():
            write_back(path)
    write_back(f"/dev/{stat.parent.name}")
    return 512 * int(stat.read_text().split()[6])


def by_default(lab, db, ini):
    run(POSTBAG, "init", db)
    ini.write_text(f"[postbag]\ndb = {db}\n"
                   f"[mqtt]\nuri = {lab.broker.uri()}\n"
                   f"client_id = {ini.parent.name}\n")


def by_setup(lab, db, ini):
    run(POSTBAG, "setup", lab.broker.uri(), "--offline", "--db", db,
        "--config", ini, "--name", ini.parent.name)


def with_remote(lab, db, ini):
    """Uses the name in bench_work's topic, and starts a back end. Its own
    broker keeps the other cases' messages from that back end."""
    broker = Broker(ini.parent)
    lab.callback(broker.clean_up)
    worker = rig.Process(
        ini.parent, "worker",
        [sys.executable, "-B", "-m", "postbag_backend", "run",
         f"mqtt://127.0.0.1:{broker.port}"],
        env={"PYTHONPATH": f"{ROOT}/port/backend"}, cwd=ini.parent)
    lab.callback(worker.clean_up)
    run(POSTBAG, "setup", broker.uri(), "--offline", "--remote", "--db", db,
        "--config", ini, "--name", "gw1")


def with_late_cursor(lab, db, ini):
    by_setup(lab, db, ini)
    ini.write_text(re.sub("(?m)^ack_delay_ms .*", "ack_delay_ms = 60s",
                          ini.read_text()))


@contextlib.contextmanager
def relay(lab, folder, configure):
    """Runs a relay.  At the end, it must have delivered all messages."""
    home = pathlib.Path(tempfile.mkdtemp(dir=lab.folder))
    ini = home / "relay.ini"
    configure(lab, f"{folder}/db", ini)
    ini.write_text(ini.read_text().replace(
        "[postbag]\n", f"[postbag]\nrun_dir = {home}\n"))
    process = rig.Process(home, "relay", [POSTBAG, "relay", "--config", ini])

    def is_delivered():
        with contextlib.closing(sqlite3.connect(f"{folder}/db")) as db:
            return db.execute(
                "SELECT 1 FROM outbox_cursor WHERE lane = 0 AND acked >="
                " (SELECT max(seq) FROM outbox WHERE priority = 0)").fetchall()
    try:
        process.wait_err("connected")
        yield
        rig.wait_for(is_delivered, "all is delivered", seconds=120)
    finally:
        process.clean_up()


def per_message(lab, device, configure=None, **words):
    """Returns the bytes written to the block device per commit.

    `configure` is a function that writes the relay's configuration. If it is
    None, this measures the baseline: commits without a message, and no
    relay."""
    folder, counters = device
    if folder is None:
        return None
    # Measure for 25 writeback periods in a full run, and 6 in a quick one.
    # The 75 messages of a full run fill the WAL, so that run includes a
    # checkpoint.
    periods = lab.size(25, 6)
    commit = functools.partial(lab.work, folder, relay=0,
                               puts=int(bool(configure)), **words)
    with contextlib.ExitStack() as stack:
        if configure:
            stack.enter_context(relay(lab, folder, configure))
        # Warm up, so that the database and the WAL reach their usual size.
        commit(commits=WARM, pause_us=5000)
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1))
        writer = pool.submit(commit, commits=(periods + 3) * PER_WRITEBACK,
                             pause_us=PAUSE_S * 1000000)
        begun, totals = time.monotonic() + PAUSE_S / 4, []
        for period in range(1, periods + 3):
            time.sleep(max(begun + period * WRITEBACK_S - time.monotonic(), 0))
            totals.append(written(folder, counters["device"]))
        writer.result()
    # The first two periods are left out, because they include the warm-up.
    return (totals[-1] - totals[1]) / (periods * PER_WRITEBACK)


def rows(lab):
    def case(options, *configure, **words):
        return functools.partial(per_message, lab, lab.mount(options, "128M"),
                                 *configure, **words)

    def row(name, both, **bound):
        total, alone = both
        return Row(name, total, alone and f"the state alone: {alone:.0f} B",
                   **bound)

    tuned, remote, lazy_remote, *figures = together(
        case("noatime,lazytime", with_late_cursor),
        case("noatime", with_remote, page=1024),
        case("noatime,lazytime", with_remote, page=1024),
        *(case(options, *configure, page=page)
          for options in ("noatime", "noatime,lazytime")
          for how, page in ((by_default, 4096), (by_setup, 1024))
          for configure in ([how], [])))
    default, setup, lazy, lazy_setup = zip(figures[::2], figures[1::2])
    yield row("device bytes, a message every 10 s, defaults", default)
    yield row("the same after setup", setup)
    yield Row("after setup / defaults", tuned and setup[0] / default[0],
              most=0.75)
    yield row("with lazytime, defaults", lazy)
    yield row("with lazytime, after setup", lazy_setup)
    yield Row("the same with ack_delay_ms 60 s", tuned, most=13000,
              held_by="the writeback of the -shm file")
    yield Row("after setup --remote", remote)
    yield Row("with lazytime, after setup --remote", lazy_remote)
