# SPDX-License-Identifier: MIT
"""A TCP proxy that parses MQTT and injects faults between a firmware and a
broker.  It runs on loopback, in its own thread.

    proxy = Proxy(broker.port, seed=7)
    proxy.faults = Faults(drop_ack=0.1, end="rst", end_after=(1000, 9000))
    ...
    proxy.heal()

proxy.faults applies to each new connection.  The fields of Faults that are
marked * also apply to existing connections.  proxy.faults may instead be a
function, which is called for each new connection: f(random, number of the
connection) -> Faults.

heal() removes all faults, and resumes connections that were only stalled.  A
connection that has lost bytes stays broken, as if a router had forgotten it,
and the client must notice that.

Delay, rate and dribble affect both directions and keep the order of bytes.
The PUBACK faults affect only the broker's PUBACKs.

To observe packets, derive from Proxy.  Its methods from_client and from_broker
see each packet before it is forwarded, and can drop it.  They run in the
proxy's thread.
"""
import asyncio
import collections
import dataclasses
import functools
import random
import socket
import struct
import threading
import time

from mqttwire import PUBACK, PUBLISH, content, packet_id, packets

# The proxy stops reading from a socket while this many of its bytes are
# waiting to be forwarded.
MOST_WAITING = 256 * 1024
GAP_S = 0.0005  # the pause between the pieces of Faults.dribble
ENDS = ("rst", "fin", "half_up", "half_down", "hole_stop", "hole_drop")


@dataclasses.dataclass(frozen=True)
class Faults:
    # A change of a field marked * also affects existing connections.
    delay_ms: float = 0      # * delay of every byte
    jitter_ms: float = 0     # * maximum random delay on top of delay_ms
    rate: int = 0            # * bytes per second in each direction
    dribble: int = 0         # * forward data in pieces of this many bytes
    drop_ack: float = 0      # * fraction of PUBACKs that are dropped
    late_ack: float = 0      # * fraction of PUBACKs delayed by LATE_MS
    double_ack: float = 0    # * fraction of PUBACKs repeated after LATE_MS
    stale_ack: float = 0     # * fraction of PUBACKs preceded by a stale one
    forge_ack: float = 0     # * fraction of PUBLISHes acknowledged but dropped
    reorder_ms: float = 0    # * collect PUBACKs this long, then shuffle them
    end: str = ""            # how to break the connection: one of ENDS
    # The connection breaks after a random number of bytes in this range.  Both
    # directions count together.
    end_after: tuple = (0, 0)

    LATE_MS = 60


class Witness:
    """A mixin for a Proxy that records the firmware's messages by payload.  It
    notes the topics and properties with which each payload was sent, and how
    often the payload was sent and acknowledged to the firmware."""

    def __init__(self, *args, **more):
        self.sent = {}  # maps a payload to its set of (topic, properties)
        self.attempts = collections.Counter()
        self.acknowledged = collections.Counter()
        super().__init__(*args, **more)

    def from_client(self, link, first, body):
        if first >> 4 != PUBLISH:
            return
        topic, properties, payload = content(body)
        self.sent.setdefault(payload, set()).add((topic, properties))
        self.attempts[payload] += 1
        link.payloads = getattr(link, "payloads", {})
        link.payloads[packet_id(first, body)] = payload

    def from_broker(self, link, first, body):
        if first >> 4 == PUBACK:
            self.acknowledged[link.payloads[packet_id(first, body)]] += 1


