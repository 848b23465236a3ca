# SPDX-License-Identifier: MIT
"""The syntax and help of the command line."""
import os
import re
import sys
from argparse import ArgumentParser, ArgumentTypeError, Namespace

from .. import __version__, logs
from ..model import DEFAULT_CONSUMER
from ..store.commands import DEFAULT_MAX_BYTES
from . import environment

UNITS = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}
MAX_BATCH = 10_000
DEFAULT = " (default: %(default)s)"


def duration(text: str) -> float:
    """The seconds in a time such as 90, 30s, 5m, 2h or 1d."""
    parts = re.fullmatch(r"(\d{1,6}(?:\.\d+)?)([smhd]?)", text)
    if not parts or float(parts[1]) == 0:
        raise ValueError(text)
    return float(parts[1]) * UNITS[parts[2]]


def retention(text: str) -> float:
    """It needs a unit, so that 30 cannot delete what 30d was meant to keep."""
    if not text[-1:].isalpha():
        raise ArgumentTypeError(f"{text!r} needs a unit, as in 30d")
    return duration(text)


def count(text: str) -> int:
    """A positive integer that the database can store."""
    if not 0 < int(text) < 2**62:
        raise ValueError(text)
    return int(text)


def version(text: str) -> int:
    """A key's version, which may be 0."""
    if not 0 <= int(text) < 2**63:
        raise ValueError(text)
    return int(text)


def packet_size(text: str) -> int:
    """A size that MQTT allows as Maximum Packet Size."""
    if not 1024 <= int(text) < 2**28:
        raise ValueError(text)
    return int(text)


def consumer(text: str) -> str:
    """A consumer's name, which becomes part of a client id."""
    if not re.fullmatch(r"[A-Za-z0-9_-]{1,64}", text):
        raise ValueError(text)
    return text


def batch(text: str) -> int:
    """The number of events in one request."""
    if not 0 < int(text) <= MAX_BATCH:
        raise ArgumentTypeError(f"it must be 1 to {MAX_BATCH}")
    return int(text)


def header(text: str) -> tuple[str, str]:
    """Splits NAME=VALUE."""
    name, value = text.split("=", 1)
    return name, value


def address(text: str) -> tuple[str, int]:
    """Splits [HOST:]PORT. An IPv6 address needs brackets."""
    host, _, port = text.rpartition(":")
    if not 0 < int(port) < 65536:
        raise ValueError(text)
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    elif ":" in host:
        raise ValueError(text)
    return host or "127.0.0.1", int(port)


