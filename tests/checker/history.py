# SPDX-License-Identifier: MIT
"""The records of what the checker observes.  world.py fills them in, and the
rules in model.py read them.

Times are seconds of the wall clock, as in outbox_lost.
"""
from collections import namedtuple
from dataclasses import dataclass, field

# Loss is a row of the table outbox_lost.  Held is a row of outbox_held.
Loss = namedtuple("Loss", "lo hi n reason exact at")
Held = namedtuple("Held", "state error")
# A message that the back end has stored.  `number` is its position in the
# order in which the back end stored messages.
Commit = namedtuple("Commit", "number payload")
# Rows and bytes that wait for the slowest destination.
Backlog = namedtuple("Backlog", "rows bytes")
# A row that was once in the outbox.
Row = namedtuple("Row", "seq id topic payload at")
# The outbox's history: every Row, Send and Loss, the seqs of the dead
# messages, and each set of options that the relay has had.
Outbox = namedtuple("Outbox", "rows sends losses dead options")
# How long a message has waited for its first accepted send.
Wait = namedtuple("Wait", "message seconds is_over")
Violation = namedtuple("Violation", "rule text examples")


@dataclass(eq=False)
class Message:
    """A message that was committed to the outbox.  `topic` is None if the
    checker never saw the row, because the relay both put and deleted it
    between two reads."""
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
    # The checker knows the time of the put only roughly.  It lies between
    # `put_at` and `put_by`.
    put_at: float = 0
    put_by: float = 0
    # Whether a later put ran with a size limit and overflow = drop_oldest, and
    # so may have dropped this message.
    may_overflow: bool = False
    # Whether a later put ran with overflow = drop_oldest, and so may have
    # dropped this message if the disk was full.
    may_yield: bool = False
    # How often the operator replayed this message.
    replays: int = 0
    # How often a reload turned off receipts for this message while it was
    # unconfirmed.  After each such reload, the relay may send it once more.
    handed_back: int = 0
    requeued: bool = False
    discarded: bool = False
    discarded_by: float = 0  # when the last `dead discard` for it had ended
    # Whether the database was restored or cloned from a backup in which this
    # message was unsettled or unconfirmed.
    rewound: bool = False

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
    """One message that a relay has sent.  A PUBLISH with a batch gives several
    Sends."""
    at: float
    topic: str
    id: str | None = None
    source: str | None = None
    payload: bytes | None = None  # None if it was wrapped in a JSON envelope
    replay: bool = False
    batched: bool = False
    bundled: bool = False  # a bundle is a batch too
    # Whether the message needs a receipt, or None if that is unknown.
    receipt: bool | None = False
    # What the checker's proxy did with the PUBLISH:
    #
    # - "passed": it forwarded the message to the broker.
    # - "lost": it acknowledged the message, but discarded it.
    # - "refused": it refused the message.
    fate: str = "passed"
    closed: bool = False  # the proxy refused it by closing the connection
    size: int = 0  # the bytes of the whole PUBLISH
    # How often the relay had started or reloaded before this send.
    starts: int = 0
    acked: bool = False  # it got a PUBACK that reports success
    # Whether the relay may have missed the PUBACK or failed to save it.  If
    # so, the checker allows the relay to send the message again.
    doubted: bool = False
    retain: bool = False

    @property
    def is_readable(self):
        """Whether the back end can read this message.  It needs the envelope's
        id and source for that."""
        return self.id is not None and self.source is not None


@dataclass
class State:
    """A destination's tables, read in one transaction."""
    at: float = 0
    acked: dict = field(default_factory=dict)  # each lane's cursor, as a seq
    # For each lane, the seq up to which receipts have arrived.  It is empty if
    # the relay uses no receipts.
    confirmed: dict = field(default_factory=dict)
    # Maps the seq of each held row to its Held record.
    held: dict = field(default_factory=dict)
    owed: set = field(default_factory=set)
    losses: list = field(default_factory=list)
    # The seqs of the rows that are stored above their lane's cursor.
    pending: set = field(default_factory=set)
    # The number of rows that are still in the log, although every destination
    # has settled them.
    settled_rows: int = 0
    # The seqs of all rows in the log, and a time just after they were read.
    stored: set = field(default_factory=set)
    read_by: float = 0
    paused: bool = False
    max_bytes: int = 0
    # What `postbag lost ls`, `postbag ls` and the view outbox_status reported
    # just before the tables were read.  The checker verifies these reports
    # too.
    shown_losses: list = field(default_factory=list)
    shown_dropped: set = field(default_factory=set)
    shown_confirmed: set = field(default_factory=set)

    def is_unsettled(self, message):
        return (message.seq > self.acked[message.lane]
                or message.seq in self.held)

    def is_unfinished(self, message):
        """Whether the message is pending, held, or still waiting for its
        receipt."""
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
    disk_bytes: int | None = None  # the disk's size, if the run limits it
    has_other_dest: bool = False
    # The database's messages by seq, without those that a restore erased.
    messages: dict = field(default_factory=dict)
    # Maps each Message to the list of its Sends.
    sends: dict = field(default_factory=dict)
    # Each set of options that the relay has had, as (start time, options).
    options: list = field(default_factory=list)
    # The payload of each command that the relay received, including repeats.
    commands: list = field(default_factory=list)
    # The times at which the database was restored from a backup or cloned.
    rewinds: list = field(default_factory=list)
    # The Messages that were settled but unconfirmed at a stop or a reload.
    left_unconfirmed: set = field(default_factory=set)
    # Those that were held then.  A clean stop holds the overtaken ones.
    left_held: set = field(default_factory=set)
    started_at: float = 0  # when the relay last started or reloaded
    connected_at: float = 0  # when the relay last sent a CONNECT
    resumed_at: float = 0  # when an operator last ended a pause
    is_paced: bool = False  # whether an answer has had `pause_ms`
    first_asked_at: float = 0  # the first receipt request since started_at
    answered_at: float = 0  # when the back end last answered a receipt request
    kills: int = 0

    def own(self):
        return [message for message in self.messages.values()
                if message.dest in (None, self.dest)]

    def sent(self, message):
        return self.sends.get(message, ())

    def ever(self, option):
        return [options[option] for _, options in self.options
                if option in options]
