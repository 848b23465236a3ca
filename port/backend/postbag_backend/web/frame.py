# SPDX-License-Identifier: MIT
"""What surrounds each page: the search form and the back end's alarms."""
from dataclasses import dataclass

from .. import alarms
from ..db.database import Database
from ..remedies import Alarm
from ..store import connections, consumers
from ..store.overview import Record
from .layout import error_text
from .markup import Html, date, join, prose, tag
from .server import Response

MAX_ALARMS = 8
REFRESH_S = 30
# A worker may take this long to notice that it cannot hear the gateways.
NOTICE_MS = 60_000
DEAF = ("The server cannot hear any gateway now, because no worker listens.",
        " This page shows only what came before. A gateway may have failed"
        " since, and its new messages and commands wait.")


class BadAddress(Exception):
    """The query is not valid. The text says why."""


@dataclass(frozen=True)
class Situation:
    """The state of the back end itself."""
    now_ms: int
    workers: list[Record]
    alarms: list[Alarm]
    # Since when a running worker has been connected to the broker, or 0.
    listens_since_ms: int

    @property
    def is_listening(self) -> bool:
        """Whether the server would notice that a gateway comes or goes."""
        return any(each["state"] == "running" for each in self.workers)

    @property
    def has_left(self) -> str:
        """While no worker listens, a condition for postbag_presence: the
        gateway went away while a worker could still hear it."""
        spans = [(each["started_ms"],
                  (each["stalled_ms"] or each["heartbeat_ms"]) - NOTICE_MS)
                 for each in self.workers if each["id"]]
        deaf_ms = max((end for _, end in spans),
                      default=self.now_ms - NOTICE_MS)
        # A worker that has never reached the broker has heard no silence.
        heard_ms = max((end for start, end in spans if start < end), default=0)
        return (f"(NOT online AND coalesce(offline_ms < {deaf_ms:d} OR"
                " contact_ms + coalesce(away_after_ms, 900000)"
                f" < {heard_ms:d}, false))")

    def may_have_missed(self, gateway: Record) -> bool:
        """Whether a gateway counts as online only from an earlier connection
        to the broker. Its last will may have been lost in between."""
        return bool(gateway["online"]
                    and (gateway["contact_ms"] or 0) < self.listens_since_ms)


def read(db: Database) -> Situation:
    """Call this outside a transaction."""
    workers = consumers.workers(db)
    with db.transaction(write=False):
        now_ms = db.now_ms()
        since_ms = connections.listens_since_ms(db, workers)
    return Situation(now_ms, workers, alarms.read(db, workers), since_ms)


def document(now: Situation | None, title: str, *content: object,
             search: str = "", status: int = 200, reloads: bool = False,
             shows_remedies: bool = False, root: str = "./") -> Response:
    """A whole page. `root` leads from its address to the first page."""
    head = tag(
        "head", tag("meta", charset="utf-8"),
        tag("meta", name="viewport",
            content="width=device-width, initial-scale=1"),
        tag("title", f"{title} · Postbag"),
        tag("link", rel="icon", href="data:,"),
        tag("link", rel="stylesheet", href=f"{root}style.css"),
        tag("script", src=f"{root}reload.js", data_seconds=REFRESH_S, defer="")
        if reloads else None)
    form = tag(
        "form", tag("input", type="search", name="q", value=search,
                    placeholder="Gateway, id or problem", aria_label="Search",
                    maxlength=1024, autocapitalize="none", dir="auto"),
        tag("button", "Search"), action=root, role="search")
    body = tag(
        "body",
        tag("header", tag("div", tag("a", "Postbag", href=root), form)),
        tag("main", now and _alarms(now, shows_remedies), *content),
        now and _footer(now))
    return Response("<!DOCTYPE html>" + tag("html", head, body, lang="en"),
                    status, "text/html")


def notice(now: Situation | None, title: str, text: object, status: int,
           root: str = "./") -> Response:
    """A page with only a title and a short text. Without the database it
    reloads, so that an open page outlasts the outage."""
    return document(now, title, tag("h1", title),
                    tag("p", text, class_="card"), status=status,
                    reloads=now is None, root=root)


def redirect(location: str) -> Response:
    """Sends the browser to this relative address."""
    return Response("", 302, location=location)


def _footer(now: Situation) -> Html:
    """The style sheet shows the second part once the page has aged."""
    again = tag("a", "Reload", href="")
    return join(
        tag("footer", f"As of {date(now.now_ms)}. ", again),
        tag("aside", f"This page is from {date(now.now_ms)}. ", again))


def _alarms(now: Situation, is_open: bool) -> Html | None:
    parts = [] if now.is_listening else [
        tag("p", tag("strong", DEAF[0]), DEAF[1])]
    parts += [tag(
        "details",
        tag("summary", error_text(each.text[0].upper() + each.text[1:])),
        tag("p", each.problem.meaning, " ",
            prose(each.problem.advice(has_shell=False))),
        open="" if is_open else None) for each in now.alarms[:MAX_ALARMS]]
    if (more := len(now.alarms) - MAX_ALARMS) > 0:
        parts.append(tag("p", prose(
            f"`postbag-backend status` lists {more:,} more.")))
    return tag("div", *parts, class_="alarm", role="alert") if parts else None
