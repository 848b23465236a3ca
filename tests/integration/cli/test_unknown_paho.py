# SPDX-License-Identifier: MIT
# It uses LD_PRELOAD, and alters a shared Paho with TLS.
# ctest if: POSTBAG_WITH_TLS AND NOT POSTBAG_SANITIZE AND NOT POSTBAG_STATIC
#   AND NOT CMAKE_CROSSCOMPILING
"""Runs the command with altered copies of the installed Paho. Each copy stands
for a change that a later release could make."""
import contextlib
import os
import re
import sqlite3
import struct
import subprocess
import unittest
from pathlib import Path

from forwarding import TwoWayCase
from harness import POSTBAG, Relay, need, rig, wait_for

import pages

NEWER = "1.9.99"
# A vendor may change Paho and keep a number that we support.
SUPPORTED = "1.3.15"
CRITICAL = 2
# Each change is a text in the library, and a replacement of the same length.
SENDMSG = b"\0writev\0", b"\0gather\0"  # see paho_sendmsg.c
CONNACK_LINE = b"<- CONNACK rc", b"got ConnAck r"
CIPHER_LINE = b"SSL cipher available", b"TLS cipher available"
NO_VERIFY = b"\0SSL_CTX_set_verify\0", b"\0SSL_CTX_get0_param\0"


def installed_paho():
    listed = subprocess.run(["ldd", POSTBAG], capture_output=True, text=True,
                            check=True).stdout
    return Path(re.search(r"=> (\S*libpaho-mqtt3a\S*)", listed)[1])


class Case(TwoWayCase):
    env = None

    def alter(self, *changes, version=SUPPORTED):
        """Makes the next relays use a copy of Paho with these changes."""
        paho = installed_paho()
        code = paho.read_bytes()
        own = self.json("doctor", self.db)["paho"]
        for old, new in ((own.encode(), version.encode()), *changes):
            self.assertIn(old, code)
            self.assertEqual(len(old), len(new))
            code = code.replace(old, new)
        Path(self.folder, paho.name).write_bytes(code)
        self.env = {"LD_LIBRARY_PATH": self.folder,
                    "LD_PRELOAD": os.environ["POSTBAG_PAHO_SENDMSG"]}

    def start_relay(self, log="gw.log", topics=(), **parts):
        relay = Relay(self.configure(*topics, **parts), self.path(log),
                      env=self.env)
        self.addCleanup(relay.close)
        return relay

    def transaction(self, *statements):
        db = sqlite3.connect(self.db, timeout=60, isolation_level=None)
        for statement in statements:
            db.execute(statement).fetchall()
        return contextlib.closing(db)


class Forwarding(Case):
    def commits(self):
        """Counts the commits in the WAL."""
        wal = Path(self.db + "-wal").read_bytes()
        page, = struct.unpack_from(">I", wal, 8)
        return sum(wal[at + 4:at + 8] != bytes(4)
                   and wal[at + 8:at + 16] == wal[16:24]
                   for at in range(32, len(wal), 24 + page))

    def test_newer_paho_stays_ok_and_its_messages_share_commits(self):
        self.alter(version=NEWER)
        self.begin()
        numbers = [str(i) for i in range(300)]
        relay = self.bridge("t out")
        # A reader keeps the WAL from starting over.
        with self.transaction("BEGIN", "SELECT count(*) FROM outbox"):
            before = self.commits()
            self.site.burst("t", numbers)
            self.assertEqual(self.cloud.until(numbers[-1]), numbers)
            self.assertIn(self.commits() - before, range(1, len(numbers)))
        self.assert_check(0)
        self.assertNotIn("Paho", relay.log_text())
        self.assertEqual(self.upstream.err().count(" as gw "), 1)

    def assert_nothing_is_acknowledged_before_its_commit(self, rule):
        self.alter(SENDMSG)
        self.begin()
        source, target = ((self.site, self.cloud) if rule == "t out"
                          else (self.cloud, self.site))
        numbers = list("12345")
        relay = self.bridge(rule)
        self.settle()
        self.assert_check(0)
        with self.transaction("BEGIN IMMEDIATE"):
            source.burst("t", numbers)
            self.wait_log(relay, "leaving messages at the")
            relay.process.kill()
            relay.process.wait()
        self.bridge(rule)
        self.settle()
        self.assertEqual([news[1] for news in target.take_news()], numbers)
        self.assertIn(f"Paho {SUPPORTED} bypasses", relay.log_text())

    def test_paho_without_writev_loses_no_outgoing_message(self):
        self.assert_nothing_is_acknowledged_before_its_commit("t out")

    def test_paho_without_writev_loses_no_incoming_message(self):
        self.assert_nothing_is_acknowledged_before_its_commit("t in")

    def test_refused_connection_acknowledges_nothing(self):
        """The broker sends a session's messages right after the CONNACK."""
        self.begin()
        self.stop(self.bridge("t in"))
        self.cloud.burst("t", map(str, range(100)))
        self.alter(CONNACK_LINE)
        self.wait_log(self.launch("t in"), "did not show the socket")
        self.upstream.wait_err(" as gw ", 5)
        self.assertNotIn("Received PUBACK from gw ", self.upstream.err())


