# SPDX-License-Identifier: MIT
"""Checks that compare the messages that arrived with those that were
committed.  controls() gives each check faulty input, which it must notice.

A message (rig.Message) has its key and sequence in CloudEvents properties.
"""
import proof


def firsts(messages):
    """Returns the messages without duplicates.  For each id, the copy that
    arrived first is kept."""
    return list({m.id: m for m in reversed(messages)}.values())[::-1]


def lost(committed, messages):
    """Returns two lists: the payloads that were committed but never arrived,
    and those that arrived but were never committed."""
    came = {m.payload for m in messages}
    return sorted(set(committed) - came), sorted(came - set(committed))


def disorder(messages):
    """Returns [key, previous seq, seq] for each message that arrived out of
    order within its key.  Duplicates are ignored.  Each topic is checked
    separately, because the tests use one topic per lane."""
    seen, last, wrong = set(), {}, []
    for message in messages:
        key = message.property("partitionkey")
        if message.id in seen or key is None:
            continue
        seen.add(message.id)
        seq = message.seq()
        place = (key, message.topic)
        if seq <= last.get(place, 0):
            wrong.append([key, last[place], seq])
        last[place] = seq
    return wrong


def renamed(messages):
    """Returns the payloads that arrived under more than one id.  The tests put
    each payload only once, so these are errors."""
    ids = {}
    for message in messages:
        ids.setdefault(message.payload, set()).add(message.id)
    return sorted(payload for payload, all_ in ids.items() if len(all_) > 1)


def check(case, committed, messages, dead=()):
    """Asserts that all committed messages arrived, in order per key and each
    under one id.  Returns the number of duplicates.

    `dead` has the seqs of messages that were dead for a while.  Their order is
    not checked, because their keys went on without them.
    """
    case.assertEqual(lost(committed, messages), ([], []))
    case.assertEqual(renamed(messages), [])
    case.assertEqual(disorder(m for m in messages if m.seq() not in dead), [])
    return len(messages) - len(committed)


def controls(case, row, committed, messages):
    """Asserts that the checks notice three deliberate faults: a missing
    message, two swapped messages of one key, and a duplicate with another
    id."""
    first = firsts(messages)
    noticed = lost(committed, [m for m in first if m is not first[0]])
    case.assertEqual(noticed, ([first[0].payload], []))
    proof.control(row, "one_taken_away", 1, 1)

    place = [(m.property("partitionkey"), m.topic) for m in first]
    i = next(at for at, of in enumerate(place)
             if of[0] is not None and of in place[at + 1:])
    j = place.index(place[i], i + 1)
    swapped = list(first)
    swapped[i], swapped[j] = swapped[j], swapped[i]
    case.assertEqual(disorder(first), [])
    case.assertEqual([key for key, _, _ in disorder(swapped)], [place[i][0]])
    # A late duplicate of the first message does not count as out of order.
    case.assertEqual(disorder(first + first[:1]), [])
    proof.control(row, "two_change_places", 1, 1)

    other = type(first[0]).__new__(type(first[0]))
    other.__dict__.update(first[0].__dict__, id="another")
    case.assertEqual(renamed(first + [other]), [first[0].payload])
    proof.control(row, "another_id", 1, 1)
