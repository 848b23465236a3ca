# SPDX-License-Identifier: MIT
"""An emulated radio link between two new network namespaces.  Needs root.

Each namespace has one TUN device, and a thread copies packets between them.
TCP is the kernel's own, with CUBIC.  `billed` counts the bytes that a carrier
would charge for: every IP packet that is transmitted, even if it is then lost.
"""
import collections
import contextlib
import ctypes
import fcntl
import os
import random
import select
import struct
import subprocess
import threading
import time

# If `burst` is not 0, the uplink itself is fast, and the kernel's shaper
# limits it to up_kbit.  After a pause, it lets `burst` bytes pass at once.
Profile = collections.namedtuple(
    "Profile", "up_kbit down_kbit rtt_s loss queue burst", defaults=[0]
)
UNSHAPED_KBIT = 10000
PROFILES = {
    "broadband": Profile(1000, 1000, 0.6, 0, 128000),
    "lte-m": Profile(200, 300, 0.2, 0.005, 64000),
    "gprs": Profile(20, 40, 1, 0.01, 32000),
    "satellite": Profile(22, 88, 1.2, 0.01, 32000),
    "nb-iot": Profile(17, 26, 2, 0.01, 16000),
    "weak-nb-iot": Profile(5, 10, 4, 0.02, 16000),
    "edge": Profile(2, 2, 10, 0.01, 16000),
}
SERVER = "10.1.0.1"
CLONE_NEWNET, TUNSETIFF, IFF_TUN_NO_PI = 0x40000000, 0x400454CA, 0x1001
LIBC = ctypes.CDLL(None, use_errno=True)


def profile(name):
    """Returns the link's Profile.  `name` is a key of PROFILES, or the
    fields of a Profile, as in 9.6/9.6/3/0.01/16000."""
    return PROFILES.get(name) or Profile(*map(float, name.split("/")))


def checked(result):
    if result != 0:
        raise OSError(
            ctypes.get_errno(), "cannot change the network namespace"
        )


def own_namespace():
    return open("/proc/thread-self/ns/net", "rb")


class Host:
    """A network namespace with the device wwan0."""

    def __init__(self):
        with own_namespace() as before:
            checked(LIBC.unshare(CLONE_NEWNET))
            self.namespace = own_namespace()
            checked(LIBC.setns(before.fileno(), CLONE_NEWNET))
        with self.entered():
            self.tun = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(
            self.tun,
            TUNSETIFF,
            struct.pack("16sH22x", b"wwan0", IFF_TUN_NO_PI),
        )
        self.ip("link set lo up", "link set wwan0 mtu 1428 up")

    @contextlib.contextmanager
    def entered(self):
        """Sockets and processes created in this context are on this host."""
        with own_namespace() as before:
            checked(LIBC.setns(self.namespace.fileno(), CLONE_NEWNET))
            try:
                yield
            finally:
                checked(LIBC.setns(before.fileno(), CLONE_NEWNET))

    def ip(self, *commands, program="ip"):
        with self.entered():
            subprocess.run(
                [program, "-batch", "-"],
                input="\n".join(commands),
                text=True,
                check=True,
            )

    def configure(self, address):
        self.ip(
            f"address add {address}/32 dev wwan0",
            "route add default dev wwan0 congctl cubic",
        )

    def add_shaper(self, shape):
        self.ip(
            "qdisc add dev wwan0 root handle 1: htb default 1",
            "class add dev wwan0 parent 1: classid 1:1 htb quantum 1500"
            f" rate {shape.up_kbit}kbit"
            f" burst {shape.burst:.0f} cburst {shape.burst:.0f}",
            f"qdisc add dev wwan0 parent 1:1 bfifo limit {shape.queue:.0f}",
            program="tc",
        )


class Direction:
    def __init__(self, kbit, target):
        self.rate = kbit * 125
        self.target = target
        self.free_at = 0
        self.packets = collections.deque()  # (arrival time, packet)
        self.billed = 0


class Link:
    """The emulated link between a device and a server.  It drops all packets
    while `is_silent` is set, and IPv6 packets always.  Its NAT drops the
    packets of a connection that has been idle for `nat_s` seconds."""

    def __init__(self, shape, nat_s=300, seed=1):
        self.shape, self.nat_s = shape, nat_s
        self.random = random.Random(seed)
        self.device, self.server = Host(), Host()
        if shape.burst:
            self.device.add_shaper(shape)
        self.up = Direction(
            UNSHAPED_KBIT if shape.burst else shape.up_kbit, self.server.tun
        )
        self.down = Direction(shape.down_kbit, self.device.tun)
        self.is_silent = False
        # The NAT's table.  It maps the device's address and port to the time
        # of that connection's last packet.
        self.flows = {}
        self.attachments = 0
        self.server.configure(SERVER)
        self.attach()
        threading.Thread(target=self._copy, daemon=True).start()

    def attach(self):
        """The device gets a new address and a default route."""
        self.attachments += 1
        self.device.configure(f"10.2.0.{self.attachments % 250 + 1}")

    def detach(self):
        self.device.ip("route del default", "address flush wwan0 scope global")

    def billed(self):
        return self.up.billed + self.down.billed

    def _passes_nat(self, way, packet, now):
        flow = (
            packet[12:16] + packet[20:22]
            if way is self.up
            else packet[16:20] + packet[22:24]
        )
        is_syn = way is self.up and packet[33:34] == b"\2"
        if (
            is_syn
            or flow in self.flows
            and now - self.flows[flow] < self.nat_s
        ):
            self.flows[flow] = now
            return True
        return False

    def _enqueue(self, way, packet, now):
        start = max(now, way.free_at)
        if (
            self.is_silent
            or packet[0] >> 4 != 4
            or (start - now) * way.rate + len(packet) > self.shape.queue
            or way is self.down
            and not self._passes_nat(way, packet, now)
        ):
            return
        way.free_at = start + len(packet) / way.rate
        way.packets.append((way.free_at + self.shape.rtt_s / 2, packet))

    def _deliver(self, way, packet, now):
        if self.is_silent:
            return
        way.billed += len(packet)
        if self.random.random() >= self.shape.loss and (
            way is self.down or self._passes_nat(way, packet, now)
        ):
            os.write(way.target, packet)

    def _copy(self):
        ways = {self.device.tun: self.up, self.server.tun: self.down}
        while True:
            due = [way.packets[0][0] for way in ways.values() if way.packets]
            wait_s = max(0, min(due) - time.monotonic()) if due else None
            ready = select.select(ways, [], [], wait_s)[0]
            now = time.monotonic()
            for tun in ready:
                self._enqueue(ways[tun], os.read(tun, 2048), now)
            for way in ways.values():
                while way.packets and way.packets[0][0] <= now:
                    self._deliver(way, way.packets.popleft()[1], now)
