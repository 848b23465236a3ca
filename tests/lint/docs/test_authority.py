# SPDX-License-Identifier: MIT
"""postbag-ca takes over a CA that was made by hand, as the guides of 0.7.0
did. Its /etc is a folder of the test, and `systemctl` and `id` are mocks."""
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


class MadeByHand(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.etc = Path(folder.name)
        self.shell(BY_HAND)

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


if __name__ == "__main__":
    unittest.main()
