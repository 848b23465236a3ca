# SPDX-License-Identifier: MIT
# ctest if: POSTBAG_WITH_TLS
# ctest: Nats prove NAME=consumers_nats
# ctest: Nginx prove NAME=consumers_nginx
"""The relay against NATS, and against mosquitto behind nginx and HAProxy.

    test_servers.py Nats|Nginx
"""
import json
import os

import proof
import rig
import routes
import servers
from test_sqlite import SqliteDatabase

MESSAGES = 5000 if rig.FULL else 500
IDLE_PINGS = 3


class Backlog(SqliteDatabase):
    """A mixin that sends a backlog and a command through a broker. The test
    class must set `CONSUMER` to the path of the back-end script, and
    `self.server` to the broker."""

    def start_consumer(self):
        self.keep(rig.Process(self.folder, "consumer", [
            PYTHON, "-B", os.path.join(proof.BACKEND, "consumer_sqlite.py"),
            "127.0.0.1", str(self.server.port), "consumer", "#", self.place(),
            self.MQTT_VERSION]))
        rig.wait_for(lambda: self.sql("SELECT count(*) FROM sqlite_schema"
                                      " WHERE name = 'reading'") == [1],
                     "the consumer's tables")

    def arrived(self):
        return self.sql("SELECT count(*) FROM reading")[0]

    def status(self):
        return json.loads(self.tool(
            rig.COMMAND, "status", self.db_path, "--run-dir", self.folder,
            "-o", "json"))["destinations"][0]

    def wait_confirmed(self):
        def is_confirmed():
            now = self.status()
            return now["pending"] == now["unconfirmed"] == 0
        rig.wait_long(is_confirmed, "all is confirmed", self.arrived,
                      seconds=120, interval=0.3)
        self.assertEqual(self.status()["dead"], 0)

    def send_command(self):
        self.tool("mosquitto_pub", "-h", "127.0.0.1", "-p",
                  str(self.server.port), "-q", "1", "-t", "cmd/x", "-m",
                  json.dumps({"specversion": "1.0", "id": "c1", "source": "/s",
                              "type": "open", "responsetopic": "res/1"}))

    def check_backlog_and_command(self, restarted, *mqtt):
        """Checks that a backlog and then a command each take effect once. Each
        server in `restarted` is killed and restarted while the backlog
        drains."""
        self.config()
        database = self.database()
        database.put_many(1, MESSAGES)
        self.start_consumer()
        relay = self.relay(
            *mqtt, "[consumer valve]", "filter = cmd/#",
            f"exec = sh -c \"echo ran >>{self.path('runs')}; printf opened\"",
            options=("receipt_topic = receipt", "reply_topics = res/#",
                     f"bulk_rate = {MESSAGES // 10}"))
        for server in restarted:
            goal = self.arrived() + MESSAGES // 10
            rig.wait_for(lambda n=goal: self.arrived() >= n, "progress", 120)
            server.kill()
            self.assertGreater(self.status()["pending"], 0)
            server.restart()
        self.wait_confirmed()
        self.assertEqual(
            sorted(map(int, self.sql(f"SELECT {self.TEXT} FROM reading"))),
            list(range(1, MESSAGES + 1)))

        rig.wait_for(lambda: relay.err().rpartition("inbound link: ")[2]
                     .startswith("subscribed"), "the subscription")
        self.send_command()
        replies = f"SELECT count(*) FROM reading WHERE {self.TEXT} = 'opened'"
        rig.wait_for(lambda: self.sql(replies) == [1], "the reply")
        self.send_command()
        rig.wait_for(lambda: database.rows(
            "SELECT state FROM inbox WHERE seen >= 2") == [("done",)],
            "the repeat")
        self.wait_confirmed()
        self.assertEqual(relay.end(), 0)
        self.assertEqual(self.tool("cat", "runs"), "ran\n")
        self.assertEqual(self.sql(replies), [1])


class Nats(Backlog, routes.Case):
    MQTT_VERSION = "3.1.1"

    def test_backlog_and_command_take_effect_once_through_nats(self):
        self.server = self.keep(servers.Nats(self.folder))
        self.check_backlog_and_command(
            [self.server], f"uri = tcp://127.0.0.1:{self.server.port}",
            "mqtt_version = 4")


class Nginx(Backlog, routes.Case):
    MQTT_VERSION = "5"

    def start(self, lines=""):
        """Starts mosquitto behind nginx. Returns the relay's options for
        connecting through nginx."""
        self.ca, key = self.certify("server")
        self.upstream = rig.free_port()
        self.server = self.keep(rig.DefaultBroker(self.folder, lines=[
            f"listener {self.upstream} 127.0.0.1", "protocol websockets",
            "socket_domain ipv4"]))
        self.server.wait_err(" running")
        self.nginx = self.keep(servers.Nginx(
            self.folder, self.upstream, self.ca, key, lines))
        return self.route("wss", self.nginx.port)

    def test_backlog_and_command_take_effect_once_through_nginx(self):
        mqtt = self.start()
        self.check_backlog_and_command([self.server, self.nginx], *mqtt)

    def test_relay_reports_that_the_broker_behind_nginx_is_down(self):
        mqtt = self.start()
        self.server.kill()
        self.assert_fails("status 502; the broker behind it", *mqtt)

    def test_relay_reports_that_nginx_needs_a_client_certificate(self):
        mqtt = self.start("ssl_verify_client on; ssl_client_certificate"
                          f" {self.path('server.pem')};")
        self.assert_fails("400; does it need a client certificate", *mqtt)

    def test_idle_connection_stays_up_behind_nginx_and_haproxy(self):
        """The links idle for two minutes. Without pings, either proxy would
        close them within one minute."""
        mqtt = self.start()
        haproxy = self.keep(servers.Haproxy(self.folder, self.upstream))
        self.relay(*mqtt)
        self.server.wait_err(" as gw ")
        self.tool(rig.COMMAND, "setup", f"wss://localhost:{self.nginx.port}",
                  "--ca-file", self.ca, "--name", "from-setup", "--metered",
                  *rig.offline(), "--db", "setup.db", "--config", "setup.ini")
        self.keep(rig.Process(self.folder, "from-setup", [
            rig.COMMAND, "relay", "--config", self.path("setup.ini")],
            self.DIRECT))
        self.db_path = self.path("second.db")
        self.gateway(f"ws://127.0.0.1:{haproxy.port}", name="second")
        names = "gw", "second", "from-setup"

        def is_over():
            log = self.server.err()
            for name in names:
                self.assertLessEqual(log.count(f" as {name} "), 1, name)
            return all(log.count(f"PINGRESP to {name}\n") >= IDLE_PINGS
                       for name in names)
        rig.wait_for(is_over, "the pings", 70 * IDLE_PINGS, interval=0.5)


if __name__ == "__main__":
    rig.need("mosquitto", "openssl", "nats-server", "nginx", "haproxy")
    PYTHON = proof.python_with("paho.mqtt.client", "python3-paho-mqtt")
    rig.main()
