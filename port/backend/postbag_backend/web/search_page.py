# SPDX-License-Identifier: MIT
"""One search for gateways, problems, commands and messages."""
import re
from typing import NamedTuple

from .. import remedies
from ..db.database import Database
from ..store import lookup, overview
from ..store.commands import command_facts, listing
from ..store.words import Words, readings
from . import frame, gateway_list, lists, problems
from .layout import gateway_link, identifier, links, other_id, section, titled
from .markup import Html, join, tag, url
from .queries import ROWS
from .server import Query, Response

# A gateway of `overview.read` has the problem `away` in each of these cases.
SPECIAL = {
    "never_seen": "contact_ms IS NULL AND dead_letters = 0",
    "not_started": """EXISTS (SELECT 1 FROM postbag_gateway AS g
      WHERE g.name = fleet.gateway AND g.contact_ms IS NOT NULL
      AND message_ms IS NULL AND health IS NULL)"""}
STATES = {"ok": "severity = 0", "online": "online", "warning": "severity = 1",
          "critical": "severity = 2"}
ABSENT = ("away", "offline", "disconnected", "not connected")
UUID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}",
                  re.IGNORECASE)
CODE_NAME = re.compile("[a-z0-9_]{1,64}")  # is safe inside SQL
MIN_LETTERS = 4  # Nearly each sentence has any shorter text.
SEARCHED = ("This has searched the gateways' names, states and problems, and"
            " the whole ids of commands and messages. ")


class Hits(NamedTuple):
    """What a search has found."""
    gateways: list[overview.Record]
    exact: str | None  # the gateway of this very name
    commands: list[overview.Record]
    keys: list[lookup.Key]


def render(db: Database, query: Query, show: str) -> Response:
    """The page for the query's `q`. With `all`, it takes the time to read
    whole tables. A single command or message opens at once."""
    typed, page = query["q"].strip(), gateway_list.page_number(query)
    now, is_thorough = frame.read(db), "all" in query
    with db.transaction(write=False):
        is_complete = is_thorough or lookup.is_small(db)
    for words in map(Words, dict.fromkeys(
            readings(typed) + UUID.findall(typed)[:1])):
        hits = _find(db, words, now, page, show, is_thorough, is_complete)
        if any(hits):
            break
    gateways, exact, commands, keys = hits
    ids = [each["id"] for each in commands] + [key.id for key in keys]
    if not gateways and page == 1 and len(ids) == 1:
        other = typed != ids[0] and typed
        return frame.redirect(
            url("command", id=ids[0], q=other) if commands
            else url("message", **keys[0]._asdict(), q=other))
    parts = [
        tag("p", "List the fleet's ", tag(
            "a", f"{words.folded} commands",
            href=url("commands", state=words.folded)), ".", class_="card")
        if words.folded in listing.STATES else None,
        other_id(typed, *ids, *(str(each).rpartition(listing.FLEET_MARK)[0]
                                for each in ids))
        if ids and page == 1 else None,
        _commands(db, commands, typed, now)
        if commands and page == 1 else None,
        _messages(keys) if keys and page == 1 else None,
        tag("p", "Open the gateway ", gateway_link(exact), ".",
            class_="card")
        if exact and len(gateways) > 1 else None,
        gateway_list.render("Gateways", gateways, page, now, q=typed,
                            show=show) if gateways or page > 1 else None]
    return frame.document(
        now, "Search", tag("h1", "Search"),
        *parts if any(parts) else [_nothing()], _scope(typed, is_complete),
        search=typed)


def _find(db: Database, words: Words, now: frame.Situation, page: int,
          show: str, is_thorough: bool, is_complete: bool) -> Hits:
    """In a large fleet, one hit ends the slower searches."""
    typed = words.typed
    with db.transaction(write=False):
        search, exact = _gateways(db, words, now, is_complete)
        commands = lookup.commands(db, typed)
        if words and not commands and (is_complete or not search):
            commands = lookup.similar_commands(db, typed, is_thorough)
    gateways = gateway_list.read(db, page, show, now,
                                 search)[1] if search else []
    is_settled = gateways or any(each["id"] == typed for each in commands)
    with db.transaction(write=False):
        keys = lookup.fleet_messages(db, typed, is_thorough) if words and (
            is_complete or not is_settled) else []
        if len(commands) == 1 and not keys:
            # The command may have the id of the message behind it.
            keys = list(filter(None, [lookup.gateway_message(
                db, str(commands[0]["gateway"]), typed)]))
    return Hits(gateways, exact, commands, keys)


