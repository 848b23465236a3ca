# SPDX-License-Identifier: MIT
"""Sets of sequence numbers, as ascending lists of inclusive ranges."""
from bisect import bisect_left
from collections.abc import Iterable

from ..model import Range


def merge(ranges: Iterable[Range]) -> list[Range]:
    """Sorts and joins the ranges, as the other functions expect."""
    merged: list[Range] = []
    for low, high in sorted(ranges):
        if merged and low <= merged[-1][1] + 1:
            merged[-1] = merged[-1][0], max(merged[-1][1], high)
        else:
            merged.append((low, high))
    return merged


def size(ranges: list[Range]) -> int:
    """How many numbers the list has."""
    return sum(high - low + 1 for low, high in ranges)


def common(ranges: list[Range], others: list[Range]) -> list[Range]:
    """The numbers that are in both lists."""
    both = []
    for first, last in others:
        index = bisect_left(ranges, first, key=lambda each: each[1])
        while index < len(ranges) and ranges[index][0] <= last:
            low, high = ranges[index]
            both.append((max(low, first), min(high, last)))
            index += 1
    return both


def without(ranges: list[Range], others: list[Range]) -> list[Range]:
    """The numbers that are only in the first list."""
    rest = []
    for first, last in ranges:
        for low, high in common(others, [(first, last)]):
            if first < low:
                rest.append((first, low - 1))
            first = high + 1
        if first <= last:
            rest.append((first, last))
    return rest
