# SPDX-License-Identifier: MIT
# A sanitizer would report the engine's memory, which is never freed.
# ctest if: TARGET postbag_cli AND POSTBAG_WITH_TLS AND POSTBAG_WITH_PKCS11 AND
#   POSTBAG_HAVE_ENGINE AND NOT POSTBAG_SANITIZE
"""Tests mutual TLS with a key that is generated in a SoftHSM token and cannot
leave it.

OpenSC's pkcs11-spy logs each call to the token. OpenSSL reaches a token
through an engine or a provider. Debian 12 has only an engine (libp11), so the
tests use a mock provider. To test a real provider, set POSTBAG_PKCS11_PROVIDER
to its module. The TPM tests use the emulator swtpm.
"""
import base64
import glob
import os
import subprocess

import rig
import routes

PIN = "pin;4711"
KEY = "pkcs11:token=gw;object=dev;type=private"
MODULE = "/usr/lib/softhsm/libsofthsm2.so"
ENGINES = os.path.dirname(glob.glob("/usr/lib/*/engines-3/pkcs11.so")[0])
MOCK = os.environ["POSTBAG_MOCK_PROVIDER"]
PROVIDER = os.environ.get("POSTBAG_PKCS11_PROVIDER")


def der(tag, value):
    assert len(value) < 128
    return bytes([tag, len(value)]) + value


class Case(routes.Case):
    def write(self, name, text):
        """Replaces the file `name` atomically, so that a running relay never
        reads half of it. Returns its path."""
        with open(self.path("new"), "w", encoding="utf-8") as file:
            file.write(text)
        os.chmod(self.path("new"), 0o600)
        os.rename(self.path("new"), self.path(name))
        return self.path(name)

    def write_pin(self, pin):
        self.write("pin", pin + "\n")

    def uri_file(self, uri):
        """Writes the URI to a PEM file in the format of pkcs11-provider, and
        returns the file's path."""
        body = der(0x30, der(0x1A, b"PKCS#11 Provider URI v1.0")
                   + der(0x0C, uri.encode()))
        return self.write("uri.pem", (
            "-----BEGIN PKCS#11 PROVIDER URI-----\n"
            f"{base64.encodebytes(body).decode()}"
            "-----END PKCS#11 PROVIDER URI-----\n"))

    def provider(self, module, *lines):
        """Returns the environment that activates this OpenSSL provider."""
        return {"OPENSSL_CONF": self.write("openssl.cnf", "\n".join((
            "openssl_conf = init", "[init]", "providers = providers",
            "[providers]", "default = on", "token = token", "[on]",
            "activate = 1", "[token]", f"module = {module}", "activate = 1",
            *lines, "")))}

    def wait_for_retries(self, relay, text):
        """Waits until the relay logs the error `text`, and then until three
        more connection attempts have failed with it."""
        relay.wait_err(text)
        # Detect each retry by hiding cert_file for a while. Each connection
        # attempt reads that file, so the relay then logs a different error.
        # When `text` is logged again after that, it comes from a new attempt.
        for _ in range(3):
            os.rename(self.path("device.pem"), self.path("away.pem"))
            relay.wait_err("cert_file", relay.err().count("cert_file") + 1)
            seen = relay.err().count(text)
            os.rename(self.path("away.pem"), self.path("device.pem"))
            relay.wait_err(text, seen + 1)

    def listeners_for_device(self):
        self.cert = f"cert_file = {self.path('device.pem')}"
        return self.listeners("require_certificate true",
                              f"cafile {self.path('device.pem')}")


