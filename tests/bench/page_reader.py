# SPDX-License-Identifier: MIT
"""Asks this release and the last one for the same fleet page in turns, and
compares their CPU time. That includes PostgreSQL's process, so start the
server with SERIAL."""
import statistics
import subprocess
import sys

from backend import ROOT, git_history, services

PACKAGE = ROOT / "port/backend"
SERIAL = "--max_parallel_workers_per_gather=0"
MOST = 1.05
ENOUGH_S = 1  # A page is asked for until it has taken this long.
# For each line of input, this prints the seconds, and if the text is there.
READER = """
import sys, time
from urllib.parse import parse_qsl
from postbag_backend import report
from postbag_backend.cli.verbs import open_database
from postbag_backend.counters import Counters
from postbag_backend.web import site
db = open_database(sys.argv[1], False)
site.LIMIT_S = 600
pages = site.WorkerSite(db, 1, "default", Counters(), lambda: True)
server_s, close = 0, type(db).close
def count_and_close(db):
    global server_s
    if "://" in sys.argv[1]:
        with open(f"/proc/{db._db.info.backend_pid}/schedstat") as file:
            server_s += int(file.read().split()[0]) / 1e9
    close(db)
close(db)
type(db).close = count_and_close
for line in sys.stdin:
    address, _, wanted = line.strip().partition(" ")
    began = time.process_time() + server_s
    if address == "status":
        address, text = None, str(report.fleet(db, 50))
        db.close()
    while address:  # follows a redirection
        path, _, query = address.lstrip(".").partition("?")
        page = pages(path, dict(parse_qsl(query)))
        address, text = page.location, page.text
    print(time.process_time() + server_s - began, wanted in text, flush=True)
"""


def start(stack, place):
    """Returns the readers of this release and of the last."""
    released = services.temporary_folder(stack)
    git_history.extract(git_history.LAST, released, "port/backend")
    return [stack.enter_context(subprocess.Popen(
        [sys.executable, "-Bc", READER, place], cwd=package, text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        for package in (PACKAGE, released)]


def ask(reader, address, text=""):
    """Returns the CPU seconds for a page, which must have this text."""
    print(address, text, file=reader.stdin, flush=True)
    seconds, is_shown = reader.stdout.readline().split()
    assert is_shown == "True", f"{address} lacks {text}"
    return float(seconds)


def compare(readers, address, text, rounds):
    """Returns the medians and their ratio as text."""
    new, old = [], []
    turns = [(new, readers[0], text), (old, readers[1], "")]
    while len(new) < rounds or sum(new) < ENOUGH_S:
        for times, reader, wanted in turns:
            times.append(ask(reader, address, wanted))
        turns.reverse()
    ratio = statistics.median(a / b for a, b in zip(new, old))
    return (f"{statistics.median(new) * 1000:.1f} ms, against"
            f" {statistics.median(old) * 1000:.1f} ms; ratio {ratio:.2f}:"
            f" {'met' if ratio <= MOST else 'MISSED'}")
