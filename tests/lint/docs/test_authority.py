# SPDX-License-Identifier: MIT
# ctest if: POSTBAG_WITH_TLS
"""Tests postbag-ca with its own CA, and with a CA that was made by hand.
Its /etc is a folder of the test, and `systemctl` and `id` are mocks."""
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

import pages

BY_HAND = r"""
mkdir mosquitto postbag-ca
echo "crlfile $PWD/mosquitto/crl.pem" >mosquitto/own.conf
cd postbag-ca
new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes
    -days 14610'
$new -subj /CN=own -keyout ca.key -out ca.pem
for name in gw1 gw2; do
    $new -subj /CN=$name -CA ca.pem -CAkey ca.key -keyout key -out $name.pem
done
printf '%s\n' '[ca]' default_ca=fleet '[fleet]' database=revoked.txt \
    certificate=ca.pem private_key=ca.key default_md=sha256 >ca.cnf
touch revoked.txt
openssl ca -config ca.cnf -revoke gw1.pem
openssl ca -config ca.cnf -gencrl -crldays 365 -out ../mosquitto/crl.pem
"""
MOCKS = 'id() { echo 0; }; systemctl() { echo systemctl "$@"; }\n'


class Case(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.etc = Path(folder.name)

    def shell(self, script, *words, code=0):
        done = subprocess.run(
            ["sh", "-ec", script, "sh", *words], cwd=self.etc, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def authority(self, *words, code=0):
        script = pages.read("port/dist/server/postbag-ca")
        return self.shell(MOCKS + script.replace("/etc/", f"{self.etc}/"),
                          *words, code=code)


class MadeByHand(Case):
    def setUp(self):
        super().setUp()
        self.shell(BY_HAND)

    def verdict(self, name, days):
        return self.shell(
            "openssl verify -crl_check -CRLfile mosquitto/crl.pem -attime"
            f" {int(time.time()) + days * 86400} -CAfile postbag-ca/ca.pem"
            f" postbag-ca/{name}.pem || true")

    def test_list_of_one_year_is_renewed_once(self):
        said = self.authority("init")
        self.assertIn("gw2.pem: OK", self.verdict("gw2", 7000))
        self.assertIn("certificate revoked", self.verdict("gw1", 7000))
        self.assertIn("restart mosquitto", said)
        self.assertEqual(self.authority("init"), "")

    def test_outdated_copy_of_the_folder_admits_no_revoked_board(self):
        (self.etc / "postbag-ca/revoked.txt").write_text("")
        self.assertIn("lacks", self.authority("revoke", "gw2", code=1))
        self.assertIn("crl.pem expires", self.authority("init"))
        self.assertIn("certificate revoked", self.verdict("gw1", 1))

    def test_revoke_says_when_it_knows_no_valid_certificate(self):
        """The certificate of a replacement had another file name."""
        self.assertIn("already revoked", self.authority("revoke", "gw1"))
        self.assertIn("Revoked gw2.", self.authority("revoke", "gw2"))

    def test_revoke_names_the_date_of_the_certificate(self):
        """A restored CA does not know the board's newer certificate."""
        date = self.shell("openssl x509 -in postbag-ca/gw2.pem -noout"
                          " -startdate").strip().partition("=")[2]
        self.assertIn(date, self.authority("revoke", "gw2"))

    def test_init_without_the_key_warns_of_the_list(self):
        self.shell("rm postbag-ca/ca.key")
        self.assertIn("crl.pem expires", self.authority("init"))


class Factory(Case):
    def setUp(self):
        super().setUp()
        self.shell('mkdir mosquitto; echo "crlfile $PWD/mosquitto/crl.pem"'
                   " >mosquitto/own.conf")
        self.authority("init")
        self.index = self.etc / "postbag-ca/revoked.txt"

    def issue(self, *names):
        for name in names:
            self.assertEqual(self.authority("issue", name), "")

    def revoked(self):
        return self.shell("openssl crl -in mosquitto/crl.pem -noout -text"
                          ).count("Serial Number")

    def request(self, key="ec -pkeyopt ec_paramgen_curve:P-256"):
        self.shell(f"openssl req -new -newkey {key} -nodes -keyout own.key"
                   " -subj /O=backend/CN=backend -out own.csr"
                   " -addext basicConstraints=CA:TRUE"
                   " -addext subjectAltName=DNS:backend"
                   " -addext extendedKeyUsage=codeSigning")

    def test_broker_is_trusted_in_1970(self):
        self.issue("hub")
        self.assertIn("hub.pem: OK", self.shell(
            "openssl verify -x509_strict -attime 1 -purpose sslserver"
            " -verify_hostname hub -CAfile postbag-ca/ca.pem hub.pem"))
        self.assertNotIn("1970",
                         self.authority("revoke", "hub").split("\n")[0])

    def test_request_gives_only_its_key(self):
        self.request()
        self.assertIn("sign NAME", self.authority("issue", "own.csr", code=1))
        self.shell("openssl req -in own.csr -outform DER -out own.der")
        for name, request in ("a", "own.csr"), ("b", "own.der"):
            self.authority("sign", name, request)
            text = self.shell(f"openssl x509 -in {name}.pem -text -pubkey")
            self.assertIn(self.shell("openssl pkey -in own.key -pubout"), text)
            self.assertRegex(text, f"Subject: CN ?= ?{name}\n")
            self.assertNotRegex(text, "backend|CA:TRUE|Extended")
        self.authority("revoke", "a")
        self.assertEqual(self.revoked(), 1)

    def test_bad_request_leaves_no_certificate(self):
        self.request("rsa:1024")
        self.shell("cat own.csr own.csr >two;"
                   " openssl req -in own.csr -outform DER -out damaged")
        damaged = self.etc / "damaged"
        damaged.write_bytes(damaged.read_bytes()[:-16] + bytes(16))
        for request, cause in (
                ("own.csr", "too weak"), ("two", "several"),
                ("damaged", "Signature"), ("own.key", "not a certificate"),
                ("/dev/zero", "too large"), ("none", "cannot read")):
            self.assertIn(cause, self.authority("sign", "a", request, code=1))
        self.shell("test ! -e a.pem -a ! -e postbag-ca/issued")

    def test_list_of_names_is_revoked_whole_with_one_restart(self):
        self.issue("a", "b")
        self.assertIn("c has no", self.authority("revoke", "a", "c", code=1))
        self.assertEqual(self.index.read_text(), "")
        said = self.authority("revoke", "\ufeffa\r", "\r", "b\r", "a")
        self.assertEqual(said.count("restart mosquitto"), 1)
        self.assertEqual(self.revoked(), 2)

    def test_untidy_file_loses_no_revocation(self):
        self.issue("a", "b", "c")
        for name in "ab":
            self.authority("revoke", name)
        tidy = self.index.read_text()
        for text in (tidy.strip(), "\ufeff" + tidy.replace("\n", "\r\n\r\n"),
                     tidy.replace("\n", ""), tidy.expandtabs() * 2):
            with self.subTest(text):
                self.index.write_bytes(text.encode())
                self.shell("rm -f mosquitto/crl.pem")
                self.authority("init")
                self.assertEqual(self.revoked(), 2)
                self.index.write_bytes(text.encode())
                self.authority("revoke", "c")
                self.assertEqual(self.revoked(), 3)
        self.index.write_text(tidy[:-20])
        self.assertIn("damaged line", self.authority("init", code=1))

    def test_file_in_utf16_gets_the_advice_to_save_it_as_utf8(self):
        self.issue("a", "b")
        self.request()
        self.authority("revoke", "a")
        for file, words in ((self.etc / "own.csr", ("sign", "c", "own.csr")),
                            (self.index, ("revoke", "b"))):
            file.write_text(file.read_text(), "utf-16")
            self.assertIn("save it as UTF-8", self.authority(*words, code=1))
        self.assertEqual(self.revoked(), 1)

    def test_list_of_names_in_utf16_revokes_nothing(self):
        """The shell has dropped its zero bytes."""
        self.issue("a")
        self.assertIn("as UTF-8",
                      self.authority("revoke", b"\xff\xfea\r", code=1))

    def test_init_applies_a_newer_file_of_revocations(self):
        self.issue("a")
        self.shell("cp mosquitto/crl.pem .")
        self.authority("revoke", "a")
        self.shell("cp crl.pem mosquitto")
        self.authority("init")
        self.assertEqual(self.revoked(), 1)

    def test_name_is_in_use_until_it_is_revoked(self):
        self.issue("a")
        self.shell("rm a.*")
        self.assertIn("postbag-replace", self.authority("issue", "a"))
        self.shell("rm a.*")
        self.authority("revoke", "a")
        self.issue("a")

    def test_names_of_the_server_get_a_warning(self):
        self.shell("mkdir postbag-backend; cd postbag-backend;"
                   " touch backend2.key; echo POSTBAG_BACKEND_BROKER="
                   "mqtts://a.example,mqtts://b.example:8883 >main.env")
        for name, owner in (("backend", "worker"), ("backend2", "worker"),
                            ("a.example", "broker"), ("b.example", "broker")):
            for verb in "issue", "revoke":
                with self.subTest(name=name, verb=verb):
                    self.assertIn(f"{owner}'s name",
                                  self.authority(verb, name))

    def test_only_the_broker_is_valid_as_localhost(self):
        self.shell("mkdir mosquitto/certs; cd mosquitto/certs;"
                   " touch a.example.key 192.0.2.1.key")
        for name, flag, verdict in (("a.example", "host", "does match"),
                                    ("192.0.2.1", "ip", "does match"),
                                    ("gw1", "host", "NOT match"),
                                    ("backend", "host", "NOT match")):
            with self.subTest(name):
                self.authority("issue", name)
                check = f"openssl x509 -in {name}.pem -noout -check"
                self.assertIn("does match",
                              self.shell(f"{check}{flag} {name}"))
                self.assertIn(verdict,
                              self.shell(f"{check}host localhost || true"))

    def test_revoke_ends_with_its_outcome(self):
        self.issue("a")
        self.assertRegex(self.authority("revoke", "a"), r"Revoked a\.\n\Z")

    def test_unrecorded_certificate_is_not_handed_out(self):
        self.shell("touch postbag-ca/issued")
        self.authority("issue", "a", code=1)
        self.assertEqual(list(self.etc.glob("a.*")), [])

    def test_incomplete_authority_is_never_replaced(self):
        self.issue("a")
        self.shell("rm postbag-ca/ca.key")
        self.assertEqual(self.authority("init"), "")
        self.assertIn("CA's key", self.authority("issue", "b", code=1))
        self.shell("rm postbag-ca/ca.pem")
        self.assertIn("without its ca.pem", self.authority("init", code=1))


if __name__ == "__main__":
    unittest.main()
