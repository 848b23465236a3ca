# SPDX-License-Identifier: MIT
"""The verb `run`, which loads the handler and starts a worker."""
import contextlib
import gc
import inspect
import logging
import os
import pkgutil
import re
import sys
from argparse import Namespace
from collections.abc import Callable
from typing import Any

from .. import logs
from ..db.database import Database
from ..db.sqlite import Sqlite
from ..model import DEFAULT_CONSUMER, Error, Handler, check_has_run
from ..mqtt import broker
from ..mqtt.endpoint import Endpoint, split_brokers
from ..protocol.topics import Topics
from ..store.retention import Retention
from ..watchdog import Watchdog
from ..worker import standby
from ..worker.loop import Worker
from ..worker.writer import Writer
from . import environment

GATEWAY_KEEPS_IDS_S = 7 * 86400  # the least default of inbox_keep_s
# These modules write on a connection of their own.
ORMS = ("django.db.models", "sqlalchemy", "peewee", "pony.orm")
log = logging.getLogger("postbag_backend")


def run(db: Database, args: Namespace) -> int:
    """Checks the options, and runs a worker until it is stopped."""
    if args.name is not None and not re.fullmatch("[^/+#]+", args.name):
        raise Error("--name must not be empty, or contain /, + or #")
    ending = "" if args.consumer == DEFAULT_CONSUMER else f".{args.consumer}"
    if (ending and args.observe or args.transaction) and args.handler is None:
        raise Error("--transaction, and --consumer with --observe, need"
                    " --handler")
    if args.max_packet and args.mqtt_version != "5":
        raise Error("--max-packet needs MQTT 5")
    topics = Topics(args.topics, args.commands, args.replies, args.health)
    endpoints = [Endpoint(url, args.username, args.password_file,
                          args.ca_file, args.cert_file, args.key_file)
                 for url in split_brokers(args.broker)]
    if len({each.has_tls for each in endpoints}) > 1:
        raise Error("either all brokers or none must use TLS")
    is_file = isinstance(db, Sqlite)
    if args.mode == "shared" and is_file:
        raise Error("--shared needs PostgreSQL")
    stands_by = args.mode is None and not args.observe
    shared = not (args.mode == "alone" or stands_by or is_file)
    subscription = broker.Subscription(
        topics.filter, args.name or "", ending + ".observe" * args.observe,
        args.mqtt_version == "5", shared, args.max_packet)
    if args.listen:
        # Other workers start faster without these. They must precede _load,
        # after which a user's html.py would hide the standard one.
        from ..web.server import serving
        from ..web.site import WorkerSite
    # First, because its module may set up the handler's framework.
    begin = None if args.transaction is None else _load(args.transaction)
    handler = None if args.handler is None else _load_handler(args.handler)
    logs.restore()
    if handler and not begin and not args.read_only_orm:
        handler = _guard_against_orm(handler)
    writer = Writer(db, topics, handler, shared, args.consumer,
                    observe=args.observe,
                    watchdog=Watchdog(args.handler_timeout))
    worker = Worker(writer, begin, endpoints, subscription, args.resend_for,
                    args.keep_days, args.max_command, _retentions(args),
                    (args.handler or "").replace(":", "."), args.max_silence,
                    stands_by and not is_file)
    log.info("using %s", db.name)
    if args.resend_for >= GATEWAY_KEEPS_IDS_S:
        log.warning("a command can run twice unless the gateways'"
                    " inbox_keep_s (default 7d) exceeds --resend-for")
    if not broker.CAN_DELAY_ACKS:
        log.warning("paho-mqtt 1.6 needs a commit for each message, which is"
                    " many times slower; install paho-mqtt 2 for a fleet")
    gc.set_threshold(20_000)  # do not scan each group while it is gathered
    with contextlib.ExitStack() as stack:
        if is_file:
            stack.enter_context(
                standby.only_worker(args.db, ending, stands_by))
        if args.listen:
            stack.enter_context(serving(args.listen, WorkerSite(
                db, args.limit, args.consumer, worker.counters,
                worker.is_ready)))
        worker.run()
    return 0


def _retentions(args: Namespace) -> list[Retention]:
    retentions = []
    for option, table, keep_s in (
            ("--keep-messages", "postbag_message", args.keep_messages),
            ("--keep-commands", "postbag_command", args.keep_commands)):
        if keep_s:
            retentions.append(Retention(table, keep_s))
            retentions[-1].warn_if_short(option)
    if args.keep_commands:
        retentions.append(Retention("postbag_request", args.keep_commands))
    return retentions


def _load(name: str, *parameters: str) -> Callable[..., Any]:
    if os.getcwd() not in sys.path:
        sys.path.insert(0, os.getcwd())
    try:
        function: Callable[..., Any] = pkgutil.resolve_name(name)
        inspect.signature(function).bind(*parameters)
    except Exception as error:
        logs.restore()
        raise Error(f"cannot use {name} as MODULE:FUNCTION"
                    f"({', '.join(parameters)}): {error}") from error
    if inspect.iscoroutinefunction(function):
        raise Error(f"{name} must not be async")
    return function


def _load_handler(name: str) -> Handler:
    function = _load(name, "db", "message")

    def handler(*given: object) -> None:
        check_has_run(function(*given))
    return handler


def _orm_problem() -> str | None:
    for name in ORMS:
        if name in sys.modules:
            return (f"the handler has loaded an ORM ({name}), whose writes can"
                    " happen twice; use --transaction, or set"
                    f" {environment.READ_ONLY_ORM}=1 if the handler writes"
                    " nothing through the ORM")
    return None


def _guard_against_orm(function: Handler) -> Handler:
    """Refuses an ORM that is loaded already. If a call imports one later, the
    returned handler warns once."""
    if problem := _orm_problem():
        raise Error(problem)
    has_warned = False

    def handler(*given: Any) -> None:
        nonlocal has_warned
        function(*given)
        if not has_warned and (late := _orm_problem()):
            log.warning("%s", late)
            has_warned = True
    return handler
