# SPDX-License-Identifier: MIT
"""Fills a database with a few example gateways, for the tests of the back
end's web page."""
import contextlib
import json
import logging

import rig
from postbag_backend.cli.verbs import open_database
from postbag_backend.counters import Counters
from postbag_backend.protocol import wire
from postbag_backend.protocol.topics import Topics
from postbag_backend.store import consumers
from postbag_backend.web.server import serving
from postbag_backend.web.site import WorkerSite
from postbag_backend.worker.intake import Intake
from postbag_backend.worker.writer import Writer
from samples import bare, health, message, question

SECRET = b"4711-secret"
MARKUP = "\"'><img src=x onerror=alert(1)><script>alert(2)<\\script>&amp;"
ODD_NAMES = (MARKUP, "..", "a&name=b %20?", "100%_!", "W" * 255,
             "\u202egw-evil", "Zürich 水 🚰", "line\nbreak")
# `postbag setup` accepts these: joiners, a soft hyphen, right-to-left and
# Japanese text, umlauts and signs.
WORLD_NAMES = ("نانوایی\u200cها ۱۲", "Café 👩\u200d🍳", "Back\xadstube",
               "מאפי\xadית\u200f 7",
               "東京都千代田区丸の内一丁目ベーカリー本店第一号機",
               "Bäckerei Müller", "R&D  \"50%\" <a=b>?\\_")


def receive(db, *publishes, error=None):
    def handler(_db, _message):
        if error:
            raise error

    def wait(reason):
        raise reason
    logging.disable(logging.WARNING)
    Intake(Writer(db, Topics(), handler, False), wait).commit(
        [each for publish in publishes
         for each in wire.decode(Topics(), publish)])
    logging.disable(logging.NOTSET)


def store(db, *publishes, handler=None, consumer="default"):
    """Receives the messages as a registered consumer."""
    def wait(reason):
        raise reason
    logging.disable(logging.WARNING)
    consumers.note_setup(db, consumer, "app.handle" if handler else "", "gw/#")
    with db.transaction():
        consumers.register(db, consumer)
    Intake(Writer(db, Topics(), handler, False, consumer), wait).commit(
        [each for publish in publishes
         for each in wire.decode(Topics(), publish)])
    logging.disable(logging.NOTSET)


def settings(db, gateway, wanted, held):
    with db.transaction():
        db.insert("postbag_setting", "gateway, name, value", [
            (gateway, name, json.dumps(wanted[name])) for name in wanted])
        db.insert("postbag_setting_state", "gateway, report",
                  [(gateway, json.dumps({"values": held}).encode())])


def command(db, gateway, name, state="waiting", detail=None, minutes=0):
    with db.transaction():
        db.run("INSERT INTO postbag_command(gateway, name, state, detail,"
               " payload, reply, sends, created_ms, settled_ms) VALUES (?, ?,"
               " ?, ?, ?, ?, 1, {now} - ?, {now} - ?)", gateway, name, state,
               detail, SECRET, SECRET, minutes * 60000,
               None if state == "waiting" else minutes * 59000)


def listen(db):
    """Adds a worker that counts as running for the rest of the test."""
    with db.transaction():
        consumers.register(db, "default")
        db.run("INSERT INTO postbag_worker(id, consumer, host, version,"
               " started_ms, heartbeat_ms) SELECT 'w', 'default', 'app-1',"
               " '0', 0, 0 WHERE NOT EXISTS (SELECT 1 FROM postbag_worker)")
        db.run("UPDATE postbag_worker SET heartbeat_ms = {now} + 3600000")


def ordinary(db):
    reports = {
        "pump-0412": (18204, {"age": "WARNING", "pressure": "CRITICAL"}),
        "meter-2210": (0, {}), "pump-0077": (312, {"refused": "WARNING"}),
        "tank-0031": (0, {}), "meter-1984": (12, {}), "meter-2305": (0, {})}
    for name, (pending, problems) in reports.items():
        receive(db, question(gateway=name), health(
            gateway=name, pending=pending, problems=problems, held=0, dead=0,
            oldest_age_s=pending // 9, unconfirmed=7, delivered=482113,
            dropped=0, release="0.7.0", refused_topic=f"gw/{name}/debug"))
    receive(db, health("offline", "meter-2210"))
    for seq, name in enumerate(("pump-0412", "pump-0412", "tank-0031")):
        receive(db, message(seq + 1, SECRET, name, "data/level"),
                error=KeyError("level"))
    command(db, "pump-0412", "valve", "answered", minutes=300)
    command(db, "pump-0412", "update", "rejected",
            "the gateway reports: failed", 42)
    command(db, "pump-0412", "reboot", minutes=3)
    command(db, "meter-2210", "config", minutes=20)
    with db.transaction():
        db.run("UPDATE postbag_gateway SET contact_ms = contact_ms - CASE name"
               " WHEN 'meter-2210' THEN 11000000 ELSE number * 13000 END")
        db.run("UPDATE postbag_report SET reported_ms = (SELECT contact_ms"
               " FROM postbag_gateway WHERE number = gateway) - 140000")
        consumers.register(db, "default")
        for host in "app-1", "app-2":
            db.run("INSERT INTO postbag_worker(id, consumer, host, version,"
                   " started_ms, heartbeat_ms) VALUES (?, 'default', ?,"
                   " '0.7.0', {now} - 300000000, {now})", host, host)
    store(db, *(message(seq, SECRET, "pump-0412", "data/flow",
                        id=f"01a2f3c4-5d6e-7f80-9a1b-2c3d4e5f60{seq}")
                for seq in range(10, 13)))
    settings(db, "pump-0412", {"interval_s": 30},
             {"interval_s": 300, "unit": "litres"})


def odd(db):
    for name in ODD_NAMES:
        receive(db, health(gateway=name, pending=2**63 - 1, held=MARKUP,
                           problems={"x" * 64: MARKUP, "refused": "WARNING"},
                           release=MARKUP, refused_topic=MARKUP + "z" * 5000))
        store(db, message(2, SECRET, name, MARKUP, id=MARKUP + "z" * 500))
        settings(db, name, {"a": MARKUP}, {"a": MARKUP + "z" * 500})
        receive(db, message(1, SECRET, name, MARKUP + "y" * 5000),
                error=ValueError(MARKUP + "z" * 5000))
        command(db, name, MARKUP, "rejected", MARKUP)
    receive(db, bare(SECRET, gateway=""))


@contextlib.contextmanager
def served(place):
    """Serves the back end's web page for the database at `place`, and yields
    the HTTP port."""
    port = rig.free_port()
    site = WorkerSite(open_database(place, False), 1000, "default", Counters(),
                      lambda: True)
    with serving(("127.0.0.1", port), site):
        yield port
