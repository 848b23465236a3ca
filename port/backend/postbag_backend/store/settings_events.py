# SPDX-License-Identifier: MIT
"""The queue of reasons to look at a gateway's settings again.

Triggers add changes and settled commands, whoever writes them, and the intake
adds reports. They only insert, so none of them waits for another. An event is
deleted when it is handled, so the order of commits does not matter.

A restore is such a reason too, because it brings back old reports.
"""
from ..db.database import Database, Row
from ..db.sqlite import Sqlite
from ..model import Arrival, Message
from ..protocol.settings_document import (COMMAND_KEY, FLEET, UNKNOWN_REPORT,
                                          is_reply)
from . import ids
from .gateways import Known

ID_SCOPE = "postbag.settings"  # no consumer can have this name
IS_SETTLED = f"NEW.key = '{COMMAND_KEY}' AND NEW.state <> 'waiting'"
ADD = "INSERT INTO postbag_setting_event(gateway, command) VALUES"
OLD, NEW = (f"(nullif({row}.gateway, '{FLEET}'), NULL)"
            for row in ("OLD", "NEW"))
SQLITE = [
    *(f"CREATE TRIGGER IF NOT EXISTS postbag_setting_{verb} AFTER {verb}"
      f" ON postbag_setting BEGIN {ADD} {rows}; END" for verb, rows in (
          ("insert", NEW), ("update", f"{OLD}, {NEW}"), ("delete", OLD))),
    "CREATE TRIGGER IF NOT EXISTS postbag_setting_settled AFTER UPDATE OF"
    f" state ON postbag_command WHEN {IS_SETTLED}"
    f" BEGIN {ADD} (NEW.gateway, NEW.id); END"]
# The function has its owner's rights, so a writer needs none on the queue.
# For TRUNCATE, both rows are NULL, which makes an event for the fleet.
POSTGRESQL = [
    f"""CREATE OR REPLACE FUNCTION postbag_setting_note() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS $$ DECLARE
      statement text := 'INSERT INTO ' || quote_ident(TG_TABLE_SCHEMA)
        || '.postbag_setting_event(gateway, command) VALUES ($1, $2)';
    BEGIN
      IF TG_TABLE_NAME = 'postbag_command' THEN
        EXECUTE statement USING NEW.gateway, NEW.id;
        RETURN NULL;
      END IF;
      EXECUTE statement
        USING nullif(coalesce(NEW.gateway, OLD.gateway), '{FLEET}'), NULL;
      IF OLD.gateway <> NEW.gateway THEN
        EXECUTE statement USING nullif(OLD.gateway, '{FLEET}'), NULL;
      END IF;
      RETURN NULL;
    END $$""",
    "REVOKE ALL ON FUNCTION postbag_setting_note() FROM PUBLIC",
    *(f"CREATE OR REPLACE TRIGGER postbag_setting_{name} AFTER {when}"
      " EXECUTE FUNCTION postbag_setting_note()" for name, when in (
          ("change",
           "INSERT OR UPDATE OR DELETE ON postbag_setting FOR EACH ROW"),
          ("truncate", "TRUNCATE ON postbag_setting"),
          ("settled", "UPDATE OF state ON postbag_command FOR EACH ROW"
           f" WHEN ({IS_SETTLED})")))]


def create_triggers(db: Database) -> None:
    """Call this in the transaction that creates postbag_setting."""
    for statement in SQLITE if isinstance(db, Sqlite) else POSTGRESQL:
        db.run(statement)


def claim_reports(db: Database, known: Known, arrivals: list[Arrival]
                  ) -> tuple[list[Row], list[Row]]:
    """The reports that no other consumer has taken. The first list has those
    that precede a reply of their gateway, which must not overtake them."""
    own = [each for each in arrivals if each.is_settings]
    reports = [each for each in own if not is_reply(each.message)]
    if not reports:
        return [], []
    new = set(map(id, ids.claim(db, known, reports, ID_SCOPE)))
    before: list[Row] = []
    after: list[Row] = []
    replied = set()
    for each in reversed(own):
        name = each.message.gateway
        if id(each) in new:
            (before if name in replied else after).append(
                (db.storable(name), UNKNOWN_REPORT
                 if _is_recovered(db, each.message) else each.message.payload))
        elif is_reply(each.message):
            replied.add(name)
    return before[::-1], after[::-1]


def add_reports(db: Database, reports: list[Row]) -> None:
    """Queues one list of `claim_reports`."""
    db.insert("postbag_setting_event", "gateway, report", reports)


def forget_reports(db: Database) -> None:
    """After a restore, makes the workers ask each gateway what it holds. Call
    this with the senders' lock.

    The old commands go too, since a gateway would repeat its old reply."""
    db.run("DELETE FROM postbag_command WHERE id IN"
           " (SELECT command FROM postbag_setting_state)")
    db.run("UPDATE postbag_setting_state SET report = ?, digest = '',"
           " command = NULL, failure = NULL", UNKNOWN_REPORT)
    db.run("UPDATE postbag_setting_event SET report = ?"
           " WHERE report IS NOT NULL", UNKNOWN_REPORT)
    db.run(f"{ADD} (NULL, NULL)")


def unconfirmed(db: Database) -> dict[str, bool]:
    """The gateways that have not said what they hold since `forget_reports`,
    and whether their reply can come soon."""
    return {name: bool(is_soon) for name, is_soon in db.run(
        "SELECT name, online AND failure IS NULL FROM postbag_presence JOIN ("
        " SELECT gateway, failure FROM postbag_setting_state WHERE report = ?"
        " UNION SELECT gateway, NULL FROM postbag_setting_event"
        " WHERE report = ?) AS unknown ON gateway = name",
        UNKNOWN_REPORT, UNKNOWN_REPORT)}


def _is_recovered(db: Database, report: Message) -> bool:
    """A report that `recover` brings back can be older than a lost reply."""
    return "replay" in report.attributes and bool(db.run(
        "SELECT 1 FROM postbag_resend WHERE gateway = ? AND state <> 'done'",
        db.storable(report.gateway)))
