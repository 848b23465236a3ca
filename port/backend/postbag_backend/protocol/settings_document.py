# SPDX-License-Identifier: MIT
"""The settings of one gateway: what it should hold, and what it reports."""
import json
import math
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from ..model import Message

FLEET = "*"
COMMAND_NAME = "settings"
COMMAND_KEY = "postbag.settings"
ID_PREFIX = COMMAND_KEY + "-"
REPORT_SUBTOPIC = "postbag/settings"
# Half of the default max_payload, since a reply has the values and refusals.
MAX_BYTES = 32768
MAX_REPORT_BYTES = 4 * MAX_BYTES
# Stands in for a report that a restore may have outdated.
UNKNOWN_REPORT = b'{"values":{},"postbag.unknown":true}'
MAX_DEPTH = 16
NAME = re.compile(r"[A-Za-z][A-Za-z0-9_.-]{0,63}")
NOT_TEXT = re.compile("[\0\ud800-\udfff]")
# The columns of postbag_setting that `Document.overlay` takes. A value is NULL
# if it is far too long, even for one with escapes. It may not fit into memory.
COLUMNS = f"""name, CASE WHEN length(CAST(value AS text)) <= {8 * MAX_BYTES}
  THEN CAST(value AS text) END, is_unset"""


@dataclass
class Report:
    """The values that a gateway holds, and the reasons for its refusals."""
    values: dict[str, Any] = field(default_factory=dict)
    refused: dict[str, str] = field(default_factory=dict)


@dataclass
class Document:
    """The valid values, and an error for each name that is left out."""
    values: dict[str, Any] = field(default_factory=dict)
    errors: dict[str, str] = field(default_factory=dict)

    def overlay(self, rows: Iterable[tuple[Any, ...]]) -> "Document":
        """A copy in which these rows win. The null that `unset` has stored
        does not hide a value that the fleet gets later."""
        merged = Document(dict(self.values), dict(self.errors))
        for name, text, is_unset in rows:
            if is_unset and text == "null" and (
                    name in self.values or name in self.errors):
                continue
            merged.values.pop(name, None)
            merged.errors.pop(name, None)
            try:
                merged.values[name] = parse_setting(name, text)
            except ValueError as error:
                merged.errors[str(name)] = str(error)
        return merged

    def encode(self) -> bytes:
        """The command's payload. Raises ValueError if it is too large."""
        payload = to_json({"values": self.values}).encode()
        if len(payload) > MAX_BYTES:
            raise ValueError(f"the document has {len(payload)} bytes, and the"
                             f" limit is {MAX_BYTES}")
        return payload

    def fits(self) -> bool:
        """Whether it is small enough to be sent."""
        return len(to_json({"values": self.values}).encode()) <= MAX_BYTES

    def differences(self, report: Report) -> list[str]:
        """A null matches an absent value. Other names do not count."""
        return sorted(name for name, value in self.values.items()
                      if not _is_same(value, report.values.get(name)))


def is_reply(message: Message) -> bool:
    """Whether the message answers a command with a document."""
    return message.attributes.get("causationid", "").startswith(ID_PREFIX)


def to_json(value: object) -> str:
    """The short form, which does not depend on the order of members."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"),
                      sort_keys=True)


def parse_setting(name: object, text: object) -> Any:
    """Returns the value, or raises ValueError for a bad name or value."""
    if not (isinstance(name, str) and NAME.fullmatch(name)):
        raise ValueError("a name begins with a letter, and has up to 64 of"
                         " A-Z, a-z, 0-9, _, . and -")
    if text is None:
        raise ValueError(f"the value exceeds the {MAX_BYTES} bytes of a"
                         " document")
    if not isinstance(text, str):
        raise ValueError("the value is not UTF-8")
    try:
        return _parse(text.removeprefix("\ufeff"), MAX_DEPTH)
    except json.JSONDecodeError as error:
        raise ValueError("the value is not JSON, in which a text needs double"
                         f" quotes ({error})") from None


def parse_report(payload: bytes) -> Report:
    """Reads a report or a reply. A bad one raises ValueError."""
    if len(payload) > MAX_REPORT_BYTES:
        raise ValueError(f"the settings exceed {MAX_REPORT_BYTES} bytes")
    given = _parse(payload.decode(), MAX_DEPTH + 2)
    if not (isinstance(given, dict) and isinstance(given.get("values"), dict)):
        raise ValueError("the settings need the object `values`")
    refused = given.get("refused", {})
    if not (isinstance(refused, dict)
            and all(isinstance(each, str) for each in refused.values())):
        raise ValueError("`refused` is not an object of strings")
    return Report(given["values"], refused)


def _parse(text: str, depth: int) -> Any:
    try:
        value = json.loads(text)
        _check(value, depth)
    except RecursionError:
        raise ValueError("the JSON is nested too deeply") from None
    except OverflowError:
        raise ValueError("a number is too large") from None
    return value


def _check(value: object, depth: int) -> None:
    """Refuses what a gateway's JSON library could not return unchanged."""
    if isinstance(value, dict):
        value = [*value, *value.values()]
    if isinstance(value, list):
        if depth == 0:
            raise ValueError("the JSON is nested too deeply")
        for each in value:
            _check(each, depth - 1)
    elif isinstance(value, str) and NOT_TEXT.search(value):
        raise ValueError("a text has NUL or is not valid Unicode")
    elif isinstance(value, int | float) and not math.isfinite(value):
        raise ValueError("a number is not finite")


def _is_same(one: object, other: object) -> bool:
    """Compares numbers as doubles, which is all that many gateways have."""
    if isinstance(one, dict) and isinstance(other, dict):
        return one.keys() == other.keys() and all(
            _is_same(one[name], other[name]) for name in one)
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(_is_same, one, other))
    if isinstance(one, bool) or isinstance(other, bool):
        return one is other
    if isinstance(one, int | float) and isinstance(other, int | float):
        return float(one) == float(other)
    return one == other
