# SPDX-License-Identifier: MIT
"""Compares texts without regard to letter case, accents and blanks.

Neither database can do that. So SQL decides for plain ASCII, and passes all
other texts on to Python.
"""
import unicodedata

from ..db.database import Row

MAX_WORDS = 32
# Unicode does not split these into a letter and an accent.
LETTERS = str.maketrans({
    "ø": "o", "ł": "l", "đ": "d", "ð": "d", "ħ": "h", "ı": "i", "æ": "ae",
    "œ": "oe", "þ": "th", "’": "'", **dict.fromkeys("‐‑‒–—−", "-")})


def fold(text: str) -> str:
    """The text in lower case, without accents and invisible characters."""
    if not text.isascii():
        text = "".join(
            char for char in unicodedata.normalize("NFKD", text).casefold()
            if unicodedata.category(char) not in ("Mn", "Cf")
        ).translate(LETTERS)
    return " ".join(text.lower().split())


def shown(text: str) -> str:
    """Spells out invisible characters, which could disguise a name."""
    if text.isprintable():
        return text
    return "".join(
        char if char.isprintable() or unicodedata.category(char) == "Zs"
        else ascii(char)[1:-1] for char in text)


def is_unusual(column: str) -> str:
    """A condition for a text that is not all printable ASCII."""
    return f"{column} {{is_unusual}}"


class Words:
    """What someone has typed. A text matches if it contains each word."""

    def __init__(self, typed: str) -> None:
        self.folded = fold(typed)
        self._words = list(dict.fromkeys(self.folded.split()))[:MAX_WORDS]

    def __bool__(self) -> bool:
        return bool(self._words)

    def match(self, text: object) -> bool:
        """Whether the text matches, as it is or as it is shown."""
        return any(all(word in form for word in self._words)
                   for form in map(fold, {str(text), shown(str(text))}))

    def in_ascii(self, column: str) -> tuple[str, Row]:
        """A condition with its values, which is exact for plain ASCII."""
        if not self.folded.isascii():
            return "false", ()
        return " AND ".join(
            [f"{column} {{like}} ? ESCAPE '!'"] * len(self._words)
        ) or "true", tuple(f"%{escaped(word)}%" for word in self._words)

    def candidates(self, column: str) -> tuple[str, Row]:
        """A condition with its values, which each matching text meets."""
        condition, values = self.in_ascii(column)
        return f"({condition} OR {is_unusual(column)})", values


def escaped(text: str) -> str:
    """The text as a literal part of a pattern for LIKE with ESCAPE '!'."""
    return "".join(f"!{char}" if char in "!%_" else char for char in text)
