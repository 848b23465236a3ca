# SPDX-License-Identifier: MIT
"""Intermediaries for tests, between a gateway and its broker: tinyproxy, and a
mock of a WebSocket front end."""
import base64
import contextlib
import hashlib
import os
import random
import socket
import ssl
import struct
import subprocess
import threading

import rig

GUID = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
CONTINUATION, BINARY, CLOSE, PING, PONG = 0, 2, 8, 9, 10
FINAL = 0x80
UPGRADE = (b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n"
           b"Connection: Upgrade\r\nsec-websocket-accept: ACCEPT\r\n\r\n")
LOGIN = "gw:s3cret-pw"
# A command prefix that makes a program use a different build of Paho. It is
# empty unless the script contract/transport/paho_builds runs the test.
LAUNCHER = os.environ.get("POSTBAG_PAHO_LAUNCHER", "").splitlines()


def frame(first, payload, is_long=False):
    if is_long:
        return struct.pack("!BBQ", first, 127, len(payload)) + payload
    if len(payload) > 125:
        return struct.pack("!BBH", first, 126, len(payload)) + payload
    return bytes([first, len(payload)]) + payload


def read_frame(file):
    """Reads a WebSocket frame from a client, and returns (opcode, payload).
    At the end of the stream, the opcode is CLOSE."""
    try:
        first, size = struct.unpack("!BB", file.read(2))
        assert size & 0x80, "a client must mask its frames"
        size &= 0x7F
        if size == 126:
            size, = struct.unpack("!H", file.read(2))
        mask, data = file.read(4), file.read(size)
    except struct.error:
        return CLOSE, b""
    return first & 0x0F, bytes(b ^ mask[i % 4] for i, b in enumerate(data))


class Front:
    """A mock of a WebSocket proxy in front of a broker.

    It forwards ws://localhost:PORT/N to port N of 127.0.0.1. To stress the
    client, it splits the broker's data into WebSocket fragments with pings
    between them, and writes each frame to the socket in pieces.

    Two arguments replace the forwarding with a fixed script:
    - `answer`: the mock sends these bytes as its HTTP response, and then
      disconnects.
    - `reply`, together with `answer`: before it disconnects, the mock answers
      the client's first frame with these bytes, and waits for a Close
      frame."""

    def __init__(self, certificate=None, key=None, answer=None, reply=None):
        self.requests, self.names, self.pongs, self.closes = [], [], [], []
        self.answer, self.reply, self.tls = answer, reply, None
        if certificate:
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.tls.load_cert_chain(certificate, key)
            self.tls.sni_callback = lambda _, name, __: self.names.append(name)
        self.server = socket.create_server(("127.0.0.1", 0))
        self.port = self.server.getsockname()[1]
        self._spawn(self._accept)

    def clean_up(self):
        self.server.shutdown(socket.SHUT_RDWR)
        self.server.close()

    @staticmethod
    def _spawn(function, *args):
        def run():
            with contextlib.suppress(OSError):
                function(*args)
        threading.Thread(target=run, daemon=True).start()

    def _accept(self):
        while True:
            self._spawn(self._serve, self.server.accept()[0])

    def _serve(self, client):
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.tls:
            client = self.tls.wrap_socket(client, server_side=True)
        with client, client.makefile("rb") as file:
            lines = []
            while line := file.readline().decode().strip():
                lines.append(line)
            if not lines:
                return
            headers = dict(line.split(": ", 1) for line in lines[1:])
            self.requests.append((lines[0], headers))
            if self.answer is not None:
                self._respond(client, headers, self.answer)
                if self.reply is not None:
                    self._reply(client, file)
                return
            port = int(lines[0].split()[1][1:].partition("?")[0])
            with socket.create_connection(("127.0.0.1", port)) as broker:
                self._respond(client, headers, UPGRADE.replace(
                    b"\r\n", b"\r\nSet-Cookie: %b\r\n" % (b"x" * 2000), 1))
                self._spawn(self._to_client, broker, client)
                try:
                    self._to_broker(file, broker)
                finally:
                    broker.shutdown(socket.SHUT_RDWR)

    @staticmethod
    def _respond(client, headers, response):
        key = headers.get("Sec-WebSocket-Key", "").encode()
        client.sendall(response.replace(
            b"ACCEPT", base64.b64encode(hashlib.sha1(key + GUID).digest())))

    def _reply(self, client, file):
        read_frame(file)
        client.sendall(self.reply)
        while (got := read_frame(file))[0] != CLOSE:
            pass
        self.closes.append(got[1])

    def _to_broker(self, file, broker):
        broker.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while (got := read_frame(file))[0] != CLOSE:
            if got[0] == PONG:
                self.pongs.append(got[1])
            else:
                broker.sendall(got[1])

    @staticmethod
    def _to_client(broker, client):
        dice = random.Random(rig.SEED)
        try:
            while data := broker.recv(60000):
                cut = dice.randrange(len(data))
                frames = (frame(BINARY, data[:cut], dice.random() < 0.2)
                          + frame(FINAL | PING, b"ping")
                          + frame(FINAL | CONTINUATION, data[cut:]))
                cut = dice.randrange(1, len(frames))
                client.sendall(frames[:cut])
                client.sendall(frames[cut:])
        finally:
            socket.socket.shutdown(client, socket.SHUT_RDWR)


