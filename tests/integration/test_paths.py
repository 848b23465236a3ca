# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND POSTBAG_WITH_TLS
# ctest: LargePackets prove NAME=integration_large_packets
# ctest if: TARGET postbag_cli AND POSTBAG_WITH_TLS AND NOT POSTBAG_SANITIZE
# ctest: SlowDownloads prove NAME=integration_slow_downloads
"""Tests networks that drop large packets, and downloads that take longer than
the MQTT keep-alive interval.

This program runs in its own network namespace.  Each test creates a linked
pair of interfaces, and moves the relay's interface into a second namespace."""
import itertools
import os
import pathlib
import re
import subprocess
import sys

import rig
import routes

NUMBERS = itertools.count()
CONSUMER = ("[consumer c]", "filter = cmd/#")


def run(*command):
    subprocess.run(command, check=True, timeout=rig.WAIT_S)


class FastBroker(rig.Broker):
    def _command(self):
        return [*fast_clock(), *super()._command()]


def fast_clock():
    """Returns a command prefix that makes a program's clock run 20 times as
    fast, so that the default keep alive lasts 3 s. The prefix preloads
    libfaketime directly, because the faketime command would intercept the
    signals that the test sends to the program."""
    library = subprocess.check_output(
        ["faketime", "-f", "+0", "printenv", "LD_PRELOAD"], text=True).strip()
    return ["env", f"LD_PRELOAD={library.replace('time.so', 'timeMT.so')}",
            "FAKETIME=+0 x20"]


class Case(routes.Case):
    def setUp(self):
        super().setUp()
        number = next(NUMBERS)
        self.device, self.host = f"path{number}", f"10.78.{number}.1"
        holder = self.keep(rig.Process(
            self.folder, "holder", ["unshare", "--net", "sleep", "infinity"]))
        namespace = f"/proc/{holder.pid}/ns/net"
        own = os.readlink("/proc/self/ns/net")
        rig.wait_for(lambda: os.readlink(namespace) != own,
                     "the new namespace")
        self.there = ("nsenter", f"--net={namespace}")
        run("ip", "link", "add", self.device, "type", "veth", "peer", "name",
            "there", "netns", str(holder.pid))
        self.bring_up((), self.device, self.host)
        self.bring_up(self.there, "there", f"10.78.{number}.2")
        run(*self.there, "ip", "link", "set", "lo", "up")
        self.port = rig.free_port()
        self.listener = f"listener {self.port} {self.host}"
        self.uri = f"uri = tcp://{self.host}:{self.port}"

    @staticmethod
    def bring_up(prefix, device, address):
        """Brings a network interface up without segmentation offload. The
        firewall rule that drops large packets then sees each TCP segment at
        its real size."""
        run(*prefix, "ip", "address", "add", address + "/24", "dev", device)
        run(*prefix, "ip", "link", "set", device, "gso_max_segs", "1", "up")

    def start(self, *mqtt, options=(), prefix=()):
        return self.keep(rig.Process(
            self.folder, "relay",
            [*self.there, *prefix, rig.COMMAND, "relay", "--config",
             self.config(*mqtt, options=options)], self.DIRECT))

    def ask(self, *words):
        return subprocess.run(
            [*self.there, rig.COMMAND, *words, "--config",
             self.path("relay.ini")], stdout=subprocess.PIPE, text=True,
            timeout=rig.WAIT_S, check=False).stdout

    def send_commands(self, broker, *sizes):
        for size in sizes:
            self.publish(broker, "cmd/a", "x" * size)

    def wait_commands(self, *sizes):
        own = self.database()
        rig.wait_for(lambda: set(sizes) == {size for size, in own.rows(
            "SELECT length(payload) FROM inbox")}, "the commands are stored")


