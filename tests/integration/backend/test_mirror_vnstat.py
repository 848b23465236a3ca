# SPDX-License-Identifier: MIT
# ctest: prove
"""Runs mirror.py without a pause beside Debian's vnStat, which counts the
traffic of a loopback interface that only this test uses. vnStat has its
default journal mode, in which a reader delays its commits."""
import signal
import socket
from pathlib import Path

import rig
import test_mirror

TABLES = "interface", "fiveminute", "hour", "day", "month", "year", "top"
SAVES = 10
CONFIG = """\
DatabaseDir "{}"
UpdateInterval 2
PollInterval 2
TimeSyncWait 0
"""


def received_bytes():
    line, = (line for line in Path("/proc/net/dev").read_text().splitlines()
             if line.split()[0] == "lo:")
    return int(line.split()[1])


class Vnstat(test_mirror.Case):
    source = "vnstat.db"

    def total(self):
        return self.program.execute(
            "SELECT rxtotal FROM interface").fetchone()[0]

    def test_vnstat_loses_no_write_and_its_copy_is_equal(self):
        Path("vnstat.conf").write_text(CONFIG.format(self.folder))
        Path(self.source).unlink()
        self.call("--config", "vnstat.conf",
                  "--initdb", "--noadd", program=["vnstatd"])
        self.call("--config", "vnstat.conf", "--add", "-i", "lo",
                  program=["vnstat"])
        self.open_program()
        for table in TABLES:
            self.name_copy(table)
        daemon = self.keep(rig.Process(self.folder, "vnstatd", [
            "stdbuf", "-oL", "vnstatd", "--nodaemon", "--config",
            "vnstat.conf"]))
        daemon.wait_out("Monitoring")
        link = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        link.bind(("127.0.0.1", 0))

        def save_beside_the_script(is_saved):
            """SIGHUP makes vnStat save, which it otherwise does rarely."""
            script = self.start_script(*TABLES, "--sweep=0")
            daemon.signal(signal.SIGHUP)
            self.finish(script, 0)
            return is_saved()

        # vnStat counts from its first reading of the interface.
        rig.wait_for(lambda: save_beside_the_script(
            lambda: self.program.execute(
                "SELECT rxcounter FROM interface").fetchone()[0]),
            "vnStat's first save", 120)
        uncounted = received_bytes() - self.total()
        for _ in range(SAVES):
            link.sendto(bytes(1000), link.getsockname())
            rig.wait_for(lambda: save_beside_the_script(
                lambda: self.total() == received_bytes() - uncounted),
                "vnStat has stored all bytes", 120)
        self.assertEqual(daemon.end(), 0)
        self.assertNotRegex(daemon.out() + daemon.err(), "(?i)error|locked")
        self.script(*TABLES, "--sweep=0")
        self.assertGreater(len(self.deliver()), SAVES)
        for table in TABLES:
            self.assertEqual(self.in_copy(table), self.in_source(table))
        self.assertEqual(self.status(),
                         dict.fromkeys(TABLES, test_mirror.WELL))


if __name__ == "__main__":
    rig.need("vnstat", "vnstatd")
    rig.in_own_network()
    rig.main()
