# SPDX-License-Identifier: MIT
"""Maps paths to answers, and limits their use of the database."""
import contextlib
import logging
import threading
from collections.abc import Callable, Iterator
from importlib import resources

from ..database import Database, Unavailable
from ..model import Error
from . import fleet_page, gateway_page
from .layout import notice
from .server import Query, Response

PAGES = {"/": fleet_page.render, "/gateway": gateway_page.render}
WAIT_S = 5
log = logging.getLogger(__name__)


class Site:
    def __init__(self, connect: Callable[[], Database]) -> None:
        self._connect = connect
        self._turn = threading.Lock()
        self._style = (resources.files(__package__) / "style.css").read_text(
            "utf-8")

    def __call__(self, path: str, query: Query) -> Response:
        if path == "/style.css":
            return Response(self._style, content_type="text/css")
        if path not in PAGES:
            return notice("No such page", "Check the address.", 404)
        try:
            with self._reading() as db:
                return PAGES[path](db, query)
        except Error as error:
            log.warning("cannot show the page: %s",
                        " ".join(str(error).split()))
            return notice("The database is unavailable",
                          "The worker's log has the reason.", 503)

    @contextlib.contextmanager
    def _reading(self) -> Iterator[Database]:
        """One request at a time, on a connection of its own."""
        if not self._turn.acquire(timeout=WAIT_S):
            raise Unavailable("other requests still wait for the database")
        try:
            with contextlib.closing(self._connect()) as db, \
                    db.transaction(write=False):
                yield db
        finally:
            self._turn.release()
