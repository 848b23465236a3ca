# SPDX-License-Identifier: MIT
"""The tables of messages and of commands."""
from .. import remedies
from ..store.commands.command_facts import Facts
from ..store.history import Found
from ..store.lookup import Key
from ..store.overview import Record
from . import story
from .frame import Situation
from .layout import (badge, command_link, error_text, foreign, gateway_link,
                     identifier, name, search_link, section)
from .markup import Html, exact_time, join, number, tag, url
from .queries import reported_count

PAYLOADS = ("For something in a payload, such as a receipt's number, ask the"
            " people who run the application.")
# For each of history.PLACES, the title and a note.
PLACES = {
    "postponed": ("Postponed messages", "arrived, and to be tried again"),
    "dead": ("Dead letters", "arrived, but not applied"),
    "named": ("Dead letters of named consumers", "arrived, but not applied"),
    "stored": ("Stored messages", None)}
MESSAGES = ("Topic", "Event", "Arrival", "Bytes:number", "Consumer",
            "Error:wide")
COMMANDS = ("Command", "State:state", "What happened:wide", "Created",
            "Settled")


def messages(place: str, rows: list[Record], empty: object,
             *after: object, lead: object = None) -> Html:
    """The section for one of PLACES."""
    return section(*PLACES[place], MESSAGES, [_message(row) for row in rows],
                   empty, *after, lead=lead)


def lag(gateway: Record | None, now: Situation) -> Html | None:
    """Warns that the newest message in a list need not be the last one."""
    if not gateway:
        return None
    pending = reported_count(gateway, "pending")
    held = [f"{remedies.find(each).meaning} " for each in gateway["problems"]
            if each in ("paused", "stalled", "refused")]
    heard = exact_time(gateway["contact_ms"])
    is_cut_off = (not (gateway["online"] and now.is_listening)
                  or now.may_have_missed(gateway))
    return tag(
        "p", "Newer messages may still wait on the gateway. ", *held,
        join("It has not been heard since ", heard, ". ")
        if heard and is_cut_off else None,
        join("It reported a backlog of ", number(pending), " at ",
             exact_time(gateway["reported_ms"]), ". ") if pending else None,
        "Compare the time of the event before you confirm a message.",
        class_="card warning lead" if pending or is_cut_off or held
        else "note lead")


def commands(title: str, note: object, found: list[Facts], now: Situation,
             empty: object, *after: object,
             with_gateway: bool = False) -> Html:
    """A section with these commands."""
    return section(title, note, COMMANDS,
                   [_command(each, now, with_gateway) for each in found],
                   empty, *after)


def message_url(row: Record) -> str:
    """The address of a message's page. Its number saves a search there."""
    return url("message", gateway=row["gateway"], source=row["source"],
               id=row["id"],
               before=row.get("state") == "stored" and row["number"] + 1)


def event_time(row: Record) -> object:
    """When the gateway made a message, with any doubt about that."""
    if row["time_ms"] is None:
        return "not known"
    return join(exact_time(row["time_ms"]), join(" ", tag(
        "small", "by a doubtful clock")) if row["is_doubtful"] else None)


def cut_off(found: Found) -> Html | None:
    """Says that a search has not reached the end."""
    if not found.is_cut:
        return None
    reached = exact_time(found.reached_ms)
    return tag("p", "The search was cut off, so that it does not slow the"
               " server. ",
               reached and join("It went back to ", reached, ". "),
               "Older entries may match.", class_="card warning")


def elsewhere(typed: str, commands: list[Record],
              message: Key | None = None) -> Html:
    """Points to where else a text can be that a list does not have."""
    found = [join(
        "The id ", identifier(each["id"]), " belongs to ",
        command_link(each["id"], "the command ", name(each["name"])), " for ",
        gateway_link(each["gateway"]), ". ") for each in commands]
    if message:
        found.append(join(
            "The id ", identifier(message.id), " belongs to ", tag(
                "a", "a message", href=url("message", **message._asdict())),
            " of this gateway. "))
    return tag("p", *found, search_link(typed, "Search the whole fleet"),
               " for this text.", class_="card lead")


def _message(row: Record) -> tuple[object, ...]:
    topic = foreign(row["topic"])
    if row["id"]:
        topic = tag("a", topic, href=message_url(row))
    return (
        join(topic, tag("small", identifier(row["id"])) if row["id"] else None,
             row["command"] and tag("small", command_link(
                 row["command"], "Reply to a command"))),
        event_time(row), exact_time(row["received_ms"]) or "not recorded",
        number(row["bytes"]), foreign(row["consumer"]),
        join(badge("retrying") if row["retry"] else None,
             error_text(row["error"])))


def _command(facts: Facts, now: Situation,
             with_gateway: bool) -> tuple[object, ...]:
    row, told = facts.row, story.tell(facts, now)
    return (
        join(command_link(row["id"], name(row["name"])),
             join(" for ", gateway_link(row["gateway"])) if with_gateway
             else None, tag("small", identifier(row["id"]))),
        badge(row["state"], told.tone),
        join(told.summary, tag("small", foreign(row["detail"]))
             if row["state"] == "rejected" and row["detail"] else None),
        exact_time(row["created_ms"]), exact_time(row["settled_ms"]))
