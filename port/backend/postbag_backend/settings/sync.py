# SPDX-License-Identifier: MIT
"""Handles the queued events in small steps, and queues the documents."""
import logging
from collections import defaultdict
from dataclasses import fields, replace

from ..db.database import Database, Row, json_array
from ..protocol.settings_document import (COLUMNS, COMMAND_KEY, COMMAND_NAME,
                                          FLEET, MAX_REPORT_BYTES, Document)
from ..store.commands import dispatch
from .state import Command, State

# No more are queued in one period than can be sent in it.
STEP = dispatch.STEP_COMMANDS
STATE = [each.name for each in fields(State)]
TAKE_EVENTS = f"""
DELETE FROM postbag_setting_event WHERE number IN (SELECT number
  FROM postbag_setting_event WHERE gateway IS NOT NULL
  ORDER BY number LIMIT {STEP})
RETURNING number, gateway, report, command"""
# A gateway that reports may have lost its inbox, so the long delays end.
HASTEN = f"""
UPDATE postbag_command SET resend_ms = last_sent_ms
  + {dispatch.FIRST_RESEND_MS}
WHERE number IN (SELECT number FROM postbag_command
  WHERE id {{among}} AND state = 'waiting' AND sends > 1 {{skip_locked}})"""
log = logging.getLogger(__name__)


def step(db: Database) -> None:
    """It has the senders' lock, so an unsent command stays unsent meanwhile.
    It reads the settings after the events, so it misses no change."""
    with db.transaction():
        if not db.try_lock("commands"):
            return
        events = sorted(db.run(TAKE_EVENTS))
        names = {*_next_of_fleet(db), *(event[1] for event in events)}
        states = {row[0]: State(*row) for row in db.run(
            f"SELECT {', '.join(STATE)} FROM postbag_setting_state"
            " WHERE gateway {among}",
            json_array(name for name in names if isinstance(name, str)))}
        stored = {name: replace(state) for name, state in states.items()}
        latest = {row[0]: Command(*row[1:]) for row in db.run(
            "SELECT gateway, id, state, sends, detail,"
            " substr(CAST(reply AS {bytes}), 1, ?)"  # enough to refuse it
            " FROM postbag_command WHERE id {among}", MAX_REPORT_BYTES + 1,
            json_array(each.command for each in states.values()))}
        for _, name, report, settled in events:
            if report is not None:
                states.setdefault(name, State(name, report)).note_report(
                    report)
            elif name in latest and latest[name].id == settled:
                states[name].note_outcome(latest[name])
        _queue(db, states, latest)
        _store(db, states, stored)


def forget(db: Database, name: str) -> None:
    """Sends nothing more until the gateway reports again. Its values stay."""
    db.run("DELETE FROM postbag_setting_event WHERE gateway = ?", name)
    for command, in db.run("DELETE FROM postbag_setting_state"
                           " WHERE gateway = ? RETURNING command", name):
        db.run("DELETE FROM postbag_command WHERE id = ?", command)


def _next_of_fleet(db: Database) -> list[str]:
    """The next gateways of the pass that follows a change for the fleet. One
    pass covers all changes before its start, and ends before the next."""
    for number, last in db.run(
            "SELECT number, last_gateway FROM postbag_setting_event"
            " WHERE gateway IS NULL ORDER BY last_gateway DESC LIMIT 1"):
        if not last:
            db.run("DELETE FROM postbag_setting_event"
                   " WHERE gateway IS NULL AND number <> ?", number)
        names = [name for name, in db.run(
            "SELECT gateway FROM postbag_setting_state WHERE gateway > ?"
            " ORDER BY gateway LIMIT ?", last, STEP)]
        if len(names) == STEP:
            db.run("UPDATE postbag_setting_event SET last_gateway = ?"
                   " WHERE number = ?", names[-1], number)
        else:
            db.run("DELETE FROM postbag_setting_event WHERE number = ?",
                   number)
        return names
    return []


def _queue(db: Database, states: dict[str, State],
           latest: dict[str, Command]) -> None:
    """A gateway has at most one row in postbag_command for its settings."""
    rows: dict[str, list[Row]] = defaultdict(list)
    for row in db.run(f"SELECT gateway, {COLUMNS} FROM postbag_setting"
                      " WHERE gateway {among}", json_array([FLEET, *states])):
        rows[row[0]].append(row[1:])
    fleet, now_ms = Document().overlay(rows[FLEET]), db.now_ms()
    new = [(state.command, name, COMMAND_NAME, COMMAND_KEY, "application/json",
            payload) for name, state in states.items()
           if (payload := state.update(fleet.overlay(rows[name]),
                                       latest.get(name), now_ms))]
    if obsolete := [command.id for name, command in latest.items()
                    if command.id != states[name].command]:
        db.run("DELETE FROM postbag_command WHERE id {among}",
               json_array(obsolete))
    if reported := [each.command for each in states.values()
                    if each.has_new_report and each.cause == "waiting"]:
        db.run(HASTEN, json_array(reported))
    db.insert("postbag_command",
              "id, gateway, name, key, content_type, payload", new)


def _store(db: Database, states: dict[str, State],
           stored: dict[str, State]) -> None:
    changed = [state for name, state in states.items()
               if state != stored.get(name)]
    if not changed:
        return
    for state in changed:
        state.failure = state.failure and db.storable(state.failure)
        state.reason = state.reason and db.storable(state.reason)
    db.run("DELETE FROM postbag_setting_state WHERE gateway {among}",
           json_array(each.gateway for each in changed))
    db.insert("postbag_setting_state", ", ".join(STATE), [
        tuple(getattr(each, name) for name in STATE) for each in changed])
    if invalid := [each for each in changed if each.cause == "invalid"]:
        log.warning("postbag_setting is not valid for %.200r and %d more: %s",
                    invalid[0].gateway, len(invalid) - 1, invalid[0].reason)