def parse() -> Namespace:
    """Reads the command line and the environment. Exits for a wrong value."""
    parser = ArgumentParser(
        prog="postbag-backend", description="Receive each message of Postbag"
        " gateways once, and send them commands.")
    parser.add_argument("--version", action="version",
                        version=f"%(prog)s {__version__}")
    verbs = parser.add_subparsers(dest="verb", required=True)

    def verb(name: str, summary: str) -> ArgumentParser:
        added = verbs.add_parser(name, help=summary, description=summary)
        added.add_argument(
            "--db", help="an SQLite file or a postgresql:// URL"
            " (default: $POSTBAG_BACKEND_DB, or backend.db)",
            default=os.environ.get("POSTBAG_BACKEND_DB", "backend.db"))
        return added

    verb("init", "Create the tables; run does this too.")
    run = verb("run", "Run a worker until SIGTERM or SIGINT.")
    _run(run)
    _push(verb("push", "Post each stored message to an HTTP endpoint, until"
               " SIGTERM or SIGINT."))
    _send(verb("send", "Queue a command for a gateway."))
    _setting(verb("set", "Set a value for a gateway or the fleet.")
             ).add_argument("value", help="JSON, such as 60, true or"
                            " '\"text\"'")
    _setting(verb("unset", "Go back to the fleet's value, or else to the"
                  " firmware's default."))
    settings = verb("settings", "List the settings.")
    settings.add_argument("gateway", nargs="?", help="compare this gateway's"
                          " settings with what it holds")
    status = verb("status", "List the gateways, the worst first.")
    status.add_argument("--workers", action="store_true",
                        help="list the consumers and their workers instead")
    metrics = verb("metrics", "Print or serve Prometheus metrics.")
    metrics.add_argument("--listen", type=address, metavar="[HOST:]PORT",
                         help="serve HTTP, by default on 127.0.0.1")
    dead = verb("dead", "List, show, retry or discard dead letters.")
    dead.add_argument("action", choices=("list", "show", "retry", "discard"))
    # With "*", Python 3.11 accepts no numbers after an option.
    dead.add_argument("numbers", type=count, nargs="+", metavar="NUMBER",
                      default=[], help="as in the list").required = False
    dead.add_argument("--all", action="store_true", help="every dead letter")
    dead.add_argument("--consumer", type=consumer, default=DEFAULT_CONSUMER,
                      metavar="NAME", help="whose dead letters; push has"
                      " its own")
    verb("retire", "Let receipts no longer wait for a consumer, or end"
         " pushing.").add_argument("consumer", help="its name, or push")
    verb("forget", "Remove a retired gateway. If it returns, its old messages"
         " can be applied again.").add_argument("gateway")
    for each in (status, metrics, dead):
        each.add_argument("--limit", type=count, default=2**62, metavar="N",
                          help="show only the first N")
    for each in (status, dead, settings):
        each.add_argument("-o", "--output", choices=("text", "json"))
    parser.set_defaults(warnings=list(environment.unknown(run)))
    args, unknown = parser.parse_known_args()
    if unknown and args.verb == "push":  # a header would be a secret
        parser.error("push has got unknown arguments; headers belong in"
                     " --headers-file")
    if unknown:
        parser.error("unrecognized arguments: " + " ".join(unknown))
    return args


def _run(parser: ArgumentParser) -> None:
    parser.epilog = ("Each option can come from the environment, as"
                     " --keep-days from POSTBAG_BACKEND_KEEP_DAYS. The URL"
                     " comes from POSTBAG_BACKEND_BROKER.")
    add = parser.add_argument
    add("broker", metavar="URL", help="mqtt://HOST[:PORT], or mqtts:// (TLS),"
        " ws:// or wss://; several of one cluster, separated by commas")
    add("--handler", metavar="MODULE:FUNCTION",
        help="call FUNCTION(db, message) instead of storing the message")
    add("--consumer", type=consumer, default=DEFAULT_CONSUMER, metavar="NAME",
        help="give the worker its own subscription, ids and dead letters")
    add("--transaction", metavar="MODULE:FUNCTION",
        help="run the handler on the application's own connection")
    add("--handler-timeout", type=duration, default="30s", metavar="TIME",
        help="interrupt a call of the handler after this time" + DEFAULT)
    add("--observe", action="store_true", help="get a copy of the messages,"
        " but answer no receipt question and send no command; it needs its"
        " own database")
    add("--resend-for", type=duration, default="3d", metavar="TIME",
        help="resend a command this long after its first send; keep it below"
        " the gateways' inbox_keep_s" + DEFAULT)
    add("--max-command", type=count, default=DEFAULT_MAX_BYTES,
        metavar="BYTES", help="reject larger commands; at most the gateways'"
        " max_payload" + DEFAULT)
    add("--keep-days", type=count, default=90, metavar="N",
        help="remember an id for N days with new messages from its gateway"
        + DEFAULT)

    add = parser.add_argument_group("operation").add_argument
    add("--listen", type=address, metavar="[HOST:]PORT", help="serve the"
        " fleet page, /ready and /metrics, by default on 127.0.0.1")
    add("--limit", type=count, default=1000, metavar="N",
        help="name at most N gateways in /metrics, the worst first" + DEFAULT)
    add("--keep-messages", type=retention, metavar="TIME",
        help="delete stored messages after this time, such as 30d; m means"
        " minutes")
    add("--keep-commands", type=retention, metavar="TIME",
        help="delete commands this long after they are settled")
    add("--log-level", choices=logs.LEVELS, default="info",
        help="debug logs every traceback" + DEFAULT)
    add("-v", "--verbose", action="store_const", dest="log_level",
        const="debug", help="the same as --log-level debug")

    add = parser.add_argument_group("connection").add_argument
    add("--mqtt-version", choices=("5", "3.1.1"), default="5",
        help="3.1.1 only if the gateways use it too" + DEFAULT)
    add("--username", metavar="NAME")
    add("--password-file", metavar="FILE")
    add("--ca-file", metavar="FILE", help="instead of the system's CAs")
    add("--cert-file", metavar="FILE", help="the client certificate")
    add("--key-file", metavar="FILE", help="its unencrypted key")
    add("--max-packet", type=packet_size, metavar="BYTES",
        help="make an MQTT 5 broker discard larger messages")
    add("--name", help="the client id; for shared workers, its prefix and the"
        " subscription's group (default: stored in the database)")
    add("--alone", action="store_true", help="be the only worker, with a"
        " persistent session; always so with SQLite")

    add = parser.add_argument_group("topics").add_argument
    add("--topics", default="gw/{gateway}/#", metavar="PATTERN",
        help="the subtopics below take the place of #" + DEFAULT)
    add("--commands", default="cmd", metavar="SUBTOPIC",
        help="followed by a command's name" + DEFAULT)
    add("--replies", default="res/backend", metavar="SUBTOPIC",
        help="within the gateways' reply_topics" + DEFAULT)
    add("--health", default="health", metavar="SUBTOPIC",
        help="the gateways' health_topic" + DEFAULT)
    if sys.argv[1:2] == ["run"]:
        environment.set_defaults(parser)


