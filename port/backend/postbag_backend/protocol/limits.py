# SPDX-License-Identifier: MIT
"""The limits of one message. Those of a batch are in batches.py."""
MAX_PAYLOAD = 16 * 1024 * 1024  # the highest max_payload of a gateway
MAX_ATTRIBUTES = MAX_PAYLOAD  # characters, in all names and values
MAX_MEMBERS = 100_000  # of an event in JSON
# JSON writes a control character of a text as six bytes.
MAX_EVENT = 6 * MAX_PAYLOAD + 2 * MAX_ATTRIBUTES
# Each message of a raw batch is stored with the batch's properties. A gateway
# sends only a content type there, which has less than 64 KiB.
MAX_BATCH_PROPERTIES = 65 * 1024


class TooLarge(ValueError):
    """A message exceeds one of these limits."""


def check(size: int, limit: int, subject: str, unit: str) -> None:
    """Raises TooLarge if the size exceeds the limit."""
    if size > limit:
        raise TooLarge(f"{subject} more than {limit} {unit}")


def check_payload(size: int) -> None:
    """Raises TooLarge if a payload of this many bytes is too large."""
    check(size, MAX_PAYLOAD, "the payload has", "bytes")
