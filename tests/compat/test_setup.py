# SPDX-License-Identifier: MIT
"""Tests that today's relay still understands the configuration files that
`postbag setup` wrote in an earlier release.

Release 0.5.0 wrote these files, and read each of them without a warning:

- setup.ini is for the device gw1, whose back end answered during the setup.
  Its database is setup.db.
- setup-fleet.ini was written with --offline --name '${device}'.
- setup-metered.ini was written with those flags, --metered and --receipts.

Release 0.6.0 wrote the same files, whose names end in -060. It also wrote
setup-certificate.ini, with --name '${certificate}' and --mqtt-version 3.1.1.

Release 0.7.0 wrote setup-remote.ini, with --remote. Those of later releases
end in their numbers, such as -080.

Release 0.11.0 wrote all of these. With --offline, it also wrote
setup-offline-0110.ini, and with --receipts, setup-receipts-0110.ini.

Release 0.12.0 wrote the same files, except setup.ini, since --remote is its
default. It wrote setup-fleet.ini and setup-offline.ini with --no-receipts, and
setup-certificate.ini with --remote. So did release 0.13.0.

The tests change only paths, addresses, two long delays, and the times for
which command ids and messages are kept.
"""
import json
import os
import re
import subprocess
from pathlib import Path

import release
import rig
import test_cli
import test_receipts
import wire

MACHINE_ID = Path("/etc/machine-id")
DATABASE = "/var/lib/postbag/gateway.db"
# Matches a warning or error in the relay's log, except the two that the old
# release also logs: a lost session and a new database.
NEW_WARNING = re.compile(
    "^<[0-4]>(?!.*reports no session|created a new database).*", re.MULTILINE)
META = "SELECT value FROM outbox_meta WHERE key = ?"


class Case(test_receipts.Case, test_cli.Case):
    suffix = ""  # selects the release

    def released(self, name):
        """Returns the name that the file `name` has in this release."""
        return name.replace(".", self.suffix + ".")

    def install(self, name, *changes):
        """Writes the released configuration file `name` to gw.ini, with this
        test's paths. Each item of `changes` is a pair: a pattern that matches
        one line, and the replacement for that line."""
        path, = release.files(self.released(name))
        text = path.read_text("utf-8").replace(DATABASE, self.db_path).replace(
            "[postbag]\n", f"[postbag]\nrun_dir = {self.folder}/run\n")
        for pattern, replacement in changes:
            text, count = re.subn(f"(?m)^{pattern}$", replacement, text)
            self.assertEqual(count, 1, pattern)
        Path(self.folder, "run").mkdir(exist_ok=True)
        self.ini = Path(self.folder, "gw.ini")
        self.ini.write_text(text, "utf-8")

    def assert_read_without_a_warning(self):
        done = self.postbag("relay", "--check", "--config", "gw.ini")
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def start(self, name, device, *changes):
        """Starts a relay with the released configuration file `name`. Returns
        the relay and its first health message."""
        self.install(name, ("uri = .*", f"uri = {self.mosquitto.uri('mqtt')}"),
                     ("start_jitter_ms = 5s", "start_jitter_ms = 1"),
                     ("ack_delay_ms = 10s", "ack_delay_ms = 10"), *changes)
        health = self.subscriber(self.mosquitto, name="health",
                                 topic=f"gw/{device}/health")
        relay = self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", "--config", self.ini]))
        relay.wait_err("subscribed")
        log = self.mosquitto.err()
        self.assertEqual(re.findall(rf" as ({device}\S*) (\(.*)\)", log),
                         [(device, "(p5, c0, k230")])
        self.assertIn(f"{device} 1 gw/{device}/cmd/#\n", log)
        return relay, json.loads(rig.wait_for(health.payloads, "a report")[0])

    def end(self, relay):
        self.assertEqual(relay.end(), 0, relay.err())
        self.assertEqual(NEW_WARNING.findall(relay.err()), [])


