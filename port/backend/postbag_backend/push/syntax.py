# SPDX-License-Identifier: MIT
"""Checks the syntax of JSON in pieces. Parsed at once, a payload such as
[[],[],[]] would take 25 times its size in memory."""
import json

PIECE_BYTES = 65536
MAX_DEPTH = 100_000  # the parser gives up earlier
# It only checks the syntax: `len` takes any number, and `int` refuses NaN.
CHECKER = json.JSONDecoder(parse_int=len, parse_float=len, parse_constant=int)
NOT_BRACKETS = bytes(set(range(256)) - set(b"[]{}"))
CLOSING = bytes.maketrans(b"[{", b"]}")


def without_escaped_quotes(text: bytes) -> bytes:
    """In the result, each quote begins or ends a string. It is valid JSON only
    if the text is."""
    return text.replace(b"\\\\", b"__").replace(b'\\"', b"__")


def is_json(text: bytes) -> bool:
    """The text must be valid UTF-8."""
    if len(text) <= PIECE_BYTES:
        return _parses(text)
    text, start = without_escaped_quotes(text), 0
    # Each piece but the first begins with a comma. It is completed with the
    # brackets that are open before and after it, and with a dummy member.
    before, opened = b"", bytearray()
    while (end := _next_comma(text, start)) >= 0:
        piece = text[start:end]
        outside = b"".join(piece.split(b'"')[::2])
        for bracket in outside.translate(None, NOT_BRACKETS):
            if bracket in b"]}":
                del opened[-1:]
            elif len(opened) < MAX_DEPTH:
                opened.append(bracket)
            else:
                return False
        after = b',"":0' if opened.endswith(b"{") else b",0"
        if not _parses(before + piece + after
                       + opened[::-1].translate(CLOSING)):
            return False
        before, start = bytes(opened).replace(b"{", b'{"":') + b"0", end
    return _parses(before + text[start:])


def _next_comma(text: bytes, start: int) -> int:
    """The first one outside a string after a piece's length, or else -1."""
    quotes, end = 0, text.find(b",", start + PIECE_BYTES)
    while end >= 0:
        quotes += text.count(b'"', start, end)
        if quotes % 2 == 0:
            break
        if (closing := text.find(b'"', end)) < 0:
            return -1
        start, end = end, text.find(b",", closing)
    return end


def _parses(text: bytes) -> bool:
    try:
        CHECKER.decode(text.decode("latin-1"))
    except (ValueError, RecursionError):
        return False
    return True
