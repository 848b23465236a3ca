# SPDX-License-Identifier: MIT
"""Tests that a message with any headers is sent as a valid CloudEvent on MQTT
3.1.1, and that the event keeps every header value."""
import json
import os
import sqlite3
import subprocess

import rig

OURS = {"specversion", "id", "source", "type", "time", "sequence", "data"}
JSON5 = [
    ("{a:1,}", {"a": 1}),
    ("{'a':'say \"x\"', b:'it\\'s'}", {"a": 'say "x"', "b": "it's"}),
    ("{/* x:1, */ a /**/ : 1, // b:2\n c:'//,}'}", {"a": 1, "c": "//,}"}),
    ("{a:0x1F,b:-0X10,c:+7}", {"a": 31, "b": -16, "c": 7}),
    ("{a:.5,b:5.,c:-.5e1,d:5.e1}",
     {"a": "0.5", "b": "5.0", "c": "-5.0", "d": "50.0"}),
    ("{a:Infinity,b:-inf,c:NaN,d:null}", {"a": "Inf", "b": "-Inf"}),
    ("{a:'\\x41\\u00e9\\\nb\\\\'}", {"a": "A\u00e9b\\"}),
    ("{\u00a0a\u2003:\ufefftrue\v,\\u0062:false}",
     {"a": True, "b": False}),
    ("{baggage:'secret',response_topic:'re'}", {"responsetopic": "re"}),
]


class Events(rig.Case):
    def start(self, version=4):
        broker = self.broker()
        self.sub = self.subscriber(broker)
        self.relay = self.gateway(broker.uri(), f"mqtt_version={version}")
        self.db = self.database()

    def put(self, headers):
        """Inserts a message with these headers, which may be JSON5.

        Before SQLite 3.42, the trigger outbox_check refuses JSON5. On such a
        version, this method drops the trigger during the insert. That imitates
        a writer that has a newer SQLite.
        """
        trigger = self.db.value(
            "SELECT sql FROM sqlite_schema WHERE name = 'outbox_check'")
        is_old = sqlite3.sqlite_version_info < (3, 42)
        self.db.run("BEGIN IMMEDIATE")
        if is_old:
            self.db.run("DROP TRIGGER outbox_check")
        self.db.run("INSERT INTO outbox(topic, payload, headers)"
                    " VALUES ('t', '1', ?)", headers)
        if is_old:
            self.db.run(trigger)
        self.db.run("COMMIT")

    def send(self, headers):
        before = len(self.sub.messages())
        self.put(headers if isinstance(headers, str) else json.dumps(headers))
        rig.wait_for(lambda: len(self.sub.messages()) > before, "the event")
        return self.sub.messages()[before]

    def event(self, headers):
        pairs = json.loads(self.send(headers).payload, object_pairs_hook=list)
        self.assertEqual(len(pairs), len(dict(pairs)), pairs)
        for name, _ in pairs:
            self.assertRegex(name, r"\A[a-z0-9]+\Z")
        return dict(pairs)

    def assert_attributes(self, headers, expected):
        event = self.event(headers)
        self.assertEqual(
            json.dumps({k: event[k] for k in sorted(event.keys() - OURS)}),
            json.dumps(expected, sort_keys=True), headers)
        return event

    def test_header_names_become_valid_and_unique(self):
        self.start()
        self.assert_attributes({"X-Foo": "a", "unit_2": 'q"'},
                               {"xfoo": "a", "unit2": 'q"'})
        self.assert_attributes({"A": 1, "a-": 2, "a": 3, "A.": 4, "xa2": 5},
                               {"xa": 1, "xa3": 2, "a": 3, "xa4": 4, "xa2": 5})
        self.assert_attributes({"": 1, "\u00e9": 2}, {"x": 1, "x2": 2})
        self.assert_attributes(
            {"ID": "a", "Data": "b", "Expiry-Time": "2020-01-01T00:00:00Z",
             "response_topic": "re", "baggage": "secret"},
            {"xid": "a", "xdata": "b", "xexpirytime": "2020-01-01T00:00:00Z",
             "responsetopic": "re"})

    def test_5000_headers_whose_names_collide_all_keep_their_values(self):
        self.start()
        event = self.event({chr(0x4e00 + i): i for i in range(5000)})
        self.assertEqual(sorted(event[k] for k in event.keys() - OURS),
                         list(range(5000)))

    def test_numbers_that_are_not_32_bit_integers_become_strings(self):
        self.start()
        for name in ("a", "A"):
            for number, expected in (
                    (2**31 - 1, 2**31 - 1), (-2**31, -2**31), (1.5, "1.5"),
                    (2**31, "2147483648"), (-2**31 - 1, "-2147483649"),
                    (2**63 - 1, "9223372036854775807"), (True, True)):
                self.assert_attributes({name: number}, {"a": expected})

    def test_invalid_subject_or_dataschema_is_converted_or_renamed(self):
        self.start()
        self.assert_attributes({"subject": 7, "dataschema": "urn:a:b"},
                               {"subject": "7", "dataschema": "urn:a:b"})
        self.assert_attributes({"subject": "", "dataschema": "v 2"},
                               {"xsubject": "", "xdataschema": "v 2"})

    def test_invalid_time_header_is_sent_under_the_name_xtime(self):
        self.start()
        for time in ("2024-02-29T23:59:60Z", "2026-01-01t00:00:00.5-03:30"):
            self.assertEqual(
                self.assert_attributes({"time": time}, {})["time"], time)
        for time in ("yesterday", 1700000000, "2026-01-01 00:00:00",
                     "2026-01-01T00:00:00", "2026-02-29T00:00:00Z",
                     "2026-13-01T00:00:00Z", "2026-01-01T00:00:00.Z"):
            self.assertNotIn("time", self.assert_attributes(
                {"time": time, "expirytime": time},
                {"xtime": time, "xexpirytime": time, "timequality": "unset"}))
        for time in "2026-01-01T24:00:00Z", "2026-01-02T01:00:00+01":
            event = self.assert_attributes(
                {"time": time, "expirytime": time},
                {"xtime": time, "xexpirytime": time})
            self.assertEqual(event["time"], "2026-01-02T00:00:00.000Z")

    def test_json5_headers_become_valid_json(self):
        self.start()
        for headers, expected in JSON5:
            self.assert_attributes(headers, expected)

    def test_json5_headers_become_user_properties_on_mqtt_5(self):
        self.start(version=5)
        message = self.send("{unit:'C', n:0x10,}")
        self.assertEqual((message.property("unit"), message.property("n")),
                         ("C", "16"))

    def test_salvage_keeps_a_row_whose_headers_are_json5(self):
        self.gateway(rig.nowhere()).end()
        self.db = self.database()
        self.put("{a:1,}")
        self.db.connection.close()
        saved = os.path.join(self.folder, "saved.db")
        subprocess.run(
            [rig.COMMAND, "doctor", self.db_path, "--salvage", saved],
            capture_output=True, check=True, timeout=rig.WAIT_S)
        self.db_path = saved
        self.assertEqual(self.database().rows("SELECT headers FROM outbox"),
                         [("{a:1,}",)])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "stdbuf")
    rig.main()