class Tinyproxy(rig.Process):
    """A tinyproxy process that requires the credentials in LOGIN.  `lines` are
    added to its configuration."""

    def __init__(self, folder, *lines):
        self.port = rig.free_port()
        conf = os.path.join(folder, f"tinyproxy{self.port}.conf")
        with open(conf, "w", encoding="utf-8") as file:
            print(f"Port {self.port}", "Listen 127.0.0.1", "Timeout 600",
                  "BasicAuth " + LOGIN.replace(":", " "), *lines,
                  sep="\n", file=file)
        super().__init__(folder, "tinyproxy", ["tinyproxy", "-d", "-c", conf])
        rig.wait_for(lambda: rig.listens(self.port), "tinyproxy listens")

    def url(self, login=LOGIN):
        return f"http://{login}{'@' if login else ''}localhost:{self.port}"


class Case(rig.Case):
    """A base class for tests that run the relay against mosquitto's TLS and
    WebSocket listeners.  It creates the certificates that they need."""

    DIRECT = {"no_proxy": "", "NO_PROXY": ""}

    def path(self, name):
        return os.path.join(self.folder, name)

    def tool(self, *command, env=None):
        done = subprocess.run(
            command, cwd=self.folder, capture_output=True, text=True,
            env={**os.environ, **(env or {})}, timeout=rig.WAIT_S, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def certify(self, name, host="localhost"):
        """Creates the self-signed certificate NAME.pem for `host`, and its key
        NAME.key.  Returns both paths."""
        self.tool("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                  "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
                  "-addext", f"subjectAltName=DNS:{host}",
                  "-keyout", f"{name}.key", "-out", f"{name}.pem")
        os.chmod(self.path(f"{name}.key"), 0o600)
        return self.path(f"{name}.pem"), self.path(f"{name}.key")

    def listeners(self, *tls_lines):
        """Starts mosquitto with listeners for ws, wss and ssl.  self.ports
        maps each of these schemes to its port."""
        self.ca, key = self.certify("server")
        self.ports = {s: rig.free_port() for s in ("ws", "wss", "ssl")}
        lines = []
        for scheme, port in self.ports.items():
            lines += [f"listener {port} 127.0.0.1"]
            if scheme != "ssl":
                lines += ["protocol websockets", "socket_domain ipv4"]
            if scheme != "ws":
                lines += [f"certfile {self.ca}", f"keyfile {key}", *tls_lines]
        broker = self.broker(lines=lines)
        broker.wait_err(" running")
        self.ports["tcp"] = broker.port
        return broker

    def route(self, scheme, port=None):
        """Returns the [mqtt] configuration lines that connect the relay to the
        listener for this URI scheme."""
        uri = f"uri = {scheme}://localhost:{port or self.ports[scheme]}"
        return [uri] + [f"ca_file = {self.ca}"] * (scheme in ("wss", "ssl"))

    def config(self, *mqtt, options=()):
        if not os.path.exists(self.db_path):
            self.tool(rig.COMMAND, "init", self.db_path)
        with open(self.path("relay.ini"), "w", encoding="utf-8") as file:
            print("[postbag]", f"db = {self.db_path}",
                  f"run_dir = {self.folder}", "reconnect_base_ms = 10",
                  "reconnect_cap_ms = 50", *options, "[mqtt]",
                  "client_id = gw", *mqtt, sep="\n", file=file)
        os.chmod(self.path("relay.ini"), 0o600)
        return self.path("relay.ini")

    def relay(self, *mqtt, options=(), env=None):
        self.relays = getattr(self, "relays", 0) + 1
        return self.keep(rig.Process(
            self.folder, f"relay{self.relays}",
            [*LAUNCHER, rig.COMMAND, "relay", "--config",
             self.config(*mqtt, options=options)],
            {**self.DIRECT, **(env or {})}))

    def assert_delivers(self, subscriber, *mqtt, env=None):
        """Runs the relay, and asserts that it delivers a message that is large
        enough to span several TLS records.  Returns the relay's log."""
        relay = self.relay(*mqtt, env=env)
        payload = relay.name * 9000
        self.database().put(payload)
        subscriber.wait_payload(payload)
        self.database().wait_drained()
        self.assertEqual(relay.end(), 0)
        return relay.err()

    def assert_fails(self, text, *mqtt, env=None):
        """Runs the relay until it logs the error `text`.  Returns its log,
        followed by the output of `postbag status`."""
        relay = self.relay(*mqtt, env=env)
        relay.wait_err(text)
        status = self.tool(rig.COMMAND, "status", self.db_path,
                           "--run-dir", self.folder)
        self.assertEqual(relay.end(), 0)
        return relay.err() + status
