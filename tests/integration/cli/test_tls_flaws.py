# SPDX-License-Identifier: MIT
# ctest if: POSTBAG_WITH_TLS
"""Tests that the relay and its --check refuse a TLS setting that waiting
cannot cure, and wait for a file that may still arrive."""
import os
import shutil
import signal
import subprocess
import unittest
from pathlib import Path

from harness import OK, USAGE, Relay, RelayCase, need, wait_for

import mqtt5

NOWHERE = "ssl://127.0.0.1:1"
OWN = "cert_file = own.pem\nkey_file = "
TOKEN = OWN + "pkcs11:object=dev"
FLAWED_FORWARD = ("client_id = gw\n[forward a]\nuri = ssl://127.0.0.1:2\n"
                  "filter = a\nca_file = folder")


class Case(RelayCase):
    def setUp(self) -> None:
        need("openssl")
        super().setUp()
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.folder)
        for line in (
                "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
                " -subj /CN=gw -keyout own.key -out own.pem",
                "x509 -in own.pem -outform DER -out own.der",
                "pkey -in own.key -outform DER -out key.der",
                "pkey -in own.key -aes128 -passout pass:word -out locked.key"):
            subprocess.run(["openssl", *line.split()], check=True,
                           capture_output=True)
        os.mkdir("folder")
        os.chmod("folder", 0o755)  # Docker creates it so.
        os.mkfifo("fifo", 0o600)
        os.symlink("loop", "loop")
        os.symlink("absent", "dangling")
        self.pem = Path("own.pem").read_text("ascii")

    def ini(self, lines: str, uri: str = NOWHERE, db: str = "") -> str:
        return self.write("gw.ini", (
            f"[postbag]\ndb = {db or self.db}\nrun_dir = none\n"
            f"reconnect_base_ms = 50\n[mqtt]\nuri = {uri}\n{lines}\n"), 0o600)

    def start(self, ini: str) -> Relay:
        relay = Relay(ini, self.path("log"))
        self.addCleanup(relay.close)
        return relay

    def assert_refused(self, lines: str, cause: str) -> None:
        ini = self.ini(lines)
        for flags in ["--check"], [], ["--once"]:
            self.refused(USAGE, cause, "relay", "-c", ini, *flags)


