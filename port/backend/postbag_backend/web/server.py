# SPDX-License-Identifier: MIT
"""A small HTTP server that only answers GET and HEAD."""
import contextlib
import ipaddress
import logging
import re
import socket
import socketserver
import sys
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import parse_qsl

from ..model import Error

MAX_CONNECTIONS = 32
MAX_QUERY_BYTES = 16384  # A link can have a long name twice, in escapes.
STOP_POLL_S = 0.1
HEADERS = {
    "Content-Security-Policy": "default-src 'none'; style-src 'self';"
    " script-src 'self'; img-src data:; form-action 'self'; base-uri 'none';"
    " frame-ancestors 'none'",
    "Cross-Origin-Resource-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer",
    "Cache-Control": "no-store"}
# Another site can point its DNS name at 127.0.0.1, but it cannot use these.
LOCAL_HOST = re.compile(
    r"(localhost|\d+\.\d+\.\d+\.\d+|\[[0-9a-f:.]+\])(:\d+)?", re.IGNORECASE)
log = logging.getLogger(__name__)


@dataclass
class Response:
    """The answer to a request."""
    text: str
    status: int = 200
    content_type: str = "text/plain"
    location: str | None = None  # of a redirection


Query = dict[str, str]
Site = Callable[[str, Query], Response]  # the first argument is the path


@contextlib.contextmanager
def serving(address: tuple[str, int], site: Site,
            check_host: bool = True) -> Iterator[None]:
    """Answers requests in other threads."""
    try:
        server = _Server(address, site, check_host)
    except OSError as error:
        raise Error(f"cannot listen on {address[0]} port {address[1]}:"
                    f" {error.strerror}") from error
    with server:
        threading.Thread(target=server.serve_forever, args=[STOP_POLL_S],
                         daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = MAX_CONNECTIONS

    def __init__(self, address: tuple[str, int], site: Site,
                 check_host: bool) -> None:
        if ":" in address[0]:
            self.address_family = socket.AF_INET6
        super().__init__(address, _Request)
        self.site = site
        self.check_host = check_host and ipaddress.ip_address(
            self.socket.getsockname()[0]).is_loopback
        self._open: list[Any] = []

    def process_request(self, request: Any, client_address: Any) -> None:
        """Drops the oldest connection, so idle ones cannot block a probe."""
        self._open = [each for each in self._open if each.fileno() >= 0]
        if len(self._open) >= MAX_CONNECTIONS:
            with contextlib.suppress(OSError):
                self._open.pop(0).shutdown(socket.SHUT_RDWR)
        self._open.append(request)
        super().process_request(request, client_address)

    def handle_error(self, request: Any, client_address: Any) -> None:
        log.debug("an HTTP connection has failed", exc_info=sys.exception())


class _Request(BaseHTTPRequestHandler):
    server: _Server
    timeout = 10

    def do_GET(self) -> None:
        response = self._answer()
        body = response.text.encode()
        self.send_response_only(response.status)
        self.send_header("Content-Type",
                         f"{response.content_type}; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        if response.location:
            self.send_header("Location", response.location)
        for name, value in HEADERS.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    do_HEAD = do_GET

    def _answer(self) -> Response:
        host = self.headers.get("Host", "localhost")
        if self.server.check_host and not LOCAL_HOST.fullmatch(host):
            return Response("The Host header must be localhost or an IP"
                            " address.\n", 403)
        path, _, query = self.path.partition("?")
        fields = dict(parse_qsl(query, keep_blank_values=True))
        if len(query) > MAX_QUERY_BYTES or "\0" in "".join(fields.values()):
            return Response("The query is too long or contains NUL.\n", 400)
        try:
            return self.server.site(path, fields)
        except Exception:
            log.exception("cannot answer %.200r", self.path)
            return Response("The request has failed; see the log.\n", 500)

    def log_message(self, format: str, *args: Any) -> None:
        log.debug("HTTP: %.200r", format % args)
