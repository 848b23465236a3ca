# SPDX-License-Identifier: MIT
"""Mutual TLS with a key that is generated in SoftHSM and cannot leave it.

OpenSC's pkcs11-spy sits in front of the token and logs each call.
"""
import glob
import os

import rig
import routes

PIN = "pin;4711"
KEY = "pkcs11:token=gw;object=dev;type=private"
MODULE = "/usr/lib/softhsm/libsofthsm2.so"


class TokenKey(routes.Case):
    def make_token(self, key_type="EC:prime256v1"):
        os.mkdir(self.path("tokens"))
        with open(self.path("softhsm.conf"), "w", encoding="utf-8") as file:
            print("directories.tokendir =", self.path("tokens"), file=file)
        env = {"SOFTHSM2_CONF": self.path("softhsm.conf"),
               "PKCS11_MODULE_PATH": MODULE}
        self.tool("softhsm2-util", "--init-token", "--free", "--label", "gw",
                  "--pin", PIN, "--so-pin", "officer", env=env)
        said = self.tool(
            "pkcs11-tool", "--module", MODULE, "--token-label", "gw", "--pin",
            PIN, "--keypairgen", "--key-type", key_type, "--label", "dev",
            "--id", "01", env=env)
        self.assertIn("never extractable", said)
        self.tool("openssl", "req", "-x509", "-engine", "pkcs11", "-keyform",
                  "engine", "-key", KEY, "-passin", f"pass:{PIN}", "-subj",
                  "/CN=device", "-out", "device.pem", env=env)
        self.env = {
            **env, "PKCS11SPY": MODULE, "PKCS11SPY_OUTPUT": self.path("spy"),
            "PKCS11_MODULE_PATH": glob.glob("/usr/lib/*/pkcs11-spy.so")[0]}
        self.cert = f"cert_file = {self.path('device.pem')}"
        return self.listeners("require_certificate true",
                              f"cafile {self.path('device.pem')}")

    def calls(self, name):
        with open(self.path("spy"), encoding="utf-8") as file:
            return file.read().count(f": {name}\n")

    def write_pin(self, pin):
        with open(self.path("pin.new"), "w", encoding="utf-8") as file:
            print(pin, file=file)
        os.rename(self.path("pin.new"), self.path("pin"))

    def test_ec_key_signs_in_the_token(self):
        subscriber = self.subscriber(self.make_token())
        for scheme, *key in (
                ("ssl", f"key_file = {KEY}", f"key_password = {PIN}"),
                ("wss", f"key_file = {KEY}?pin-value=pin%3b4711")):
            log = self.assert_delivers(subscriber, *self.route(scheme),
                                       self.cert, *key, env=self.env)
            self.assertNotIn("4711", log)
        self.assertGreaterEqual(self.calls("C_Sign"), 2)
        self.assert_fails("wants a client certificate", *self.route("ssl"))

    def test_rsa_key_in_a_token_that_comes_late_and_reconnects(self):
        broker = self.make_token("rsa:2048")
        os.rename(self.path("tokens"), self.path("away"))
        os.mkdir(self.path("tokens"))
        relay = self.relay(*self.route("ssl"), self.cert, f"key_file = {KEY}",
                           f"key_password = {PIN}", env=self.env)
        relay.wait_err("no such PKCS#11 token or key")
        os.rename(self.path("away"), self.path("tokens"))
        broker.wait_err(" as gw ")
        broker.restart()
        broker.wait_err(" as gw ", 2)
        self.assertEqual(relay.end(), 0)

    def test_wrong_pin_is_presented_once(self):
        broker = self.make_token()
        self.write_pin("bad-4712")
        relay = self.relay(
            *self.route("ssl"), self.cert,
            f"key_file = {KEY}?pin-source=file:{self.path('pin')}",
            env=self.env)
        relay.wait_err("the token rejected the PIN")
        for _ in range(3):  # each attempt reads the PIN's file
            os.remove(self.path("pin"))
            seen = relay.err().count("pin-source")
            relay.wait_err("pin-source", seen + 1)
            seen = relay.err().count("rejected the PIN")
            self.write_pin("bad-4712")
            relay.wait_err("rejected the PIN", seen + 1)
        self.assertEqual(self.calls("C_Login"), 1)
        self.write_pin(PIN)
        broker.wait_err(" as gw ")
        self.assertEqual(relay.end(), 0)
        self.assertNotIn("4712", relay.err())

    def test_check_warns_of_a_missing_pin_file(self):
        pin = self.path("pin")
        for source in (f"?pin-source=file:{pin}", f";pin-source={pin};id=%01"):
            check = (rig.COMMAND, "relay", "--check", "--config", self.config(
                "uri = ssl://localhost", "cert_file = device.pem",
                f"key_file = {KEY}{source}"))
            self.assertIn(f"pin-source: {pin} is missing", self.tool(*check))
            self.write_pin(PIN)
            self.assertNotIn("pin-source", self.tool(*check))
            os.remove(pin)

    def test_errors_name_the_cause_and_not_the_pin(self):
        self.make_token()
        key = f"key_file = {KEY};pin-value=pin%3b4711"
        for text, env, *mqtt in (
                ("cannot load its pkcs11 engine",
                 {"OPENSSL_ENGINES": self.folder}, self.cert, key),
                ("PKCS11_MODULE_PATH",
                 {"PKCS11_MODULE_PATH": self.path("none.so")}, self.cert, key),
                ("no such PKCS#11 token or key", {}, self.cert,
                 key.replace("=dev", "=other")),
                ("PIN (none is set)", {}, self.cert, f"key_file = {KEY}"),
                ("not that of the certificate", {}, f"cert_file = {self.ca}",
                 key)):
            said = self.assert_fails(text, *self.route("ssl"), *mqtt,
                                     env={**self.env, **env})
            said += self.tool(rig.COMMAND, "relay", "--check", "--config",
                              self.path("relay.ini"))
            self.assertNotIn("b4711", said)
            self.assertNotIn(PIN, said)


if __name__ == "__main__":
    rig.need("mosquitto", "openssl", "softhsm2-util", "pkcs11-tool")
    rig.main()
