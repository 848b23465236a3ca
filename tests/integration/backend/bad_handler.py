# SPDX-License-Identifier: MIT
"""A handler with each kind of fault. The payload names the fault."""
import asyncio
import ctypes
import os
import resource
import signal
import socket
import sqlite3
import sys
import threading
import time

import psycopg
from postbag_backend import RetryLater

ENDLESS = ("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n)"
           " SELECT count(*) FROM n")


def handle(db, message):
    db.execute(f"INSERT INTO effect VALUES ('{message.id}')")
    if message.payload:
        globals()[message.payload.decode()](db)


def exception(db):
    raise ValueError("\0\udc80")


def exits(db):
    sys.exit(3)


def keyboard_interrupt(db):
    raise KeyboardInterrupt


def base_exception(db):
    raise asyncio.CancelledError


def recursion(db):
    recursion(db)


def memory_error(db):
    bytearray(2**60)


def commits(db):
    db.commit()


def closes(db):
    db.close()
    db.execute("SELECT 1")


def deferred_constraint(db):
    db.execute("INSERT INTO child VALUES (-1)")


def foreign_error(db):
    psycopg.connect(f"host={os.getcwd()}/nowhere")


def retry_later(db):
    try:
        foreign_error(db)
    except psycopg.Error as error:
        raise RetryLater(error)


def retry_later_slowly(db):
    time.sleep(0.7)
    retry_later(db)


def foreign_sqlite_locked(db):
    sqlite3.connect("locked.db", timeout=0.6).execute("BEGIN IMMEDIATE")


def sleeps(db):
    time.sleep(600)


def spins(db):
    while True:
        pass


def blocks_on_a_socket(db):
    ends = socket.socketpair()
    ends[0].recv(1)


def blocks_on_a_lock(db):
    threading.Event().wait()


def catches_the_interruption(db):
    try:
        sleeps(db)
    except BaseException:  # noqa: S110
        pass


def slow_statement(db):
    db.execute(ENDLESS if isinstance(db, sqlite3.Connection)
               else "SELECT pg_sleep(600)")


def slow_deferred_trigger(db):
    db.execute("INSERT INTO slow VALUES (1)")


def locked_row(db):
    db.execute("SET LOCAL lock_timeout = 300; UPDATE locked_row SET n = 2")


def locked_table(db):
    db.execute("SET LOCAL lock_timeout = 300; DELETE FROM locked_table")


def ends_its_session(db):
    db.execute("SELECT pg_terminate_backend(pg_backend_pid())")


def os_exit(db):
    os._exit(0)


def segmentation_fault(db):
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    ctypes.string_at(0)


def killed(db):
    """Sends SIGKILL, as the kernel does if a process exhausts the memory."""
    os.kill(os.getpid(), signal.SIGKILL)


def ignores_each_interruption(db):
    while True:
        catches_the_interruption(db)


def blocks_in_c(db, library=ctypes.CDLL):
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    while True:
        library(None).sleep(600)


def blocks_in_c_with_the_interpreter_lock(db):
    blocks_in_c(db, ctypes.PyDLL)


def retry_later_briefly(db):
    time.sleep(0.2)
    raise RetryLater("busy")


def killed_three_times(db):
    with open("calls", "ab") as calls:
        calls.write(b".")
        is_killed = calls.tell() <= 3
    if is_killed:
        killed(db)
