# SPDX-License-Identifier: MIT
"""Tests that the relay still delivers messages, and can still be stopped,
while its log or other diagnostic output is blocked."""
import contextlib
import fcntl
import glob
import os
import pty
import select
import signal
import socket
import subprocess
import termios
import unittest

from harness import DEADLINE_S, POSTBAG, RelayCase, end, wait_for

QUICK = "[postbag]\nack_delay_ms = 10\n"
# At its default niceness of 10, the relay gets too little CPU time on a busy
# machine to send a long backlog. So these tests set `niceness = 1`.
DEBUG = "[postbag]\nlog_attempts = 1\nniceness = 1\n"


def fill(fd):
    os.set_blocking(fd, False)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(fd, b"\n" * 4096)
    os.set_blocking(fd, True)


class Blocked(RelayCase):
    def setUp(self):
        super().setUp()
        self.port = self.broker().port

    def closing(self, *fds):
        for fd in fds:
            self.addCleanup(os.close, fd)
        return fds

    def start(self, stderr, more="", env=None):
        config = self.config(self.port, more=QUICK + more)
        relay = subprocess.Popen([POSTBAG, "relay", "--config", config],
                                 stderr=stderr,
                                 env={**os.environ, **(env or {})})
        self.addCleanup(end, relay)
        return relay

    def delivers(self, count=5):
        self.put_many(count)
        self.wait_for_status(pending=0)

    def stops(self, relay):
        relay.terminate()
        self.assertEqual(relay.wait(DEADLINE_S), 0)

    def test_a_full_log_pipe_blocks_neither_delivery_nor_reload(self):
        _, pipe = self.closing(*os.pipe())
        fill(pipe)
        relay = self.start(pipe)
        self.delivers()
        # Make the relay log an error during a reload, by configuring a
        # destination that does not exist. The relay notices this mistake only
        # after it has stopped its engine. It then restarts with the old
        # configuration, which changes the epoch.
        epoch = "SELECT epoch FROM outbox_dest"
        before = self.sql(epoch)
        self.config(self.port, more="[postbag]\ndest = missing\n")
        relay.send_signal(signal.SIGHUP)
        wait_for(lambda: self.sql(epoch) != before, "the relay restarts")
        self.delivers()
        self.stops(relay)

    def test_a_stopped_terminal_does_not_block_the_relay(self):
        _, terminal = self.closing(*pty.openpty())
        termios.tcflow(terminal, termios.TCOOFF)
        relay = self.start(terminal)
        self.delivers()
        self.stops(relay)

    def test_relay_works_while_systemd_log_and_notify_sockets_are_full(self):
        journal, unread = socket.socketpair()
        with journal, unread, \
                socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager, \
                socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as filler:
            manager.bind(self.path("notify"))
            filler.connect(self.path("notify"))
            fill(filler.fileno())
            fill(journal.fileno())
            relay = self.start(journal, env={
                "NOTIFY_SOCKET": self.path("notify"),
                "WATCHDOG_USEC": "200000"})
            self.delivers()
            self.stops(relay)

    def test_dropped_log_lines_are_counted_once_the_pipe_is_read_again(self):
        reader, pipe = self.closing(*os.pipe())
        fill(pipe)
        relay = self.start(pipe, more=DEBUG)
        self.delivers(3000)
        text = b""

        def has_read(wanted):
            nonlocal text
            while select.select([reader], [], [], 0)[0]:
                text += os.read(reader, 65536)
            return wanted in text
        wait_for(lambda: has_read(b"<7>"), "the queued lines come")
        # Enlarge the pipe for the remaining lines, because a stopping relay
        # waits only a second for its reader.
        fcntl.fcntl(pipe, 1031, 512 * 1024)  # F_SETPIPE_SZ
        relay.terminate()
        wait_for(lambda: has_read(b"stopped\n"), "the last line comes")
        self.assertRegex(text, rb"\n<4>\d+ lines were dropped")
        self.assertRegex(text, rb"\A\n*(<\d>[^<\n]+\n)+\Z")

    def test_fifo_in_place_of_the_witness_file_does_not_block_the_relay(self):
        os.mkfifo(self.db + "-witness")
        relay = self.start(subprocess.DEVNULL)
        self.delivers()
        self.stops(relay)

    def test_relay_and_status_work_if_state_and_lock_files_are_fifos(self):
        self.put("t", "x")
        self.once(self.config(self.port))
        for path in (*glob.glob(self.run_dir + "/*.state"),
                     *glob.glob(self.db + "-relay*"),
                     self.db + "-housekeeper"):
            os.unlink(path)
            os.mkfifo(path)
        self.assertEqual(self.status()["pending"], 0)
        relay = self.start(subprocess.DEVNULL)
        self.delivers()
        self.stops(relay)


if __name__ == "__main__":
    unittest.main()
