# SPDX-License-Identifier: MIT
"""A serial port that hangs up must not pass for the end of the input.  The
mock port is a pseudo-terminal."""
import fcntl
import os
import pty
import signal
import subprocess
import sys
import termios
import tty
import unittest

from harness import DEADLINE_S, ERROR, OK, POSTBAG, RelayCase, end, wait_for


class HangUp(RelayCase):
    def read_port(self, data: bytes, *words: str) -> int:
        """Hangs up once the command has read `data`; returns its exit code."""
        master, port = pty.openpty()
        self.addCleanup(os.close, port)
        tty.setraw(port)
        os.write(master, data)

        def unread() -> int:
            return int.from_bytes(
                fcntl.ioctl(port, termios.FIONREAD, bytes(4)), sys.byteorder)

        wait_for(lambda: unread() == len(data), "the data")
        process = subprocess.Popen([POSTBAG, *words], stdin=port,
                                   stdout=subprocess.DEVNULL)
        self.addCleanup(end, process)
        wait_for(lambda: unread() == 0, "the read")
        # A read that the closing interrupts would fail.  One that begins later
        # is empty, as it is with a real port.
        process.send_signal(signal.SIGSTOP)
        os.waitpid(process.pid, os.WUNTRACED)
        os.close(master)
        process.send_signal(signal.SIGCONT)
        return process.wait(DEADLINE_S)

    def test_half_line_is_dropped(self) -> None:
        self.assertEqual(self.read_port(b"V 12800\nV 12", "put", self.db, "t",
                                        "--lines"), ERROR)
        self.assertEqual(self.sql("SELECT payload FROM outbox"),
                         [("V 12800",)])

    def test_half_payload_is_dropped(self) -> None:
        self.assertEqual(self.read_port(b"V 12", "put", self.db, "t", "-"),
                         ERROR)
        self.assertEqual(self.sql("SELECT payload FROM outbox"), [])

    def test_half_reply_is_dropped(self) -> None:
        self.sql("INSERT INTO inbox(consumer, id, topic, payload, received_ms)"
                 " VALUES ('a', '1', 't', '', 0)")
        self.assertEqual(self.read_port(b"V 12", "inbox", "done", self.db, "1",
                                        "-f", "-"), ERROR)
        self.assertEqual(self.sql("SELECT state FROM inbox"), [("due",)])

    def test_end_of_file_at_a_terminal_is_no_hang_up(self) -> None:
        master, port = pty.openpty()
        self.addCleanup(os.close, master)
        self.addCleanup(os.close, port)
        os.write(master, b"V 12\x04\x04")
        done = subprocess.run([POSTBAG, "put", self.db, "t", "--lines"],
                              stdin=port, stdout=subprocess.DEVNULL,
                              timeout=DEADLINE_S, check=False)
        self.assertEqual(done.returncode, OK)
        self.assertEqual(self.sql("SELECT payload FROM outbox"), [("V 12",)])


if __name__ == "__main__":
    unittest.main()
