# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND POSTBAG_WITH_TLS
# ctest: gate
"""Tests connections over WebSocket and through HTTP proxies, with mosquitto
and tinyproxy."""
import base64
import os
import re
import subprocess

import rig
import routes
from routes import BINARY, CLOSE, FINAL, UPGRADE, frame

CONNACK = frame(FINAL | BINARY, b"\x20\x03\x00\x00\x00")
INTERIM = (b"HTTP/1.1 100 Continue\r\n\r\n"
           b"HTTP/1.1 103 Early Hints\r\nUpgrade: websocket\r\n\r\n")
# The tests wait until the relay has saved its progress. A short ack_delay_ms
# speeds that up. With POSTBAG_FULL=1, the default is tested instead.
PACE = [] if rig.FULL else ["ack_delay_ms = 20"]


def status(code):
    return b"HTTP/1.1 %d Text\r\n\r\n" % code


def upgrade_with(header):
    return UPGRADE.replace(b"\r\n", b"\r\n%b\r\n" % header, 1)


def close(code, reason=b""):
    return frame(FINAL | CLOSE, code.to_bytes(2, "big") + reason)


class Routes(routes.Case):
    def config(self, *mqtt, options=()):
        return super().config(*mqtt, options=[*PACE, *options])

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

    def test_relay_delivers_over_websocket_and_through_a_proxy(self):
        broker = self.listeners()
        subscriber = self.subscriber(broker)
        proxy = self.proxy()
        via = "proxy = " + proxy.url(routes.LOGIN.replace("-", "%2d"))
        cases = (("ws",), ("wss",), ("tcp", via), ("ssl", via), ("wss", via))
        for scheme, *more in cases:
            self.assert_delivers(subscriber, *self.route(scheme), *more)
        broker.wait_err("Received DISCONNECT from gw", len(cases))
        proxy.wait_out(f"CONNECT localhost:{self.ports['ssl']} ")

    def test_certificate_for_another_host_is_refused_over_wss_or_a_proxy(self):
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

    def test_relay_obeys_the_no_proxy_variable_but_not_http_proxy(self):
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

    def test_messages_and_commands_survive_websocket_fragments_and_pings(self):
        broker = self.broker()
        subscriber = self.subscriber(broker, topic="t")
        certificate, key = self.certify("front")
        front = self.keep(routes.Front(certificate, key))
        self.gateway(
            f"wss://localhost:{front.port}/{broker.port}?a=$b",
            f"ca_file={certificate}", "commands=cmd/#",
            prefix=routes.LAUNCHER)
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

    def test_full_inbox_does_not_stop_sends_on_a_shared_wss_connection(self):
        broker = self.listeners()
        firmware = self.gateway(
            f"wss://localhost:{self.ports['wss']}", f"ca_file={self.ca}",
            "single_connection=1", "failing=cmd/#", "inbox_max_rows=1",
            "retry_base_ms=300000", prefix=routes.LAUNCHER)
        firmware.wait_err("link: subscribed")
        self.publish(broker, "cmd/bad", rig.event("fills the inbox"))
        broker.wait_err("Received PUBACK from gateway ")
        self.publish(broker, "cmd/x", rig.event("waits"))
        firmware.wait_err("commands wait at the broker")
        database = self.database()
        database.put_many(1, 50)
        self.assertEqual(database.wait_settled()["delivered"], 50)
        self.assertEqual(broker.err().count("PUBACK from gateway "), 1)
        self.assertEqual(broker.err().count(" as gateway "), 1)

    def test_request_to_the_proxy_has_the_broker_address_and_the_login(self):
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

    def test_proxy_errors_name_the_cause_and_hide_the_credentials(self):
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

    def test_invalid_proxy_setting_is_refused_without_showing_password(self):
        os.chmod(self.folder, 0o755)
        for text, url, mode in (
                ("must begin with http://", "socks5://gw:s3cret@h", 0o600),
                ("percent-encoding", "http://gw:s3cret%@h", 0o600),
                ("only a port", "http://gw:s3cret", 0o600),
                ("chmod 600", "http://gw:s3cret@h", 0o644)):
            self.assert_invalid(text, f"uri = {rig.nowhere()}",
                                f"proxy = {url}", mode=mode)

    def test_invalid_uri_is_refused_without_showing_its_query(self):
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

    def test_failed_websocket_upgrade_is_logged_with_its_cause(self):
        for text, answer in (
                ("status 404; is the path in uri right?", status(404)),
                ("status 301; redirects are not followed", status(301)),
                ("status 400; does it need", status(400)),
                ("status 403; access is denied", INTERIM + status(403)),
                ("status 429; too many requests", status(429)),
                ("status 500; the server has failed", status(500)),
                ("status 502; the broker behind it", status(502)),
                ("status 503; the broker behind it", status(503)),
                ("wrong Sec-WebSocket-Accept", UPGRADE.replace(b"PT", b"")),
                ("wrong Upgrade", UPGRADE.replace(b": websocket", b": h2c")),
                ("wrong Upgrade", INTERIM + UPGRADE.replace(b"\nUp", b"\nX")),
                ("wrong Connection", UPGRADE.replace(b": Up", b": NoUp")),
                ("wrong Sec-WebSocket-Protocol",
                 upgrade_with(b"Sec-WebSocket-Protocol: chat")),
                ("wrong Sec-WebSocket-Extensions",
                 upgrade_with(b"Sec-WebSocket-Extensions: x-zip")),
                ("is this a port for ws://?", status(100) * 4000 + UPGRADE),
                ("is this a port for ws://?", b"\x20\x02\x00\x01"),
                ("is this a port for ws://?", b"")):
            with self.subTest(text):
                mock = self.keep(routes.Front(answer=answer))
                self.assert_fails(text, f"uri = ws://127.0.0.1:{mock.port}")
                self.assertEqual(mock.requests[0][0], "GET /mqtt HTTP/1.1")

    def test_websocket_upgrade_response_is_accepted_in_any_valid_form(self):
        answer = upgrade_with(b"Sec-WebSocket-Protocol:  mqtt ").replace(
            b": Upgrade", b": keep-alive, UPGRADE").replace(b": w", b": W")
        mock = self.keep(routes.Front(answer=INTERIM + answer, reply=CONNACK))
        self.relay(f"uri = ws://127.0.0.1:{mock.port}").wait_err("connected")
        self.assertEqual(mock.requests[0][1]["User-Agent"], "postbag")

    def test_interim_responses_of_a_proxy_are_skipped(self):
        for text, answer in (("403: it forbids", INTERIM + status(403)),
                             ("429: too many requests", status(429)),
                             ("501: it does not allow CONNECT", status(501))):
            with self.subTest(text):
                mock = self.keep(routes.Front(answer=answer))
                self.assert_fails(text, f"uri = {rig.nowhere()}",
                                  f"proxy = 127.0.0.1:{mock.port}")

    def test_websocket_close_code_is_logged_and_answered(self):
        invalid = "lost: invalid WebSocket frame"
        for text, reply, answer in (
                ("code 1008 (policy violation): token?expired,",
                 close(1008, b"token\nexpired"), 1008),
                ("lost: WebSocket closed with code 1009 (message too big)",
                 CONNACK + close(1009), 1009),
                ("code 4001: xxx", CONNACK + close(4001, b"x" * 123), 4001),
                ("CONNECT; does it support MQTT 5?", close(1000), 1000),
                ("was lost", CONNACK + frame(FINAL | CLOSE, b""), 1000),
                (invalid, CONNACK + frame(FINAL | 3, b""), 1002),
                (invalid, CONNACK + frame(FINAL | CLOSE, b"x"), 1002),
                ("code 1006", CONNACK + close(1006), 1002)):
            with self.subTest(text):
                mock = self.keep(routes.Front(answer=UPGRADE, reply=reply))
                self.assert_fails(text, f"uri = ws://127.0.0.1:{mock.port}")
                rig.wait_for(lambda m=mock: m.closes, "our Close frame")
                self.assertEqual(mock.closes[0], answer.to_bytes(2, "big"))

    def test_default_keep_alive_is_40_s_for_websocket_and_60_s_otherwise(self):
        broker = self.listeners()
        ws, tcp = self.route("ws")[0], self.route("tcp")[0]
        for count, (seconds, *mqtt) in enumerate((
                (40, ws), (60, ws, "keepalive_s = 60"),
                (60, f"{tcp},ws://127.0.0.1:{rig.refusing_port()}"),
                (60, tcp, "proxy = " + self.proxy().url())), 1):
            relay = self.relay(*mqtt)
            broker.wait_err(" as gw ", count)
            self.assertEqual(relay.end(), 0)
            self.assertEqual(re.findall(r" as gw .* k(\d+)", broker.err())[-1],
                             str(seconds))


if __name__ == "__main__":
    rig.need("mosquitto", "tinyproxy", "openssl")
    rig.main()
