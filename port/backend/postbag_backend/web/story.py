# SPDX-License-Identifier: MIT
"""Says in plain words what has become of a command.

The words follow from stored facts alone. The rule for refunds is the manual's:
only a command that is `expired` or `rejected` has certainly not run.
"""
from dataclasses import dataclass, replace

from .. import remedies
from ..report import plural
from ..store.commands.command_facts import Facts
from . import problems
from .frame import Situation
from .layout import command_link, identifier, name
from .markup import Html, exact_time, join, prose

NOTHING = "Nothing."
ANEW = "To try again, send a new command."
REFUND = "You may refund it."
NOT_YET = "Do not refund it yet, and do not send it again. It can still run."
BY_HAND = ("The server cannot clear it for a refund. Only a check of the"
           " machine can, once the command can no longer start.")
CHECK = ("Have someone check the machine. It may have acted fully, partly or"
         " not at all.")
STAYS = ("A command stays in the inbox while its handler is busy, or if no"
         " handler takes it.")
REPAIR = ("If this lasts, have the program that handles this command started"
          " or repaired. For an operator on the server: `postbag-backend"
          " inspect NAME` shows the gateway's inbox.")
INSPECT = ("For an operator on the server: `postbag-backend inspect NAME`"
           " shows whether the command still waits, or is dead, and why.")
POWER = "Have the gateway's power and link checked."
# A summary, what the command waits for, and what to do.
Obstacle = tuple[str, object, object]


@dataclass(frozen=True)
class Story:
    """The answers to the questions about a command."""
    summary: str  # one line, for lists
    tone: str
    has_run: object
    waits_for: object = NOTHING
    advice: object = NOTHING
    refund: object = None
    named: tuple[str, ...] = ()  # the gateway's problems that it explains


def tell(facts: Facts, now: Situation) -> Story:
    """The story for the command's state."""
    row = facts.row
    if row["state"] == "answered":
        story = _answered()
    elif row["state"] == "unknown":
        holdups = [] if row["has_reply"] else _holdups(facts, now)
        story = _held(_unknown(facts, now), holdups)
    elif row["state"] != "waiting":
        story = _denied(facts)
    else:
        story = _sent(facts, now) if row["sends"] else _unsent(facts, now)
    if facts.carries_settings:
        return replace(story, refund=None, advice=(
            "This command only carries the gateway's settings. The gateway's"
            " page shows whether they match."))
    return story


def _answered() -> Story:
    return Story(
        "The gateway has handled it.", "ok",
        "Yes. The gateway has handled it, and has replied. For an action, that"
        " means done. An ordinary handler may only have stored the order, and"
        " a reply can itself report a problem.",
        advice=prose(
            "This page does not show the reply. If the customer saw no effect,"
            " have an operator read it, in the column `reply` of the table"
            " `postbag_command`. Then have someone check the machine."),
        refund="Not on the grounds that it has not run.")


def _denied(facts: Facts) -> Story:
    """The command is `expired` or `rejected`."""
    row = facts.row
    is_expired = row["state"] == "expired"
    if facts.verdict == "withdrawn":
        return Story(
            "It has not run: it never reached the gateway.", "critical",
            "No, and it never will. The gateway has confirmed that it never"
            " got this command, and refuses a late copy.",
            advice=ANEW, refund=REFUND)
    if not row["sends"] and not row["has_reply"]:
        if not is_expired:
            cause = "The server could not send it."
        elif facts.deadline_ms and facts.deadline_ms <= row["created_ms"]:
            cause = ("Its deadline had already passed when it was created."
                     " That happens if the message behind it arrives late.")
        else:
            cause = ("It expired or was cancelled before the server had sent"
                     " it.")
        return Story(
            "It has not run: it was never sent.", "critical",
            f"No, and it never will. {cause}",
            advice=ANEW if is_expired else f"Correct the reason above. {ANEW}",
            refund=REFUND)
    return Story(
        "The gateway did not start it in time." if is_expired
        else "The gateway has refused it, or its handler has failed.",
        "critical", "No. " + (
            "The gateway reports that it did not start it in time."
            if is_expired else "The gateway reports that it has refused it, or"
            " that its handler has failed.")
        + " Nothing has moved, unless the firmware moves hardware in an"
        " ordinary handler. The firmware's authors can tell you that.",
        advice=ANEW if is_expired else f"Read the reason above. {ANEW}",
        refund=prose(
            "Ask the firmware's authors once whether commands of this name are"
            " safe to refund, because the server cannot see that. This is the"
            " rule for them: You may refund it if it is an action, a program"
            " or a slow part, on a gateway with the default file from"
            " `postbag setup`. After a refund, nobody must requeue it."))