class Line:
    """One direction of a proxied connection.  It queues the bytes that wait to
    be forwarded, in order."""

    def __init__(self, link):
        self.link, self.loop = link, link.proxy.loop
        self.queue = collections.deque()  # pairs of (time to send, bytes)
        self.waiting = 0
        self.last_due = 0
        self.timer = None
        self.to = None  # the asyncio transport that gets the bytes
        self.source = None

    def put(self, data):
        faults = self.link.now()
        if not (self.queue or self.link.stopped or faults.dribble or
                faults.rate or faults.delay_ms or faults.jitter_ms):
            self.link.leave(self, data)
            return
        step = faults.dribble or len(data)
        for at in range(0, len(data), step):
            self._put_piece(faults, data[at:at + step])
        self.leave_due()

    def _put_piece(self, faults, piece):
        due = self.loop.time() + (
            faults.delay_ms +
            self.link.random.uniform(0, faults.jitter_ms)) / 1000
        if faults.rate:
            due = max(due, self.last_due + len(piece) / faults.rate)
        if faults.dribble:
            due = max(due, self.last_due + GAP_S)
        self.last_due = max(due, self.last_due)
        self.queue.append((self.last_due, piece))
        self.waiting += len(piece)

    def leave_due(self):
        if self.timer:
            self.timer.cancel()
        self.timer = None
        now = self.loop.time()
        while (self.queue and self.queue[0][0] <= now
               and not self.link.stopped):
            _, piece = self.queue.popleft()
            self.waiting -= len(piece)
            self.link.leave(self, piece)
        self._keep_source_in_bounds()
        if self.queue and not self.link.stopped:
            self.timer = self.loop.call_at(self.queue[0][0], self.leave_due)

    def hurry(self):
        """Forwards all queued bytes now, without their delays."""
        self.queue = collections.deque((0, piece) for _, piece in self.queue)
        self.last_due = 0
        self.leave_due()

    def put_back(self, rest):
        self.queue.appendleft((0, rest))
        self.waiting += len(rest)

    def _keep_source_in_bounds(self):
        if self.source is None or self.source.is_closing():
            return
        if self.waiting > MOST_WAITING:
            self.source.pause_reading()
        elif not self.link.stopped:
            self.source.resume_reading()

    def forget(self):
        self.queue.clear()
        if self.timer:
            self.timer.cancel()


