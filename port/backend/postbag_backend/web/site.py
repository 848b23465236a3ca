# SPDX-License-Identifier: MIT
"""What is served: the page, the probe and the metrics."""
import contextlib
import logging
import threading
import time
from collections.abc import Callable, Iterator
from importlib import resources

from ..counters import Counters
from ..db.database import Database, Unavailable
from ..model import Error, printable
from . import fleet_page, gateway_page, metrics
from .layout import notice
from .server import Query, Response

PAGES = {"/": fleet_page.render, "/gateway": gateway_page.render}
WAIT_S = 5
# The database's metrics are reused so that they take this share of the time.
METRICS_SHARE = 0.05
LONGEST_REUSE_S = 60
log = logging.getLogger(__name__)


class Reader:
    """Lets one request at a time read, on a connection of its own."""

    def __init__(self, db: Database) -> None:
        self._db = db.twin()
        self._db.limits_lock_waits = True
        self._turn = threading.Lock()

    @contextlib.contextmanager
    def __call__(self) -> Iterator[Database]:
        if not self._turn.acquire(timeout=WAIT_S):
            raise Unavailable("other requests still wait for the database")
        try:
            with contextlib.closing(self._db):
                yield self._db
        finally:
            self._turn.release()


class WorkerSite:
    """For `run --listen`: the pages, the probe and all metrics."""

    def __init__(self, db: Database, limit: int, consumer: str,
                 counters: Counters, is_ready: Callable[[], bool]) -> None:
        self._reading, self._limit = Reader(db), limit
        self._consumer, self._counters = consumer, counters
        self._is_ready = is_ready
        self._reused = "", 0.0
        self._style = (resources.files("postbag_backend.web")
                       / "style.css").read_text("utf-8")

    def __call__(self, path: str, query: Query) -> Response:
        if path == "/ready":
            return (Response("ready\n") if self._is_ready()
                    else Response("not ready\n", 503))
        if path == "/metrics":
            return self._metrics()
        if path == "/style.css":
            return Response(self._style, content_type="text/css")
        if path not in PAGES:
            return notice("No such page", "Check the address.", 404)
        try:
            with self._reading() as db:
                return PAGES[path](db, query)
        except Error as error:
            _log(error)
            return notice("The database is unavailable",
                          "The worker's log has the reason.", 503)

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
            with self._reading() as db:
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
