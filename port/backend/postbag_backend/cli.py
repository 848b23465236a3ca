# SPDX-License-Identifier: MIT
"""The command postbag-backend."""
import contextlib
import fcntl
import gc
import inspect
import json
import logging
import os
import pkgutil
import secrets
import signal
import sys
from argparse import Namespace
from collections.abc import Iterator
from types import AsyncGeneratorType, GeneratorType

from . import arguments, broker, prune, report, schema
from .database import Database
from .endpoint import Endpoint
from .model import Error, Handler
from .send import send
from .sqlite import Sqlite
from .topics import Topics
from .worker import Worker

GATEWAY_KEEPS_IDS_S = 7 * 86400  # the least default of inbox_keep_s
log = logging.getLogger("postbag_backend")


def main() -> int:
    args = arguments.parse()
    logging.basicConfig(format="postbag-backend: %(message)s", level="INFO")
    verbs = {"init": _init, "run": _run, "send": send, "status": _status,
             "metrics": _metrics, "dead": _dead, "forget": _forget}
    creates = args.verb in ("init", "run")
    try:
        with contextlib.closing(open_database(args.db, creates)) as db:
            if not creates:
                schema.check(db)
            return verbs[args.verb](db, args)
    except BrokenPipeError:
        return 128 + signal.SIGPIPE
    except KeyboardInterrupt:
        return 128 + signal.SIGINT
    except (Error, OSError, UnicodeError) as error:
        log.error("%s", error)
        return 1


def open_database(place: str, create: bool) -> Database:
    if place.startswith(("postgresql://", "postgres://")):
        try:
            from .postgresql import Postgresql
        except ImportError as error:
            raise Error(f"PostgreSQL needs psycopg 3: {error}") from error
        return Postgresql(place)
    if place in ("", ":memory:") or "://" in place or "dbname=" in place:
        raise Error("--db needs a file name or a postgresql:// URL")
    if not create and not os.path.exists(place):
        raise Error(f"{place} does not exist; check --db, or create it with"
                    " `init` or `run`")
    return Sqlite(os.path.abspath(place))


def _init(db: Database, _args: Namespace) -> int:
    schema.create(db)
    return 0


def _forget(db: Database, args: Namespace) -> int:
    prune.forget(db, args.gateway)
    return 0


def _run(db: Database, args: Namespace) -> int:
    log.setLevel("DEBUG" if args.verbose else "INFO")
    if not args.name or set(args.name) & set("/+#"):
        raise Error("--name must not be empty, or contain /, + or #")
    topics = Topics(args.topics, args.commands, args.replies, args.health)
    endpoint = Endpoint(args.broker, args.username, args.password_file,
                        args.ca_file, args.cert_file, args.key_file)
    shared = not args.alone and not isinstance(db, Sqlite)
    subscription = broker.Subscription(
        topics.filter,
        f"{args.name}-{secrets.token_hex(4)}" if shared else args.name,
        args.mqtt_version == "5", args.name if shared else None)
    handler = None if args.handler is None else _load_handler(args.handler)
    worker = Worker(db, endpoint, subscription, topics, handler,
                    args.resend_for, args.keep_days, args.max_command)
    if args.resend_for >= GATEWAY_KEEPS_IDS_S:
        log.warning("a command can run twice unless the gateways'"
                    " inbox_keep_s (default 7d) exceeds --resend-for")
    if shared:
        log.info("shared workers need receipts; `status` marks the gateways"
                 " that ask for none")
    if not broker.CAN_DELAY_ACKS:
        log.info("paho-mqtt 1.6 needs a commit per message; 2 is faster")
    gc.set_threshold(20_000)  # do not scan each group while it is gathered
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: worker.stop())
    with contextlib.ExitStack() as stack:
        if isinstance(db, Sqlite):
            stack.enter_context(_only_worker(args.db))
        worker.run()
    return 0


@contextlib.contextmanager
def _only_worker(path: str) -> Iterator[None]:
    with open(os.path.realpath(path) + "-worker", "ab") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Error(f"{path} already has a worker; several need"
                        " PostgreSQL") from None
        yield


def _load_handler(name: str) -> Handler:
    sys.path.insert(0, os.getcwd())
    try:
        function = pkgutil.resolve_name(name)
        inspect.signature(function).bind("db", "message")
    except Exception as error:
        raise Error(f"cannot use {name} as MODULE:FUNCTION(db, message):"
                    f" {error}") from error
    if inspect.iscoroutinefunction(function):
        raise Error(f"the handler {name} must not be async")

    def handler(*given: object) -> None:
        result = function(*given)
        if result is not None and (inspect.isawaitable(result) or isinstance(
                result, (GeneratorType, AsyncGeneratorType))):
            raise Error("the handler has not run: it is async or a generator")
    return handler


def _status(db: Database, args: Namespace) -> int:
    return _show(args, report.FLEET, report.fleet(db, args.limit))


def _show(args: Namespace, columns: tuple[str, ...],
          records: list[report.Record]) -> int:
    print(json.dumps(records) if args.output == "json"
          else report.table(columns, records))
    return 0


def _metrics(db: Database, args: Namespace) -> int:
    if args.listen:
        report.serve_metrics(db, args.limit, args.listen)
    else:
        print(report.metrics(db, args.limit), end="")
    return 0


def _dead(db: Database, args: Namespace) -> int:
    if args.action == "list":
        return _show(args, report.DEAD, report.dead_letters(db, args.limit))
    if args.all == bool(args.numbers):
        raise Error(f"dead {args.action} needs either numbers or --all")
    change, outcome = {
        "retry": ("UPDATE postbag_dead SET retry = true", "queued for retry"),
        "discard": ("DELETE FROM postbag_dead", "discarded")}[args.action]
    with db.transaction():
        changed = db.run(f"{change} RETURNING 1") if args.all else []
        for number in set(args.numbers):
            found = db.run(f"{change} WHERE number = ? RETURNING 1", number)
            if not found:
                raise Error(f"there is no dead letter {number}")
            changed += found
    print(len(changed), outcome)
    return 0