class End(asyncio.Protocol):
    """One of the two sockets of a proxied connection: the one to the client,
    or the one to the broker."""

    def __init__(self, link, line, take):
        self.link, self.line, self.take = link, line, take
        self.data = bytearray()
        self.transport = None

    def connection_made(self, transport):
        self.transport = transport
        # Pause reading later, because Python 3.11.2 ignores a pause_reading()
        # inside connection_made().
        self.link.proxy.loop.call_soon(self._wait_for_other_end)
        transport.get_extra_info("socket").setsockopt(
            socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def _wait_for_other_end(self):
        if self.link.gone:
            self.transport.close()
        elif self.line.to is None:
            self.transport.pause_reading()

    def data_received(self, data):
        if self.link.gone:
            return
        if not self.link.proxy.framed:
            self.line.put(self.link.seen(self.line, data))
            return
        self.data += data
        out = [self.take(first, body, whole)
               for first, body, whole in packets(self.data)]
        out = b"".join(out)
        if out:
            self.line.put(out)

    def eof_received(self):
        """Closes both directions, unless the proxy is simulating a half-closed
        or silent connection."""
        self.link.closed_by(self)
        return True  # tells asyncio not to close the socket itself

    def connection_lost(self, _):
        self.link.closed_by(self)

    def pause_writing(self):
        other = self.link.other(self)
        if other.transport and not other.transport.is_closing():
            other.transport.pause_reading()

    def resume_writing(self):
        other = self.link.other(self)
        if other.transport and not other.transport.is_closing() \
                and not self.link.stopped:
            other.transport.resume_reading()


class Link:
    """One connection through the proxy."""

    def __init__(self, proxy, number):
        self.proxy, self.number = proxy, number
        self.random = random.Random(proxy.seed * 1000003 + number)
        self.first = proxy.draw(self.random, number)
        self.bytes_left = (self.random.randint(*self.first.end_after)
                           if self.first.end else None)
        self.up, self.down = Line(self), Line(self)
        self.client = End(self, self.up, self._from_client)
        self.broker = End(self, self.down, self._from_broker)
        self.ended = ""       # the fault from ENDS that has happened, or ""
        self.stopped = False  # if set, nothing is read until heal()
        self.gone = False
        self.settled = []     # packet ids of the PUBACKs forwarded so far
        self.held = []        # PUBACKs that wait to be shuffled and sent

    def now(self):
        """Returns the Faults that apply to this connection now.  If
        proxy.faults is a function, that is its result for this connection."""
        return self.first if callable(self.proxy.faults) else self.proxy.faults

    def other(self, end):
        return self.broker if end is self.client else self.client

    # ---- packets ----------------------------------------------------------

    def _from_client(self, first, body, whole):
        number = packet_id(first, body)
        if first >> 4 == PUBLISH and number is not None:
            self.proxy.count["publish"] += 1
            if self._draw(self.now().forge_ack):
                self.proxy.count["forged"] += 1
                self.down.put(struct.pack(">BBH", PUBACK << 4, 2, number))
                return b""
        return b"" if self.proxy.from_client(self, first, body) else whole

    def _from_broker(self, first, body, whole):
        if first >> 4 == PUBACK and self._draw(self.now().drop_ack):
            self.proxy.count["dropped"] += 1
            return b""
        if self.proxy.from_broker(self, first, body):
            return b""
        return (self._spoil_ack(first, body, whole) if first >> 4 == PUBACK
                else whole)

    def _draw(self, share):
        return share and self.random.random() < share

    def _spoil_ack(self, first, body, whole):
        faults, count = self.now(), self.proxy.count
        out = b""
        if self._draw(faults.stale_ack):
            count["stale"] += 1
            out = struct.pack(">BBH", PUBACK << 4, 2, self._stale_id())
        if self._draw(faults.double_ack):
            count["doubled"] += 1
            self._later(faults.LATE_MS, whole)
        self.settled.append(packet_id(first, body))
        count["acked"] += 1
        if self._draw(faults.late_ack):
            count["late"] += 1
            self._later(faults.LATE_MS, whole)
            return out
        if faults.reorder_ms:
            self.held.append(whole)
            if len(self.held) == 1:
                self.proxy.loop.call_later(faults.reorder_ms / 1000,
                                           self._release)
            return out
        return out + whole

    def _stale_id(self):
        """Returns a packet id that is not in flight, for a false PUBACK.

        A client uses ids in sequence, and the last thousand may be in flight.
        So this picks an older id, or else one far ahead of the current id.
        """
        if len(self.settled) > 1000:
            return self.random.choice(self.settled[-2000:-1000])
        last = self.settled[-1] if self.settled else 1
        return (last + 30000) % 65535 + 1

    def _later(self, wait_ms, whole):
        self.proxy.loop.call_later(
            wait_ms / 1000, lambda: self.gone or self.down.put(whole))

    def _release(self):
        held, self.held = self.held, []
        self.random.shuffle(held)
        self.proxy.count["reordered"] += held != sorted(held)
        if not self.gone:
            self.down.put(b"".join(held))

    # ---- bytes ------------------------------------------------------------

    def seen(self, line, data):
        """Shows unparsed bytes to Proxy.raw(), and returns them unchanged."""
        self.proxy.raw(self, "client" if line is self.up else "broker", data)
        return data

    def leave(self, line, data):
        if self.gone or line.to is None or line.to.is_closing():
            return
        if self.ended == "hole_drop" or (self.ended, line) in (
                ("half_up", self.up), ("half_down", self.down)):
            return
        if self.bytes_left is not None and not self.ended:
            if len(data) >= self.bytes_left:
                line.to.write(data[:self.bytes_left])
                self._end(line, data[self.bytes_left:])
                return
            self.bytes_left -= len(data)
        line.to.write(data)

    def _end(self, line, rest):
        self.ended = self.first.end
        self.proxy.count[self.ended] += 1
        if self.ended in ("rst", "fin"):
            self.close(self.ended == "rst")
        elif self.ended == "half_up":
            self.broker.transport.write_eof()
            if line is self.down:
                line.to.write(rest)
        elif self.ended == "half_down":
            self.client.transport.write_eof()
            if line is self.up:
                line.to.write(rest)
        elif self.ended == "hole_stop":
            self.stop()
            line.put_back(rest)

    def stop(self):
        self.stopped = True
        for end in (self.client, self.broker):
            if end.transport and not end.transport.is_closing():
                end.transport.pause_reading()

    def heal(self):
        self.first = Faults()
        if self.stopped:
            self.stopped, self.ended = False, ""
        if not self.ended:
            self.bytes_left = None
        for end in (self.client, self.broker):
            if end.transport and not end.transport.is_closing():
                end.transport.resume_reading()
        for line in (self.up, self.down):
            line.hurry()

    # ---- closing the connection ---------------------------------------------

    def closed_by(self, end):
        if self.gone:
            return
        # Do not pass every close on.  "hole_drop" drops everything, even a
        # close by the broker.  With "half_up", the broker's close is only its
        # reaction to the half-close.  A close by the client always ends the
        # link.
        if self.ended == "hole_drop" or (
                self.ended == "half_up" and end is self.broker):
            if end is self.client:
                self.close()
            return
        if end.line.queue:  # close only after the queued bytes are sent
            self.proxy.loop.call_at(end.line.last_due, self.close)
        else:
            self.close()

    def close(self, reset=False):
        """Closes both sockets: with a RST if `reset` is set, or else after the
        data written to them has been sent."""
        if self.gone:
            return
        self.gone = True
        for line in (self.up, self.down):
            line.forget()
        for end in (self.client, self.broker):
            if end.transport is None:
                continue
            if reset:
                sock = end.transport.get_extra_info("socket")
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                                struct.pack("ii", 1, 0))
                end.transport.abort()
            else:
                end.transport.close()
        self.proxy.links.discard(self)


