# SPDX-License-Identifier: MIT
"""Helpers for the rules in forward_model.py and commands_model.py: whether a
message has arrived, and whether its loss was reported."""
from matching import Matching


def has_arrived(send):
    return send.fate == "passed" and send.acked


def unreported(outbox, missing, is_replaced=lambda row: False):
    """Returns the messages that were lost without a report.  `missing` maps
    each message that has not arrived to its outbox Rows.  A loss counts as
    reported if the message is dead, or if outbox_lost records it with a reason
    that is possible for this message."""
    may_drop = any(one.get("overflow") == "drop_oldest"
                   for one in outbox.options)
    troubled = {send.topic for send in outbox.sends if send.fate != "passed"}

    def applies(loss, row):
        return loss.lo <= row.seq <= loss.hi and (
            loss.reason == "limit" and may_drop
            or loss.reason == "coalesced" and is_replaced(row)
            or loss.reason == "dead_overflow" and row.topic in troubled)

    matching = Matching({loss: loss.n for loss in outbox.losses})
    for name, rows in missing.items():
        if any(row.seq in outbox.dead for row in rows):
            matching.placed.add(name)
        else:
            matching.add(name, [loss for loss in outbox.losses
                                if any(applies(loss, row) for row in rows)])
    return [name for name in missing if name not in matching.placed]