def _unsent(facts: Facts, now: Situation) -> Story:
    has_run = ("Not known. The server has no record of sending it, but its"
               " database may have been restored since." if facts.may_have_left
               else "Not yet. The server has not sent it.")
    obstacles = _obstacles(facts, now) or [(
        "It is about to be sent.", "Its turn. The server sends a gateway only"
        " a few commands at once.", "Reload this page in a few seconds.")]
    summaries, causes, steps = zip(*obstacles)
    return Story(
        summaries[0], "", has_run, _sentences(*causes),
        _sentences(*steps, "Without a deadline, it waits until it is sent"
                   " or cancelled." if facts.deadline_ms is None else join(
                       "It is not sent after its deadline, ",
                       exact_time(facts.deadline_ms), ".")), NOT_YET)


def _obstacles(facts: Facts, now: Situation) -> list[Obstacle]:
    """What keeps the server from sending a command."""
    found: list[Obstacle] = []
    if not now.is_listening:
        found.append(("It waits for the server.", "A worker on the server."
                      " None listens now.", "Deal with the alarm at the top."))
    if not facts.gateway or facts.gateway["contact_ms"] is None:
        found.append((
            "It waits for a gateway that the server has never seen.",
            "The first contact with a gateway of this name.",
            "Check the spelling of the gateway's name."))
    elif now.is_listening and not facts.gateway["may_listen"]:
        found.append((
            "It waits for the gateway to return.", join(
                "The gateway's return. It was last heard at ",
                exact_time(facts.gateway["contact_ms"]), "."), POWER))
    if first := facts.blocker:
        found.append((
            "It waits behind an earlier command.", join(
                "The end of the earlier command ", command_link(
                    first["id"], name(first["name"]), " ",
                    identifier(first["id"])), ", which holds it up."),
            "Open the earlier command, to see what that waits for."))
    return found


def _holdups(facts: Facts, now: Situation) -> list[Obstacle]:
    """What keeps the gateway's reply or verdict from coming. Each summary is a
    sentence about the gateway."""
    gateway, cannot = facts.gateway, "The gateway cannot be heard now."
    found = [(cannot, cause, step)
             for _, cause, step in _obstacles(facts, now)]
    if not gateway:
        return found
    heard = join(" It was last heard at ", exact_time(gateway["contact_ms"]),
                 ".")
    if not found and not gateway["online"]:
        found.append((cannot, join("The gateway is silent.", heard), POWER))
    may_have_failed = not found and now.may_have_missed(gateway)
    for each in _reported(facts):
        if each in problems.HOLDING:
            problem = remedies.find(each)
            found.append((
                f"The gateway reports: {problem.meaning}", join(
                    "At ", exact_time(gateway["reported_ms"]), " the gateway"
                    f" reported: {problem.meaning} That can hold up a command,"
                    " or only its reply."),
                problems.remedy(problem, str(gateway["name"]))))
    if may_have_failed:  # A known cause comes first.
        found.append(("The gateway may have failed unnoticed.",
                      join("A sign of the gateway. ", problems.MISSED, heard),
                      problems.AWAIT_REPORT))
    return found


def _reported(facts: Facts) -> list[str]:
    return str(facts.gateway and facts.gateway["problems"] or "").split()


def _held(story: Story, holdups: list[Obstacle]) -> Story:
    """Adds the holdups, and puts their remedies before the story's advice."""
    if not holdups:
        return story
    summaries, causes, steps = zip(*holdups)
    return replace(
        story, summary=f"{story.summary} {summaries[0]}",
        waits_for=_sentences(story.waits_for, *causes),
        advice=_sentences(*steps, story.advice),
        named=problems.HOLDING)


def _repair(facts: Facts) -> Html:
    return prose(remedies.with_name(REPAIR, str(facts.row["gateway"])))