class Refusals(Case):
    def assert_refuses(self, words, uri, more=""):
        """The relay sends nothing, and `check` names the cause."""
        self.put("t", "x")
        config = self.write("gw.ini", (
            f"[postbag]\ndb = {self.db}\nrun_dir = {self.run_dir}\n"
            f"[mqtt]\nuri = {uri}\nclient_id = gw\n{more}"), 0o600)
        relay = Relay(config, self.path("gw.log"), env=self.env)
        self.addCleanup(relay.close)
        wait_for(lambda: "link: " in relay.log_text(), "the first attempt")
        self.assertRegex(relay.log_text(), words)
        self.assert_check(CRITICAL, f"Paho {SUPPORTED}")
        self.assertEqual(self.status()["pending"], 1)

    def assert_refuses_tls(self, words):
        """The broker's certificate is for another name."""
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=other",
             "-keyout", "key", "-out", "pem"],
            cwd=self.folder, capture_output=True, check=True)
        port = rig.free_port()
        self.broker("allow_anonymous true", f"listener {port} 127.0.0.1",
                    f"certfile {self.folder}/pem",
                    f"keyfile {self.folder}/key")
        self.assert_refuses(words, f"ssl://127.0.0.1:{port}",
                            f"ca_file = {self.folder}/pem\n")

    def test_socket_is_not_taken_from_another_line_of_the_trace(self):
        """Such a line could belong to another connection."""
        self.alter(CONNACK_LINE)
        self.assert_refuses(f"Paho {SUPPORTED} did not show the socket",
                            self.broker().uri())

    def test_failed_tls_hook_names_the_version(self):
        self.alter(CIPHER_LINE)
        self.assert_refuses_tls(f"TLS: .*Paho {SUPPORTED}")

    def test_broker_is_refused_if_nothing_has_checked_its_certificate(self):
        self.alter(CIPHER_LINE, NO_VERIFY)
        self.assert_refuses_tls(f"Paho {SUPPORTED}.* without our TLS settings")


class InstalledPaho(Case):
    def test_long_client_id_is_not_taken_for_a_reworded_trace(self):
        """Paho cuts the line that shows the CONNACK."""
        uri = self.broker().uri()
        for length in (228, 229, 243, 255):
            self.put("t", "x")
            config = self.write("gw.ini", (
                f"[postbag]\ndb = {self.db}\nrun_dir = {self.run_dir}\n"
                f"[mqtt]\nuri = {uri}\nclient_id = {'a' * length}\n"), 0o600)
            relay = Relay(config, self.path(f"{length}.log"))
            self.addCleanup(relay.close)
            wait_for(lambda log=relay.log_text: "Paho" in log()
                     or self.status()["pending"] == 0, "the first attempt")
            self.assertNotIn("Paho", relay.log_text())
            relay.close()


class Doctor(Case):
    def line_on(self, version):
        self.alter(version=version)
        result = self.run_cli("doctor", self.db, env=self.env)
        self.assertEqual(result.returncode, 0, result.err)
        return re.search(f".*Paho {version}.*", result.out)[0]

    def test_only_versions_that_the_manual_supports_pass_without_remark(self):
        last = re.search(r"supports Paho \S+ to ([\d.]+)\.", Path(
            pages.ROOT, "docs/porting.md").read_text("utf-8"))[1]
        self.assertNotIn("tested", self.line_on(last))
        for version in (last[:-1] + str(int(last[-1]) + 1), NEWER, "2.0.0a"):
            self.assertIn(f"tested only up to {last}", self.line_on(version))


if __name__ == "__main__":
    need("ldd", "openssl")
    unittest.main()
