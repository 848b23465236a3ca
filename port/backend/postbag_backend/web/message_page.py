# SPDX-License-Identifier: MIT
"""The page of one message: whether it has arrived, and what became of it."""
import shlex

from ..db.database import Database, json_array
from ..model import DEFAULT_CONSUMER
from ..sending import command_id
from ..store import history, lookup, messages
from ..store.commands import command_facts
from ..store.overview import Record
from . import absence, filters, frame, lists, queries
from .layout import (badge, command_link, error_text, facts, foreign,
                     gateway_link, identifier, links, other_id, section,
                     stranger, tabs, titled)
from .markup import Html, both_times, join, number, prose, tag, url
from .server import Query, Response

# For each state of `messages.trace`, its colour and its meaning.
STATES = {
    "stored": ("ok", "It is stored on the server."),
    "applied": ("ok", "A handler or the application has taken it, or it was"
                " pruned. A discarded dead letter, and a value that was"
                " skipped as outdated, look the same."),
    "postponed": ("warning", "It is not applied yet. The handler gets it again"
                  " later, by itself."),
    "dead": ("critical", "The server could not apply it, and keeps it as a"
             " dead letter. For an operator on the server: Fix the cause, and"
             " run `postbag-backend dead retry WHICH`."),
    "waiting": ("warning", "It waits to be pushed to the application."),
    "missing": ("warning", "This consumer has no record of it.")}
PLACES = ("State:state", "Consumer", "Meaning:wide", "Error:wide")
DOUBTFUL = ("The gateway could not vouch for its clock. The arrival is by the"
            " server's clock.")
# What follows "It has arrived on the server" while a message is not applied.
PENDING = {
    "dead": ", but could not be applied. It waits until an operator retries"
    " it.",
    "postponed": ", but is not applied yet. The application gets it again.",
    "waiting": ", but the application has not got it yet."}


def render(db: Database, query: Query) -> Response:
    """The page for the query's `gateway` and `id`, and any `source`. The
    search for its stored row begins below the number `before`. `q` is what
    someone has searched for."""
    gateway, typed = query.get("gateway", ""), query.get("id", "")
    typed = typed if "source" in query else typed.strip()  # as in our links
    if not typed:
        raise frame.BadAddress("The address lacks the message's id.")
    now = frame.read(db)
    with db.transaction(write=False):
        key = lookup.gateway_message(db, gateway, typed, query.get("source"))
        if not key and "source" in query:  # Its row can outlast its id.
            key = lookup.Key(gateway, query["source"], typed)
        if not key:
            return _unknown(db, now, gateway, typed)
        stored = history.of_messages(
            db, history.PLACES["stored"], history.Filter(
                gateway, before=filters.before(query),
                key=(db.storable(key.source), db.storable(key.id))), 1)
        places = messages.trace(
            db, *key, stored.rows[0]["number"] if stored.rows else 0)
        if not places:
            return _unknown(db, now, gateway, typed)
        rows = [row for each in places if (row := history.message(db, each))]
        caused = _caused(db, key)
    pending = [state for state in PENDING
               if any(each["state"] == state for each in places)]
    is_open = stored.is_cut and not stored.rows
    return frame.document(
        now, "Message", _heading(gateway),
        other_id(query.get("q", typed), key.id), _verdict(pending, caused),
        lists.commands(
            "Commands that it has caused", None,
            command_facts.read(db, caused), now, join(
                "None is linked to it. The application may have sent one under"
                " an id of its own, so look at ", tag(
                    "a", "the gateway's commands",
                    href=url("commands", gateway=gateway)), "."))
        if not (rows and rows[0]["command"]) else None,
        _record(key, rows[0] if rows else {}, now.now_ms),
        join(lists.cut_off(stored), links(("Search further", url(
            "message", **key._asdict(), before=stored.before))))
        if is_open else None,
        section("What became of it", None, PLACES, [
            (badge(each["state"], STATES[each["state"]][0]),
             foreign(each["consumer"]) if len(places) > 1 else None,
             _meaning(each),
             error_text(each["detail"]) if each["state"] in pending else None)
            for each in places if not is_open or each["state"] in pending],
            "The server has its id. Whether it is also stored is still open."),
        reloads=bool(pending) or any(
            each["state"] in ("waiting", "unknown") for each in caused))


def _meaning(place: Record) -> Html:
    which = str(place["number"])
    if place["consumer"] != DEFAULT_CONSUMER:
        which += f" --consumer {shlex.quote(str(place['consumer']))}"
    return prose(STATES[place["state"]][1].replace("WHICH", which))


def _verdict(pending: list[str], caused: list[Record]) -> Html:
    """Green would read as "all is well", so it needs the commands too."""
    if pending:
        ending, tone = PENDING[pending[0]], "warning"
    elif any(each["state"] != "answered" for each in caused):
        ending, tone = (", but a command that it has caused is not confirmed"
                        " as done."), "warning"
    else:
        ending, tone = ".", "ok"
    return join(
        tag("p", "It has arrived on the server", ending,
            class_=f"card verdict {tone}"),
        _no_refund("The application can still act on it")
        if pending else None)


def _no_refund(cause: str) -> Html:
    return tag("p", cause, ", for example by sending a command. So the server"
               " cannot clear it for a refund.", class_="note")


def _heading(gateway: str) -> Html:
    return join(tag("h1", "Message from ", gateway_link(gateway)),
                tabs(gateway, ""))


def _unknown(db: Database, now: frame.Situation, gateway: str,
             typed: str) -> Response:
    row = queries.suspect(db, gateway, now)
    return frame.document(
        now, "Message", _heading(gateway), None if row else stranger(gateway),
        tag("p", "No record of the id ", foreign(typed, "id"), " was found"
            " among this gateway's messages.", class_="card verdict warning"),
        _no_refund("If it arrives later, the application can still act on it"),
        lists.elsewhere(typed, lookup.commands(db, typed)),
        absence.of_id(db, row, now), reloads=True)


def _record(key: lookup.Key, row: Record, now_ms: int) -> Html:
    return titled("Record", None, facts({
        "Id": identifier(key.id), "Topic": foreign(row.get("topic")),
        "Event": join(lists.event_time(row), tag(
            "div", tag("small", DOUBTFUL)) if row["is_doubtful"] else None)
        if row else None,
        "Arrival": both_times(row.get("received_ms"), now_ms) or (
            "not recorded" if row else "The id alone does not show its topic"
            " and its times."),
        "Next attempt": both_times(row.get("due_ms"), now_ms),
        "Bytes": number(row.get("bytes")),
        "Reply to": row.get("command") and command_link(
            row["command"], identifier(row["command"])),
        "For a ticket": tag("a", "Link to this message",
                            href=lists.message_url(row | key._asdict()))},
        "rows"))


def _caused(db: Database, key: lookup.Key) -> list[Record]:
    """The commands from `send_command` that have their name as the label."""
    ids = [command_id(key.gateway, name, key.id)
           for name in lookup.command_names(db)]
    return history.commands(db, "id {among} ORDER BY number + 0",
                            json_array(ids))