def _sent(facts: Facts, now: Situation) -> Story:
    row, gateway = facts.row, facts.gateway
    has_run = (f"Not known yet. The server has sent it"
               f" {plural(row['sends'], 'time')}, and has no reply.")
    stuck = gateway and "command_age" in _reported(facts) and join(
        "At ", exact_time(gateway["reported_ms"]), " the gateway reported"
        " about its inbox that a command had waited there too long.")
    holdups = _holdups(facts, now)
    if holdups or not gateway:
        return _held(Story(
            "It was sent, and may have run.", "", has_run,
            _sentences("The gateway's reply.", stuck),
            stuck and _repair(facts), NOT_YET), holdups)
    is_heard = gateway["contact_ms"] > (row["first_sent_ms"] or now.now_ms)
    where = ("The gateway has been in contact since, so the command probably"
             " waits in the gateway's inbox." if is_heard else
             "The command is on its way, or waits in the gateway's inbox.")
    return Story(
        "It was sent, and " + ("probably waits" if is_heard else "may wait")
        + " in the gateway's inbox.", "", has_run,
        _sentences("The gateway's reply.", where, STAYS, stuck),
        _repair(facts) if is_heard else _sentences(
            "The gateway has not been heard since. If it stays silent, have"
            " its power and link checked. Otherwise the command is in its"
            " inbox.", _repair(facts)), NOT_YET)


def _unknown(facts: Facts, now: Situation) -> Story:
    row, asked = facts.row, exact_time(facts.verdict_ms)
    unknown = "Not known. It may have run, or may still run."
    if row["has_reply"]:
        return Story(
            "It may have run in part. Check the machine.", "warning",
            "Perhaps. The gateway has replied, but it can confirm neither that"
            " the work was finished, nor that nothing has happened.",
            "Nothing. The gateway's reply has already come.", CHECK,
            "The server cannot clear it for a refund. Only a check of the"
            " machine can. That need not wait, since the gateway has ended the"
            " command.")
    if facts.verdict == "running":
        return Story(
            "Its action has started, and its reply is awaited.", "",
            join("It has started. At ", asked, " its action was running."),
            "The gateway's reply, which comes when the action ends.",
            f"Wait as long as the action can take. If no reply comes: {CHECK}",
            "Do not refund it now.")
    if facts.verdict == "stored":
        return Story(
            "It has reached the gateway's inbox, but has no reply.", "warning",
            join("Not known. At ", asked, " the gateway confirmed that the"
                 " command had reached its inbox. No reply has come."),
            "A reply, which may never come. The command can still wait for"
            " its handler, or can have expired or failed in the inbox. No"
            " further verdict will come.",
            _sentences(_lateness(facts, now), prose(remedies.with_name(
                INSPECT, str(row["gateway"]))), "If it waits, have the program"
                " that handles it checked.", CHECK), BY_HAND)
    if not row["sends"]:
        unknown = ("Not known. The server has no record of sending it. But a"
                   " restore can hide a send, or undo a cancel.")
    if facts.verdict == "asked":
        return Story(
            "It may have run. The gateway is being asked.", "warning", unknown,
            "The gateway's verdict: the server asks it whether the command has"
            " arrived.", "Wait for the verdict. If the command never arrived,"
            " it then becomes expired.", NOT_YET)
    if not row["sends"] and facts.may_expire:
        return Story(
            "It was probably never sent, and may still become expired.",
            "warning", unknown, "Its original deadline, or the end of the"
            " server's checks after a restore. Then it usually expires.",
            "Wait. If it stays unknown, have someone check the machine.",
            NOT_YET)
    return Story(
        "It may have run, and the server cannot find out.", "warning", unknown,
        _sentences({
            "in vain": "The gateway could not tell whether it has run, so no"
            " verdict will come.",
            "not asked": "The server has no question open with the gateway, so"
            " expect no verdict.",
            None: "This page may not read whether the gateway is being asked."
        }.get(facts.verdict), "A late reply would still settle it."),
        _sentences(_lateness(facts, now), CHECK), BY_HAND)


def _lateness(facts: Facts, now: Situation) -> object:
    if not facts.has_deadline_record:
        return "Its deadline is not known, so it may still start."
    if facts.deadline_ms is None:
        return "It has no deadline, so it can still start at any time."
    if facts.deadline_ms > now.now_ms:
        return join("It can still start until ", exact_time(facts.deadline_ms),
                    ", so wait for that.")
    return ("Its deadline has passed, so it should not start any more. It"
            " still can if the gateway's clock is wrong.")


def _sentences(*parts: object) -> Html:
    return Html(" ".join(join(part) for part in parts if part))
