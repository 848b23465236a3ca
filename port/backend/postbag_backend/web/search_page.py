# SPDX-License-Identifier: MIT
"""One search for gateways, problems, commands and messages."""
import re

from .. import remedies
from ..db.database import Database
from ..store import lookup, overview
from ..store.commands import command_facts, listing
from ..store.words import Words
from . import frame, gateway_list, lists, problems
from .layout import gateway_link, identifier, links, section, titled
from .markup import Html, join, tag, url
from .queries import ROWS
from .server import Query, Response

# A gateway of `overview.read` has the problem `away` in each of these cases.
SPECIAL = {
    "never_seen": "contact_ms IS NULL AND dead_letters = 0",
    "not_started": """EXISTS (SELECT 1 FROM postbag_gateway AS g
      WHERE g.name = fleet.gateway AND g.contact_ms IS NOT NULL
      AND message_ms IS NULL AND health IS NULL)"""}
STATES = {"ok": "severity = 0", "online": "online", "offline": "NOT online",
          "warning": "severity = 1", "critical": "severity = 2"}
CODE_NAME = re.compile("[a-z0-9_]{1,64}")  # is safe inside SQL
MIN_LETTERS = 4  # Nearly each sentence has any shorter text.


def render(db: Database, query: Query, show: str) -> Response:
    """The page for the query's `q`. With `all`, it takes the time to read
    whole tables. A single command or message opens at once."""
    typed, page = query["q"].strip(), gateway_list.page_number(query)
    words, is_thorough = Words(typed), "all" in query
    now = frame.read(db)
    with db.transaction(write=False):
        is_complete = is_thorough or lookup.is_small(db)
        search, exact = _gateways(db, words, now, is_complete)
        commands = lookup.commands(db, typed)
        if words and not commands and (is_complete or not search):
            commands = lookup.similar_commands(db, typed, is_thorough)
    gateways = overview.read(db, *gateway_list.limits(page), show,
                             search)[1] if search else []
    with db.transaction(write=False):
        if len(commands) == 1:  # It may have the id of the message behind it.
            keys = list(filter(None, [lookup.gateway_message(
                db, str(commands[0]["gateway"]), typed)]))
        elif words and not commands and (is_complete or not gateways):
            keys = lookup.fleet_messages(db, typed, is_thorough)
        else:
            keys = []
    if not gateways and page == 1 and len(commands) + len(keys) == 1:
        return frame.redirect(url("command", id=commands[0]["id"]) if commands
                              else url("message", **keys[0]._asdict()))
    parts = [
        tag("p", "List the fleet's ", tag(
            "a", f"{words.folded} commands",
            href=url("commands", state=words.folded)), ".", class_="card")
        if words.folded in listing.STATES else None,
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
        *parts if any(parts) else [_nothing(typed, is_complete)], search=typed)


def _gateways(db: Database, words: Words, now: frame.Situation,
              is_complete: bool) -> tuple[overview.Search | None, str | None]:
    """A condition for the gateways whose name, state or problem matches, and
    the one of this very name. Judging the fleet is slow, so the condition is
    None if nothing can match."""
    if not words:
        return None, None
    conditions = _problems(words, now)
    names = lookup.names(db, words, is_complete)
    if not (conditions or names.found or lookup.is_uuid(words.folded)):
        names = names if is_complete else lookup.names(db, words, True)
        if CODE_NAME.fullmatch(words.folded) and lookup.is_reported(
                db, words.folded):  # by a later release
            conditions.append(overview.HAS_PROBLEM.format(words.folded))
    if not conditions and not names.found:
        return None, None
    return overview.Search(
        " OR ".join([names.condition, *conditions]), names.values,
        not conditions and names.found < lookup.FEW_NAMES), names.exact


def _problems(words: Words, now: frame.Situation) -> list[str]:
    known = [*remedies.PROBLEMS.values(),
             *(remedies.TABLE[name] for name in SPECIAL)]
    if not now.is_listening:
        known.append(problems.UNHEARD)
    conditions = [f"{overview.HAS_PROBLEM.format(each.shown_as or each.name)}"
                  f" AND {SPECIAL.get(each.name, 'true')}"
                  for each in known if _is_meant(words, each)]
    is_heard = f"coalesce(contact_ms, 0) >= {now.listens_since_ms:d}"
    if words.folded in ("ok", "online"):
        if now.is_listening:
            conditions.append(f"{STATES[words.folded]} AND {is_heard}")
    elif words.folded in STATES:
        conditions.append(STATES[words.folded])
    if words.folded == problems.NOT_KNOWN or (
            len(words.folded) >= MIN_LETTERS and words.match(problems.MISSED)):
        conditions.append(f"online AND NOT {is_heard}")
    return conditions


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


def _nothing(typed: str, is_complete: bool) -> Html:
    further = None if is_complete else tag(
        "p", "The fleet is large, so only the newest messages and commands"
        " were searched for an id that is no UUID, is spelled differently, or"
        " has another source or consumer than the usual one. ",
        tag("a", "Search everything", href=url("", q=typed, all=1)), ".")
    return titled("Nothing was found", None, tag(
        "div", tag("p", "No gateway, problem, command or message matches. An"
                   " id must be complete."), further,
        tag("p", join(
            tag("b", "That does not prove that a message was never made, or"
                " that a command has not run."),
            " A message may still wait on its gateway. The server also forgets"
            " the ids of old messages, by default after 90 days, and old"
            " commands can be deleted.")),
        tag("p", "For a message, search for its gateway, and enter the id"
            " under Messages. That page says what the server can rule out."),
        class_="card"))