class Device(Case):
    def setUp(self):
        super().setUp()
        self.copy(self.released("setup.db"))
        self.pass_for_original()

    def test_config_written_by_an_earlier_setup_causes_no_warning(self):
        self.install("setup.ini")
        self.assert_read_without_a_warning()

    def test_relay_drains_a_released_database_and_keeps_its_options(self):
        self.mosquitto = self.broker()
        self.start_consumer(self.mosquitto)
        sent = self.subscriber(self.mosquitto, topic="gw/gw1/t",
                               login=("-t", "gw/gw1/res/#"))
        db = self.database()
        # The test repeats a finished command from the recorded database. That
        # command's date is fixed, so its id would expire one day. Keep ids for
        # ten years, so that the relay still recognizes the repeat.
        relay, health = self.start("setup.ini", "gw1", (
            "reply_dead = 1", "reply_dead = 1\ninbox_keep_s = 315360000"))
        self.assert_kept(release.lines("json-keys-health-receipts.txt"),
                         test_cli.json_keys(health))
        for name in ("done", "due", "dead", "new"):
            self.publish(self.mosquitto, f"gw/gw1/cmd/{name}", name, "-D",
                         "publish", "user-property", "id", name, "-D",
                         "publish", "response-topic", f"gw/gw1/res/{name}")
        inbox = "SELECT CAST(id AS TEXT), state FROM inbox ORDER BY arrival"
        rig.wait_for(lambda: ("new", "due") in db.rows(inbox), "a command")
        self.assertEqual(db.rows(inbox), [("done", "done"), ("due", "due"),
                                          ("dead", "dead"), ("new", "due")])
        self.end(relay)

        self.ok("inbox done", "2", "-m", "answer", "--reply-topics", "gw/#")
        done = self.postbag("relay", "--once", "--config", "gw.ini")
        self.assertEqual(done.returncode, 0, done.stderr)
        status = self.status()
        self.assertEqual([status[count] for count in (
            "pending", "unconfirmed", "held", "dead", "dropped")], 5 * [0])
        self.assertEqual(
            {(one.payload, one.property("source")) for one in sent.messages()
             if one.topic in ("gw/gw1/t", "gw/gw1/res/due")},
            {(payload, "/gateways/gw1") for payload in (
                "unconfirmed 1", "unconfirmed 2", "pending 1", "pending 2",
                "answer")})
        self.assert_same_options(db)

    def assert_same_options(self, db):
        before = dict(release.frozen(self.released("setup.db"),
                                     "SELECT * FROM outbox_meta"))
        for key in ("max_bytes", "max_rows", "overflow", "consumers/main",
                    "reply-priority/main", "session/main/0", "stream"):
            self.assertEqual(db.value(META, key), before[key], key)
        receipts = json.loads(before["receipts/main"])
        del receipts["epoch"]
        self.assertLessEqual(
            receipts.items(),
            json.loads(db.value(META, "receipts/main")).items())
        self.assertEqual(db.value("SELECT max_bytes FROM inbox_sum"), 64 << 20)
        self.assertEqual(db.value("PRAGMA page_size"), 1024)

    def test_end_to_end_check_still_prints_its_released_json_keys(self):
        broker = self.broker()
        self.start_consumer(broker)
        self.install("setup.ini", ("uri = .*", f"uri = {broker.uri()}"))
        for line, keys in test_cli.groups("json-keys-setup.txt").items():
            done = self.command_line(line)
            self.assert_kept(keys, test_cli.json_keys(json.loads(done.stdout)))


class Fleet(Case):
    def test_fleet_configs_of_past_releases_cause_no_warning(self):
        if not (MACHINE_ID.exists() and MACHINE_ID.read_bytes().strip()):
            self.skipTest("this machine has no id")
        self.ok("init")
        for name in ("setup-fleet.ini", "setup-metered.ini"):
            with self.subTest(name):
                self.install(name)
                self.assert_read_without_a_warning()

    def start_device(self, name):
        """Starts a relay with the released configuration file `name`. A
        container may have no machine id, so the test makes the relay read the
        device name from another file."""
        serial = Path(self.folder, "serial")
        serial.write_text("gw7\n", "utf-8")
        self.mosquitto = self.broker()
        self.sent = self.subscriber(self.mosquitto, topic="gw/gw7/t",
                                    kind=wire.Publish)
        relay, _ = self.start(
            name, "gw7", ("device = machine-id", f"device = file:{serial}"))
        self.db = self.database()
        self.assertEqual(self.db.value(META, "max_bytes"), 100 << 20)
        return relay

    def test_fleet_config_of_a_past_release_leaves_receipts_off(self):
        relay = self.start_device("setup-fleet.ini")
        self.db.put("reading", "gw/gw7/t")
        self.sent.wait_payload("reading")
        self.end(relay)
        self.assertIn("source:/gateways/gw7",
                      self.sent.messages()[0].fields["properties"])
        self.assertEqual(self.db.rows(META, "receipts/main"), [])

    def test_metered_device_sends_a_full_and_compressed_batch(self):
        if os.environ["POSTBAG_WITH_ZLIB"] != "1":
            self.skipTest("built without zlib")
        relay = self.start_device("setup-metered.ini")
        for number in range(100):
            self.db.put(str(number), "gw/gw7/t")
        batch = rig.wait_for(self.sent.messages, "a batch")[0].fields
        self.end(relay)
        self.assertTrue(batch["deflated"])
        self.assertEqual([event["source"] for event in batch["json"]],
                         100 * ["/gateways/gw7"])
        self.assertLessEqual(
            {"receipt_topic": "gw/gw7/receipts", "receipt_topics": "gw/gw7/#",
             "receipt_s": 600}.items(),
            json.loads(self.db.value(META, "receipts/main")).items())


