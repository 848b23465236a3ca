# SPDX-License-Identifier: MIT
"""Posts to the endpoint. No text from the URL's path, the headers or an answer
leaves this module, because each can contain a secret."""
import contextlib
import http.client
import io
import re
import socket
import ssl
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import urlsplit

from .. import __version__, urls
from ..model import Error
from ..mqtt.endpoint import tls_context
from . import headers

TICK_S = 0.1
IDLE_S = 4  # after this, a server or a firewall may have closed the connection
# The body of a 2xx is read only so that the connection can be used again.
BODY_BYTES, BODY_S = 65536, 0.5
HEAD_BYTES = 65536  # of an answer
LONGEST_RETRY_AFTER_S = 3600
BUSY = (401, 408, 429, 502, 503, 504)  # these rarely concern one message
TIMEOUTS = (408, 504)


@dataclass
class Failure:
    """A request without a 2xx."""
    reason: str
    is_outage: bool = False  # the request's content is an unlikely cause
    retry_after_s: float = 0
    is_verdict: bool = False  # its status puts the cause on the request
    is_timeout: bool = False
    is_unsent: bool = False  # so its content cannot be the cause
    is_too_large: bool = False  # the endpoint has said so

    @property
    def means_later(self) -> bool:
        """Whether a rate limit may have answered."""
        return self.is_outage and not self.is_timeout


class Client:
    """Keeps one connection. It uses no proxy, and follows no redirect. The
    files are read again after a failure, so they can be renewed."""

    def __init__(self, url: str, headers_file: str | None, ca_file: str | None,
                 timeout_s: float) -> None:
        credentials = Error(
            "the URL must not have credentials; put an Authorization header"
            " into --headers-file, and write any other @ as %40")
        if ":" in urls.login(url):
            raise credentials
        try:
            parts = urlsplit(url)
            self._host, self._port = parts.hostname or "", parts.port
            if (parts.scheme not in ("http", "https") or self._port == 0
                    or not self._host.encode("idna")
                    or not re.fullmatch("[!-~]+", url)):
                raise ValueError
        except ValueError:
            raise Error("the URL is not like http://HOST[:PORT]/PATH or"
                        " https://HOST[:PORT]/PATH, in ASCII and without"
                        " blanks") from None
        # Without a colon after the host, the log shows at most a user's name.
        if re.search("[@=]", parts.netloc) or (
                re.search(r":\d*$", parts.netloc) and "@" in url
                and urls.is_ambiguous(url)):
            raise credentials
        self._has_tls = parts.scheme == "https"
        if ca_file and not self._has_tls:
            raise Error("--ca-file needs a URL with https://")
        self.name = f"{parts.scheme}://" + urls.mask(parts.netloc, url)
        self._target = (parts.path or "/") + (
            parts.query and f"?{parts.query}")
        self._headers_file, self._ca_file = headers_file, ca_file
        self._timeout_s = timeout_s
        self._last_address: list[object] = []
        self._link = self._new_link()
        self._succeeded_at: float | None = time.monotonic()

    def post(self, content_type: str, body: bytes,
             tick: Callable[[], None]) -> Failure | None:
        """Calls `tick` while it waits. Returns None for a 2xx."""
        if self._succeeded_at is None:  # the last call closes its own link
            try:
                self._link = self._new_link()
            except Error as error:
                return Failure(str(error), is_outage=True, is_unsent=True)
        elif time.monotonic() > self._succeeded_at + IDLE_S:
            self._link.close()
        is_reused = self._link.sock is not None
        call = _Call(self._link, self._target, body, {
            "Content-Type": content_type,
            "User-Agent": f"postbag-backend/{__version__}", **self._headers})
        self._succeeded_at = None
        call.wait(self._timeout_s, tick)
        if call.is_complete:
            self._succeeded_at = time.monotonic()
        elif is_reused and call.was_closed:
            return self.post(content_type, body, tick)
        return call.failure

    def _new_link(self) -> "_Link":
        self._headers = ({} if self._headers_file is None
                         else headers.read(self._headers_file))
        return _Link(self._host, self._port,
                     tls_context(self._ca_file) if self._has_tls else None,
                     min(self._timeout_s, 10**6), self._last_address)


class _Lines(io.BufferedReader):
    """Limits an answer's lines together. http.client would admit 6 MiB of
    headers, and parses some of them in quadratic time."""
    _left = HEAD_BYTES

    def readline(self, size: int | None = -1) -> bytes:
        """Raises HTTPException beyond the limit."""
        line = super().readline(size)
        self._left -= len(line)
        if self._left < 0:
            raise http.client.HTTPException
        return line


