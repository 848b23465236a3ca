# SPDX-License-Identifier: MIT
"""Tests the `source` with which a relay sends if its file sets none."""
import unittest

from harness import OK, RelayCase

import mqtt5


class DefaultSource(RelayCase):
    def setUp(self):
        super().setUp()
        self.mosquitto = self.broker()
        self.port = self.mosquitto.port
        self.seen = []
        self.reader = mqtt5.Client(self.port, "reader", "t/+",
                                   self.seen.append)
        self.addCleanup(self.reader.close)

    def sent(self):
        """Returns the payloads and sources received since the last call."""
        self.reader.barrier()
        pairs = {(m.payload, m.properties["source"]) for m in self.seen}
        self.seen.clear()
        return pairs

    def send(self, *words):
        result = self.run_cli("relay", "--once", *words)
        self.assertEqual(result.returncode, OK, result.err)
        return self.sent()

    def test_source_names_the_client_id(self):
        self.put("t/a", "x")
        self.assertEqual(self.send("-c", self.config(self.port, "gw7")),
                         {("x", "/gateways/gw7")})

    def test_relay_without_a_usable_client_id_still_sends(self):
        self.put("t/a", "x")
        self.assertEqual(self.send(self.db, "--uri", self.mosquitto.uri()),
                         {("x", "/gateways/postbag")})
        for size, name in (245, "n" * 245), (246, "postbag"):
            self.put("t/a", "y")
            ini = self.write("long.ini", (
                f"[postbag]\ndb = {self.db}\nrun_dir = none\n[mqtt]\n"
                f"uri = {self.mosquitto.uri()}\nclient_id = {'n' * size}\n"))
            self.assertEqual(self.send("-c", ini),
                             {("y", f"/gateways/{name}")})

    def test_each_destination_has_the_source_of_its_own_relay(self):
        self.ok("dest", "add", self.db, "other")
        self.put("t/a", "x")
        for name, dest in ("a", "main"), ("b", "other"):
            ini = self.config(self.port, name, f"[postbag]\ndest = {dest}\n")
            self.assertEqual(self.send("-c", ini),
                             {("x", f"/gateways/{name}")})

    def test_each_database_of_a_pattern_has_its_own_source(self):
        for name in "a", "b":
            self.db = self.path(f"{name}.box")
            self.init()
            self.put("t/a", name)
        self.db = self.path("*.box")
        self.assertEqual(self.send("-c", self.config(self.port, "gw-%n")),
                         {("a", "/gateways/gw-a"), ("b", "/gateways/gw-b")})

    def test_repeat_keeps_its_source_through_an_upgrade_and_a_fallback(self):
        """The line `source` stands for the default of release 0.11.0."""
        old = "source = /gateways/postbag\n"
        wanted = set()
        for payload, line, source in (("1", old, "/gateways/postbag"),
                                      ("2", "", "/gateways/gw"),
                                      ("3", old, "/gateways/postbag")):
            self.put("t/a", payload)
            wanted.add((payload, source))
            ini = self.config(self.port,
                              more=f"[postbag]\nkeep_rows = 9\n{line}")
            self.assertEqual(self.send("-c", ini), {(payload, source)})
            self.ok("replay", self.db, "--from", "1")
            self.assertEqual(self.send("-c", ini), wanted)


if __name__ == "__main__":
    unittest.main()