class Refused(Case):
    def test_wrong_type_of_file(self) -> None:
        for lines, cause in (
                ("ca_file = folder", "gw.ini:7: ca_file: folder: is a folder"),
                ("cert_file = folder", "cert_file: folder: is a folder"),
                (OWN + "folder", "key_file: folder: is a folder"),
                ("psk_identity = a\npsk_file = folder", "psk_file: folder"),
                ("username = a\npassword_file = folder", "password_file: fo"),
                ("ca_file = fifo", "ca_file: fifo: is not a file"),
                ("ca_file = /dev/null", "ca_file: /dev/null: is not a file"),
                ("ca_path = own.pem", "ca_path: own.pem: is not a folder"),
                ("ca_file = own.pem/ca.pem", "Not a directory"),
                ("ca_path = loop", "ca_path: loop: Too many levels"),
                ("ca_file = " + 300 * "n", "ca_file: nnn")):
            with self.subTest(lines):
                self.assert_refused(lines, cause)

    def test_whole_file_of_the_wrong_sort(self) -> None:
        Path("wide.pem").write_text(self.pem, "utf-16")
        self.write("large.pem", self.pem * 3000)
        self.write("copy.pem", self.pem, 0o600)
        for lines, cause in (
                ("ca_file = own.der", "ca_file: own.der: is binary"),
                (OWN + "key.der", "key_file: key.der: is binary"),
                ("ca_file = wide.pem", "save it as UTF-8"),
                ("ca_file = large.pem", "ca_file: large.pem: is too large"),
                ("ca_file = own.key", "holds a key, but no certificate"),
                ("cert_file = own.key\nkey_file = copy.pem",
                 "cert_file: own.key: holds a key, but no certificate"),
                (OWN + "copy.pem", "key_file: copy.pem: holds a certificate"),
                ("cert_file = copy.pem", "no private key; set key_file"),
                (OWN + "locked.key", "it needs key_password")):
            with self.subTest(lines):
                self.assert_refused(lines, cause)

    def test_token_uri(self) -> None:
        if "needs a build" in self.run_cli(
                "relay", "--check", "-c", self.ini(TOKEN)).err:
            self.skipTest("built without PKCS#11")
        for more, cause in (("?pin-source=file:folder", "folder: is a folder"),
                            ("?pin-value=%zz", "invalid percent-encoding"),
                            ("?module-path=a.so", "choose the module")):
            with self.subTest(more):
                self.assert_refused(TOKEN + more, cause)

    def test_check_covers_a_forward_section(self) -> None:
        self.refused(
            USAGE, "gw.ini:8: [forward a]: ca_file: folder: is a folder",
            "relay", "--check", "-c", self.ini(FLAWED_FORWARD))

    def test_one_of_several_databases_stops_no_other(self) -> None:
        for name in "folder", "own.pem":
            self.ok("init", self.path(f"{name}.site"))
        ini = self.ini("ca_file = %n", db=self.path("*.site"))
        self.refused(USAGE, "is a folder", "relay", "--check", "-c", ini)
        relay = self.start(ini)
        wait_for(lambda: "relaying" in relay.log_text(), "the start")
        self.assertIn("ca_file: folder: is a folder", relay.log_text())
        self.assertEqual(relay.stop(), OK)
        self.assertEqual(relay.log_text().count("relaying"), 1)

    def test_reload_keeps_the_running_relay(self) -> None:
        shutil.copy("own.pem", "ca.pem")
        relay = self.start(self.ini("ca_file = ca.pem"))
        wait_for(lambda: "relaying" in relay.log_text(), "the start")
        os.remove("ca.pem")
        os.mkdir("ca.pem")
        self.ini("ca_file = folder")
        relay.process.send_signal(signal.SIGHUP)
        wait_for(lambda: "the old configuration" in relay.log_text(), "reload")
        self.assertEqual(relay.stop(), OK)
        self.assertEqual(relay.log_text().count("relaying"), 1)


class Forwarding(Case):
    def test_outbox_is_sent_despite_a_flawed_section(self) -> None:
        broker = self.broker()
        seen = []
        reader = mqtt5.Client(broker.port, "reader", "t/+", seen.append)
        self.addCleanup(reader.close)
        ini = self.ini(FLAWED_FORWARD, broker.uri())
        self.put("t/a", "1")
        result = self.run_cli("relay", "--once", "-c", ini)
        self.assertEqual(result.returncode, OK, result.err)
        self.put("t/a", "2")
        relay = self.start(ini)
        relay.wait_err("forward a: ca_file: folder")
        wait_for(lambda: reader.barrier() or len(seen) == 2, "both messages")
        self.assertEqual(relay.stop(), OK)


class Awaited(Case):
    def test_file_that_may_still_arrive_is_retried(self) -> None:
        self.write("empty", "", 0o600)
        self.write("half.pem", self.pem[:200], 0o600)
        Path("erased").write_bytes(4096 * b"\xff")
        for lines in ("ca_file = absent/ca.pem", "ca_file = dangling",
                      "ca_file = empty", "ca_file = half.pem",
                      "ca_file = erased", "ca_path = absent",
                      "cert_file = half.pem", OWN + "empty",
                      # The certificate is appended once the CA has signed it.
                      "cert_file = own.key",
                      "cert_file = own.key\nkey_file = own.key"):
            with self.subTest(lines):
                ini = self.ini(lines)
                result = self.run_cli("relay", "--check", "-c", ini)
                self.assertEqual(result.returncode, OK, result.err)
                relay = self.start(ini)
                relay.wait_err("next try", 2)
                self.assertEqual(relay.stop(), OK)

    def test_usable_files_are_accepted(self) -> None:
        self.write("both.pem", self.pem + Path("own.key").read_text("ascii"),
                   0o600)
        for lines in ("ca_file = own.pem\nca_path = folder", OWN + "own.key",
                      "ca_file = both.pem\ncert_file = both.pem",
                      OWN + "locked.key\nkey_password = word"):
            with self.subTest(lines):
                self.ok("relay", "--check", "-c", self.ini(lines))


if __name__ == "__main__":
    unittest.main()
