# SPDX-License-Identifier: MIT
"""Lets a handler send a command because of its message.

A handler can get a message again, as after a restore. So the command's id and
deadline depend only on the message, and never on the present time.
"""
import hashlib
from datetime import UTC, datetime, timedelta

from . import order
from .model import Command, Error, Message, check_lengths

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MOST_AHEAD_MS = 5000  # of a gateway's clock
MAX_TTL_S = 10 * 365 * 86400


class UntrustedMessage(Error):
    """The message has no id or no trusted time, so it can cause no command."""


def command_id(gateway: str, label: str, message_id: str) -> str:
    """The id of a command that this gateway's message causes."""
    cause = f"{gateway}/{label}/{message_id}"
    return hashlib.sha1(cause.encode(), usedforsecurity=False).hexdigest()


def send_command(message: Message, name: str, payload: bytes | str = b"", *,
                 ttl_s: float, key: str | None = None,
                 label: str | None = None, gateway: str | None = None,
                 content_type: str | None = None) -> str:
    """Queues a command in the handler's transaction, and returns its id. If
    the command exists already, it stays as it is.

    The deadline is `ttl_s` seconds after `message.time`. `key` and `label`
    default to `name`, and `gateway` to the message's. The label is part of the
    id, so each command of one message needs its own, which must never change.
    `name`, `key`, `gateway` and `content_type` have at most 255 characters.

    The id is the SHA-1 of GATEWAY/LABEL/ID in hex, with the message's gateway
    and id. The call also works with `--transaction`.
    """
    if (context := order.current.get(None)) is None:
        raise Error("send_command works only in a handler, in the worker's"
                    " thread; in a test, use postbag_backend.testing.deliver")
    _check_texts(name=name, key=key, label=label, gateway=gateway,
                 content_type=content_type)
    check_lengths(name=name, key=key, gateway=gateway,
                  content_type=content_type)
    if not isinstance(payload, bytes | str):
        raise Error("send_command needs bytes or a text as the payload")
    if not (isinstance(ttl_s, int | float) and 0 < ttl_s <= MAX_TTL_S):
        raise Error(f"ttl_s must be above 0, and at most {MAX_TTL_S} seconds")
    if message.id is None:
        raise UntrustedMessage("no command was sent: the message has no id")
    command = Command(
        id=command_id(message.gateway, label or name, message.id),
        gateway=gateway or message.gateway, name=name,
        payload=payload.encode() if isinstance(payload, str) else payload,
        content_type=content_type, key=key or name,
        expires_ms=_time_ms(message, context.now_ms()) + round(ttl_s * 1000))
    if not context.add_command(command):
        raise Error(f"a different command has the id {command.id}; give each"
                    " command of one message a label of its own")
    return command.id


def _check_texts(**texts: object) -> None:
    for argument, text in texts.items():
        if (text is not None or argument == "name") and not (
                isinstance(text, str) and text):
            raise Error(f"send_command's {argument} must be a text that is"
                        " not empty")


def _time_ms(message: Message, now_ms: int) -> int:
    """A time in the future is refused. Replacing it with the present time
    would give the message's next delivery a later deadline."""
    if (time := message.time) is None:
        reason = ("the message has no valid time; the gateway's clock may be"
                  " unset, or the header time may have a wrong form")
    elif message.time_quality not in (None, "", "server"):
        reason = f"the gateway's clock was {message.time_quality:.20}"
    elif (time_ms := (time - EPOCH) // timedelta(milliseconds=1)
          ) > now_ms + MOST_AHEAD_MS:
        reason = "the message's time is in the future"
    else:
        return max(time_ms, 0)
    raise UntrustedMessage(f"no command was sent: {reason}")