class Device060(Device):
    suffix = "-060"


class Fleet060(Fleet):
    suffix = "-060"


class Fleet0110(Fleet):
    suffix = "-0110"


class Fleet0120(Fleet):
    suffix = "-0120"


class Fleet0130(Fleet):
    suffix = "-0130"


class Remote(Case):
    def test_gateway_answers_requests_and_has_kept_its_messages(self):
        self.copy(self.released("starter.db"))
        self.pass_for_original()
        self.mosquitto = self.broker()
        replies = self.subscriber(self.mosquitto, topic="gw/gw1/res/test")
        relay, _ = self.start("setup-remote.ini", "gw1",
                              ("keep_s = .d", "keep_rows = 100"))
        self.assert_read_without_a_warning()
        requests = test_cli.groups("json-keys-requests.txt")
        for line, keys in requests.items():
            verb, payload = line.split()
            self.publish(self.mosquitto, f"gw/gw1/postbag/do/{verb}", payload,
                         "-D", "publish", "user-property", "id", verb,
                         "-D", "publish", "response-topic", "gw/gw1/res/test")
            # A resend can repeat earlier replies before its own arrives.
            reply = json.loads(rig.wait_for(lambda cause=verb: [
                one.payload for one in replies.messages()
                if one.property("causationid") == cause], verb)[0])
            self.assert_kept(keys, test_cli.json_keys(reply))
            if verb == "resend":
                self.assertGreater(reply["messages"], 0)
                self.assertFalse(reply["purged"])
        self.assertEqual(relay.end(), 0, relay.err())


class Remote080(Remote):
    suffix = "-080"


class Remote090(Remote):
    suffix = "-090"


class Remote091(Remote):
    suffix = "-091"


class Remote0100(Remote):
    suffix = "-0100"


class Remote0110(Remote):
    suffix = "-0110"


class Remote0120(Remote):
    suffix = "-0120"


class Remote0130(Remote):
    suffix = "-0130"


class Certificate(Case):
    def test_device_gets_its_name_from_the_certificate(self):
        if os.environ["POSTBAG_WITH_TLS"] != "1":
            self.skipTest("built without TLS")
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=gw7",
             "-keyout", "device.key", "-out", "device.pem"],
            cwd=self.folder, check=True, capture_output=True)
        self.ok("init")
        self.install("setup-certificate.ini", *(
            (f"({key} = .*)/etc/postbag(/.*)", rf"\1{self.folder}\2")
            for key in ("device", "cert_file", "key_file")))
        self.assert_read_without_a_warning()
        self.assertEqual(self.postbag("config", "name", "-c", "gw.ini").stdout,
                         "gw7\n")


class Certificate0110(Certificate):
    suffix = "-0110"


class Certificate0120(Certificate):
    suffix = "-0120"


class Certificate0130(Certificate):
    suffix = "-0130"


class OtherFiles(Case):
    def test_other_files_of_setup_cause_no_warning(self):
        self.ok("init")
        for name in ("setup-0110.ini", "setup-offline-0110.ini",
                     "setup-offline-0120.ini", "setup-receipts-0110.ini",
                     "setup-receipts-0120.ini", "setup-offline-0130.ini",
                     "setup-receipts-0130.ini"):
            with self.subTest(name):
                self.install(name)
                self.assert_read_without_a_warning()

    def test_shipped_files_name_the_same_device_and_database(self):
        Path(self.folder, "name").write_text("gw1\n", "utf-8")
        for path in release.files("shipped/*.ini"):
            with self.subTest(path):
                text = re.sub("(?m)^device = .*", "device = file:name",
                              path.read_text("utf-8"))
                Path(self.folder, "gw.ini").write_text(text, "utf-8")
                done = self.postbag("config", "-c", "gw.ini", "-o", "json")
                self.assertEqual((done.returncode, done.stderr), (0, ""))
                self.assertEqual(json.loads(done.stdout), {
                    "name": "gw1", "db": re.search("(?m)^db = (.*)", text)[1]})


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "mosquitto_pub", "stdbuf",
             "openssl")
    test_receipts.PYTHON = test_receipts.python_with_paho()
    rig.main()
