# SPDX-License-Identifier: MIT
"""A handler's unit test."""
from postbag_backend import Message, in_order
from postbag_backend.testing import deliver


def record(db, message, last):
    db.append((message.payload, last))


seen = []
deliver(in_order(record), seen, *(
    Message("gw1", "gw/gw1/t", {"partitionkey": "door", "keyversion": version},
            version.encode()) for version in "213"))
assert seen == [(b"2", None), (b"3", 2)], seen
