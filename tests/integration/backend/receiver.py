# SPDX-License-Identifier: MIT
"""A mock HTTP endpoint for the tests of `push`."""
import contextlib
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        server = self.server
        self.body = self.rfile.read(int(self.headers["Content-Length"]))
        parsed = json.loads(self.body)
        self.events = parsed if isinstance(parsed, list) else [parsed]
        server.requests.append((self.path, self.headers, self.body))
        status = server.answer(self)
        if status is None:
            self.close_connection = True
            return
        if status < 300:
            server.accepted += self.events
        echo = f"{self.path} {self.headers['Authorization']}"
        self.wfile.write(f"HTTP/1.1 {status} {echo}\r\nContent-Length:"
                         f" {len(echo)}\r\n\r\n{echo}".encode())

    def handle(self):
        self.server.connections += 1
        with contextlib.suppress(OSError):
            super().handle()


class Receiver(ThreadingHTTPServer):
    """An HTTP server whose responses a test chooses by setting `answer`.
    `answer(request)` returns an HTTP status, or None if it has written the
    response itself. For a status, the server's response repeats the request's
    path and Authorization header."""

    def __init__(self, context=None):
        super().__init__(("127.0.0.1", 0), Handler)
        if context:
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = (f"http{'s' * bool(context)}://127.0.0.1:"
                    f"{self.server_port}")
        self.answer = lambda request: 200
        self.requests, self.accepted, self.connections = [], [], 0
        threading.Thread(target=self.serve_forever, args=(0.02,),
                         daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def data(self):
        return [event.get("data") for event in self.accepted]
