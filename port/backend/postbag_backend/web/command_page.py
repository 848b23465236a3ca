# SPDX-License-Identifier: MIT
"""The page of one command."""
from ..db.database import Database
from ..report import plural
from ..store import history, status_view
from ..store.commands import command_facts
from . import frame, problems, queries, story
from .layout import (badge, command_link, facts, foreign, gateway_link,
                     identifier, name, other_id, search_link, titled)
from .markup import both_times, join, number, tag, url
from .server import Query, Response

LIMITS = ("A restored database or a replaced board can make this wrong in rare"
          " cases, which the manual lists under “When expired can be wrong”.")


def render(db: Database, query: Query) -> Response:
    """The page for the query's `id`, to which a search for `q` has led."""
    id_, now = query.get("id", ""), frame.read(db)
    with db.transaction(write=False):
        rows = history.commands(db, "id = ?", db.storable(id_))
    if not rows:
        return frame.notice(now, "No such command", join(
            "The server has no command with the id ", foreign(id_, "id"),
            ". That does not prove that none has run: it may have been"
            " deleted, or lost in a restore. ",
            search_link(id_, "Search for similar ids"), "."), 404)
    known, = command_facts.read(db, rows)
    row, told = known.row, story.tell(known, now)
    with db.transaction(write=False):
        behind = command_facts.held_up_by(db, known)
        gateway = queries.presence(db, str(row["gateway"]), now) if (
            row["state"] in ("waiting", "unknown")) else None
        if gateway and status_view.is_replaced(db, gateway["gateway"]):
            gateway["problems"].append("replaced")
    is_denied = row["state"] in ("expired", "rejected")
    return frame.document(
        now, f"Command {row['name']}",
        tag("h1", "Command ", name(row["name"]), " for ",
            gateway_link(row["gateway"]), badge(row["state"], told.tone)),
        other_id(query.get("q", ""), row["id"]),
        tag("p", told.summary, class_=f"card verdict {told.tone}"),
        facts({"Reason": foreign(row["detail"]), "Has it run?": told.has_run,
               "What it waits for": told.waits_for,
               "What to do": told.advice,
               "Refund": told.refund and join(
                   told.refund, tag("small", LIMITS) if is_denied else None),
               "It holds up": tag(
                   "a", plural(behind, "later command"), href=url(
                       "commands", gateway=row["gateway"], state="waiting"))
               if behind else None}, "rows"),
        gateway and problems.causes(gateway, now, ("away", *told.named)),
        titled("Record", None, _record(known, now.now_ms)),
        reloads=row["state"] in ("waiting", "unknown"))


def _record(known: command_facts.Facts, now_ms: int) -> object:
    row = known.row
    is_open = row["state"] in ("waiting", "unknown")
    deadline = "not known" if is_open else None
    if known.has_deadline_record:
        deadline = both_times(known.deadline_ms, now_ms) or "none"
    return facts({
        "Id": identifier(row["id"]),
        "Created": both_times(row["created_ms"], now_ms),
        "First sent": both_times(row["first_sent_ms"], now_ms),
        "Last sent": both_times(row["last_sent_ms"], now_ms)
        if row["last_sent_ms"] != row["first_sent_ms"] else None,
        "Sends": number(row["sends"]), "Deadline": deadline,
        "Last change" if is_open else "Settled":
        both_times(row["settled_ms"], now_ms),
        "Key": foreign(row["key"]),
        "For a ticket": command_link(row["id"], "Link to this command")},
        "rows")
