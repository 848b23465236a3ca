#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Each configuration in docs/brokers.md and docs/clouds.md delivers a message
to a mosquitto that stands in for the broker.  Only paths, hosts and ports are
changed."""
import math
import os
import re
import subprocess
import unittest

import harness
import pages

PAGE = pages.read(pages.BROKERS) + pages.read("docs/clouds.md")
DEFAULT_PUT = "postbag put gateway.db gw/gw1/evt/door -m open"


def of(heading):
    return pages.section(PAGE, heading)


def inis_of(heading):
    """The section's configurations, and the examples that it starts from.
    Those lose their consumers, which cli/test_clouds.py tests."""
    return pages.blocks(of(heading), "ini") + [
        re.sub(r"(?m)^run_dir = .*\n", "",
               pages.read(path).partition("[consumer ")[0])
        for path in re.findall(r"\]\(\.\./(\S+\.ini)\)", of(heading))]


def rules_of(source, name):
    """{rule: value} from the initializer of a profile."""
    source = re.sub(r"/\*.*?\*/", "", source, flags=re.DOTALL)
    entry, = re.findall(rf'\.name = "{name}",(.*?)\}}', source, re.DOTALL)
    rules = re.findall(r'\.(\w+) =\s+("[^"]*"|\d[\d *]*)', entry)
    return {rule: value.strip('"') if value.startswith('"') else
            str(math.prod(map(int, value.split("*"))))
            for rule, value in rules}


class Brokers(harness.CliTest):
    """A case for each section is added below, by the name of its heading."""

    def setUp(self):
        super().setUp()
        self.db = self.path("gateway.db")
        for request in (
                ("ca.key", "/CN=ca", "-out", self.path("ca.pem"), "-x509"),
                ("server.key", "/CN=localhost", "-out", self.path("csr"))):
            self.openssl("req", "-newkey", "ec", "-pkeyopt",
                         "ec_paramgen_curve:prime256v1", "-nodes", "-keyout",
                         self.path(request[0]), "-subj", *request[1:])
        self.write("san", "subjectAltName=DNS:localhost")
        self.openssl("x509", "-req", "-in", self.path("csr"), "-CA",
                     self.path("ca.pem"), "-CAkey", self.path("ca.key"),
                     "-CAcreateserial", "-days", "2", "-extfile",
                     self.path("san"), "-out", self.path("server.pem"))
        self.write("password", "secret\n", 0o600)

    def openssl(self, *words):
        subprocess.run(["openssl", *words], check=True, capture_output=True)

    def broker(self, *lines):
        broker = harness.Broker(self.folder, *lines)
        self.addCleanup(broker.stop)
        return broker

    def stand_in(self, ini):
        """Takes whatever user there is."""
        lines = ["allow_anonymous true"]
        if "ssl://" in pages.value_of(ini, "uri"):
            lines += [f"certfile {self.path('server.pem')}",
                      f"keyfile {self.path('server.key')}"]
        return self.broker(*lines)

    def at(self, ini, broker):
        """The page's configuration on this machine."""
        files = {"cert_file": "server.pem", "key_file": "server.key",
                 "ca_file": "ca.pem", "password_file": "password"}
        there = {key: self.path(name) for key, name in files.items()
                 if pages.value_of(ini, key)}
        uri = re.sub("://[^,]*", f"://localhost:{broker.port}",
                     pages.value_of(ini, "uri"))
        ini = pages.edited(ini, db=f"{self.db}\nrun_dir = {self.run_dir}",
                           uri=uri, **there)
        if uri.startswith("ssl") and not pages.value_of(ini, "ca_file"):
            ini += f"ca_file = {self.path('ca.pem')}\n"
        return self.write("relay.ini", ini, 0o600)

    def once(self, broker, ini):
        done = self.run_cli("relay", "--once", "--config",
                            self.at(ini, broker))
        self.assertEqual(done.returncode, harness.OK, done.err)

    def put_all(self, heading):
        """Runs the section's puts and returns their number."""
        command, = pages.blocks(of(heading), "sh") or [DEFAULT_PUT]
        path = os.path.dirname(harness.POSTBAG) + ":" + os.environ["PATH"]
        subprocess.run(["sh", "-ec", command], check=True, cwd=self.folder,
                       env={**os.environ, "PATH": path},
                       stdout=subprocess.DEVNULL)
        return command.count("postbag put")

    def delivers(self, heading, broker, ini):
        self.init()
        put = self.put_all(heading)
        self.once(broker, ini)
        self.assertGreater(put, 0)
        status = self.status()
        self.assertEqual((status["delivered"], status["pending"]), (put, 0))
        self.assertEqual(status["profile"] or "any",
                         pages.value_of(ini, "profile") or "any")

    def section(self, heading):
        ini, = inis_of(heading)
        self.delivers(heading, self.stand_in(ini), ini)

    def test_mosquitto_with_both_files_of_the_page_delivers(self):
        """Its own configuration, too: users, TLS, persistence."""
        heading = "## Mosquitto"
        ini, = pages.blocks(of(heading), "ini")
        conf, = pages.blocks(of(heading), "conf")
        users = self.path("passwords")
        subprocess.run(["mosquitto_passwd", "-b", "-c", users,
                        pages.value_of(ini, "username"), "secret"],
                       check=True, capture_output=True)
        lines = re.sub(r"^listener .*\n", "", conf)
        for there, here in (("/etc/mosquitto/", self.folder + "/"),
                            ("/var/lib/mosquitto/", self.folder + "/")):
            self.assertIn(there, lines)
            lines = lines.replace(there, here)
        self.delivers(heading, self.broker(*lines.splitlines()), ini)

    def test_example_of_the_configuration_page_delivers(self):
        ini = pages.blocks(pages.read("docs/configuration.md"), "ini")[0]
        self.init()
        self.put("gw/gw1/evt/door", "open")
        self.once(self.stand_in(ini), ini)
        self.assertEqual(self.status()["delivered"], 1)

    def test_profile_table_matches_the_source(self):
        source = pages.product_source()
        head, *rows = pages.table(PAGE, "Rule")
        self.assertGreater(len(head), 4)
        for column, name in enumerate(head[1:], 1):
            documented = {row[0].strip("`"): row[column].strip("`")
                          for row in rows if row[column]}
            self.assertEqual(documented, rules_of(source, name.strip("`")))

    def test_a_key_that_there_is_not_is_found(self):
        """The control: a page with a slip in it does not pass."""
        heading = "## AWS IoT Core"
        ini, = inis_of(heading)
        broker = self.stand_in(ini)
        for right, wrong in (("cert_file", "cert_fil"),
                             ("profile = aws", "profile = aws\nwindow = 200"),
                             ("bulk_rate = 88", "bulk_rate = eighty")):
            slip = ini.replace(right, wrong)
            self.assertNotEqual(slip, ini)
            done = self.run_cli("relay", "--once", "--config",
                                self.at(slip, broker))
            self.assertEqual(done.returncode, harness.USAGE, done.err)


def add_sections():
    for heading in filter(inis_of, re.findall("(?m)^## .*$", PAGE)):
        name = re.sub(r"\W+", "_", heading[3:].lower())
        setattr(Brokers, f"test_section_{name}",
                lambda self, heading=heading: self.section(heading))


add_sections()

if __name__ == "__main__":
    unittest.main(verbosity=2)
