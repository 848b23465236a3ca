# SPDX-License-Identifier: MIT
"""A local and an upstream mosquitto, with a forwarding relay between them."""
import os
import subprocess

from harness import DEADLINE_S, Relay, RelayCase, rig, wait_for

CONFIG = """[postbag]
db = {db}
run_dir = {run_dir}
reconnect_base_ms = 20
reconnect_cap_ms = 100
{postbag}
[mqtt]
uri = {upstream}
client_id = gw
{mqtt}
[forward local]
uri = {local}
filter = {filter}
{forward}
"""


class Broker(rig.Broker):
    def _settings(self, lines):
        return ["log_type all", "max_queued_messages 1000000",
                "set_tcp_nodelay true", "allow_anonymous true", *lines]


class ForwardCase(RelayCase):
    def start_broker(self, name, *lines):
        broker = Broker(self.folder, name, lines)
        self.addCleanup(broker.clean_up)
        return broker

    def start_brokers(self, *upstream_lines):
        self.local = self.start_broker("local")
        self.upstream = self.start_broker("upstream", *upstream_lines)

    def configure(self, **parts):
        return self.write("gw.ini", CONFIG.format(**{
            "db": self.db, "run_dir": self.run_dir, "filter": "#",
            "postbag": "", "mqtt": "", "forward": "",
            "local": parts.get("local") or self.local.uri(),
            "upstream": parts.get("upstream") or self.upstream.uri(),
            **parts}), 0o600)

    def start_relay(self, log="gw.log", **parts):
        relay = Relay(self.configure(**parts), self.path(log))
        self.addCleanup(relay.close)
        return relay

    def wait_log(self, relay, text, count=1):
        wait_for(lambda: relay.log_text().count(text) >= count
                 or relay.process.poll() is not None, text)
        self.assertIsNone(relay.process.poll(), relay.log_text())

    def forward(self, **parts):
        """A relay that has subscribed."""
        relay = self.start_relay(**parts)
        self.wait_log(relay, "subscribed to")
        return relay

    def publish(self, topic, payloads, *options, broker=None):
        """With QoS 1, unless the options say otherwise."""
        subprocess.run(
            ["mosquitto_pub", "-h", "127.0.0.1", "-p",
             str((broker or self.local).port), "-q", "1", "-t", topic,
             *options, *(["-m", payloads] if isinstance(payloads, str)
                         else ["-l"])],
            input="".join(f"{one}\n" for one in payloads), text=True,
            check=True, timeout=DEADLINE_S)

    def stored(self):
        """Messages that were ever put."""
        return self.sql("SELECT ifnull(max(seq), 0) FROM outbox")[0][0]

    def wait_counters(self, **wanted):
        """Reads the live state, which is cheaper than `postbag status`."""
        def counters():
            found = {}
            for name in os.listdir(self.run_dir):
                if name.endswith(".state"):
                    with open(os.path.join(self.run_dir, name),
                              encoding="utf-8") as file:
                        found = dict(line.split("=", 1) for line in file)
            return {key: int(found[key].split()[0])
                    for key in wanted if key in found}
        try:
            wait_for(lambda: os.path.isdir(self.run_dir)
                     and counters() == wanted, "counters")
        finally:
            self.assertEqual(counters(), wanted)
