# SPDX-License-Identifier: MIT
"""Messages and commands share one connection to mosquitto. A command that
cannot be stored is not acknowledged, and messages are still sent meanwhile."""
import os
import subprocess

import rig
import test_disk_full

SINGLE = ("single_connection=1", "commands=cmd/#")
CONNECTED = "outbound link: connected"
WITHHELD = "commands wait at the broker"


class Case(rig.Case):
    def command(self, name, topic="cmd/1", size=0):
        subprocess.run(
            ["mosquitto_pub", "-h", "127.0.0.1", "-p", str(self.link.port),
             "-q", "1", "-t", topic, "-s"], check=True, text=True,
            timeout=rig.WAIT_S, input=rig.event(name, data="p" * size))

    def start(self, *words, uri=None):
        self.firmware = self.gateway(uri or self.link.uri(), *words)
        self.firmware.wait_err("link: subscribed")
        self.own = self.database()

    def wait_effects(self, *names):
        rig.wait_for(
            lambda: self.own.rows("SELECT command FROM effect ORDER BY rowid")
            == [(name,) for name in names], f"effects of {names}")

    def count(self, what):
        return self.link.err().count(f"{what} gateway ")

    def start_on_full_disk(self, messages, size, *words):
        """Starts the gateway on a full disk, with a backlog of `messages` and
        a command of `size` bytes waiting at the broker. The file that fills
        the disk stays, so only sending the backlog frees space."""
        self.volume = volume = test_disk_full.Volume(self.folder, "tmpfs")
        self.addCleanup(volume.remove)
        self.db_path = os.path.join(volume.at, "gw.db")
        self.link = self.broker()
        words = (f"max_payload={2 * size}", "reconnect_cap_ms=300000", *words)
        self.start(*words)
        self.assertEqual(self.firmware.end(), 0)
        # A stopped relay leaves a trigger that limits how much writers may
        # add. The backlog below would exceed that limit, so drop the trigger.
        # This state is realistic, because release 0.3.0 leaves no such
        # trigger.
        self.own.run("DROP TRIGGER IF EXISTS outbox_limit_room")
        # Put the backlog in steps, with a checkpoint after each. The WAL file
        # then has room for the command, but the database file does not.
        for first in range(1, messages, 600):
            self.own.put_many(first, 600, 1000)
            self.own.run("PRAGMA wal_checkpoint(RESTART)")
        self.command("a", size=size)
        self.link.pause()
        self.firmware = self.gateway(self.link.uri(), *words)
        volume.fill(0)
        self.link.resume()

    def wait_stored(self):
        """Waits until the command is stored, as shown by its PUBACK. Querying
        the database instead would be risky: a slow query could keep the WAL
        from being reused, and the command would then wait for disk space."""
        self.link.wait_err("Received PUBACK from gateway")


class Modes(Case):
    def setUp(self):
        super().setUp()
        self.link = self.broker()

    def test_one_connection_carries_both_commands_and_messages(self):
        self.start(*SINGLE)
        self.assertEqual(self.firmware.end(), 0)
        self.command("offline")
        self.start(*SINGLE)
        self.own.put("message")
        self.wait_effects("offline")
        self.assertEqual(self.own.wait_settled()["delivered"], 1)
        rig.wait_for(lambda: self.live_state().get("inbound") == "up" ==
                     self.live_state()["link"], "both directions are up")
        self.assertNotIn("gateway-in", self.link.err())

    def test_gateway_without_consumers_connects_with_a_clean_session(self):
        self.gateway(self.link.uri(), "single_connection=1")
        self.link.wait_err("as gateway (p5, c1,")
        rig.wait_for(lambda: self.live_state().get("link") == "up",
                     "the link is up")
        self.assertEqual(self.live_state()["inbound"], "off")

    def test_gateway_with_the_iothub_profile_uses_a_single_connection(self):
        for name, words in (("given", ["profile=iothub"]), ("stored", [])):
            self.start("commands=cmd/#", "mqtt_version=4", "window=16", *words)
            self.command(name)
            rig.wait_for(lambda: (name,) in self.own.rows(
                "SELECT command FROM effect"), "the command is handled")
            self.assertEqual(self.firmware.end(), 0)
        self.assertNotIn("gateway-in", self.link.err())


class InboxCase(Case):
    def listener(self, scheme):
        """Starts mosquitto with a second listener for `scheme`. Returns the
        listener's URI, and the options that the gateway needs to connect to
        it."""
        port, lines, words = rig.free_port(), [], []
        if scheme in ("ws", "wss"):
            lines += ["protocol websockets", "socket_domain ipv4"]
        if scheme in ("ssl", "wss"):
            subprocess.run(
                ["sh", os.path.join(rig.HERE, "certificates.sh")], check=True,
                cwd=self.folder, capture_output=True, timeout=rig.WAIT_S)
            lines += [f"certfile {self.folder}/server.pem",
                      f"keyfile {self.folder}/server.key"]
            words += [f"ca_file={self.folder}/ca.pem"]
        self.link = self.broker(lines=[f"listener {port} 127.0.0.1", *lines])
        return f"{scheme}://localhost:{port}", words

    def check(self, scheme, *words):
        uri, more = self.listener(scheme)
        self.start(*SINGLE, "failing=stuck/#", "inbox_max_rows=1",
                   "retry_base_ms=300000", *words, *more, uri=uri)
        self.command("stuck", "stuck/bad")
        self.link.wait_err("Received PUBACK from gateway ")
        self.command("a")
        self.command("b")
        self.firmware.wait_err(WITHHELD)
        self.own.put_many(1, 200)
        self.assertEqual(self.own.wait_settled()["delivered"], 200)
        self.assertEqual(self.count("Received PUBACK from"), 1)
        self.assertEqual(self.firmware.err().count(CONNECTED), 1)
        self.own.run("UPDATE inbox_sum SET max_rows = 10")
        self.wait_effects("a", "b")
        self.link.wait_err("Received PUBACK from gateway ", 3)
        self.assertEqual(self.count("Sending PUBLISH to"), 1 + 2 * 2)


class FullInbox(InboxCase):
    def test_messages_are_sent_while_the_inbox_is_full_over_tcp(self):
        self.check("tcp")

    def test_messages_are_sent_while_the_inbox_is_full_over_tls_mqtt_311(self):
        self.check("ssl", "mqtt_version=4")


class Storage(Case):
    def test_command_is_redelivered_when_the_database_lock_is_released(self):
        self.link = self.broker()
        self.start(*SINGLE, "reconnect_cap_ms=300000")
        self.own.run("BEGIN IMMEDIATE")
        self.command("a")
        self.firmware.wait_err(WITHHELD)
        self.own.run("COMMIT")
        self.wait_effects("a")
        self.assertEqual(self.count("Sending PUBLISH to"), 2)

    def test_full_disk_delays_a_command_until_sending_frees_space(self):
        messages = 3000
        self.start_on_full_disk(messages, 600000, *SINGLE)
        self.firmware.wait_err(WITHHELD)
        self.wait_stored()
        counts = self.own.wait_settled()
        self.assertEqual((counts["delivered"], counts["held"]), (messages, 0))
        self.wait_effects("a")
        self.assertNotIn("suspect", self.firmware.err())
        self.assertLessEqual(self.count("Sending PUBLISH to"), 3)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "openssl")
    test_disk_full.need_mounts()
    rig.main()
