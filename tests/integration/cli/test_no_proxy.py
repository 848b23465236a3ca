# SPDX-License-Identifier: MIT
"""Tests that the `postbag` command connects directly to a broker if the
environment, such as no_proxy, exempts that broker from the HTTP proxy."""
import os
import unittest

from harness import OK, USAGE, RelayCase


class NoProxy(RelayCase):
    def run_with(self, *args, **variables):
        return self.run_cli(*args, env={
            "http_proxy": f"http://127.0.0.1:{self.nowhere()}",
            "PAHO_C_CLIENT_USE_HTTP_PROXY": "TRUE", **variables})

    def relay_to(self, uri, **variables):
        config = self.write("uri.ini", f"""[postbag]
db = {self.db}
run_dir = none
[mqtt]
uri = {uri}
""", 0o600)
        return self.run_with("relay", "--once", "-c", config, **variables)

    def test_broker_listed_in_no_proxy_is_reached_directly(self):
        port = self.broker().port
        cases = (("127.0.0.1", {"no_proxy": "example.org, 127.0.0.1"}),
                 ("127.0.0.1", {"no_proxy": "127.0.0.0/8"}),
                 ("127.0.0.1", {"no_proxy": "*"}),
                 ("127.0.0.1", {"http_proxy": ""}),
                 ("127.0.0.1", {"no_proxy": "", "NO_PROXY": "127.0.0.1"}),
                 ("localhost", {"no_proxy": "localhost."}),
                 ("localhost", {"no_proxy": ".LOCALHOST"}))
        for host, variables in cases:
            self.put("t", "x")
            result = self.relay_to(f"tcp://{host}:{port}", **variables)
            self.assertEqual(result.returncode, OK, result.err)
        self.assertEqual(self.status()["delivered"], len(cases))
        result = self.run_with("doctor", self.db, "-c", self.config(port),
                               no_proxy="127.0.0.1")
        self.assertIn("broker of main: MQTT 5", result.out)

    def test_host_name_with_a_trailing_dot_matches_the_no_proxy_list(self):
        config = self.write("dot.ini", f"[postbag]\ndb = {self.db}\n"
                            "[mqtt]\nuri = tcp://a.example.org.\n", 0o600)
        for no_proxy, code in (("example.org", OK), (".", USAGE)):
            result = self.run_with("relay", "--check", "-c", config,
                                   no_proxy=no_proxy)
            self.assertEqual(result.returncode, code, result.err)

    def test_relay_fails_with_advice_if_no_proxy_list_omits_the_broker(self):
        port = self.nowhere()
        for uri, no_proxy in (
                (f"tcp://127.0.0.1:{port}", "0.0.1,127.0.0.2/31,127.0.0.1/"),
                (f"tcp://localhost:{port}", "host"),
                (f"tcp://[::1]:{port}", "::2/127"),
                (f"tcp://localhost:{port},tcp://[::1]:{port}", "localhost")):
            result = self.relay_to(uri, no_proxy=no_proxy)
            self.assertEqual(result.returncode, USAGE, result.err)
            self.assertIn("unset", result.err)

    def test_setup_writes_its_file_and_never_connects_past_the_proxy(self):
        broker = self.broker("allow_anonymous true", "log_type all")
        proxy = f"http://me:secret@127.0.0.1:{self.nowhere()}"
        for number, (scheme, *flags) in enumerate((
                ["tcp"], ["ssl"], ["ssl", "--offline"])):
            ini = self.path(f"{number}.ini")
            words = ("setup", f"{scheme}://127.0.0.1:{broker.port}", "--name",
                     "a", "--db", self.db, "--config", ini, *flags)
            environment = {"https_proxy": proxy, "no_proxy": "example.org"}
            result = self.run_with(*words, **environment)
            self.assertEqual(result.returncode, USAGE, result.err)
            self.assertIn("cannot test for a back end", result.err)
            result = self.run_with(*words, "--remote", **environment)
            self.assertEqual(result.returncode, OK, result.err)
            self.assertIn("broker: not tested", result.out)
            self.assertIn("proxy = http://", result.out)
            self.assertNotIn("secret", result.out + result.err)
            with open(ini, "a", encoding="utf-8") as file:
                file.write(f"[mqtt]\nproxy = {proxy}\n")
            os.chmod(ini, 0o600)
            result = self.run_with("relay", "--check", "-c", ini,
                                   https_proxy=proxy)
            self.assertEqual(result.returncode, OK, result.err)
        self.assertNotIn("New client", broker.err())

    def test_setup_tests_a_broker_that_no_proxy_lists(self):
        result = self.run_with(
            "setup", self.broker().uri(), "--name", "a", "--db", self.db,
            "--no-receipts", "--config", self.path("a.ini"),
            no_proxy="127.0.0.1")
        self.assertEqual(result.returncode, OK, result.err)
        self.assertNotRegex(result.out, "broker: not tested|proxy =")

    def test_doctor_reports_the_version_and_build_option_of_paho(self):
        report = self.json("doctor", self.db)
        self.assertRegex(report["paho"], r"^1\.\d+\.\d+")
        text = self.ok("doctor", self.db)
        self.assertIn("Paho " + report["paho"], text)
        self.assertEqual("PAHO_HIGH_PERFORMANCE" in text,
                         report["paho_high_performance"])


if __name__ == "__main__":
    unittest.main()