def _gateways(db: Database, words: Words, now: frame.Situation,
              is_complete: bool) -> tuple[overview.Search | None, str | None]:
    """A condition for the gateways whose name, state or problem matches, and
    the one of this very name. Judging the fleet is slow, so the condition is
    None if nothing can match."""
    if not words:
        return None, None
    conditions = _problems(words, now)
    names = lookup.names(db, words,
                         lookup.REGISTERED + lookup.MENTIONED * is_complete)
    if not (conditions or names.found or lookup.is_uuid(words.folded)):
        if not is_complete:
            names = lookup.names(db, words, lookup.MENTIONED)
        if CODE_NAME.fullmatch(words.folded) and lookup.is_reported(
                db, words.folded):  # by a later release
            conditions.append(overview.NAMES_PROBLEM.format(words.folded))
    if not conditions and not names.found:
        return None, None
    return overview.Search(
        " OR ".join([names.condition, *conditions]), names.values,
        not conditions and names.found < lookup.FEW_NAMES), names.exact


def _problems(words: Words, now: frame.Situation) -> list[str]:
    known = [*remedies.PROBLEMS.values(), problems.HELD,
             *(remedies.TABLE[name] for name in SPECIAL)]
    conditions = [_has(each) for each in known if _is_meant(words, each)]
    is_unsure = ("contact_ms IS NOT NULL AND gateway IN (SELECT name FROM"
                 f" postbag_presence WHERE NOT {now.has_left})")
    if not now.is_listening and _is_meant(words, problems.UNHEARD):
        conditions.append(f"NOT online AND {is_unsure}")
    is_heard = f"coalesce(contact_ms, 0) >= {now.listens_since_ms:d}"
    if words.folded in ("ok", "online"):
        if now.is_listening:
            conditions.append(f"{STATES[words.folded]} AND {is_heard}")
    elif words.folded in STATES:
        conditions.append(STATES[words.folded])
    elif words.folded in ABSENT:
        conditions.append("NOT online")
    if words.folded in (problems.NOT_KNOWN, *ABSENT) or (
            len(words.folded) >= MIN_LETTERS and words.match(problems.MISSED)):
        conditions.append(f"online AND NOT {is_heard}")
    if words.folded == problems.NOT_KNOWN and not now.is_listening:
        conditions.append(is_unsure)
    return conditions


def _has(problem: remedies.Problem) -> str:
    test = (overview.NAMES_PROBLEM if problem.name in remedies.HARMLESS
            else overview.HAS_PROBLEM)
    return (f"{test.format(problem.shown_as or problem.name)}"
            f" AND {SPECIAL.get(problem.name, 'true')}")


def _is_meant(words: Words, problem: remedies.Problem) -> bool:
    past = f"earlier: {problems.PAST}" * problem.is_event
    began = "began to differ" * (problem.name == "settings_differ")
    return words.folded == problem.name or (
        len(words.folded) >= MIN_LETTERS and words.match(
            f"{problem.name} {past} {began} {problem.meaning}"))


def _commands(db: Database, found: list[overview.Record], typed: str,
              now: frame.Situation) -> Html:
    return lists.commands(
        "Commands", f"the newest {ROWS}" if len(found) > ROWS else None,
        command_facts.read(db, found[:ROWS]), now, "",
        links(("All of them", url("commands", text=typed)))
        if len(found) > ROWS else None, with_gateway=True)


def _messages(keys: list[lookup.Key]) -> Html:
    return section("Messages", None, ("Id", "Gateway"), [
        (tag("a", identifier(key.id), href=url("message", **key._asdict())),
         gateway_link(key.gateway)) for key in keys], "")


def _scope(typed: str, is_complete: bool) -> Html:
    """Says what the search has left out."""
    return titled("What was searched", None, tag(
        "div", tag("p", SEARCHED, "It has not searched topics, the names of"
                   " commands, payloads, or a report's figures, such as"
                   " dropped messages. ", lists.PAYLOADS),
        None if is_complete else tag(
            "p", "The fleet is large, so the search can have stopped at its"
            " first hits. It has read only the newest messages and commands"
            " for an id that is no UUID, is spelled differently, or has"
            " another source or consumer than the usual one. ",
            tag("a", "Search everything", href=url("", q=typed, all=1)), "."),
        tag("p", tag("a", "Search the names of commands",
                     href=url("commands", text=typed)),
            ". For a topic, search for the gateway, and open its Messages."),
        class_="card"))


def _nothing() -> Html:
    return titled("Nothing was found", None, tag(
        "div", tag("p", "No gateway's name, state or problem matches, and"
                   " no whole id. For a name, try a short part of it."),
        tag("p", join(
            tag("b", "That does not prove that a message was never made, or"
                " that a command has not run."),
            " A message may still wait on its gateway. The server also forgets"
            " the ids of old messages, by default after 90 days, and old"
            " commands can be deleted.")),
        tag("p", "For a message, search for its gateway, and enter the id"
            " under Messages. That page says what the server can rule out."),
        class_="card"))
