# SPDX-License-Identifier: MIT
"""Says where a missing message can be, and what the server can rule out."""
from ..db.database import Database
from ..remedies import with_name
from ..report import plural
from ..store import messages
from ..store.overview import Record
from . import problems, queries
from .frame import Situation
from .layout import badge, section
from .markup import Html, exact_time, join, prose

COLUMNS = ("It may be", "Verdict:state", "Why:wide")
POSSIBLE, RULED_OUT, NO_SIGN = "possible", "ruled out", "no sign"
UNKNOWN = "The server knows nothing about a gateway of this name."
DROPPED = ("A dropped message will not arrive. It has expired, was replaced or"
           " discarded, or has met a limit. The server cannot tell which"
           " messages those were.")
KEPT = ("For an operator on the server: `postbag-backend inspect NAME` lists"
        " the held and dead ones.")
TAKEN = "Taken by a handler, the application or pruning"
# These problems mean that messages may be lost, although no count shows it.
LOSSES = {"limit_drops", "receipts_expired", "recreated", "database_changes",
          "database_damage", "forward_lost", "forward_sessions_lost",
          "forward_guesses", "replies_dropped", "ram"}
Cause = tuple[str, str, object]  # what it is, the verdict, and why


def in_list(db: Database, row: Record | None, now: Situation,
            from_ms: int) -> Html:
    """Inside a transaction, explains a list of the gateway with this record
    from `queries.suspect`. The list may begin at a time."""
    last_ms = row and row["message_ms"]
    taken: list[Cause]
    if row and last_ms is None:
        taken = [(TAKEN, NO_SIGN, "The server has had no message from this"
                  " gateway, unless it has been removed or replaced since.")]
    elif last_ms and last_ms < from_ms:
        taken = [(TAKEN, RULED_OUT, join(
            "Nothing has arrived from this gateway since ",
            exact_time(last_ms), ", which is before this period."))]
    else:
        taken = [_handler(db), (
            "Deleted by the application", POSSIBLE, "An application may delete"
            " each message that it has read. Enter the message's id above: the"
            " server remembers those that have arrived."),
            _pruned(db, from_ms)]
    return _section("If a message is missing here", db, row, now, taken)


def of_id(db: Database, row: Record | None, now: Situation) -> Html:
    """Inside a transaction, explains an id that the server does not know."""
    return _section("Where it can be", db, row, now, [
        (TAKEN, "only if old", prose(
            "The server would still know its id. It forgets ids after"
            " `--keep-days`, by default 90 days.")),
        ("Known under another id", POSSIBLE, prose(
            "Check the id for a typing error. The server also misses it if the"
            " gateway's option `source` is not `/gateways/NAME`, unless its"
            " newest stored message has the same source."))])


def _section(title: str, db: Database, row: Record | None, now: Situation,
             taken: list[Cause]) -> Html:
    causes = [_waiting(row), _given_up(row), *taken, _restored(db, row)]
    return join(
        row and join(problems.doubt(row, now), problems.causes(row, now)),
        section(title, None, COLUMNS, [
            (cause, badge(verdict, "ok" if verdict == RULED_OUT else ""), why)
            for cause, verdict, why in causes], ""))


def _waiting(row: Record | None) -> Cause:
    title = "Still on the gateway, or on its way"
    pending = queries.reported_count(row, "pending") if row else None
    if not row:
        return title, POSSIBLE, UNKNOWN
    if pending is None:
        return title, POSSIBLE, "The gateway has not reported its backlog."
    unconfirmed = queries.reported_count(row, "unconfirmed")
    return title, POSSIBLE, join(
        "Its last report arrived at ", exact_time(row["reported_ms"]),
        f", and counted {plural(pending, 'waiting message')}",
        f" and {unconfirmed:,} without a receipt" if unconfirmed else None,
        ". Newer messages may wait there", "." if row["online"] else join(
            ", and it has not been heard since ",
            exact_time(row["contact_ms"]) or "then", "."))


def _given_up(row: Record | None) -> Cause:
    title = "Given up by the gateway"
    if not row:
        return title, POSSIBLE, UNKNOWN
    counts = {member: queries.reported_count(row, member)
              for member in ("held", "dead", "dropped")}
    if not any(counts.values()) and LOSSES.intersection(row["problems"]):
        return title, POSSIBLE, "Its problems above can have lost messages."
    if None in counts.values():
        return title, POSSIBLE, "The gateway has not reported its losses."
    if not any(counts.values()):
        return title, NO_SIGN, ("Its last report counted no held, dead or"
                                " dropped message.")
    return title, POSSIBLE, join(
        "Its last report counted ", ", ".join(
            f"{count:,} {kind}" for kind, count in counts.items() if count),
        ". ", f"{DROPPED} " if counts["dropped"] else None,
        prose(with_name(KEPT, row["gateway"]))
        if counts["held"] or counts["dead"] else None)


def _handler(db: Database) -> Cause:
    title, handlers = "Taken by a handler", messages.handlers_of(db)
    if handlers and all(handlers.values()):
        return title, POSSIBLE, ("A handler gets the messages, so none are"
                                 " stored. This is normal.")
    if "" in handlers.values():
        return title, NO_SIGN, ("The server stores each message, unless it ran"
                                " only with a handler at that time.")
    return title, POSSIBLE, "The server does not know whether it has one."


def _pruned(db: Database, from_ms: int) -> Cause:
    """Pruning deletes the oldest messages first."""
    title, oldest = "Pruned because of its age", queries.oldest_message(db)
    if not oldest:
        return title, POSSIBLE, "The server has no stored message at all."
    number, oldest_ms = oldest
    if number == 1:
        return title, RULED_OUT, "The fleet's first message is still stored."
    return title, RULED_OUT if from_ms > oldest_ms else POSSIBLE, join(
        "That can only concern messages that arrived before ",
        exact_time(oldest_ms), ".")


def _restored(db: Database, row: Record | None) -> Cause:
    title = "Lost in a restore of the server"
    if row and row["losses"]:
        return title, POSSIBLE, "The gateway's overview gives the period."
    if break_ms := queries.last_break_ms(db):
        return title, POSSIBLE, join(
            "The database may have been restored before ",
            exact_time(break_ms), ". No loss is known for this gateway.")
    return title, NO_SIGN, "The server has noticed no restore."
