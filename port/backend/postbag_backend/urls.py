# SPDX-License-Identifier: MIT
"""Keeps the passwords in URLs out of logs and errors.

A password that nobody has escaped can contain any delimiter, so a parser may
take its pieces for a host, a port or a parameter. No error here quotes a URL.
"""
import re
from urllib.parse import unquote

ESCAPE = ("in a user name or password, write @ as %40, / as %2F, ? as %3F,"
          " & as %26, = as %3D and % as %25")
# libpq ends the login at the first @ that precedes every slash.
PARTS = re.compile(r"(?:[^/]*//)?([^/@]*@)?(.*?)(\?\w+=.*)?", re.DOTALL)
WITH_PASSWORD = re.compile(r"://.*(:.*@|password=)", re.DOTALL)


def login(url: str) -> str:
    """The text between the scheme and the host, with its @, or else empty."""
    return _parts(url)[0]


def is_ambiguous(url: str) -> bool:
    """Whether the host or the path may be a piece of a password."""
    user, place, _ = _parts(url)
    return ("@" in place and ":" in user + place.rpartition("@")[0]
            or "password=" in place
            or bool(re.search(r"\?(.*&)?\w*password=", user, re.DOTALL)))


def mask(text: str, url: str) -> str:
    """Hides each word of the text that may come from the URL's password.

    A query may follow a password with further parameters, and may have an @,
    as in `host:5432/db?user=app@corp`. Such URLs are common, and so are not
    refused, although a password could look like that too."""
    user, place, query = _parts(url)
    before = (place + query).rpartition("@")[0]
    doubtful = unquote(" ".join((
        before if ":" in user else before.partition(":")[2],
        query.partition("password=")[2].partition("&")[2])))
    return re.sub(r"\w+", lambda word: "***" if word[0] in doubtful
                  else word[0], text)


def _parts(url: str) -> tuple[str, ...]:
    parts = PARTS.fullmatch(url)
    assert parts  # Every group is optional.
    return parts.groups("")
