# SPDX-License-Identifier: MIT
"""The pages that list a gateway's messages, and commands."""
from ..db.database import Database
from ..store import history, lookup
from ..store.commands import command_facts, listing
from . import absence, filters, frame, lists, queries
from .layout import gateway_link, links, tabs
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
        row = queries.presence(db, gateway)
        missing = absence.in_list(db, row, wanted.from_ms)
    lag = None if "before" in query else lists.lag(row, now)
    sections = [lists.messages(key, each.rows, "None was found so far.",
                               *_further("messages", query, each, list=key),
                               lead=lag if key == "stored" else None)
                for key, each in found.items() if each.rows or each.is_cut]
    return frame.document(
        now, f"Messages of {gateway}", top, *sections or [tag(
            "p", "No matching message is kept on the server. That does not"
            " mean that none has arrived.", class_="card verdict")], missing,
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
    return frame.document(
        now, "Commands", top, lists.commands(
            "Commands", "the newest first", command_facts.read(db, found.rows),
            now, "None was found so far." if found.is_cut else
            "No matching command is kept on the server. Old commands can have"
            " been deleted.", *_further("commands", query, found),
            with_gateway=wanted.gateway is None),
        reloads=not filters.is_narrowed(query))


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
