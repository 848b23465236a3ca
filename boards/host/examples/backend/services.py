# SPDX-License-Identifier: MIT
"""Child processes for the fleet, among them a temporary PostgreSQL."""
import contextlib
import ctypes
import glob
import os
import pwd
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

PATIENCE_S = 120
PR_SET_PDEATHSIG = 1


class Failure(Exception):
    """The fleet cannot continue."""


def find(program: str) -> str:
    """Debian keeps servers outside a normal user's PATH. A PostgreSQL server
    in PATH is preferred."""
    folders = [] if shutil.which("initdb") else sorted(
        glob.glob("/usr/lib/postgresql/*/bin"), reverse=True)
    path = shutil.which(program, path=os.pathsep.join(
        [*folders, *os.get_exec_path(), "/usr/sbin"]))
    if path is None:
        raise Failure(f"{program} is not installed")
    return path


def find_python() -> str:
    for python in (sys.executable, "/usr/bin/python3"):
        if subprocess.call([python, "-c", "import paho.mqtt, psycopg"],
                           stderr=subprocess.DEVNULL) == 0:
            return python
    raise Failure("python3-paho-mqtt or python3-psycopg is not installed")


class Service:
    """A child process that can be restarted and never outlives its parent."""

    def __init__(self, folder: Path, name: str, command: Sequence[str],
                 ready: str = "", stop_signal: int = signal.SIGKILL,
                 **options: Any) -> None:
        """Each start waits until the process logs the text `ready`."""
        self.ready = ready
        self.name = name
        self.log = folder / f"{name}.log"
        self.command = command
        self.stop_signal = stop_signal
        self.options = options
        self.start()

    def start(self) -> None:
        prctl = ctypes.CDLL(None).prctl
        with open(self.log, "ab") as log:
            old = log.tell()
            self.process = subprocess.Popen(
                self.command, cwd=self.log.parent, stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL, stderr=log, start_new_session=True,
                preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, self.stop_signal),
                **self.options)
        self.wait_for(f"{self.name} is ready", lambda: self.ready.encode()
                      in self.log.read_bytes()[old:])

    def stop(self) -> None:
        self.process.send_signal(self.stop_signal)
        self.process.wait()

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def check(self) -> None:
        if self.process.poll() is not None:
            raise Failure(f"{self.name} has ended:\n{self.output()[-2000:]}")

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while not condition():
            self.check()
            if time.monotonic() > deadline:
                raise Failure(f"timed out waiting until {what}")
            time.sleep(0.05)


def temporary_folder(stack: contextlib.ExitStack) -> Path:
    return Path(stack.enter_context(
        tempfile.TemporaryDirectory(prefix="postbag-fleet-")))


class Postgresql(Service):
    """A cluster that lasts as long as the stack. It listens only on a socket
    in its private folder. A stop is a crash: the next start must recover."""

    def __init__(self, stack: contextlib.ExitStack, *settings: str) -> None:
        folder = temporary_folder(stack)
        owner: dict[str, Any] = {}
        if os.geteuid() == 0:  # PostgreSQL refuses to run as root
            user = pwd.getpwnam("nobody")
            os.chown(folder, user.pw_uid, user.pw_gid)
            owner = {"user": user.pw_uid, "group": user.pw_gid,
                     "extra_groups": []}
        subprocess.run(
            [find("initdb"), "--pgdata=data", "--username=app", "--auth=trust",
             "--no-sync", "--encoding=UTF8", "--locale=C"],
            check=True, cwd=folder, stdout=subprocess.DEVNULL, **owner)
        super().__init__(
            folder, "postgres",
            [find("postgres"), "-D", "data", "-k", str(folder), "-h", "", "-p",
             "5432", "--dynamic_shared_memory_type=mmap", *settings],
            "ready to accept connections", signal.SIGQUIT, **owner)
        stack.callback(self.stop)

    def url(self, database: str = "postgres") -> str:
        return (f"postgresql:///{database}?user=app&port=5432"
                f"&host={quote(str(self.log.parent))}")

    def sql(self, text: str, database: str = "postgres") -> str:
        return subprocess.check_output(
            [find("psql"), "-qAtX", "-v", "ON_ERROR_STOP=1",
             self.url(database)], input=text, text=True)