class TokenKey(Case):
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
        return self.listeners_for_device()

    def calls(self, name):
        with open(self.path("spy"), encoding="utf-8") as file:
            return file.read().count(f": {name}\n")

    def test_relay_delivers_with_an_ec_key_that_stays_in_the_token(self):
        subscriber = self.subscriber(self.make_token())
        for scheme, *key in (
                ("ssl", f"key_file = {KEY}", f"key_password = {PIN}"),
                ("wss", f"key_file = {KEY}?pin-value=pin%3b4711")):
            log = self.assert_delivers(subscriber, *self.route(scheme),
                                       self.cert, *key, env=self.env)
            self.assertNotIn("4711", log)
        self.assertGreaterEqual(self.calls("C_Sign"), 2)
        self.assert_fails("wants a client certificate", *self.route("ssl"))

    def test_relay_connects_once_the_token_with_its_rsa_key_appears(self):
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

    def test_wrong_pin_is_tried_only_once(self):
        broker = self.make_token()
        self.write_pin("bad-4712")
        relay = self.relay(
            *self.route("ssl"), self.cert,
            f"key_file = {KEY}?pin-source=file:{self.path('pin')}",
            env=self.env)
        self.wait_for_retries(relay, "the token rejected the PIN")
        self.assertEqual(self.calls("C_Login"), 1)
        self.write_pin(PIN)
        broker.wait_err(" as gw ")
        self.assertEqual(relay.end(), 0)
        self.assertNotIn("4712", relay.err())

    def test_wrong_pin_is_tried_only_once_if_a_pem_file_names_the_key(self):
        broker = self.make_token()
        relay = self.relay(
            *self.route("ssl"), self.cert, f"key_file = {self.uri_file(KEY)}",
            "key_password = bad-4712", env=self.env)
        self.wait_for_retries(relay, "key_file: ")
        self.assertEqual(self.calls("C_Login"), 1)
        self.assertIn("rejected the PIN", relay.err())
        self.uri_file(f"{KEY}?module-name=softhsm2&pin-value=pin%3b4711")
        broker.wait_err(" as gw ")

    def test_missing_key_does_not_count_as_a_wrong_pin(self):
        broker = self.make_token()
        relay = self.relay(
            *self.route("ssl"), self.cert, f"key_password = {PIN}",
            "key_file = pkcs11:token=gw;id=%02;type=private", env=self.env)
        self.wait_for_retries(relay, "no such PKCS#11 token or key")
        self.assertNotIn("rejected", relay.err())
        self.assertNotIn(" as gw ", broker.err())

    def test_configuration_check_warns_of_a_missing_pin_file(self):
        pin = self.path("pin")
        for source in (f"?pin-source=file:{pin}", f";pin-source={pin};id=%01"):
            check = (rig.COMMAND, "relay", "--check", "--config", self.config(
                "uri = ssl://localhost", "cert_file = device.pem",
                f"key_file = {KEY}{source}"))
            self.assertIn(f"pin-source: {pin} is missing", self.tool(*check))
            self.write_pin(PIN)
            self.assertNotIn("pin-source", self.tool(*check))
            os.remove(pin)

    def test_token_errors_give_the_cause_without_revealing_the_pin(self):
        self.make_token()
        key = f"key_file = {KEY};pin-value=pin%3b4711"
        for text, env, *mqtt in (
                ("has no pkcs11 provider or engine",
                 {"OPENSSL_ENGINES": self.folder, "OPENSSL_CONF": os.devnull},
                 self.cert, key),
                ("PKCS11_MODULE_PATH",
                 {"PKCS11_MODULE_PATH": self.path("none.so"),
                  "OPENSSL_CONF": os.devnull, "OPENSSL_ENGINES": ENGINES},
                 self.cert, key),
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

    def test_openssl_engine_is_used_if_the_provider_finds_no_token(self):
        subscriber = self.subscriber(self.make_token())
        self.assert_delivers(
            subscriber, *self.route("ssl"), self.cert, f"key_file = {KEY}",
            f"key_password = {PIN}",
            env={**self.env, **self.provider(MOCK),
                 "MOCK_TOKEN_KEY": self.path("none")})


class RealProvider(TokenKey):
    """Repeats the tests of TokenKey with a real OpenSSL PKCS#11 provider and
    no OpenSSL engine. Two tests are switched off. One needs an engine. The
    other adds the token after the relay has started, which cannot work because
    a provider looks for tokens only once."""

    test_relay_connects_once_the_token_with_its_rsa_key_appears = None
    test_openssl_engine_is_used_if_the_provider_finds_no_token = None

    def make_token(self, key_type="EC:prime256v1"):
        broker = super().make_token(key_type)
        self.env.update(
            self.provider(PROVIDER, "pkcs11-module-quirks = no-deinit"),
            OPENSSL_ENGINES=self.folder,
            PKCS11_PROVIDER_MODULE=self.env["PKCS11_MODULE_PATH"])
        return broker

    def test_relay_with_an_rsa_key_reconnects_after_a_broker_restart(self):
        broker = self.make_token("rsa:2048")
        relay = self.relay(*self.route("ssl"), self.cert, f"key_file = {KEY}",
                           f"key_password = {PIN}", env=self.env)
        broker.wait_err(" as gw ")
        broker.restart()
        broker.wait_err(" as gw ", 2)
        self.assertEqual(relay.end(), 0)


class MockProvider(Case):
    def test_wrong_pin_is_tried_only_once_if_the_key_appears_late(self):
        self.certify("device")
        broker = self.listeners_for_device()
        self.write_pin("bad-4712")
        relay = self.relay(
            *self.route("ssl"), self.cert,
            f"key_file = {KEY}?pin-source={self.path('pin')}",
            env={**self.provider(MOCK), "OPENSSL_ENGINES": self.folder,
                 "MOCK_TOKEN_KEY": self.path("key"), "MOCK_TOKEN_PIN": PIN})
        relay.wait_err("no such PKCS#11 token or key")
        self.tool("openssl", "pkey", "-in", "device.key", "-outform", "DER",
                  "-out", "key")
        self.wait_for_retries(relay, "the token rejected the PIN")
        self.assertEqual(relay.err().count("mock token: login"), 1)
        self.write_pin(PIN)
        broker.wait_err(" as gw ")
        self.assertEqual(relay.end(), 0)


class TpmKey(Case):
    """Tests a key in a TPM. This case needs its own test, because a TPM
    notices a wrong password only when the key signs, not when the key is
    loaded."""

    def tpm(self, line):
        return self.tool(*line.split(), env=self.env)

    def start_tpm(self):
        """Starts swtpm and a resource manager, on a private message bus."""
        path = self.path("socket")
        tcti = "tabrmd:bus_type=session"
        self.env = {"TPM2TOOLS_TCTI": tcti, "TPM2OPENSSL_TCTI": tcti,
                    "DBUS_SESSION_BUS_ADDRESS": f"unix:path={path}.bus"}

        def start(line):
            words = line.split()
            self.keep(rig.Process(self.folder, words[0], words, self.env))
        start(f"swtpm socket --tpm2 --tpmstate dir={self.folder}"
              f" --server type=unixio,path={path}"
              f" --ctrl type=unixio,path={path}.ctrl"
              " --flags not-need-init,startup-clear")
        start(f"dbus-daemon --session --address=unix:path={path}.bus")
        rig.wait_for(lambda: len(glob.glob(path + "*")) == 3, "the sockets")
        start(f"tpm2-abrmd --session --allow-root --tcti=swtpm:path={path}")
        rig.wait_for(lambda: subprocess.run(
            ["tpm2_getcap", "algorithms"], env={**os.environ, **self.env},
            capture_output=True, check=False).returncode == 0, "the TPM")

    def test_wrong_tpm_key_password_is_tried_only_once(self):
        self.start_tpm()
        self.tpm("tpm2_dictionarylockout -s -n 32 -t 7200 -l 7200")
        self.tpm("tpm2_createprimary -G ecc -c parent")
        self.tpm("tpm2_evictcontrol -c parent 0x81000001")
        tpm2 = "-provider tpm2 -provider default"
        self.tpm(f"openssl genpkey {tpm2} -algorithm EC -pkeyopt group:P-256"
                 " -pkeyopt parent:0x81000001 -pkeyopt user-auth:right"
                 " -out device.key")
        self.tpm(f"openssl req {tpm2} -x509 -key device.key -passin pass:right"
                 " -subj /CN=device -out device.pem")
        os.chmod(self.path("device.key"), 0o600)
        broker = self.listeners_for_device()
        mqtt = (*self.route("ssl"), self.cert,
                f"key_file = {self.path('device.key')}")
        env = {**self.env, **self.provider(
            "tpm2.so", "[init]", "alg_section = algorithms", "[algorithms]",
            "default_properties = ?provider=tpm2")}
        relay = self.relay(*mqtt, "key_password = wrong", env=env)
        self.wait_for_retries(relay, "cannot sign with key_password")
        self.assertEqual(relay.end(), 0)
        self.assertIn("LOCKOUT_COUNTER: 0x1\n",
                      self.tpm("tpm2_getcap properties-variable"))
        self.relay(*mqtt, "key_password = right", env=env)
        broker.wait_err(" as gw ")


if __name__ == "__main__":
    if not PROVIDER:
        del RealProvider
    rig.need("mosquitto", "openssl", "softhsm2-util", "pkcs11-tool", "swtpm",
             "tpm2_getcap", "tpm2-abrmd", "dbus-daemon")
    rig.main()
