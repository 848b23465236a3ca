# SPDX-License-Identifier: MIT
"""WebSocket and HTTP proxies, with mosquitto and tinyproxy."""
import base64
import os
import subprocess

import rig
import routes

UPGRADE = b"HTTP/1.1 101 OK\r\nSec-WebSocket-Accept: x\r\n\r\n"


class Routes(routes.Case):
    def proxy(self, *lines):
        return self.keep(routes.Tinyproxy(self.folder, *lines))

    def assert_invalid(self, text, *mqtt, mode=0o600):
        config = self.config(*mqtt)
        os.chmod(config, mode)
        done = subprocess.run(
            [rig.COMMAND, "relay", "--check", "--config", config],
            capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 2)
        self.assertNotIn("s3cret", done.stdout + done.stderr)
        self.assertIn(text, done.stderr)

    def test_each_route_delivers_and_disconnects_cleanly(self):
        broker = self.listeners()
        subscriber = self.subscriber(broker)
        proxy = self.proxy()
        via = "proxy = " + proxy.url(routes.LOGIN.replace("-", "%2d"))
        cases = (("ws",), ("wss",), ("tcp", via), ("ssl", via), ("wss", via))
        for scheme, *more in cases:
            self.assert_delivers(subscriber, *self.route(scheme), *more)
        broker.wait_err("Received DISCONNECT from gw", len(cases))
        proxy.wait_out(f"CONNECT localhost:{self.ports['ssl']} ")

    def test_wrong_name_is_refused_on_each_encrypted_route(self):
        broker = self.listeners()
        via = "proxy = " + self.proxy().url()
        for scheme, *more in (("wss",), ("ssl", via), ("wss", via)):
            self.assert_fails(
                "certificate is for localhost, not for 127.0.0.1",
                f"uri = {scheme}://127.0.0.1:{self.ports[scheme]}",
                f"ca_file = {self.ca}", *more)
            self.assert_fails(
                "certificate is for localhost, not for other.example",
                *self.route(scheme), "server_name = other.example", *more)
        self.assert_fails("unknown CA", self.route("wss")[0])
        self.assertNotIn(" as gw ", broker.err())

    def test_environment_chooses_no_proxy_but_exempts_brokers(self):
        subscriber = self.subscriber(self.listeners())
        dead = f"http://127.0.0.1:{rig.refusing_port()}"
        env = {"http_proxy": dead, "https_proxy": dead,
               "PAHO_C_CLIENT_USE_HTTP_PROXY": "TRUE"}
        self.assert_delivers(subscriber, *self.route("wss"), env=env)
        self.assert_delivers(
            subscriber, *self.route("ssl"), "proxy = " + self.proxy().url(),
            env={**env, "no_proxy": "127.0.0.1"})
        self.assert_delivers(subscriber, *self.route("ssl"), f"proxy = {dead}",
                             env={"no_proxy": "example.org, localhost"})

    def test_fragments_and_pings_on_two_connections(self):
        broker = self.broker()
        subscriber = self.subscriber(broker, topic="t")
        certificate, key = self.certify("front")
        front = self.keep(routes.Front(certificate, key))
        self.gateway(
            f"wss://localhost:{front.port}/{broker.port}?a=$b",
            f"ca_file={certificate}", "commands=cmd/#", prefix=routes.LAUNCHER)
        broker.wait_err("Sending SUBACK to gateway")
        database = self.database()
        database.put_many(0, 300)
        for number in range(5):
            self.publish(broker, "cmd/x", "x" * 10 ** number, "-D", "publish",
                         "user-property", "id", str(number))
        broker.wait_err("Received PUBACK from gateway", 5)
        subscriber.wait_payload("299")
        self.assertEqual([line for line, _ in front.requests],
                         [f"GET /{broker.port}?a=$b HTTP/1.1"] * 2)
        self.assertEqual(front.requests[0][1]["Host"],
                         f"localhost:{front.port}")
        self.assertEqual(set(front.names), {"localhost"})
        self.assertEqual(set(front.pongs), {b"ping"})

    def test_single_connection_drains_without_acknowledging_a_command(self):
        broker = self.listeners()
        firmware = self.gateway(
            f"wss://localhost:{self.ports['wss']}", f"ca_file={self.ca}",
            "single_connection=1", "failing=cmd/#", "inbox_max_rows=1",
            "retry_base_ms=300000", prefix=routes.LAUNCHER)
        firmware.wait_err("link: subscribed")
        self.publish(broker, "cmd/bad", '{"id":"fills the inbox"}')
        broker.wait_err("Received PUBACK from gateway ")
        self.publish(broker, "cmd/x", '{"id":"waits"}')
        firmware.wait_err("commands wait at the broker")
        database = self.database()
        database.put_many(1, 50)
        self.assertEqual(database.wait_settled()["delivered"], 50)
        self.assertEqual(broker.err().count("PUBACK from gateway "), 1)
        self.assertEqual(broker.err().count(" as gateway "), 1)

    def test_proxy_gets_the_name_the_default_port_and_the_login(self):
        mock = self.keep(routes.Front(answer=b"HTTP/1.1 502 Bad\r\n\r\n"))
        for uri, target in (("wss://broker.invalid/x", "broker.invalid:443"),
                            ("ws://[::1]", "[::1]:80")):
            self.assert_fails(
                f"502: it cannot reach the broker, at {target} (through proxy",
                f"uri = {uri}",
                f"proxy = dom%5Cgw:p%40%3a%25/@127.0.0.1:{mock.port}")
            line, headers = mock.requests[-1]
            self.assertEqual(line, f"CONNECT {target} HTTP/1.1")
            self.assertEqual(
                headers["Proxy-Authorization"],
                "Basic " + base64.b64encode(b"dom\\gw:p@:%/").decode())

    def test_proxy_errors_name_the_cause_and_no_credentials(self):
        proxy = self.proxy("ConnectPort 443")
        for text, url in (
                ("407: it needs user:password@", proxy.url("")),
                ("rejects the user name or password", proxy.url("gw:s3cret")),
                ("403: it forbids", proxy.url()),
                ("the proxy is not reachable: Connection refused",
                 f"gw:s3cret@127.0.0.1:{rig.refusing_port()}")):
            said = self.assert_fails(text, f"uri = {rig.nowhere()}",
                                     f"proxy = {url}")
            self.assertNotIn("s3cret", said)
            self.assertNotIn(base64.b64encode(b"gw:s3cret").decode(), said)

    def test_invalid_settings_are_refused_without_credentials(self):
        for text, url, mode in (
                ("must begin with http://", "socks5://gw:s3cret@h", 0o600),
                ("percent-encoding", "http://gw:s3cret%@h", 0o600),
                ("only a port", "http://gw:s3cret", 0o600),
                ("chmod 600", "http://gw:s3cret@h", 0o644)):
            self.assert_invalid(text, f"uri = {rig.nowhere()}",
                                f"proxy = {url}", mode=mode)

    def test_invalid_uri_is_refused_without_its_query(self):
        for text, uri in (
                ('"wss://h:0/m...": only a port', "wss://h:0/m?t=s3cret"),
                ("must begin with tcp://", "https://h/m?t=s3cret"),
                ("only a port", "ssl://h/m?t=s3cret"),
                ("percent-encode blanks", "wss://h/m?t=s3cret x"),
                ("all must use TLS", "wss://h,ws://h/m?t=s3cret"),
                ("needs a path", "wss://h?t=s3cret"),
                ("a comma as %2C", "wss://h/m?t=1,s3cret"),
                ("@ as %40", "wss://h/m?u=a@b&t=s3cret")):
            with self.subTest(uri):
                self.assert_invalid(text, f"uri = {uri}")

    def test_failed_upgrade_names_the_cause(self):
        for text, answer in (
                ("HTTP status 404", b"HTTP/1.1 404 Not Found\r\n\r\n"),
                ("wrong Sec-WebSocket-Accept", UPGRADE),
                ("is this a port for ws://?", b"\x20\x02\x00\x01"),
                ("is this a port for ws://?", b"")):
            mock = self.keep(routes.Front(answer=answer))
            self.assert_fails(text, f"uri = ws://127.0.0.1:{mock.port}")
            self.assertEqual(mock.requests[0][0], "GET /mqtt HTTP/1.1")


if __name__ == "__main__":
    rig.need("mosquitto", "tinyproxy", "openssl")
    rig.main()
