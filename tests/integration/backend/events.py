# SPDX-License-Identifier: MIT
"""Stored messages that are hard to write as valid CloudEvents."""
import base64

JSON, TEXT, BINARY = "application/json", "text/plain", "application/x-protobuf"
OCTETS = "application/octet-stream"
EXACT = b'{"n": 12345678901234567890123.10, "e": 1E400, "s": "\\u00e9"}'


def typed(declared):
    return {"datacontenttype": declared} if declared else {}


def encoded(payload):
    return {"data_base64": base64.b64encode(payload).decode()}


# Each row has a payload, its declared content type, the expected
# `datacontenttype` of the event, and the expected data member of the event.
PAYLOADS = (
    (b'{"a":[1]}', None, JSON, {"data": {"a": [1]}}),
    (b"42", None, JSON, {"data": 42}),
    (b'"a"', "a/b+json; v=1", "a/b+json; v=1", {"data": "a"}),
    (b"42", TEXT, TEXT, {"data": "42"}),
    ("Zürich\n".encode(), None, TEXT, {"data": "Zürich\n"}),
    (b'1,"gateway":"b"', None, TEXT, {"data": '1,"gateway":"b"'}),
    (b'{"a":NaN}', None, TEXT, {"data": '{"a":NaN}'}),
    (b"[" * 5000, None, TEXT, {"data": "[" * 5000}),
    (b'{"a":NaN}', JSON, JSON, encoded(b'{"a":NaN}')),
    (b'"\xff"', JSON, JSON, encoded(b'"\xff"')),
    (b"\xff", TEXT, TEXT, encoded(b"\xff")),
    (b"abc", BINARY, BINARY, encoded(b"abc")),
    (b"\0\1", None, OCTETS, encoded(b"\0\1")),
    (b"\xff\xfe", None, OCTETS, encoded(b"\xff\xfe")),
    (b"", None, None, {}))
# Each row has a message's stored attributes, and the expected members of its
# event. None means that the member must be absent.
ATTRIBUTES = (
    ({}, {"source": "/gateways/a", "type": "postbag.message", "time": None}),
    ({"time": "2026-11-29T21:46:30.125Z", "source": "urn:x:1"},
     {"time": "2026-11-29T21:46:30.125Z", "source": "urn:x:1"}),
    ({"timequality": "unset"}, {"time": None, "timequality": "unset"}),
    ({"time": "2026-02-30T00:00:00Z"},
     {"time": None, "xtime": "2026-02-30T00:00:00Z"}),
    ({"gateway": "b", "topic": "t", "xgateway": "c"},
     {"gateway": "a", "topic": "gw/a/data", "xgateway": "b"}),
    ({"Unit-Id": "1", "unitid": "2", "水": "3"},
     {"unitid": "2", "xunitid": "1", "x": "3"}),
    ({"data": "1", "data_base64": "2", "validate": "3", "schemaurl": "4"},
     {"xdata": "1", "database64": "2", "data_base64": None}),
    ({"specversion": "0.3", "type": "", "subject": "", "dataschema": "a b",
      "datacontenttype": ""},
     {"specversion": "1.0", "type": "postbag.message", "subject": None,
      "dataschema": None, "datacontenttype": JSON}),
    ({"source": "pump 7/ü%", "unit": "a\nb\ufffe"},
     {"source": "pump%207/%C3%BC%25", "unit": "a%0Ab%EF%BF%BE"}))
