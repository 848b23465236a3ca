# SPDX-License-Identifier: MIT
"""The rule for text files, as in port/paho/text.h."""
import codecs

from .model import Error


def plain(path: str, content: bytes) -> bytes:
    """A text file's content without its byte order mark. Text has no NUL,
    unless it was saved with 16 or 32 bits per character."""
    if b"\0" in content:
        raise Error(f"{path} is no text file in UTF-8; save it as UTF-8")
    return content.removeprefix(codecs.BOM_UTF8)
