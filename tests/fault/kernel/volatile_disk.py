# SPDX-License-Identifier: MIT
"""An NBD server for qemu: a simulated disk with a volatile write cache."""
import socket
import struct
import threading

BLOCK = 4096
READ, WRITE, FLUSH = 0, 1, 3
OPTION_EXPORT_NAME = 1
REPLY_UNSUPPORTED = 0x80000001
HAS_FLAGS_AND_FLUSH = 5


class VolatileDisk:
    def __init__(self, path, content):
        self.data = bytearray(content)
        # Maps each block with unflushed writes to its content at the last
        # flush. lose_cache() uses it to undo those writes.
        self.flushed = {}
        self.flushes_left = None
        self.is_dead = False
        self.thread = None
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(path))
        self.listener.listen()

    def power_on(self):
        self.flushes_left, self.is_dead = None, False
        self.thread = threading.Thread(target=self._serve, daemon=True)
        self.thread.start()

    def die_at_flush(self, count):
        """Makes the disk stop answering at a flush, after `count` more flushes
        have succeeded. Flushes of an empty cache do not count."""
        self.flushes_left = count

    def lose_cache(self, dice):
        """Simulates the loss of the write cache in a power cut. Each unflushed
        block gets its old content back with probability 1/2. Returns the
        number of lost blocks. Call this after qemu has ended."""
        self.thread.join()
        lost = 0
        for block, old in self.flushed.items():
            place = slice(block * BLOCK, (block + 1) * BLOCK)
            if dice.random() < 0.5 and self.data[place] != old:
                self.data[place] = old
                lost += 1
        self.flushed.clear()
        return lost

    def _serve(self):
        link, _ = self.listener.accept()
        with link, link.makefile("rb") as stream:
            try:
                self._negotiate(link, stream)
                while not self.is_dead:
                    self._answer(link, stream)
                stream.read()
            except (ConnectionError, struct.error):
                pass  # qemu was killed

    def _negotiate(self, link, stream):
        # NBD's greeting. Its flags are FIXED_NEWSTYLE and NO_ZEROES.
        link.sendall(b"NBDMAGICIHAVEOPT\0\3")
        stream.read(4)
        while True:
            option, size = struct.unpack(">8xII", stream.read(16))
            stream.read(size)
            if option == OPTION_EXPORT_NAME:
                link.sendall(struct.pack(">QH", len(self.data),
                                         HAS_FLAGS_AND_FLUSH))
                return
            link.sendall(struct.pack(">QIII", 0x3e889045565a9, option,
                                     REPLY_UNSUPPORTED, 0))

    def _answer(self, link, stream):
        kind, handle, at, size = struct.unpack(">6xHQQI", stream.read(28))
        reply = struct.pack(">IIQ", 0x67446698, 0, handle)
        if kind == READ:
            reply += self.data[at:at + size]
        elif kind == WRITE:
            self._write(at, stream.read(size))
        elif kind == FLUSH and self.flushed:
            if self.flushes_left == 0:
                self.is_dead = True
                return
            if self.flushes_left is not None:
                self.flushes_left -= 1
            self.flushed.clear()
        link.sendall(reply)

    def _write(self, at, data):
        for block in range(at // BLOCK, (at + len(data) - 1) // BLOCK + 1):
            self.flushed.setdefault(
                block, self.data[block * BLOCK:(block + 1) * BLOCK])
        self.data[at:at + len(data)] = data