class Proxy:
    """A proxy to the broker at `to_port` that injects `faults`.

    `accepts` lists the monotonic time of each incoming connection.  `count`
    says how often each kind of fault or event has happened.
    """

    LINK = Link

    def __init__(self, to_port, faults=Faults(), seed=1, framed=True):
        self.to_port, self.faults, self.seed = to_port, faults, seed
        self.framed = framed
        self.count = collections.Counter()
        self.accepts = []
        self.links = set()
        self.errors = []  # exceptions in the proxy's own code
        self.loop = asyncio.new_event_loop()
        self.loop.set_exception_handler(
            lambda _, context: self.errors.append(context))
        self.listener = None
        self.port = 0
        self.thread = threading.Thread(target=self.loop.run_forever,
                                       daemon=True)
        self.thread.start()
        self.open_door()

    def uri(self, scheme="tcp", host="127.0.0.1"):
        return f"{scheme}://{host}:{self.port}"

    # ---- hooks for subclasses, called in the proxy's thread -----------------

    def from_client(self, link, first, body):
        """Called for each packet from the firmware.  Return True to drop the
        packet."""

    def from_broker(self, link, first, body):
        """Called for each packet from the broker, except PUBACKs that the
        proxy drops.  Return True to drop the packet."""

    def raw(self, link, side, data):
        """Called with the bytes from either side if the proxy does not parse
        MQTT (framed=False)."""

    # ---- methods to call from the test's thread -----------------------------

    def draw(self, dice, number):
        return (self.faults(dice, number) if callable(self.faults)
                else self.faults)

    def call(self, function):
        """Runs `function` in the proxy's thread, waits, and returns its
        result."""
        async def run():
            return function()
        return asyncio.run_coroutine_threadsafe(run(), self.loop).result(30)

    def heal(self):
        self.faults = Faults()
        self.call(lambda: [link.heal() for link in list(self.links)])

    def cut(self, reset=True):
        """Closes all connections, by default with a RST."""
        self.call(lambda: [link.close(reset) for link in list(self.links)])

    def close_door(self):
        """Stops listening for new connections.  Existing ones stay open."""
        self.call(self.listener.close)

    def open_door(self):
        """Starts listening.  After close_door(), it uses the same port
        again."""
        self.listener = asyncio.run_coroutine_threadsafe(
            self._listen(), self.loop).result(30)
        self.port = self.listener.sockets[0].getsockname()[1]

    async def _listen(self):
        return await self.loop.create_server(
            self._accept, "127.0.0.1", self.port)

    def _accept(self):
        self.accepts.append(time.monotonic())
        link = self.LINK(self, len(self.accepts))
        self.links.add(link)
        self.loop.create_task(self._connect(link))
        return link.client

    async def _connect(self, link):
        try:
            await self.loop.create_connection(
                lambda: link.broker, "127.0.0.1", self.to_port)
        except OSError:  # the broker is not reachable
            self.count["no broker"] += 1
            link.close()
            return
        if link.gone:
            link.broker.transport.close()
            return
        link.up.to, link.up.source = (
            link.broker.transport, link.client.transport)
        link.down.to, link.down.source = (
            link.client.transport, link.broker.transport)
        for end in (link.client, link.broker):
            if not end.transport.is_closing():
                end.transport.resume_reading()

    def close(self):
        self.call(self.listener.close)
        self.cut(reset=False)
        self.call(functools.partial(self.loop.call_later, 0.05,
                                    self.loop.stop))
        self.thread.join(30)
        self.loop.close()
        if self.errors:
            raise AssertionError(self.errors)


class WitnessProxy(Witness, Proxy):
    """A Proxy that also records the messages that the firmware sends, and
    their PUBACKs."""