class LargePackets(Case):
    OPTIONS = ("ack_timeout_ms = 2000", "connect_timeout_ms = 1500")

    def drop_above(self, size):
        """Makes the network silently drop packets of more than `size` bytes,
        in both directions. The firewall rule is on the receiving side, because
        a rule on the sending side would report an error to the sender."""
        for prefix, device in ((), self.device), (self.there, "there"):
            run(*prefix, "nft", f"""table inet {device} {{ chain in {{
                type filter hook input priority 0
                iifname {device} meta length > {size} drop; }}; }}""")

    def secure(self):
        """Starts a TLS broker whose handshake needs several segments."""
        ca, key = self.certify("server", ",DNS:".join(
            f"name{n}.example" for n in range(150)))
        broker = self.broker(
            lines=[self.listener, f"certfile {ca}", f"keyfile {key}"])
        return broker, (self.uri.replace("tcp", "ssl"), f"ca_file = {ca}",
                        "server_name = name0.example")

    def assert_all_arrive(self, broker, *mqtt):
        subscriber = self.subscriber(broker)
        relay = self.start(*mqtt, options=self.OPTIONS)
        payloads = [str(n).ljust(4000 if n == 10 else 9) for n in range(21)]
        own = self.database()
        for payload in payloads:
            own.put(payload + ".")
        for payload in payloads:
            subscriber.wait_payload(payload + ".")
        self.assertEqual(relay.end(), 0)

    def test_messages_arrive_if_packets_over_1280_bytes_are_dropped(self):
        self.drop_above(1280)
        self.assert_all_arrive(self.broker(lines=[self.listener]), self.uri)

    def test_messages_arrive_if_packets_over_576_bytes_are_dropped(self):
        self.drop_above(576)
        self.assert_all_arrive(self.broker(lines=[self.listener]), self.uri)

    def test_a_stalled_tls_handshake_is_repeated_with_smaller_segments(self):
        self.drop_above(1000)
        broker, mqtt = self.secure()
        self.assert_all_arrive(broker, *mqtt)

    def test_commands_arrive_if_packets_over_1280_bytes_are_dropped(self):
        self.drop_above(1280)
        broker = self.broker(lines=[self.listener])
        relay = self.start(self.uri, "keepalive_s = 5", *CONSUMER,
                           options=self.OPTIONS)
        relay.wait_err("subscribed")
        self.send_commands(broker, 40000, 4)
        self.wait_commands(40000, 4)

    def test_doctor_reports_that_the_network_drops_large_packets(self):
        _, mqtt = self.secure()
        self.config(*mqtt, options=self.OPTIONS)
        self.assertNotIn("MTU", self.ask("doctor"))
        self.drop_above(1280)
        self.assertIn("drops large packets", self.ask("doctor"))
        self.assertRegex(self.ask("doctor", "--end-to-end"),
                         "connection: .*drops large packets")
        self.drop_above(400)
        self.assertIn("drops large packets", self.ask("doctor"))

    def test_doctor_explains_that_a_relay_is_stuck_on_large_packets(self):
        self.drop_above(400)
        self.broker(lines=[self.listener])
        config = pathlib.Path(self.config(self.uri, options=self.OPTIONS))
        config.write_text(re.sub(r"(reconnect_\w+) = \d+", r"\1 = 5m",
                                 config.read_text()))
        self.database().put("x" * 4000)
        self.keep(rig.Process(self.folder, "relay", [
            *self.there, rig.COMMAND, "relay", "--config", str(config)]))
        rig.wait_for(lambda: "drops large packets" in self.ask("doctor"),
                     "doctor names the cause", interval=0.5)


class SlowDownloads(Case):
    def slow_down(self, rate, buffer_bytes):
        """Limits the download rate, and sets the broker's TCP send buffer to
        `buffer_bytes`. Data in that buffer still reaches the relay after the
        broker has closed the socket."""
        with open("/proc/sys/net/ipv4/tcp_wmem", "w", encoding="ascii") as f:
            f.write(f"4096 {buffer_bytes} {buffer_bytes}")
        run("tc", "qdisc", "add", "dev", self.device, "root", "tbf", "rate",
            rate, "burst", "1600", "limit", "30000")

    def test_default_keep_alive_is_raised_until_a_slow_download_succeeds(self):
        self.slow_down("80kbit", 8192)
        broker = self.keep(FastBroker(self.folder, lines=[self.listener]))
        relay = self.start(self.uri, *CONSUMER, prefix=fast_clock(),
                           options=["max_payload = 1M"])
        relay.wait_err("subscribed")
        self.send_commands(broker, 110000, 4)
        broker.wait_err("gw-commands has exceeded timeout")
        self.wait_commands(110000, 4)

    def test_check_subcommand_reports_that_keepalive_s_is_too_short(self):
        """The download takes longer than the keep-alive interval. The command
        still arrives, but the broker closes the connection before the relay
        can acknowledge it."""
        self.slow_down("40kbit", 400000)
        broker = self.broker(lines=[self.listener])
        relay = self.start(self.uri, "keepalive_s = 5", *CONSUMER)
        relay.wait_err("subscribed")
        self.send_commands(broker, 95000)
        rig.wait_for(lambda: "raise keepalive_s" in self.ask("check"),
                     "check names the remedy", 2 * rig.WAIT_S, 0.5)

    def test_puback_delayed_by_a_slow_download_causes_no_reconnect(self):
        self.slow_down("100kbit", 400000)
        broker = self.broker(lines=[self.listener])
        relay = self.start(self.uri, *CONSUMER, options=(
            "single_connection = 1", "ack_timeout_ms = 2000"))
        relay.wait_err("subscribed")
        self.send_commands(broker, 50000)
        self.database().put("reading")
        self.wait_commands(50000)
        self.database().wait_drained()
        self.assertNotIn("next try", relay.err())


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "stdbuf", "nsenter", "nft",
             "openssl", "faketime")
    rig.in_own_network()
    if subprocess.run("nft add table inet probe".split(),
                      check=False).returncode != 0:
        print("skipped: not permitted: nft")
        sys.exit(77)
    rig.main()