class _Answer(http.client.HTTPResponse):
    """An answer whose head is limited."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.fp = _Lines(self.fp.detach())


class _Link(http.client.HTTPConnection):
    """A connection that gives each address of the host a share of the time.
    It tries `last_address` first, and stores the one that works there."""
    response_class = _Answer

    def __init__(self, host: str, port: int | None,
                 context: ssl.SSLContext | None, timeout_s: float,
                 last_address: list[object]) -> None:
        self.default_port = 443 if context else 80
        super().__init__(host, port or self.default_port)
        self._tls, self._timeout_s = context, timeout_s
        self._last_address = last_address

    def connect(self) -> None:
        """Raises the error of the last address."""
        found = socket.getaddrinfo(self.host, self.port,
                                   type=socket.SOCK_STREAM)
        found.sort(key=lambda each: each[4] not in self._last_address)
        for count, (family, *_, address) in enumerate(found, 1):
            is_last = count == len(found)
            try:
                self._open(family, address, self._timeout_s / (
                    1 if is_last else len(found) + 1))
            except OSError as error:
                self.close()
                if is_last or isinstance(error, ssl.SSLCertVerificationError):
                    raise
            else:
                self._last_address[:] = [address]
                return

    def _open(self, family: int, address: Any, timeout_s: float) -> None:
        self.sock = socket.socket(family)
        self.sock.settimeout(timeout_s)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock.connect(address)
        if self._tls:
            self.sock = self._tls.wrap_socket(self.sock,
                                              server_hostname=self.host)
        self.sock.settimeout(self._timeout_s + 1)  # ends an abandoned call


class _Call(threading.Thread):
    """One request. A socket's timeout would limit neither a name lookup nor an
    answer that arrives byte by byte, so it runs in a thread."""

    def __init__(self, link: http.client.HTTPConnection, target: str,
                 body: bytes, fields: dict[str, str]) -> None:
        super().__init__(daemon=True)
        self._link, self._request = link, ("POST", target, body, fields)
        self._socket: socket.socket | None = None
        self._end = 0.0
        self._is_abandoned = False
        self.failure: Failure | None = Failure(
            "no answer within --timeout", is_outage=True, is_timeout=True)
        self.is_complete = False  # a 2xx with its whole body
        self.was_closed = False  # without an answer

    def wait(self, timeout_s: float, tick: Callable[[], None]) -> None:
        """Makes the request, and abandons it after this time."""
        self._end = time.monotonic() + timeout_s
        self.start()
        try:
            self.join(TICK_S)
            while self.is_alive() and time.monotonic() < self._end:
                tick()
                self.join(TICK_S)
        finally:
            self._is_abandoned = True
            if self.failure and not self._socket:
                self.failure.is_outage = self.failure.is_unsent = True
            if self.is_alive() and not self.is_complete and self._socket:
                with contextlib.suppress(OSError):
                    self._socket.shutdown(socket.SHUT_RDWR)

    def run(self) -> None:
        try:
            self._exchange()
        except (OSError, ValueError, http.client.HTTPException) as error:
            if self.failure and not self._is_abandoned:
                self.was_closed = isinstance(error, OSError)
                self.failure = Failure(_describe(error))
        if not self.is_complete:
            self._link.close()

    def _exchange(self) -> None:
        if not self._link.sock:
            self._link.connect()
        self._socket = self._link.sock
        if self._is_abandoned:
            return
        self._link.request(*self._request)
        with self._link.getresponse() as answer:
            if self._is_abandoned:
                return
            self.failure = _judge(answer)
            if not self.failure:
                self._end = time.monotonic() + BODY_S
                # `read` has no limit if a chunk claims a negative length.
                answer.readinto(bytearray(
                    min(BODY_BYTES, answer.length or BODY_BYTES)))
                self.is_complete = answer.isclosed() and not self._is_abandoned


def _judge(answer: http.client.HTTPResponse) -> Failure | None:
    status = answer.status
    if 200 <= status < 300:
        return None
    reason = f"HTTP {status} {http.client.responses.get(status, '')}".strip()
    if 300 <= status < 400:
        reason += ", and push follows no redirect"
    wait_s = _retry_after_s(answer.getheader("Retry-After", "").strip())
    is_outage = status in BUSY or wait_s > 0
    return Failure(reason, is_outage, wait_s, is_timeout=status in TIMEOUTS,
                   is_verdict=status < 500 and not is_outage,
                   is_too_large=status == 413)


def _retry_after_s(text: str) -> float:
    """0 for a time in the past, or for a text that is no time."""
    try:
        if re.fullmatch(r"\d+(\.\d+)?", text):
            seconds = float(text)
        else:
            date = parsedate_to_datetime(text)
            seconds = (date.replace(tzinfo=date.tzinfo or UTC).timestamp()
                       - time.time())
    except (ValueError, OverflowError):
        return 0
    return min(max(seconds, 0), LONGEST_RETRY_AFTER_S)


def _describe(error: Exception) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return (f"its certificate is not trusted ({error.verify_message});"
                " check the URL and --ca-file")
    if isinstance(error, OSError):
        return error.strerror or "the connection ended without an answer"
    return "the answer is not valid HTTP"
