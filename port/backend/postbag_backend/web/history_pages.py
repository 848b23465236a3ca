# SPDX-License-Identifier: MIT
"""The pages that list a gateway's messages, and commands."""
from ..db.database import Database
from ..store import history, lookup
from ..store.commands import command_facts, listing
from . import absence, filters, frame, lists, queries
from .layout import gateway_link, links, stranger, tabs
from .markup import Html, join, tag, url
from .queries import ROWS
from .server import Query, Response

MESSAGE_STATES = {"": "All", "stored": "Stored", "postponed": "Postponed",
                  "dead": "Dead"}
COMMAND_STATES = {"": "All"} | {each: each.title() for each in listing.STATES}
ASIDE_ROWS = 10  # of the postponed or dead ones, above the stored messages


def render_messages(db: Database, query: Query) -> Response:
    """The page for the form's fields. `list` and `before` lead back."""
    query = {"gateway": ""} | query
    gateway, typed = query["gateway"], query.get("text", "").strip()
    now = frame.read(db)
    top = _top("messages", query, MESSAGE_STATES, now)
    try:
        wanted = filters.parse(query, MESSAGE_STATES)
    except filters.BadField as error:
        return _refuse(now, "Messages", top, error)
    places = [key for key, place in history.PLACES.items()
              if wanted.state in ("", place.state)
              and query.get("list", key) == key]
    if not places or "before" in query and len(places) > 1:
        raise frame.BadAddress("Check the address.")
    with db.transaction(write=False):
        is_id = typed and lookup.gateway_message(db, gateway, typed)
        found = {} if is_id else {key: history.of_messages(
            db, history.PLACES[key], wanted,
            ROWS if key == "stored" or wanted.state or len(places) == 1
            else ASIDE_ROWS) for key in places}
        if is_id or lookup.is_uuid(typed) and not any(
                each.rows for each in found.values()):
            return frame.redirect(url("message", gateway=gateway, id=typed))
        row = queries.suspect(db, gateway, now)
        missing = absence.in_list(db, row, now, wanted.from_ms)
        other = lists.elsewhere(typed, lookup.commands(db, typed)) if (
            typed and not any(each.rows for each in found.values())) else None
    lag = None if "before" in query else lists.lag(row, now)
    sections = [lists.messages(key, each.rows, "None was found so far.",
                               *_further("messages", query, each, list=key),
                               lead=lag if key == "stored" else None)
                for key, each in found.items() if each.rows or each.is_cut]
    return frame.document(
        now, f"Messages of {gateway}", top,
        stranger(gateway) if gateway and not row else None,
        *sections or [tag(
            "p", _none("message", query), " That does not mean that none has"
            " arrived.", class_="card verdict")], other,
        tag("p", "This has searched the topics after the gateway's prefix, and"
            " whole ids. It has not searched payloads or parts of ids. ",
            lists.PAYLOADS, class_="note") if typed else None, missing,
        reloads=not filters.is_narrowed(query))


def render_commands(db: Database, query: Query) -> Response:
    """The page for the form's fields, without `gateway` for the fleet."""
    now = frame.read(db)
    top = _top("commands", query, COMMAND_STATES, now)
    try:
        wanted = filters.parse(query, COMMAND_STATES)
    except filters.BadField as error:
        return _refuse(now, "Commands", top, error)
    with db.transaction(write=False):
        found = history.of_commands(db, wanted, ROWS)
        hints = None if found.rows else _hints(db, query)
    return frame.document(
        now, "Commands", top, lists.commands(
            "Commands", "the newest first", command_facts.read(db, found.rows),
            now, "None was found so far." if found.is_cut else
            f"{_none('command', query)} Old commands can have been deleted.",
            *_further("commands", query, found), hints,
            with_gateway=wanted.gateway is None),
        reloads=not filters.is_narrowed(query))


def _none(kind: str, query: Query) -> str:
    """A later page says nothing about the rows of the earlier ones."""
    if "before" in query:
        return f"No older {kind} on the server matches."
    return (f"No {kind} on the server matches all the fields above."
            if filters.is_narrowed(query)
            else f"No {kind} is kept on the server.")


def _hints(db: Database, query: Query) -> Html:
    """For a list without commands."""
    gateway, typed = query.get("gateway"), query.get("text", "").strip()
    key = (lookup.gateway_message(db, gateway, typed)
           if gateway and lookup.is_uuid(typed) else None)
    return join(
        stranger(gateway)
        if gateway and not queries.is_known(db, gateway) else None,
        typed and join(
            lists.elsewhere(typed, lookup.commands(db, typed), key),
            tag("p", "This has searched the names and ids of commands. It has"
                " not searched their payloads, replies or gateways' names.",
                class_="note")))


def _top(path: str, query: Query, states: dict[str, str],
         now: frame.Situation) -> Html:
    gateway = query.get("gateway")
    return join(
        tag("h1", "Commands of the fleet") if gateway is None else join(
            tag("h1", gateway_link(gateway)), tabs(gateway, path.title())),
        filters.form(path, query, states, now.now_ms))


def _refuse(now: frame.Situation, title: str, top: Html,
            error: Exception) -> Response:
    return frame.document(
        now, title, top, tag("p", error, class_="card verdict critical"),
        status=400)


def _further(path: str, query: Query, found: history.Found,
             **more: str) -> tuple[object, ...]:
    return lists.cut_off(found), links(
        ("Newest", filters.address(path, query))
        if "before" in query else None,
        ("Search further" if found.is_cut else "Older", filters.address(
            path, query, before=found.before, **more))
        if found.before else None)
