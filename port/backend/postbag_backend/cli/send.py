# SPDX-License-Identifier: MIT
"""The verb `send`: queues a command, and waits for its outcome."""
import contextlib
import json
import logging
import math
import os
import stat
import sys
import tempfile
import time
import uuid
from argparse import Namespace
from typing import BinaryIO

from ..db.database import Database, Unavailable
from ..model import Error
from ..protocol import structured
from ..store import commands

EXIT_CODES = {"answered": 0, "rejected": 3, "expired": 4, "unknown": 5,
              "waiting": 6}
POLL_S = 0.1
# MQTT's largest packet, less room for a short topic and the envelope.
MAX_BYTES = 2**28 - 256
CHUNK_BYTES = 1024 * 1024
log = logging.getLogger(__name__)


def send(db: Database, args: Namespace) -> int:
    """Queues the command, and returns the exit code."""
    if set(args.gateway) & set("/+#") or set(args.name) & set("+#"):
        raise Error("a gateway is one topic level, and no name has + or #")
    command_id = str(uuid.uuid4()) if args.id is None else args.id
    _queue(db, command_id, args)
    if args.wait or args.timeout:
        return _wait(db, command_id, args.timeout or math.inf)
    print(command_id)
    return 0


def _payload(args: Namespace) -> bytes:
    if args.file is None:
        payload = os.fsencode(args.message)
    elif args.file == "-":
        payload = _read(sys.stdin.buffer)
    else:
        with open(args.file, "rb") as file:
            payload = _read(file)
    size = len(payload)
    if args.structured and size <= commands.DEFAULT_MAX_BYTES:
        size = len(structured.encode(
            {"datacontenttype": args.content_type} if args.content_type
            else {}, payload))
    if size > commands.DEFAULT_MAX_BYTES:
        log.warning("the payload has %d bytes; above %d, it is rejected unless"
                    " the gateway's max_payload and the worker's --max-command"
                    " are raised", size, commands.DEFAULT_MAX_BYTES)
    return payload


def _read(file: BinaryIO) -> bytes:
    """Refuses a payload that is too large before it is in memory. A pipe has
    no size, so it is first copied to a temporary file."""
    status = os.fstat(file.fileno())
    if stat.S_ISREG(status.st_mode):
        _check_size(status.st_size - file.tell())
        return file.read()
    with tempfile.SpooledTemporaryFile(CHUNK_BYTES) as copy:
        while chunk := file.read(CHUNK_BYTES):
            _check_size(copy.tell() + len(chunk))
            copy.write(chunk)
        copy.seek(0)
        return copy.read()


def _check_size(size: int) -> None:
    if size > MAX_BYTES:
        raise Error(f"the payload is too large: MQTT cannot carry more than"
                    f" {MAX_BYTES} bytes in a command")


def _extra(args: Namespace) -> tuple[int | None, str | None]:
    headers = json.dumps(dict(args.header)) if args.header else None
    try:
        commands.parse_headers(headers)
    except ValueError as error:
        raise Error(f"the command cannot be sent: {error}") from error
    return args.key_version, headers


def _stored_version(db: Database, command_id: str) -> object:
    rows = db.has_table("postbag_command_extra") and db.run(
        "SELECT version FROM postbag_command JOIN postbag_command_extra"
        " ON command = number WHERE id = ?", command_id)
    return rows[0][0] if rows else None


def _queue(db: Database, command_id: str, args: Namespace) -> None:
    columns = "gateway, name, payload, content_type, key"
    values = (args.gateway, args.name, _payload(args), args.content_type,
              args.key)
    extra = _extra(args)
    with db.transaction():
        new = db.run(f"INSERT INTO postbag_command(id, {columns}, structured,"
                     " expires_ms) VALUES (?, ?, ?, ?, ?, ?, ?, ?)"
                     " ON CONFLICT (id) DO NOTHING RETURNING number",
                     command_id, *values, args.structured,
                     args.ttl and db.now_ms() + int(args.ttl * 1000))
        if extra != (None, None):
            if not db.has_table("postbag_command_extra"):
                raise Error("a version or a header needs today's tables;"
                            " upgrade the workers first")
            for number, in new:
                db.run("INSERT INTO postbag_command_extra(command, version,"
                       " headers) VALUES (?, ?, ?)", number, *extra)
        if db.run(f"SELECT {columns} FROM postbag_command WHERE id = ?",
                  command_id) != [values] or (
                _stored_version(db, command_id) != args.key_version):
            raise Error(f"a different command has the id {command_id}")
        online = db.run("SELECT mqtt5 FROM postbag_presence"
                        " WHERE name = ? AND online", args.gateway)
    if not online:
        log.warning("%s is away or unknown; commands wait until a worker"
                    " hears from it", args.gateway)
    elif online == [(None,)] and not args.structured:
        log.warning("%s has sent no message yet; if it uses MQTT 3.1.1,"
                    " commands need --structured", args.gateway)


def _wait(db: Database, command_id: str, timeout_s: float) -> int:
    end = time.monotonic() + timeout_s
    state, detail, reply = "waiting", None, b""
    while state == "waiting" and time.monotonic() < end:
        time.sleep(POLL_S)
        with contextlib.suppress(Unavailable), db.transaction(write=False):
            rows = db.run("SELECT state, detail, reply FROM postbag_command"
                          " WHERE id = ?", command_id)
            if not rows:
                raise Error(f"command {command_id} has been deleted")
            state, detail, reply = rows[0]
    if state == "answered":
        if reply and sys.stdout.isatty() and not reply.endswith(b"\n"):
            reply += b"\n"  # a pipe gets the exact payload
        sys.stdout.buffer.write(reply)
    else:
        log.error("command %s is %s (%s)", command_id, state,
                  detail or "it stays queued")
    return EXIT_CODES[state]
