# SPDX-License-Identifier: MIT
"""Compares texts without regard to letter case, accents and blanks.

Neither database can do that. So SQL decides for plain ASCII, and passes all
other texts on to Python.
"""
import itertools
import unicodedata

from ..db.database import Row

MAX_WORDS = 32
ASCII = bytes(range(128))
MAX_PASSES = 50  # So many calls of `replace` take as long as one `translate`.
# Unicode does not split these into a letter and an accent.
LETTERS = str.maketrans({
    "ø": "o", "ł": "l", "đ": "d", "ð": "d", "ħ": "h", "ı": "i", "æ": "ae",
    "œ": "oe", "þ": "th", "’": "'", **dict.fromkeys("‐‑‒–—−", "-"),
    # Arabic and Persian keyboards differ in yeh, kaf and the digits.
    "\u064a": "\u06cc", "\u0643": "\u06a9",
    **{chr(zero + n): str(n) for zero in (0x660, 0x6f0) for n in range(10)}})
JOINERS = "\u200c\u200d"
# What a ticket or a sentence puts around an id or a name.
SIGNS = " \"'`„“”‚‘’«»‹›「」<>()[].,;:!?。"


class Folding(dict[int, str]):
    """A table for `str.translate`, which learns each character once."""

    def __missing__(self, code: int) -> str:
        parts = unicodedata.normalize("NFKD", chr(code)).casefold()
        self[code] = "".join(
            char for char in parts
            if unicodedata.category(char) not in ("Mn", "Cf")
        ).translate(LETTERS).lower()
        return self[code]


FOLDING = Folding()


def fold(text: str) -> str:
    """The text in lower case, without accents and invisible characters."""
    return " ".join(text.translate(FOLDING).split())


def _translate_all(texts: list[str]) -> list[str]:
    """Applies FOLDING to each text. Many texts together usually have few
    characters to change, and replacing these is much quicker."""
    joined = "\0".join(texts)
    changes = {char: FOLDING[ord(char)] for char
               in set(joined.encode().translate(None, ASCII).decode())
               if FOLDING[ord(char)] != char}
    if len(changes) > MAX_PASSES or joined.count("\0") != len(texts) - 1:
        return [text.translate(FOLDING) for text in texts]
    for char, folded in changes.items():
        joined = joined.replace(char, folded)
    return joined.encode().lower().decode().split("\0")


def readings(typed: str) -> list[str]:
    """The text as it was typed, and then without the signs around it."""
    unquoted = typed.strip().strip(SIGNS)
    return list(dict.fromkeys(filter(None, (
        typed, unquoted, unquoted.lstrip(f"#{SIGNS}"))))) or [""]


def pieces(text: str) -> list[str]:
    """Splits a text at its invisible characters, which could disguise a name.
    Each second piece spells out such a character."""
    if text.isprintable():
        return [text]
    found = [""]
    for before, char in zip(f" {text}", text):
        if (char.isprintable() or unicodedata.category(char) == "Zs"
                or char in JOINERS and _takes_joiner(before)):
            found[-1] += char
        else:
            found += ascii(char)[1:-1], ""
    return found


def is_plain(text: str) -> bool:
    """Whether all is printable, apart from joiners that shape the text."""
    return text.isprintable() or len(pieces(text)) == 1 and all(
        char.isprintable() or char in JOINERS for char in text)


def shown(text: str) -> str:
    """The text with its invisible characters spelled out."""
    return text if text.isprintable() else "".join(pieces(text))


def _takes_joiner(char: str) -> bool:
    """A joiner shapes Arabic letters, Indian scripts and emoji."""
    return not char.isascii() and (
        unicodedata.category(char) in ("Mn", "Mc", "So", "Sk")
        or char.isalpha() and unicodedata.bidirectional(char) == "AL")


def is_unusual(column: str) -> str:
    """A condition for a text that is not all printable ASCII."""
    return f"{column} {{is_unusual}}"


class Words:
    """What someone has typed. A text matches if it contains each word."""

    def __init__(self, typed: str) -> None:
        self.typed, self.folded = typed, fold(typed)
        self._words = list(dict.fromkeys(self.folded.split()))[:MAX_WORDS]

    def __bool__(self) -> bool:
        return bool(self._words)

    def match(self, text: object) -> bool:
        """Whether the text matches, as it is or as it is shown."""
        return not self._words or all(
            map(self._form(str(text)).__contains__, self._words))

    def match_partly(self, text: str) -> bool:
        """Whether the text contains any of the words."""
        return any(map(self._form(text).__contains__, self._words))

    def select(self, texts: list[str]) -> list[str]:
        """The texts that match. For many, this is quicker than `match`."""
        if "\\" in self.folded:
            return list(filter(self.match, texts))
        forms = _translate_all(texts)
        for word in self._words:
            hits = [word in form for form in forms]
            texts, forms = (list(itertools.compress(each, hits))
                            for each in (texts, forms))
        return texts

    def _form(self, text: str) -> str:
        if "\\" in self.folded:  # It may have been copied from the page.
            text = f"{text} {shown(text)}"
        return text.translate(FOLDING)

    def in_ascii(self, column: str) -> tuple[str, Row]:
        """A condition with its values, which is exact for plain ASCII."""
        if not self.folded.isascii():
            return "false", ()
        return " AND ".join(
            [f"{column} {{like}} ? ESCAPE '!'"] * len(self._words)
        ) or "true", tuple(f"%{escaped(word)}%" for word in self._words)

    def candidates(self, text: str, *given: object) -> tuple[str, Row]:
        """A condition with its values, which each matching text meets. `text`
        is an expression, and `given` has its values."""
        condition, patterns = self.in_ascii(text)
        return f"({condition} OR {is_unusual(text)})", (
            *(value for each in patterns for value in (*given, each)), *given)


def escaped(text: str) -> str:
    """The text as a literal part of a pattern for LIKE with ESCAPE '!'."""
    return "".join(f"!{char}" if char in "!%_" else char for char in text)
