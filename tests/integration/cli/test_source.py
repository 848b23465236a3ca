# SPDX-License-Identifier: MIT
"""Tests the `source` with which a relay sends if its file sets none."""
import unittest

from harness import OK, RelayCase

import mqtt5

OLD = "/gateways/postbag"
MAIN = "/gateways/gw-main"
# This line stands for the default of release 0.11.0.
AS_0_11 = f"source = {OLD}\n"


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

    def test_source_is_always_a_uri_reference(self):
        for name, encoded in (
                ("gateway #12", "gateway%20%2312"), ("zürich", "z%C3%BCrich"),
                ("{a}", "%7Ba%7D"), ("a|b", "a%7Cb"), ("5%", "5%25"),
                ("a#b#c", "a%23b%23c"), ("|" * 81 + "ab", "%7C" * 81 + "ab"),
                ("|" * 82, "postbag")):
            self.put("t/a", "x")
            self.assertEqual(self.send("-c", self.named(name)),
                             {("x", f"/gateways/{encoded}")})
        for name in "a%20b", "gw#12", "00:1a@b?c":
            self.put("t/a", "x")
            self.assertEqual(self.send("-c", self.named(name)),
                             {("x", f"/gateways/{name}")})

    def named(self, client_id):
        return self.write("named.ini", (
            f"[postbag]\ndb = {self.db}\nrun_dir = none\n[mqtt]\n"
            f'uri = {self.mosquitto.uri()}\nclient_id = "{client_id}"\n'))

    def send_to(self, dest, line=""):
        """Runs the destination's relay, whose client id is gw-DEST."""
        return self.send("-c", self.config(
            self.port, f"gw-{dest}",
            f"[postbag]\ndest = {dest}\nkeep_rows = 9\n{line}"))

    def store_source(self, dest):
        """With nothing to send, `--once` may end before it has the lease."""
        self.put("t/a", "first")
        self.send_to(dest)

    def test_destinations_share_a_source_whichever_starts_first(self):
        for order in ("main", "other"), ("other", "main"):
            self.db = self.path(f"{order[0]}-first.db")
            self.init()
            self.ok("dest", "add", self.db, "other")
            for payload in "x", "y":
                self.put("t/a", payload)
                for dest in order:
                    self.assertEqual(self.send_to(dest), {(payload, OLD)})

    def test_added_destination_repeats_the_sources_of_the_first(self):
        self.put("t/a", "1")
        self.send_to("main", AS_0_11)
        self.put("t/a", "2")
        self.send_to("main")
        self.ok("dest", "add", self.db, "other", "--from", "oldest")
        self.put("t/a", "3")
        self.assertEqual(self.send_to("other"),
                         {("1", OLD), ("2", MAIN), ("3", MAIN)})
        self.assertEqual(self.send_to("main"), {("3", MAIN)})

    def test_destinations_agree_while_one_relay_is_of_the_old_release(self):
        self.ok("dest", "add", self.db, "other")
        for n, lines in enumerate(((AS_0_11, AS_0_11), ("", AS_0_11), ("", ""),
                                   (AS_0_11, ""), (AS_0_11, AS_0_11))):
            self.put("t/a", str(n))
            for dest, line in zip(("main", "other"), lines):
                self.assertEqual(self.send_to(dest, line), {(str(n), OLD)})

    def test_destination_follows_a_relay_that_fell_back(self):
        self.store_source("main")
        self.ok("dest", "add", self.db, "other")
        self.put("t/a", "1")
        self.assertEqual(self.send_to("main") | self.send_to("other"),
                         {("1", MAIN)})
        self.put("t/a", "2")
        self.assertEqual(self.send_to("main", AS_0_11) | self.send_to("other"),
                         {("2", OLD)})
        self.ok("replay", self.db, "--dest", "other", "--from", "2")
        self.assertEqual(self.send_to("other"), {("1", MAIN), ("2", OLD)})

    def test_backlog_keeps_the_source_of_a_removed_destination(self):
        self.store_source("main")
        self.ok("dest", "add", self.db, "other")
        self.store_source("other")
        self.send_to("main")
        self.put("t/a", "1")
        self.assertEqual(self.send_to("main"), {("1", MAIN)})
        self.ok("dest", "remove", self.db, "main", "--yes")
        self.put("t/a", "2")
        self.assertEqual(self.send_to("other"),
                         {("1", MAIN), ("2", "/gateways/gw-other")})

    def test_source_that_is_set_concerns_only_its_own_destination(self):
        self.put("t/a", "1")
        self.send_to("main", AS_0_11)
        self.put("t/a", "2")
        self.send_to("main")
        self.ok("dest", "add", self.db, "a", "--from", "oldest")
        self.put("t/a", "3")
        self.assertEqual(self.send_to("a", "source = /a\n"),
                         {(payload, "/a") for payload in "123"})
        self.assertEqual(self.send_to("main"), {("3", MAIN)})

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
