# SPDX-License-Identifier: MIT
"""Runs the example back end consumer_sqlite.py against a broker that supports
only MQTT 3.1.1."""
import pathlib
import sys

import paho.mqtt.client as mqtt

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2]
                    / "boards/host/examples/backend"))
import consumer_sqlite  # noqa: E402
import postbag_events  # noqa: E402

host, port, client_id, topics, path = sys.argv[1:]
store = consumer_sqlite.SqliteStore(path)
client = postbag_events.new_client(
    client_id=client_id, clean_session=False, protocol=mqtt.MQTTv311)
client.on_connect = lambda *_: client.subscribe(topics, qos=1)
client.on_message = lambda _client, _data, message: postbag_events.handle(
    client, store, message.topic, {}, message.payload)
client.reconnect_delay_set(max_delay=1)
client.connect(host, int(port))
client.loop_forever()
