# SPDX-License-Identifier: MIT
"""What is served: the page, the probe and the metrics."""
import contextlib
import logging
import threading
import time
from collections.abc import Callable, Iterator
from importlib import resources
from urllib.parse import urlencode

from ..counters import Counters
from ..db.database import Database, Unavailable
from ..model import Error, printable
from . import (command_page, fleet_page, frame, gateway_page, history_pages,
               message_page, metrics)
from .server import Query, Response

PAGES = {"/": fleet_page.render, "/gateway": gateway_page.render,
         "/messages": history_pages.render_messages,
         "/commands": history_pages.render_commands,
         "/message": message_page.render, "/command": command_page.render}
FILES = {"/style.css": "text/css", "/reload.js": "text/javascript"}
LIMIT_S = 5.0  # for the queries of one page
WAIT_S = 7
# The database's metrics are reused so that they take this share of the time.
METRICS_SHARE = 0.05
LONGEST_REUSE_S = 60
log = logging.getLogger(__name__)


class TooSlow(Error):
    """A page's queries were cut off."""


class Reader:
    """Lets one request at a time read, on a connection of its own."""

    def __init__(self, db: Database) -> None:
        self._db = db.twin()
        self._db.limits_lock_waits = True
        self._turn = threading.Lock()

    @contextlib.contextmanager
    def __call__(self, limit_s: float | None = None) -> Iterator[Database]:
        """Raises TooSlow if the statements exceed this limit."""
        if not self._turn.acquire(timeout=WAIT_S):
            raise Unavailable("other requests still wait for the database")
        self._db.deadline = limit_s and time.monotonic() + limit_s
        try:
            with contextlib.closing(self._db):
                yield self._db
        except Unavailable as error:
            if self._db.is_late():
                raise TooSlow(f"cut off after {limit_s:g} s") from error
            raise
        finally:
            self._turn.release()


class WorkerSite:
    """For `run --listen`: the pages, the probe and all metrics."""

    def __init__(self, db: Database, limit: int, consumer: str,
                 counters: Counters, is_ready: Callable[[], bool]) -> None:
        self._reading, self._limit = Reader(db), limit
        self._scraping = Reader(db)  # A slow page must not raise an alert.
        self._consumer, self._counters = consumer, counters
        self._is_ready = is_ready
        self._reused = "", 0.0
        folder = resources.files("postbag_backend.web")
        self._files = {
            path: Response((folder / path[1:]).read_text("utf-8"), 200, kind)
            for path, kind in FILES.items()}

    def __call__(self, path: str, query: Query) -> Response:
        if path == "/ready":
            return (Response("ready\n") if self._is_ready()
                    else Response("not ready\n", 503))
        if path == "/metrics":
            return self._metrics()
        if path in self._files:
            return self._files[path]
        if path not in PAGES and path[:-1] in PAGES and path.endswith("/"):
            return frame.redirect(f"..{path[:-1]}?{urlencode(query)}")
        root = "../" * (path.count("/") - 1) or "./"
        try:
            return self._page(path, query, root)
        except Error as error:
            _log(error)
            return frame.notice(
                None, "The database is unavailable", "So nothing is known"
                " about any gateway now. The worker's log has the reason.",
                503, root)

    def _page(self, path: str, query: Query, root: str) -> Response:
        notice = "No such page", "Check the address.", 404
        try:
            if path in PAGES:
                with self._reading(LIMIT_S) as db:
                    return PAGES[path](db, query)
        except frame.BadAddress as error:
            notice = "No such page", str(error), 404
        except TooSlow as error:
            _log(error)
            notice = ("This took too long", f"The query was {error}, so that"
                      " it does not slow the server. That says nothing about"
                      " what you were looking for. Narrow it to one gateway or"
                      " a shorter period, or try again later.", 503)
        with self._reading(WAIT_S) as db:
            return frame.notice(frame.read(db), *notice, root)

    def _metrics(self) -> Response:
        """The worker's own metrics need no database."""
        try:
            text = self._database_metrics()
        except Error as error:
            _log(error)
            text = ""
        text += metrics.gauge("database_up", "1 if the database has answered.",
                              bool(text))
        text += metrics.of_worker(self._counters, self._consumer,
                                  self._is_ready())
        return Response(text, content_type=metrics.CONTENT_TYPE)

    def _database_metrics(self) -> str:
        if time.monotonic() >= self._reused[1]:
            with self._scraping() as db:
                began = time.monotonic()
                text = metrics.of_database(db, self._limit, with_healthy=False)
            self._reused = text, began + min(
                (time.monotonic() - began) / METRICS_SHARE, LONGEST_REUSE_S)
        return self._reused[0]


class MetricsSite:
    """For `metrics --listen`, which answers at every path."""

    def __init__(self, db: Database, limit: int) -> None:
        self._reading, self._limit = Reader(db), limit

    def __call__(self, _path: str, _query: Query) -> Response:
        try:
            with self._reading() as db:
                return Response(metrics.of_database(db, self._limit),
                                content_type=metrics.CONTENT_TYPE)
        except Error as error:
            _log(error)
            return Response("The database is unavailable.\n", 503)


def _log(error: Error) -> None:
    log.warning("cannot answer a request: %s", printable(str(error)))