def _push(parser: ArgumentParser) -> None:
    parser.epilog = ("The first start pushes only the messages that are stored"
                     " from then on. They are queued until `retire push`.")
    add = parser.add_argument
    add("url", metavar="URL", help="http:// or https://HOST[:PORT]/PATH")
    add("--headers-file", metavar="FILE",
        help="lines such as `Authorization: Bearer TOKEN`")
    add("--ca-file", metavar="FILE", help="instead of the system's CAs")
    add("--timeout", type=duration, default="30s", metavar="TIME",
        help="for one request" + DEFAULT)
    add("--batch", type=batch, default=1, metavar="N", help="above 1, post"
        " JSON arrays of up to N events" + DEFAULT)


def _setting(parser: ArgumentParser) -> ArgumentParser:
    parser.add_argument("gateway", help="its name, or '*' for the fleet")
    parser.add_argument("name", help="the setting's name")
    return parser


def _send(parser: ArgumentParser) -> None:
    parser.epilog = ("Exit codes with --wait: 0 answered, 3 rejected,"
                     " 4 expired, 5 unknown, 6 still waiting.")
    payload = parser.add_mutually_exclusive_group()
    payload.add_argument("-m", "--message", default="", help="the payload")
    payload.add_argument("-f", "--file", help="the payload's file, or -")
    add = parser.add_argument
    add("gateway")
    add("name", help="the end of the topic, as in gw/GATEWAY/cmd/NAME")
    add("--content-type", metavar="TYPE")
    add("--key", help="commands of one key run in order (default: the name)")
    add("--key-version", type=version, metavar="N",
        help="the command's version within its key")
    add("--header", type=header, action="append", metavar="NAME=VALUE",
        help="such as traceparent or correlationid; can be repeated")
    add("--structured", action="store_true", help="wrap it in JSON, for an"
        " MQTT 3.1.1 gateway that has not sent a message yet")
    add("--id", help="a repeat with this id queues nothing new")
    add("--ttl", type=duration, metavar="TIME",
        help="expire after this time, such as 30s, 5m, 2h or 1d")
    add("--wait", action="store_true", help="print the reply, not the id")
    add("--timeout", type=duration, metavar="TIME",
        help="wait at most this long; the command stays queued")
