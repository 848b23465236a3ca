# SPDX-License-Identifier: MIT
"""What the checker observes.  The world fills these in; the model reads them.

Times are seconds of the wall clock, as in outbox_lost.
"""
from collections import namedtuple
from dataclasses import dataclass, field

# A row of outbox_lost, and one of outbox_held.
Loss = namedtuple("Loss", "lo hi n reason exact at")
Held = namedtuple("Held", "state error")
# The consumer's effect for a message, and its position among all effects.
Commit = namedtuple("Commit", "number payload")
# Rows and bytes that wait for the slowest destination.
Backlog = namedtuple("Backlog", "rows bytes")
# A row that was once in the outbox.
Row = namedtuple("Row", "seq id topic payload at")
# All Rows, Sends and Losses, the dead seqs, and each set of options so far.
Outbox = namedtuple("Outbox", "rows sends losses dead options")
Violation = namedtuple("Violation", "rule text examples")


@dataclass(eq=False)
class Message:
    """A committed row.  Its topic is None if it was never seen: the relay
    stored it, and it was deleted before the checker looked."""
    topic: str | None = None
    payload: bytes = b""
    is_text: bool = False
    content_type: str | None = None
    key: str | None = None
    lane: int = 0
    ttl_ms: int | None = None
    coalesce: str | None = None
    retain: bool = False
    dest: str | None = None
    id: str | None = None
    seq: int = 0
    put_at: float = 0  # a time at or before the put
    put_by: float = 0  # a time at or after the commit
    may_overflow: bool = False  # drop_oldest applied to a later put
    may_yield: bool = False  # drop_oldest may drop it on a full disk
    # What the operator did to it:
    replays: int = 0
    handed_back: int = 0  # it stopped needing a receipt while unconfirmed
    requeued: bool = False
    discarded: bool = False
    rewound: bool = False  # unfinished in a restored or cloned backup

    def __str__(self):
        more = "".join(
            f" {name}={getattr(self, name)}" for name in (
                "key", "ttl_ms", "coalesce", "content_type", "retain", "dest",
                "replays", "handed_back", "requeued", "discarded", "rewound")
            if getattr(self, name))
        return (f"seq {self.seq} {self.topic} lane {self.lane}{more}"
                f" {self.payload[:24]!r}")


@dataclass(eq=False)
class Send:
    """One message in one PUBLISH of a relay."""
    at: float
    topic: str
    id: str | None = None
    source: str | None = None
    payload: bytes | None = None  # None inside a JSON event
    replay: bool = False
    batched: bool = False
    receipt: bool | None = False  # whether it needs a receipt; None: unknown
    fate: str = "passed"  # passed on to the broker, "lost" or "refused"
    acked: bool = False  # it got a PUBACK that reports success
    doubted: bool = False  # the relay may not have recorded the PUBACK
    retain: bool = False

    @property
    def is_readable(self):
        """Whether it has the envelope that the example consumer needs."""
        return self.id is not None and self.source is not None


@dataclass
class State:
    """A destination's tables, read in one transaction."""
    at: float = 0
    acked: dict = field(default_factory=dict)  # lane: seq
    confirmed: dict = field(default_factory=dict)  # empty without receipts
    held: dict = field(default_factory=dict)  # seq: Held
    owed: set = field(default_factory=set)
    losses: list = field(default_factory=list)
    pending: set = field(default_factory=set)  # stored above the cursor
    settled_rows: int = 0  # in the log, and settled by all destinations
    paused: bool = False
    max_bytes: int = 0
    # What `lost ls`, `ls` and outbox_status showed just before:
    shown_losses: list = field(default_factory=list)
    shown_dropped: set = field(default_factory=set)
    shown_confirmed: set = field(default_factory=set)

    def is_unsettled(self, message):
        return (message.seq > self.acked[message.lane]
                or message.seq in self.held)

    def is_unfinished(self, message):
        """Unsettled or unconfirmed."""
        return (self.is_unsettled(message) or message.seq in self.owed
                or message.seq > self.confirmed.get(message.lane, message.seq))

    def dead(self):
        return {seq: row.error for seq, row in self.held.items()
                if row.state == "dead"}


@dataclass
class Trail:
    """The history of one destination of one database."""
    name: str
    dest: str
    packet_limit: int | None = None
    disk_bytes: int | None = None  # of a small disk
    has_other_dest: bool = False
    # The database's messages by seq, without those that a restore erased.
    messages: dict = field(default_factory=dict)
    sends: dict = field(default_factory=dict)  # Message: [Send]
    options: list = field(default_factory=list)  # (since, options)
    commands: list = field(default_factory=list)  # payloads, with repeats
    rewinds: list = field(default_factory=list)  # times of restore or clone
    started_at: float = 0  # the relay's last start or reload
    connected_at: float = 0  # the relay's last CONNECT
    answered_at: float = 0  # the consumer's last answer
    kills: int = 0

    def own(self):
        return [message for message in self.messages.values()
                if message.dest in (None, self.dest)]

    def sent(self, message):
        return self.sends.get(message, ())

    def ever(self, option):
        return [options[option] for _, options in self.options
                if option in options]
